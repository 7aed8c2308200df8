/* SPDX-License-Identifier: Apache-2.0 */
/*
 * failure.h - decides whether a node is alive, as chitchat does
 *
 * phi is the time since the last heartbeat, divided by the mean interval between heartbeats
 * (PROTOCOL.md, 4.1; after Hayashibara et al., "The phi accrual failure detector", 2004, but
 * without its logarithm).
 *
 * Pure:   the time comes with each call, in milliseconds of any clock that only goes forward.
 * Memory: up to `window` intervals of 8 bytes.
 */
#pragma once

#include <vibemq/types.h>

typedef struct {
	double   threshold;       /* the node is dead when phi is above this */
	unsigned window;          /* number of intervals that are kept */
	int64_t  max_interval_ms; /* longer intervals are ignored */
	int64_t  prior_ms;        /* the interval that is assumed at first */
} FailureConfig;

/* For one node. All zero: no heartbeat yet. */
typedef struct {
	double  *intervals; /* a ring, in seconds */
	unsigned n, next;
	double   sum;
	int64_t  last_ms; /* time of the last heartbeat, or 0 */
} FailureDetector;

void detector_clear(FailureDetector *detector);

void detector_heartbeat(FailureDetector *detector, const FailureConfig *config, int64_t now_ms);

/*
 * The node died: forgets its intervals, but not the time of its last heartbeat (PROTOCOL.md, 4.2).
 */
void detector_reset(FailureDetector *detector);

/* False while there is no interval yet. */
bool detector_phi(const FailureDetector *detector, const FailureConfig *config, int64_t now_ms,
                  double *phi);

/* A node without an interval is not alive. */
bool detector_is_alive(const FailureDetector *detector, const FailureConfig *config, int64_t now_ms);

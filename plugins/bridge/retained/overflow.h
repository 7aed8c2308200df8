/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overflow.h - notices that this broker has dropped messages for a connected bridge
 *
 * MQTT does not tell a client so. The bridge asks for the count of its session, which has drops of every
 * cause: a full queue, QoS 0 behind a slow line, short memory, expiry.
 *
 * Threads: control.
 */
#pragma once

#include "queue_stats.h"

/* Begins as zeros, and outlasts connections. After overflow_end() it holds no memory. */
typedef struct {
	int64_t     n_dropped; /* as it was last answered */
	QueueStats *stats;     /* NULL: none is open */
	bool        has_dropped;
} Overflow;

/* Now and then, with the name of the bridge. The caller clears `has_dropped`. */
void overflow_check(Overflow *overflow, const char *name);

/* The connection has ended. The next one has a comparison of its own. */
void overflow_end(Overflow *overflow);

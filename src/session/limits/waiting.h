/* SPDX-License-Identifier: Apache-2.0 */
/*
 * waiting.h - a whole queue, in memory and in segments, as operators see it
 *
 * Messages in flight are not part of it.
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "queue/reader.h"
#include "session/session.h"

typedef struct {
	uint64_t    n, bytes;
	uint64_t    sealed_bytes; /* a part of `bytes` */
	uint64_t    n_in_flight;
	int64_t     oldest_s; /* also of those in flight */
	bool        is_of_group;
	int64_t     percent;   /* of the nearest of its own limits; -1: it has none */
	bool        is_served; /* its client, or a member of its group, is connected */
	const char *obstacle;  /* as in QueueSegments */
} Waiting;

uint64_t waiting_count(const Session *session);
bool     waiting_has_any(const Session *session); /* queued or in flight */
Waiting  waiting_inspect(const Session *session);

/* As waiting_inspect(), but leaves `oldest_s` and `is_served` at 0, which take the most time. */
Waiting waiting_inspect_size(const Session *session);

/* Whether it has messages, and is of a kind whose messages count as a backlog. */
bool waiting_is_backlog(const Session *session);

/* The name of the queue, which is the client identifier of its session. */
const char *waiting_get_name(const Session *session);

/* Whether the messages wait because the client, or the members of the group, may not read them. */
bool waiting_lacks_rights(Session *session);

QueueReader *waiting_read(const Session *session, uint64_t most);

/* Returns a new array with a Delivery for each of the `most` oldest messages in flight. */
GArray *waiting_copy_in_flight(const Session *session, uint64_t most);

/* ---- rates: they are counted only for queues that somebody has looked at ---- */

#define METER_LEAST_MS 1000

typedef struct {
	int64_t in_per_s, out_per_s;
	int64_t full_in_s, empty_in_s; /* -1: never, at these rates */
} QueueRates;

typedef struct QueueMeter {
	uint64_t   n_pushed; /* since `since_ms` */
	int64_t    since_ms;
	uint64_t   n, bytes; /* at that time */
	bool       has_rates;
	QueueRates rates; /* before it */
} QueueMeter;

/* The rates since a recent call. NULL: there was none; ask again after METER_LEAST_MS. */
const QueueRates *waiting_measure(Session *session);

/* Empties the queue, and counts that. False: the session is moving, and nothing was done. */
bool waiting_purge(Session *session);

typedef struct {
	uint64_t n;
	bool is_postponed; /* the rest has to wait, as each one has an outcome: see outcomes_must_wait() */
} Expired;

/*
 * Drops the expired messages whose outcomes a plugin waits for, or that would make the health check call the
 * consumer late or nearly full.
 */
Expired waiting_drop_expired(Session *session);

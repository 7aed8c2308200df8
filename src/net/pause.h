/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pause.h - the reasons why the broker does not read from a client
 *
 * Several reasons can hold at a time, and reading resumes when the last one has ended. The code
 * that begins a pause also ends it. The table in pause.c says how the reasons differ, and
 * docs/internals/back-pressure.md has their thresholds.
 *
 * During the handshake, conn.c also stops reading, without a PauseReason, in the states
 * CONN_AWAITING_PLUGIN, CONN_MOVING and CONN_CLAIMING.
 *
 * Some reasons *slow* a client: they can last long, or return again and again. A PauseWatch then
 * answers the client's pings (pings.h), and notices if the client has gone. Slowing a client that
 * has gone would only delay its will, so the watch ends some pauses early.
 *
 * Owner: a connection.        Threads: its worker.
 */
#pragma once

#include <vibemq/stream.h>

/* Of several reasons, operators are shown the first in this order. */
typedef enum {
	PAUSE_THROTTLED, /* a receiver of the client's messages is slow (core/flow/throttle.h) */
	PAUSE_RATE,      /* the client publishes faster than its limits allow (conn_rate.c) */
	PAUSE_GATE,      /* its large message waits for room (conn_gate.c) */
	PAUSE_RIGHTS,    /* its next packet waits for the rights service (conn_rights.c) */
	PAUSE_DISK,      /* its message waits for room on the disk (conn_publish.c) */
	PAUSE_UNREAD,    /* the client does not read its answers (conn_in.c) */
	PAUSE_MEMORY,    /* it sends a large packet while memory is short (conn_in.c, conn.c) */
	PAUSE_JOURNAL,   /* its CONNACK waits for the journal (connect.c) */
	PAUSE_HELD,      /* many of its answers wait for the journal (conn_in.c, connect.c) */
	PAUSE_SUBACK,    /* its next packet waits for a SUBACK (conn_subacks.c) */
	PAUSE_TAPS,      /* its CONNECT waits until the exports have their queues (conn_in.c) */
	PAUSE_TURN,      /* it has caused much work, so others are served first (conn_in.c) */
	PAUSE_STOP,      /* the broker stops, and is about to close the connection (conn.c) */
	PAUSE_N_REASONS,
} PauseReason;

/* The reasons that hold for one client. Only this module uses `bits`; zero is the empty set. */
typedef struct {
	uint16_t bits;
} PauseSet;

/* The state of a client that has been slowed. All functions accept NULL for any other client. */
typedef struct PauseWatch PauseWatch;

static inline bool
pause_has_any(PauseSet set)
{
	return set.bits != 0;
}

static inline bool
pause_has(PauseSet set, PauseReason reason)
{
	return (set.bits & 1U << reason) != 0;
}

/* Stops reading. If pause_needs_watch() is true for the reason, `watch` must not be NULL. */
void pause_begin(PauseSet *set, VmqStream *stream, PauseWatch *watch, PauseReason reason);
bool pause_needs_watch(PauseReason reason);

/* Ends a reason, which need not hold. Returns whether the keep alive interval begins again. */
bool pause_end(PauseSet *set, VmqStream *stream, PauseWatch *watch, PauseReason reason);

/* Returns whether the broker is the cause of a pause, so that the client must not time out. */
bool pause_stops_keep_alive(PauseSet set);

/*
 * Returns the name of the present reason, or else of one that has slowed the client within the last
 * second, or else NULL. For PAUSE_THROTTLED this is the name of the throttle.
 */
const char *pause_get_cause(PauseSet set, const PauseWatch *watch);

/* ---- slowed clients ---- */

typedef struct {
	void (*resume)(void *owner, PauseReason reason); /* must call pause_end() */
	void (*send_pingresp)(void *owner);
	const char *(*get_throttle_name)(void *owner); /* the string is never freed */
} PauseOps;

/* The watch uses `set`, `stream` and `ops` until pause_watch_stop(), which must precede freeing. */
PauseWatch *pause_watch_new(const PauseSet *set, VmqStream *stream, uint16_t keep_alive_s,
                            const PauseOps *ops, void *owner);
void        pause_watch_stop(PauseWatch *watch);
void        pause_watch_free(PauseWatch *watch);

/* Returns whether the client is slowed now, or was within the last second. */
bool pause_is_slowed(const PauseWatch *watch);

/* Returns whether a slowing pause has ended in this turn, so that the client may not have been read yet. */
bool pause_has_just_ended(const PauseWatch *watch);

/* Ends the pauses that need not hold if the client has gone. The watch also does that by itself, every 2 s. */
void pause_check_gone(PauseWatch *watch);

/* Returns whether the client has gone, and there is memory to read the rest of it at any rate. */
bool pause_is_exempt(const PauseWatch *watch);

/* Call this for each PINGREQ that is read. Returns whether the watch has already answered it. */
bool pause_take_answered_ping(PauseWatch *watch);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * will_outcome.h - what has become of the last will of a connection that has ended
 *
 * A will with a delay is decided long after its connection, so the will and the record of the
 * connection (net/listener/recent.h) share the outcome, as a GLib box with a reference count.
 *
 * Threads: the worker of the session.
 */
#pragma once

typedef struct Session Session;
typedef struct Will    Will;

typedef enum {
	OUTCOME_DELAYED,
	OUTCOME_PUBLISHED,
	OUTCOME_DENIED,
	OUTCOME_DISCARDED,
	OUTCOME_MOVED, /* to another node, with its session */
} WillOutcome;

/* These return NULL if there is no will. Release the result with g_atomic_rc_box_release(). */
WillOutcome *will_watch(Will *will);
WillOutcome *session_watch_will(Session *session);

/* Only the first outcome counts. Accepts NULL. */
void will_settle(const Will *will, WillOutcome outcome);

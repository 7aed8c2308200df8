/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drops.h - drops messages of a queue because of a limit, and counts and logs them
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/* A limit, and the counter of the messages that are dropped because of it. `name` NULL: none. */
typedef struct {
	const char *name;
	VmqCounter  counter;
} QueueLimit;

/* A delivery that is not in the queue. It is cleared. */
void drops_refuse(Session *session, Delivery *delivery, QueueLimit limit);

/* These drop one delivery, also from a segment, and return its bytes; 0: there was none. */
uint64_t drops_take_oldest(Session *session, QueueLimit limit);
uint64_t drops_take_newest(Session *session, QueueLimit limit);

uint64_t drops_take_from_memory(Session *session, QueueLimit limit); /* the newest one there */
uint64_t drops_take_segment(Session *session, bool is_oldest, QueueLimit limit); /* a whole one */

/* Closes the connection if limits.drop_policy says so. That may end the session. */
void drops_disconnect(Session *session);

/* Log Session.n_dropped, and reset it: now, or if the queue has become empty. */
void drops_log(Session *session);
void drops_log_if_over(Session *session);

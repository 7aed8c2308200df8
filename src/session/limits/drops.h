/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drops.h - messages that a client does not get: their number, the last ones, and the log
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

static inline bool
drops_take_oldest(const Session *session)
{
	return session_drop_policy(session) == DROP_OLDEST || session_rules(session)->drops_oldest;
}

/* Every such message passes here. `msg` is NULL for several, or for one in a segment. `why` is a static text. */
void drops_note(Session *session, uint64_t n, const VmqMsg *msg, const char *why,
                bool is_failure); /* see consumer_note_loss() */

/* queue_refuse() and queue_drop() because of a limit, with its log line. The result is bytes; 0: there was none. */
void     drops_refuse(Session *session, Delivery delivery, DropReason limit);
uint64_t drops_evict(Session *session, QueueVictim victim, DropReason limit);

/* Closes the connection at the end of the turn, if limits.drop_policy is disconnect. */
void drops_disconnect(Session *session);

/* Log Session.n_dropped, and reset it: now, or if the queue has become empty. */
void drops_log(Session *session);
void drops_log_if_over(Session *session);

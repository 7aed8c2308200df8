/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dedup.h - gives a session that arrives the messages that other sessions here wait for, too
 *
 * A Dedup serves one part of a session, from a move or a backup. It looks each message up in core/message/intern.h.
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

typedef struct {
	const Session *session; /* NULL: nothing is shared */
	GHashTable    *own;     /* the set of messages that it had before; NULL: not needed yet */
	GHashTable    *occurrences; /* InternKey.hash -> the next one to try */
} Dedup;

/* `session` may be NULL. */
Dedup dedup_begin(const Session *session, const ImageSession *part);
void  dedup_end(Dedup *dedup);

/*
 * A new reference to the message that the session must get next, for a delivery that has one. NULL: it was a
 * loan that is lost, which is logged.
 */
VmqMsg *dedup_resolve(Dedup *dedup, const ImageDelivery *stored);

/* The session is about to queue this delivery, whose message was just made from a segment. */
void dedup_share(const Session *session, Delivery *delivery);

/* About `n_queues` queues of this node wait for the message. Sessions that arrive later may share it. */
void dedup_offer(VmqMsg *msg, unsigned n_queues);

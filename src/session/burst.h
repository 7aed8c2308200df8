/* SPDX-License-Identifier: Apache-2.0 */
/*
 * burst.h - extra room for a subscriber whose messages come faster than it reads them
 *
 * The room extends only limits that have their default values. It holds two kinds of messages:
 *
 * - *Deferred* messages have QoS 0, and found limits.max_unsent_bytes reached. They wait here, and not in the output,
 *   so that answers pass them. They are not in the queue either, where they would displace acknowledged messages.
 *   Other messages pass them, too, except those of the same topic (deferred.h). They are dropped when the connection ends.
 * - *Covered* messages are in the queue, beyond its limits. This module only accounts for them.
 *
 * All subscribers of a node share the room (burst_memory.h). When one needs more than is left, another that has
 * stopped reading loses its messages. docs/internals/queues.md has the thresholds.
 *
 * Owner:   one session, from its first message beyond a limit until it has caught up.
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/* ---- deferred messages ---- */

/* Keeps a copy of a new delivery. If there is no room, it drops the message, and counts that. */
void burst_defer(Session *session, const Delivery *delivery);

/* Whether the first delivery of the queue, which has QoS 0, should become deferred, so that the others can pass it. */
bool burst_wants_queued(const Session *session, const Delivery *first);

/* As burst_defer(), for such a delivery after queue_take(). */
void burst_defer_queued(Session *session, const Delivery *delivery);

/* The functions up to the next heading need a session with `has_deferred`. */

/* Takes the next message if the output has room for it. With `only_due`, it must be one that precedes the queue. */
bool burst_take_deferred(Session *session, bool only_due, Delivery *delivery);

typedef enum {
	BURST_FOR_NEW,
	BURST_FOR_QUEUED,   /* the first message of the queue */
	BURST_FOR_RETAINED, /* the next message of a scan */
} BurstWaiter;

/* Whether an earlier message of its topic is deferred. If so, that topic is sent next. */
bool burst_blocks(Session *session, VmqMsg *msg, BurstWaiter waiter);

/* Drops the messages that block the first one of the queue. */
void burst_unblock_queue(Session *session);

bool burst_has_jobs(const Session *session);
void burst_note_passed(Session *session, const Delivery *delivery); /* it was sent before them */

/* ---- subscriptions ---- */

void burst_note_scan(Session *session); /* a scan of retained messages was added */

/* Begins to drop the deferred messages that match no subscription. That can take several turns. */
void burst_note_unsubscribed(Session *session);

/* For a delivery with QoS 0 that has waited in a burst: drops and frees it if it is such a message, and returns true then. */
bool burst_drop_if_unwanted(Session *session, Delivery *delivery);

/* ---- the queue ---- */

/* Whether the queue would get room for `size` more bytes. Other workers can change that at any time. */
bool burst_can_cover(const Session *session, size_t size);

/* Precedes queue_add() of a delivery that exceeds a limit. Returns false if there is no room. */
bool burst_cover(Session *session, const Delivery *delivery);

/* The last `n` messages of the queue are later than all that are deferred now. */
void burst_note_queued(Session *session, uint64_t n);

/* Messages have left the queue of a session that has a `burst`. */
void burst_note_shorter(Session *session);

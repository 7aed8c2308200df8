/* SPDX-License-Identifier: Apache-2.0 */
/*
 * burst.h - extra room for a subscriber whose messages come faster than it reads them
 *
 * The room extends only limits that have their default values. It holds two kinds of messages:
 *
 * - *Deferred* messages have QoS 0, and found limits.max_unsent_bytes reached. They wait here, and not in the output,
 *   so that answers pass them. They are not in the queue either, where they would displace acknowledged messages.
 *   Other messages pass them, too, except those of the same topic (blocked.h). They are dropped when the connection ends.
 * - *Covered* messages are in the queue, beyond its limits. This module only accounts for them.
 *
 * All subscribers of a node share the room (burst_memory.h). When one needs more than is left, another that has
 * stopped reading loses its messages. docs/internals/bursts.md has the thresholds.
 *
 * Owner:   one session, from its first message beyond a limit until it has caught up.
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/* ---- deferred messages ---- */

/* Keeps a copy of a new delivery. If there is no room, it drops the message, and counts that. */
void burst_defer(Session *session, const Delivery *delivery);

/* Whether the next delivery of the queue, which has QoS 0, should become deferred, so that the others can pass it. */
bool burst_wants_queued(const Session *session, const Delivery *next);

/* As burst_defer(), for such a delivery after queue_take(). */
void burst_defer_queued(Session *session, const Delivery *delivery);

/* The functions up to the next heading need a session with `has_deferred`. `is_tight` is from room_is_tight(). */

/*
 * Takes the next message if the output has room for it. With `only_due`, it must be one that precedes the queue: an
 * urgent one, or the oldest after twice as many bytes have passed it.
 */
bool burst_take_deferred(Session *session, bool only_due, bool is_window_full, bool is_tight,
                         Delivery *delivery);

/* For a message that burst_blocks(): takes the oldest one of its topic, unless that has a long backlog. */
bool burst_take_blocker(Session *session, VmqMsg *msg, bool is_tight, Delivery *delivery);

/* Whether a new message has to wait for a deferred one of its topic. */
bool burst_blocks(const Session *session, VmqMsg *msg);

/* As burst_defer(), for such a message of a retained scan. */
void burst_defer_retained(Session *session, const Delivery *delivery);

/* As blocked_find_free(). If all are blocked, and the queue is tight, this frees the first. */
uint64_t burst_find_free(Session *session, bool is_tight);

/* These call the functions of blocked.h. */
void burst_note_taken(Session *session, uint64_t place);
bool burst_blocks_whole_queue(const Session *session);

bool burst_has_urgent(const Session *session); /* see deferred.h */

/* The delivery was sent before the deferred messages. */
void burst_note_passed(Session *session, const Delivery *delivery, bool is_tight);

/* Drops the deferred messages whose topics match, and counts them. Without a `reason`, it only counts. */
uint64_t burst_drop_matching(Session *session, const char *filter, const DropReason *reason);

/* ---- subscriptions ---- */

/* Begins to drop the deferred messages that match no subscription. That can take several turns. */
void burst_note_unsubscribed(Session *session);

/* For a delivery with QoS 0 that has waited in a burst: drops and frees it if it is such a message, and returns true then. */
bool burst_drop_if_unwanted(Session *session, Delivery *delivery);

/* ---- the queue ---- */

/* Whether the queue would get room for `size` more bytes. Other workers can change that at any time. */
bool burst_can_cover(const Session *session, size_t size);

/* Whether the queue of a session that has a `burst` can still grow beyond its default limits for a while. */
bool burst_may_grow_queue(const Session *session);

/* Precedes queue_add() of a delivery that exceeds a limit. Returns false if there is no room. */
bool burst_cover(Session *session, const Delivery *delivery);

void burst_note_queued(Session *session, const VmqMsg *msg);
void burst_note_reordered(Session *session);

/* Messages have left the queue of a session that has a `burst`. */
void burst_note_shorter(Session *session);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * burst.h - extra room for a subscriber whose messages come faster than it reads them
 *
 * The room extends only limits that have their default values. It holds two kinds of messages:
 *
 * - *Deferred* messages have QoS 0, and found limits.max_unsent_bytes reached. They wait here, and not in the output,
 *   so that answers pass them. They are not in the queue either, where they would displace acknowledged messages.
 *   Messages with QoS 1 and 2 pass them, too. They are dropped when the connection ends.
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

/* Whether the session would get room for `size` more bytes. Other workers can change that at any time. */
bool burst_has_room(const Session *session, size_t size);

/* Keeps a copy of the delivery. If there is no room, it drops the message, and counts that. */
void burst_defer(Session *session, const Delivery *delivery);

/* Takes the oldest deferred message. The session must have one. */
Delivery burst_take_deferred(Session *session);

/* Precedes queue_add() of a delivery that exceeds a limit. Returns false if there is no room. */
bool burst_cover(Session *session, const Delivery *delivery);

/* Messages have left the queue of a session that has a `burst`. */
void burst_note_shorter(Session *session);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * room.h - the limits of one queue
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/*
 * Precedes queue_push(). If a limit is exceeded, limits.drop_policy chooses what to drop. Returns false if
 * that was `delivery`, which is then counted and cleared.
 */
bool room_make(Session *session, Delivery *delivery);

/* Follows queue_push(). */
void room_note_push(Session *session, const Delivery *delivery);

bool room_is_half_full(const Session *session);

/* Logs Session.n_dropped, and resets it. */
void room_log_drops(Session *session);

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

/* 0: no limit. Messages in segments count, too. */
typedef struct {
	uint64_t n, bytes;
} Capacity;

/* The limits that apply to the queue now. */
Capacity room_get_capacity(const Session *session);

/* What the queue of a client still takes of a group that has ended. Here 0 is nothing. */
Capacity room_get_left_for_jobs(const Session *session);

/* In between, no limit applies on this worker: what comes in a move was within the limits where it has been. */
void room_set_unlimited(bool is_unlimited);

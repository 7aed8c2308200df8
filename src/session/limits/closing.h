/* SPDX-License-Identifier: Apache-2.0 */
/*
 * closing.h - chooses the queues whose publishers are refused for lack of memory (core/memory/closed.h)
 *
 * A *short* queue belongs to a client's persistent session, and has too little in memory to write it to disk. Memory
 * deletes nothing from it. When short queues must stop growing (GROWTH_QUEUED), they are closed in three stages:
 *
 *	those of all absent clients    at once, or each would take one more message
 *	of clients that leave later    if memory fills further: one may be a backend's, and soon be long
 *	of connected clients           at the limit
 *
 * A node of a cluster without a disk also closes the long queues of absent clients, but weakly (core/memory/reserve.h).
 * All open by themselves when there is room.
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

bool closing_is_short(const Session *session);

/* The session is about to queue a message. */
void closing_note_push(Session *session);

/* Whether the queue drops this message, whose publisher could not be refused. */
bool closing_drops(const Session *session, const VmqMsg *msg);

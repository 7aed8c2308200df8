/* SPDX-License-Identifier: Apache-2.0 */
/*
 * closing.h - chooses the queues whose publishers are refused for lack of memory (core/memory/closed.h)
 *
 * A *short* queue belongs to a client's persistent session, and has too little in memory to write it to disk. Memory
 * deletes nothing from it. When short queues must stop growing (GROWTH_QUEUED), they are closed in two stages:
 *
 *	first    those of absent clients that have messages; all at once, or each would take one more
 *	second   if memory fills further, also empty ones, and those of clients that leave later
 *
 * It takes a fleet to fill the memory with them. So a few sessions whose subscriptions have a rare form stay open, such
 * as a backend with `alarms/#` beside devices with `cmd/ID/#`. A queue on disk is closed, too, unless it is one of the largest.
 * That of a connected client is closed only at the limit, and only while messages wait in it.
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

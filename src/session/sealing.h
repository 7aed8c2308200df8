/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sealing.h - turns the deliveries behind the segments of a queue into one more segment
 *
 * The deliveries stay in the queue, and can be sent, until the file is safe. Then one unit of the journal
 * replaces those that are left with its name. If the queue has changed in another way, the file is removed.
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/session_priv.h"

/* A queue with less stays in memory. */
#define SEALING_LEAST_BYTES (UINT64_C(128) * 1024)

/* Whether the queue is bounded by the disk: it is persistent or a group's, and segments can be made. */
bool sealing_is_possible(const Session *session);

/* Whether a segment is being written, or waits for its turn. */
bool sealing_is_running(const Session *session);

void sealing_look(Session *session);

/* Has to follow queue_push(). */
static inline void
sealing_consider(Session *session)
{
	if (G_UNLIKELY(session->queue.bytes >= SEALING_LEAST_BYTES))
		sealing_look(session);
}

/* Memory is needed. Returns the bytes that will soon be free because the queue is sealed; may be 0. */
uint64_t sealing_hurry(Session *session);

bool sealing_has_failed(const Session *session); /* the last time that it was tried */

/* The queue is empty, or the session ends or leaves. */
void sealing_stop(Session *session);

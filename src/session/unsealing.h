/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unsealing.h - takes the first segment of a queue back into memory, block by block
 *
 * One unit of the journal has the deliveries of a block and the new position in the segment. From then on
 * they are ordinary deliveries, whose rights and expiry are checked when they are sent.
 *
 * Threads: the worker of the session.
 * Memory:  one read of VMQ_SEGMENT_READ_BYTES for each queue that is being sent.
 */
#pragma once

#include "session/session_priv.h"

void unsealing_ask(Session *session);

/* Whether the next delivery is in memory. If it is in a segment, the queue is sent on when it has been read. */
static inline bool
unsealing_has_next(Session *session)
{
	const Queue *queue = &session->queue;

	if (G_LIKELY(!queue->has_segments))
		return queue->n > 0;
	if (queue->n > 0 && queue_peek(queue, 0)->is_ahead)
		return true;
	unsealing_ask(session);
	return false;
}

/* Nothing is sent for now. */
void unsealing_stop(Session *session);

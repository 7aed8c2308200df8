/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state.h - the private state of a queue that is not empty; only src/queue includes this
 *
 * A long queue moves messages from memory into files, its *segments*. Writing them is called
 * *sealing*, and reading them back *unsealing*. The queue's *owner* is the session that contains
 * it.
 */
#pragma once

#include "core/plugins/outcome.h"
#include "queue/owner.h"
#include "queue/resident.h"

typedef struct QueueState {
	Queue         *queue;
	Resident       resident;
	struct Sealed *sealed; /* This is the list of segments, or NULL if there are none. */

	/* This is NULL until the queue has enough in memory to be sealed. */
	struct Sealing *sealing;

	struct Unsealing *unsealing; /* This is NULL unless a segment is being read. */

	/*
	 * Timers and read callbacks call this after they have changed the queue. It frees this
	 * state if the queue is now empty, and notifies the owner.
	 */
	void (*finish_change)(Queue *queue);

	int64_t next_search_ms; /* See queue_drop_expired(). */

	uint64_t suspended_at; /* The length at queue_suspend_list(), or 0. */

	bool     is_sorted; /* See sorted.h, also for the horizon. */
	VmqStamp horizon;
} QueueState;

static inline QueueOwner
state_get_owner(const QueueState *state)
{
	return state->queue->ops->describe(state->queue);
}

/* Returns the queue state of the owner at `addr`, or NULL if it is gone or its queue is empty. */
static inline QueueState *
state_find(const QueueOps *ops, VmqAddr addr)
{
	const Queue *queue = ops->find(addr);

	return queue != NULL ? queue->state : NULL;
}

static inline bool
queue_has_outcomes(const Queue *queue)
{
	return outcomes_are_on() && queue->ops->on_outcome != NULL;
}

/* Counts lost messages in their metric, and tells the owner, but not of their outcomes. */
static inline void
queue_count_loss(Queue *queue, const QueueLoss *loss)
{
	vmq_counter_add(loss->reason.counter, (int64_t) loss->n);
	queue->ops->on_lost(queue, loss);
}

/* The same with the outcomes, for one message or a part of one segment. */
static inline void
queue_report_loss(Queue *queue, QueueLoss loss)
{
	if (loss.n == 0)
		return;
	queue_count_loss(queue, &loss);
	if (queue_has_outcomes(queue))
		queue->ops->on_outcome(queue, &loss);
}

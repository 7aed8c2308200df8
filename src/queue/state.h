/* SPDX-License-Identifier: Apache-2.0 */
/* state.h - the inside of a queue that is not empty; only src/queue includes this */
#pragma once

#include "queue/owner.h"
#include "queue/resident.h"

typedef struct QueueState {
	Queue            *queue;
	Resident          resident;
	struct Sealed    *sealed;    /* NULL: it has no segments */
	struct Sealing   *sealing;   /* NULL: it has not been long */
	struct Unsealing *unsealing; /* NULL: no segment is being read */

	/* The last step of a change that a timer or a read has caused. It frees an empty state. */
	void (*finish_change)(Queue *queue);
} QueueState;

static inline QueueOwner
state_get_owner(const QueueState *state)
{
	return state->queue->ops->describe(state->queue);
}

/* NULL: the owner has gone, or its queue is empty. */
static inline QueueState *
state_find(const QueueOps *ops, VmqAddr addr)
{
	const Queue *queue = ops->find(addr);

	return queue != NULL ? queue->state : NULL;
}

/* Every loss passes here. */
static inline void
queue_report_loss(Queue *queue, QueueLoss loss)
{
	if (loss.n == 0)
		return;
	vmq_counter_add(loss.reason.counter, (int64_t) loss.n);
	queue->ops->on_lost(queue, &loss);
}

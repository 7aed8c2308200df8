/* SPDX-License-Identifier: Apache-2.0 */
/*
 * seal.h - one segment in the making
 *
 * Its deliveries stay in the queue, and can be sent, until the file is safe. Then one unit of the journal
 * replaces those that are left with its name.
 *
 * Threads: the worker of the owner, except seal_pack(). A seal may outlast its queue.
 */
#pragma once

#include "queue/sealed.h"

typedef struct {
	const QueueOps *ops;
	VmqAddr         addr;
	Segment         segment;
	GArray         *deliveries;
	char           *group; /* NULL: the queue is a client's */
	GBytes         *file;
} Seal;

/* A member must be able to give the messages of its groups back at once. */
static inline bool
seal_accepts(const Delivery *delivery, bool is_of_group)
{
	return !delivery->is_ahead && !delivery->is_undecided &&
	       (!delivery->is_shared || is_of_group);
}

Seal *seal_new(const QueueState *state,
               uint64_t          most_bytes); /* the last delivery may exceed them */
void  seal_free(void *data);
void  seal_pack(void *data); /* makes `file`; not on a worker */

/* Returns false if the queue has changed so that the file is of no use. */
bool seal_replace(Seal *seal, QueueState *state);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * budget.h - what all queues of a node share: memory, the disk, and the two limits with _total
 *
 * When a budget is used up, the largest queue pays. It takes no more messages. A smaller queue
 * still does, which is the *excess*. An *eviction pass* then visits each worker twice: it weighs
 * the queues, and cuts the largest ones down to one level. It cuts no more than the excess, and
 * only as far as the queues together have grown. So a message that is soon delivered costs nothing,
 * and neither does a session that arrives or a limit that is lowered.
 *
 * On the disk, all broadcasts (queue/sharing.h) together compete like one queue, as only all their
 * queues together can free them. Inodes are a budget of their own, in which the queue with the most
 * small segments is the largest.
 *
 * Threads: the worker of the session.
 */
#pragma once

#include "session/limits/drops.h"

typedef enum {
	BUDGET_MEMORY,
	BUDGET_MESSAGES,
	BUDGET_BYTES,
	BUDGET_DISK,
	BUDGET_INODES,
	BUDGET_NONE
} Budget;

/* The budget that the session would have to pay for if it queued `size` more bytes. */
Budget budget_find_exceeded(const Session *session, size_t size);

DropReason budget_get_limit(Budget budget);

/* The session is about to queue the delivery, and has not paid for it. */
void budget_charge(const Session *session, const Delivery *delivery);

/* Memory is needed: the queues of all workers are sealed if they can be. */
void budget_seal_all(void);

/* Memory is short by `bytes`. If queues are the cause, the largest that cannot go to disk are cut. Threads: control. */
void budget_reclaim(uint64_t bytes);

/* The dead letters of ended groups have become more or fewer. They are dropped before other queues pay. Any worker. */
void budget_count_ended_jobs(int64_t change);

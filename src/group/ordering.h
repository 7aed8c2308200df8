/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ordering.h - the part of a keyed group's queue in the order of the whole cluster
 *
 * Before each pass it sorts the queue, and sets the limit that merge.h has found. After the pass it reports the bounds
 * for other nodes, and their credit (include/internal/bounds.h).
 *
 * Order must not cost a job, so a queue *waives* it if the queue is filling up, is stuck, or lacks memory. A queue that
 * is not sorted appends all jobs, tells no bound, and waits for none. That still keeps the order of each publisher
 * that stays on its node. It is sorted again when the cause has ended, and it has no segments.
 *
 * Owner:   the GroupScheduler of a keyed group in a cluster.   Threads: its worker.
 */
#pragma once

#include "group/merge.h"
#include "group/selection.h"

typedef struct Ordering Ordering;

/* The arguments are those of the scheduler, and must outlast the result. */
Ordering *ordering_new(Queue *queue, MemberSelection *selection, uint32_t group,
                       const char *filter);
void      ordering_free(Ordering *self);

Merge *ordering_get_merge(const Ordering *self);

void ordering_begin_pass(Ordering *self);
void ordering_note_given(Ordering *self, const VmqMsg *job, bool is_here);
void ordering_end_pass(Ordering *self, bool has_run); /* `has_run`: members could get jobs. */

void ordering_note_insertion(Ordering *self); /* A job was sorted in. */

/* The queue grows beyond half of its quota, although members are connected. */
void ordering_note_crowding(Ordering *self);

/* Stops sorting the queue. `why` completes a sentence in the log. */
void ordering_waive(Ordering *self, const char *why);

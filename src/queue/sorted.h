/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sorted.h - keeps the queue of a keyed group in the order of its jobs' stamps
 *
 * A job that was published on this node is appended. The worker threads bring such jobs in nearly the order of their
 * stamps, and a job's *rank* makes up the difference: it is the highest stamp up to its place. Jobs from other
 * nodes and from members are inserted by their stamps.
 *
 * Segments cannot be changed. The *horizon* is the rank at which the unread segments begin. A job from another node
 * that is beyond the horizon is *unplaced*: it stays in memory at the end of the queue until the segments have been
 * read that far.
 *
 *   [ahead] horizon [segment, segment, ...] [tail] [unplaced]
 *
 * Sorting ends when the queue becomes empty, or gets a job without a stamp. No job changes its place then.
 */
#pragma once

#include "queue/owner.h"

/*
 * Sorts the jobs in memory, and keeps the queue sorted from now on. The queue must have jobs, and its own segments must
 * be in order. Returns false, and changes nothing, if a job has no stamp or a segment is from another node.
 */
bool queue_sort(Queue *queue);
void queue_stop_sorting(Queue *queue);
bool queue_is_sorted(const Queue *queue);

/* Counts the jobs that are older than `stamp`, without the segments and the tail behind them. */
uint32_t queue_count_older(const Queue *queue, VmqStamp stamp);

/* ---- for src/queue, while the queue is sorted ---- */

/* Returns false if the sorting has ended instead, and the job is still to be added. */
bool sorted_add(struct QueueState *state, Delivery *job, QueueEntrance entrance);

void sorted_note_read(struct QueueState *state, Delivery *job); /* It comes from a segment. */
void sorted_update(struct QueueState *state); /* Segments may have been read or dropped. */

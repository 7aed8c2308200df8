/* SPDX-License-Identifier: Apache-2.0 */
/*
 * merge.h - decides how long the members of a keyed group wait for the older jobs of other nodes
 *
 * A keyed group has a queue on each node. Each job has a stamp, and each queue is sorted by it. Behind its jobs, a node
 * sends a *bound*: it has no older job for the receiver. The lowest bound that a node has heard is its *limit*, and its
 * members get no job that is newer. So they get the jobs of all queues oldest first. No bound is lower than the first
 * job of its queue, so the oldest job in the cluster is never held back.
 *
 * The first rule ends the wait for a node that hardly moves, whether it has died, its disk is sick, or its queue is stuck
 * behind a hung member. The time for which an idle member waits is charged to the node with the lowest bound, and each
 * bound that arrives takes MERGE_STEP_MS off that charge. At MERGE_PATIENCE_MS the node is *overdue*. It is not waited for
 * again until its bound has passed the jobs that members have got meanwhile, and is not blocked. This node's own queue is
 * charged in the same way.
 * A node that has been silent since another one became overdue has only MERGE_STEP_MS left.
 *
 * While jobs are held back here, a bound takes time off only if a member here has got a job for it. Otherwise a long run
 * of jobs for a slow member elsewhere would stop the members here for as long as it lasts.
 *
 * The second rule ends the wait for a node that moves at the pace of a slow member. A queue is *blocked* if its pass cannot
 * skip more jobs of busy members, and its bounds say so. All the time for which such a bound holds back a job of a member
 * that lacks work adds up, and at MERGE_SLOW_MS the node is overdue. If the slow member is here, the older jobs of other
 * nodes can block this node's queue instead. That is then *flooded*, and stops sorting until the cause has ended.
 *
 * This is an engine: it has no clock, queue or link. ordering.h connects it to a scheduler.
 */
#pragma once

#include <internal/bounds.h>

#define MERGE_PATIENCE_MS 2500
#define MERGE_STEP_MS     250
#define MERGE_SLOW_MS     3000

/*
 * A wait for slow members is forgotten in so many times its length. Members with the same speed wait for each other now and
 * then, and that must not add up.
 */
#define MERGE_MEMORY 2

/* A node that has jobs of the group. */
typedef struct {
	VmqNodeBound heard;
	char        *name; /* NULL: it is this node. */
	enum { SOURCE_AWAITED, SOURCE_OVERDUE } state;
	int64_t charged_ms, progress_ms;
} MergeSource;

/* What an idle member here waits for. With MERGE_AWAITS_QUEUE, the pass cannot get at further jobs of the queue. */
typedef enum { MERGE_AWAITS_NOTHING, MERGE_AWAITS_BOUND, MERGE_AWAITS_QUEUE } MergeWait;

/* What holds back a job whose member is here and lacks work. */
typedef enum {
	MERGE_NO_DELAY,
	MERGE_DELAY_BY_BOUND,
	MERGE_DELAY_BY_FLOOD, /* a bound, too, and the jobs before that bound block this node's queue */
} MergeDelay;

/* The owner sets `on_overdue`, zeroes the rest, and then only reads it. */
typedef struct Merge {
	void (*on_overdue)(const struct Merge *self, const MergeSource *source);
	MergeSource *others, own;
	unsigned     n_others;
	VmqStamp     limit;  /* in this pass; VMQ_JOBS_NONE: members may get any job */
	VmqStamp     newest; /* of the jobs that members here have got */
	MergeWait    wait;
	int64_t      earned_ms;                    /* what bounds may still take off the charges */
	int64_t      charged_until_ms, overdue_ms; /* when a node last became overdue */

	MergeDelay delay;
	int64_t    slow_wait; /* the sum of the second rule in ms, times MERGE_MEMORY */
	bool       is_flooded;
} Merge;

#define FOR_EACH_SOURCE(merge_)                      \
	for (MergeSource *source = (merge_)->others; \
	     (size_t) (source - (merge_)->others) < (merge_)->n_others; source++)

void merge_clear(Merge *self);

/* Takes a node's bound. With VMQ_JOBS_NONE, the node is forgotten. */
void merge_hear(Merge *self, const char *name, VmqNodeBound heard, int64_t now_ms);

void merge_begin_pass(Merge *self, int64_t now_ms); /* Sets the limit. */

/* A job has left the queue, for a member here or for another node. */
void merge_note_given(Merge *self, VmqStamp stamp, bool is_here);

/* Precedes merge_end_pass(). `is_blocked`: this node's queue is. */
void merge_note_delay(Merge *self, MergeDelay delay, bool is_blocked);

/* Returns the time at which the next pass is due, or INT64_MAX. `has_held`: the limit has held a job back. */
int64_t merge_end_pass(Merge *self, MergeWait wait, bool has_held);

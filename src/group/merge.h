/* SPDX-License-Identifier: Apache-2.0 */
/*
 * merge.h - decides how long the members of a keyed group wait for the older jobs of other nodes
 *
 * A keyed group has a queue on each node. Each job has a stamp, and each queue is sorted by it. Behind its jobs, a node
 * sends a *bound*: it has no older job for the receiver. The lowest bound that a node has heard is its *limit*, and its
 * members get no job that is newer. So they get the jobs of all queues oldest first. No bound is lower than the first
 * job of its queue, so the oldest job in the cluster is never held back.
 *
 * One rule ends every wait, whether a node has died, its disk is sick, or its queue is stuck behind a hung member. The
 * time for which an idle member waits is charged to the node with the lowest bound, and each bound that arrives takes
 * MERGE_STEP_MS off that charge. At MERGE_PATIENCE_MS the node is *overdue*. It is not waited for again until its
 * bound has passed the jobs that members have got meanwhile. This node's own queue is charged in the same way.
 *
 * This is an engine: it has no clock, queue or link. ordering.h connects it to a scheduler.
 */
#pragma once

#include <internal/bounds.h>

#define MERGE_PATIENCE_MS 2500
#define MERGE_STEP_MS     250

typedef struct Merge Merge;

/* `on_overdue` gets the name of a node, or NULL for this one. It must not change the engine. */
Merge *merge_new(void (*on_overdue)(const char *name, void *data), void *data);
void   merge_free(Merge *self);

/* Takes a node's bound. With VMQ_JOBS_NONE, the node is forgotten. */
void merge_hear(Merge *self, const char *name, VmqHeardBound heard, int64_t now_ms);

/* ---- a pass through the queue ---- */

/* Returns the limit, or VMQ_JOBS_NONE if members may get any job. */
VmqStamp merge_begin_pass(Merge *self, int64_t now_ms);

/* A job has left the queue, for a member here or for another node. */
void merge_note_given(Merge *self, VmqStamp stamp, bool is_here);

/* What an idle member on this node waits for. */
typedef enum {
	MERGE_AWAITS_NOTHING,
	MERGE_AWAITS_BOUND,
	MERGE_AWAITS_QUEUE, /* The queue here has further jobs, but the pass cannot get at them. */
} MergeWait;

/* Returns the time at which the next pass is due, or INT64_MAX. */
int64_t merge_end_pass(Merge *self, MergeWait wait);

/* ---- questions ---- */

bool merge_has_bounds(const Merge *self);
bool merge_is_crowded(const Merge *self); /* Another node has told VMQ_JOBS_CROWDED. */
bool merge_is_stuck(const Merge *self);   /* The queue here is overdue. */

/* The facts about the queue here from which the credit of other nodes follows. */
typedef struct {
	uint32_t (*count_older)(VmqStamp stamp, void *data);
	void    *data;
	uint32_t n_skipped; /* An idle member has looked at so many jobs; 0: no member is idle. */
	uint32_t n_most;    /* See VmqHeardBound. */
} MergeQueue;

/*
 * Appends a VmqHeardBound for each node whose bound is a stamp. Only jobs that are older than this stamp count
 * against the node's credit, because the newer ones wait for that node.
 */
void merge_list_credits(const Merge *self, const MergeQueue *queue, GArray *credits);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bounds.h - what the queues of a keyed group on different nodes tell each other; not installed
 *
 * A *bound* is a promise of one node to another: it has no job for that node with an older stamp.
 * src/group/merge.h explains how members wait for bounds. The cluster plugin only carries them.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/message.h>

/* The node's queue is filling up, so nobody should delay jobs for the sake of order. */
#define VMQ_JOBS_CROWDED 0

/* The node has jobs, and will tell their bound when it knows of a member at the receiver. */
#define VMQ_JOBS_UNASSIGNED 1

/* Bounds from this value on are stamps. */
#define VMQ_JOBS_OLDEST 2

#define VMQ_JOBS_NONE UINT64_MAX

/* A bound for, or from, the node to which `sink` relays. */
typedef struct {
	VmqAddr  sink;
	VmqStamp bound;
	bool is_repeated; /* For it: send the bound even if it is unchanged, to show progress. */
	bool is_blocked; /* The bound moves only as fast as a slow member takes the jobs before it. */

	/* From it: `n_older` jobs here count against its credit, and memory allows `n_most`. */
	uint32_t n_older, n_most;
} VmqNodeBound;

/* The state of a group's queue on this node, after a pass. Both arrays have VmqNodeBound. */
typedef struct {
	char    *group;
	VmqStamp for_others;   /* The bound for all nodes that are not in `told`. */
	GArray  *told, *heard; /* A node gets its usual credit unless `heard` has a stamp of it. */
} VmqGroupBounds;

VMQ_EXPORT void vmq_group_bounds_free(void *bounds);

/*
 * `func` takes over each new state, after the sinks have got the jobs that the queue had given out
 * until then. NULL ends the calls.
 */
typedef void (*VmqBoundsFunc)(VmqGroupBounds *bounds, void *data);
VMQ_EXPORT void vmq_group_watch_bounds(VmqBoundsFunc func, void *data);

/* The bound reaches the queue behind all jobs that were published before this call. `node` is a name for the log. */
VMQ_EXPORT void vmq_group_hear_bound(const char *group, const char *node, VmqNodeBound heard);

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

/* The bound for a node with connected members. */
typedef struct {
	VmqAddr  sink;
	VmqStamp bound;
	bool     is_repeated; /* It is to be sent even if it is unchanged, as a sign of progress. */
} VmqToldBound;

/* The bound of another node. */
typedef struct {
	const void *node; /* The broker only compares this address. */
	VmqStamp    bound;
	uint32_t    n_received; /* The plugin's count of that node's jobs when the bound came. */

	/* The broker sets these two in a VmqGroupBounds. */
	uint32_t n_older; /* So many jobs here count against the credit of that node. */
	uint32_t n_most;  /* Memory allows so many of them. */
} VmqHeardBound;

/* The state of a group's queue on this node, after a pass. */
typedef struct {
	char    *group;
	GArray  *told;       /* of VmqToldBound */
	VmqStamp for_others; /* The bound for all nodes that are not in `told`. */
	GArray  *heard;      /* of VmqHeardBound; all other nodes get their usual credit */
} VmqGroupBounds;

VMQ_EXPORT void vmq_group_bounds_free(void *bounds);

/*
 * `func` takes over each new state, after the sinks have got the jobs that the queue had given out until then.
 * NULL ends the calls.
 */
VMQ_EXPORT void vmq_group_watch_bounds(void (*func)(VmqGroupBounds *bounds, void *data),
                                       void *data);

/*
 * The bound reaches the queue behind all jobs that were published before this call. `name` is the node's, for the log.
 * Returns false if this node has no such keyed group.
 */
VMQ_EXPORT bool vmq_group_hear_bound(const char *group, const char *name, VmqHeardBound heard);

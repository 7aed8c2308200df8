/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ordering.h - the part of a keyed group's queue in the order of the whole cluster
 *
 * Before each pass it sorts the queue, and sets the limit that merge.h has found. After the pass it reports the bounds
 * for other nodes, and their credit (include/internal/bounds.h).
 *
 * Order must not cost a job, so a queue *waives* it if the queue is filling up, is stuck or flooded, or lacks memory.
 * A queue that is not sorted appends all jobs, tells no bound, and waits for none. That still keeps the order of each
 * publisher that stays on its node. It is sorted again when the cause has ended, and it has no segments.
 *
 * Any other group takes part in the same way while it has at most one connected member.
 *
 * Owner:   the GroupScheduler of such a group in a cluster.   Threads: its worker.
 */
#pragma once

#include "group/merge.h"
#include "group/selection.h"
#include "run/worker.h"

/* The scheduler sets the first four fields and `has_inserted`, and tells `merge` of bounds and of given jobs. */
typedef struct Ordering {
	Queue           *queue;
	MemberSelection *selection;
	uint32_t         group;
	const char      *filter;

	Merge   merge;
	Timer   due;
	int64_t sort_ms; /* No attempt to sort is made before this time; 0: there was no pass yet. */
	uint64_t
		crowded_from; /* The queue is crowded until it is shorter than this; 0: it is not. */
	bool    has_inserted; /* The queue has sorted a job in since the last pass. */
	bool    has_reported; /* The plugin has bounds or credits of this queue. */
	bool takes_part;  /* In this pass, the queue tells bounds and waits for those of others. */
	bool has_yielded; /* Other nodes may have had its turns since it was last empty. */
} Ordering;

Ordering *ordering_new(Ordering first_fields);
void      ordering_free(Ordering *self);

/* Whether other nodes may have older jobs. */
bool ordering_awaits_nodes(const Ordering *self);

void ordering_begin_pass(Ordering *self);

/* `has_run`: members could get jobs in the pass. `has_given`: jobs have left the queue. */
void ordering_end_pass(Ordering *self, bool has_run, bool has_given);

/* The queue grows beyond half of its quota, although members are connected. */
void ordering_note_crowding(Ordering *self);

/* Logs and counts that the order is waived. `node` is the one at which `why` is true; NULL: this one. */
void ordering_warn(const Ordering *self, const char *node, const char *why);

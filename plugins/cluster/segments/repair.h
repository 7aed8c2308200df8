/* SPDX-License-Identifier: Apache-2.0 */
/*
 * repair.h - counts the copies of each segment in the cluster, and makes those that are missing
 *
 * A *segment* is an immutable file that holds a part of a long message queue. If it has too few
 * copies, the holder with the highest segment_peer_rank() copies it to another node.
 *
 * A stopping node begins by copying the segments that no remaining node has. When its sessions have
 * moved away, it *hands over* each segment: it makes sure that the remaining nodes have enough good
 * copies. That includes segments that seem unused, as a failover in progress does not report which
 * ones it uses.
 *
 * This module does no I/O and reads no clock.
 */
#pragma once

#include "segments/jobs.h"

typedef enum {
	/* These flags describe a segment in use, by its good copies on nodes that answer. */
	FOUND_SHORT = 1,  /* It has some copies, but too few, and a node could take one. */
	FOUND_SINGLE = 2, /* It has exactly one copy. */
	FOUND_NONE = 4,

	/* These flags describe a segment of which this node has a copy. */
	FOUND_UNUSED = 8,  /* No node reports that it uses the segment. */
	FOUND_DUE = 16,    /* This node should copy the segment, or hand it over. */
	FOUND_URGENT = 32, /* Copying cannot wait: another copy is damaged, or none would remain. */
	FOUND_LAST = 64,   /* This node stops, and no remaining node has a good copy. */

	/*
	 * This node stops, but may not leave the cluster until the segment has its copies
	 * elsewhere.
	 */
	FOUND_OWED = 128,
} Finding;

typedef struct {
	Locations   *locations;
	SegmentJobs *jobs;
	Names        findings;

	/*
	 * A recount is spread over several calls of repair_run(). `bucket` is the next bucket of
	 * `findings` to recount, and `n_stale` is the number of buckets that remain.
	 */
	unsigned bucket, n_stale;

	NameEntry cursor; /* This is the entry of `findings` that was copied last. */

	/* This is Locations.n_membership_changes as of the last run, to notice a change. */
	uint64_t n_membership_changes;

	int64_t copy_us; /* No copy begins before this time, which limits the rate. */
} Repair;

/* Frees the findings. Call jobs_clear() first, as the callbacks of jobs use the Repair. */
void repair_clear(Repair *repair);

void repair_run(Repair *repair);

/* Returns whether the recount after a membership change is unfinished, so `findings` is stale. */
bool repair_is_counting(const Repair *repair);

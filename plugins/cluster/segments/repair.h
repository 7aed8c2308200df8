/* SPDX-License-Identifier: Apache-2.0 */
/*
 * repair.h - counts the copies of segments, and makes those that are missing
 *
 * Of the members that have a segment, the one with the highest rank copies it. A node that stops first passes
 * on what no staying member has. When its sessions have moved, it hands over each of its segments, used or not:
 * stand-ins do not tell their names. Pure.
 */
#pragma once

#include "segments/jobs.h"

typedef enum {
	/* A segment that is used, by its good copies on members that answer. */
	FOUND_SHORT = 1,  /* fewer than the options ask for and the members could have, but some */
	FOUND_SINGLE = 2, /* one */
	FOUND_NONE = 4,

	/* A copy on this node. */
	FOUND_UNUSED = 8,  /* nobody seems to need it */
	FOUND_DUE = 16,    /* this node should copy it, or hand it over */
	FOUND_URGENT = 32, /* and at once: another copy is damaged, or no copy would stay */
	FOUND_LAST = 64,   /* this node stops, and no member that stays has a good copy */
	FOUND_OWED = 128,  /* this node stops, and must remain a member for it */
} Finding;

typedef struct {
	Census   *census;
	SegmentJobs *jobs;
	Names     findings;
	unsigned  bucket, n_stale; /* so many buckets of these, from this one on, await a recount */
	NameEntry cursor;          /* in these: the last one that was copied */
	uint64_t  n_membership_changes; /* of the census, at the last run */
	int64_t   copy_us;         /* no copy begins before this time */
} Repair;

void repair_clear(Repair *repair); /* after jobs_clear() */
void repair_run(Repair *repair);

/* Whether the findings still lack a change of the members. */
bool repair_is_counting(const Repair *repair);

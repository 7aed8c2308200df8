/* SPDX-License-Identifier: Apache-2.0 */
/*
 * jobs.h - asks one member after the other, until a segment is read, or has enough copies
 *
 * A member is *avoided* while it says that its disk is slow, and while it is *late*: it owes the copy of a
 * put for much longer than another member took for the same file. Among members that are as good by their
 * zones, an avoided one is asked last. A put that waits for one asks another beside it, and ends as soon
 * as it has all its copies. The late one may still come; it is a surplus copy like any other.
 *
 * Callbacks come only from jobs_run() and jobs_clear(). Pure.
 */
#pragma once

#include "segments/transfers.h"

typedef enum {
	JOB_READ,
	JOB_PUT,
	JOB_COPY,      /* one more member that stays gets this node's copy */
	JOB_HAND_OVER, /* members that stay check their copies, and get all that are missing */
	N_JOB_KINDS,
} SegmentJobKind;

typedef struct {
	Census    *census;
	Transfers *transfers;
	unsigned   n_copies;            /* that a segment should have */
	GQueue     queues[N_JOB_KINDS]; /* the first few of each are under way */
	GQueue     settling;            /* puts that have ended, and still have CENSUS_PUTS */
	GQueue     overtaken; /* the first requests of each put that has ended, while one is open */
	Names      copying, handed_over; /* by jobs_copy(): under way; with success */
	uint64_t   copying_bytes;
} SegmentJobs;

void jobs_clear(SegmentJobs *all); /* they fail */

/* See VmqSegmentOps. */
void jobs_read(SegmentJobs *all, const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done,
               void *data);
void jobs_put(SegmentJobs *all, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done,
              void *data);

/* JOB_COPY or JOB_HAND_OVER, for a name that is not in `copying`. Returns the size of the file. */
uint64_t jobs_copy(SegmentJobs *all, SegmentJobKind kind, const VmqSegmentName *name,
                   VmqSegmentDone done, void *data);

void jobs_run(SegmentJobs *all);

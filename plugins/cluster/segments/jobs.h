/* SPDX-License-Identifier: Apache-2.0 */
/*
 * jobs.h - asks one node after another, until a segment is read or has enough copies
 *
 * A *segment* is an immutable file that holds a part of a long message queue. A *job* is one such
 * read or write, and a *put* is the job that makes the first copies of a new segment.
 *
 * A node is *avoided* while it reports a slow disk, or is *late*: it takes much longer to store a
 * put's file than another node did. Copies are spread over zones first; among equally good nodes,
 * an avoided one is asked last. A put that waits for an avoided node also asks another one, and
 * ends as soon as it has enough copies. If the late copy still arrives, it is simply an extra one.
 *
 * Callbacks are called only from jobs_run() and jobs_clear(). This module does no I/O and reads no
 * clock.
 */
#pragma once

#include "segments/transfers.h"

typedef enum {
	JOB_READ,
	JOB_PUT,
	JOB_COPY, /* Copies a local segment to one more node that is not stopping. */

	/*
	 * Prepares this node's stop: the remaining nodes check their copies, and get missing ones.
	 */
	JOB_HAND_OVER,

	N_JOB_KINDS,
} SegmentJobKind;

typedef struct {
	Locations *locations;
	Transfers *transfers;
	unsigned   n_copies; /* Each segment should have this many copies. */

	/* Each kind of job has a queue, of which a limited number at the head are running. */
	GQueue queues[N_JOB_KINDS];

	/*
	 * These puts have just ended. They keep LOCATION_PUTS for a moment, so that no repair starts
	 * before the other nodes have reported their new copies.
	 */
	GQueue settling;

	/*
	 * These are the arrays of Request of finished puts. Each is kept until its late nodes have
	 * answered or timed out, so that those stay avoided.
	 */
	GQueue overtaken;

	/* jobs_copy() is working on the first set of segments, and has handed over the second. */
	Names copying, handed_over;

	uint64_t copying_bytes;
} SegmentJobs;

/* Fails all jobs with VMQ_SEGMENT_AWAY, and frees them. */
void jobs_clear(SegmentJobs *all);

/* Reads blocks of a segment from `offset` on, from any node that has a good copy. */
void jobs_read(SegmentJobs *all, const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done,
               void *data);

/*
 * Stores a new segment on up to `n_copies` nodes. It fails if the segment gets fewer copies than
 * this node's journal (write-ahead log) has.
 */
void jobs_put(SegmentJobs *all, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done,
              void *data);

/*
 * Starts a JOB_COPY or JOB_HAND_OVER, and returns the size of the file. The segment must not be in
 * `copying` already.
 */
uint64_t jobs_copy(SegmentJobs *all, SegmentJobKind kind, const VmqSegmentName *name,
                   VmqSegmentDone done, void *data);

void jobs_run(SegmentJobs *all);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * errands.h - asks one member after the other, until a segment is read, or has enough copies
 *
 * A member is *avoided* while it says that its disk is slow, and while it is *late*: it owes the copy of a
 * put for much longer than another member took for the same file. Among members that are as good by their
 * zones, an avoided one is asked last. A put that waits for one asks another beside it, and ends as soon
 * as it has all its copies. The late one may still come; it is a surplus copy like any other.
 *
 * Callbacks come only from errands_run() and errands_clear(). Pure.
 */
#pragma once

#include "segments/transfers.h"

typedef enum {
	ERRAND_READ,
	ERRAND_PUT,
	ERRAND_COPY,      /* one more member that stays gets this node's copy */
	ERRAND_HAND_OVER, /* members that stay check their copies, and get all that are missing */
	N_ERRAND_KINDS,
} ErrandKind;

typedef struct {
	Census    *census;
	Transfers *transfers;
	unsigned   n_copies;               /* that a segment should have */
	GQueue     queues[N_ERRAND_KINDS]; /* the first few of each are under way */
	GQueue     settling;               /* puts that have ended, and still have CENSUS_PUTS */
	GQueue     overtaken; /* the first requests of each put that has ended, while one is open */
	Names      copying, handed_over;   /* by errands_copy(): under way; with success */
	uint64_t   copying_bytes;
} Errands;

void errands_clear(Errands *all); /* they fail */

/* See VmqSegmentOps. */
void errands_read(Errands *all, const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done,
                  void *data);
void errands_put(Errands *all, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done,
                 void *data);

/* ERRAND_COPY or ERRAND_HAND_OVER, for a name that is not in `copying`. Returns the size of the file. */
uint64_t errands_copy(Errands *all, ErrandKind kind, const VmqSegmentName *name,
                      VmqSegmentDone done, void *data);

void errands_run(Errands *all);

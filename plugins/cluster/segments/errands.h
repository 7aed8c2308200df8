/* SPDX-License-Identifier: Apache-2.0 */
/*
 * errands.h - asks one member after the other, until a segment is read, or has enough copies
 *
 * Callbacks come only from errands_run() and errands_clear(). Pure.
 */
#pragma once

#include "segments/transfers.h"

typedef enum { ERRAND_READ, ERRAND_PUT, ERRAND_COPY, N_ERRAND_KINDS } ErrandKind;

typedef struct {
	Census    *census;
	Transfers *transfers;
	unsigned   n_copies;               /* that a segment should have */
	GQueue     queues[N_ERRAND_KINDS]; /* the first few of each are under way */
	uint64_t   copied_bytes;           /* by ERRAND_COPY, ever */
} Errands;

void errands_clear(Errands *all); /* they fail */

/* See VmqSegmentOps. */
void errands_read(Errands *all, const VmqSegmentName *name, uint64_t offset, VmqSegmentDone done,
                  void *data);
void errands_put(Errands *all, const VmqSegmentName *name, GBytes *file, VmqSegmentDone done,
                 void *data);

/* Gives this node's copy to one more member that stays. Ignored, without a callback, if that is under way. */
void errands_copy(Errands *all, const VmqSegmentName *name, VmqSegmentDone done, void *data);

void errands_take(Errands *all, const Fellow *from, const Memo *memo);
void errands_run(Errands *all);

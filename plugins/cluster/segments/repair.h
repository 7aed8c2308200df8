/* SPDX-License-Identifier: Apache-2.0 */
/*
 * repair.h - counts the copies of segments, and makes those that are missing
 *
 * Of the members that have a segment, the one with the highest rank copies it. A node that stops
 * passes on all that no staying member has, used or not: stand-ins do not tell their names. Pure.
 */
#pragma once

#include "segments/errands.h"

/* Segments that are used, by their good copies on members that answer. */
typedef struct {
	unsigned n_short;  /* fewer than the options ask for and the members could have, but some */
	unsigned n_single; /* one */
	unsigned n_away;   /* none, and a node that does not answer may have one */
	VmqSegmentName away; /* one of these */
} Tally;

typedef struct {
	Census  *census;
	Errands *errands;
	Tally    tally;
	GArray  *due;                    /* names that this node should copy */
	uint64_t n_changes, n_upheavals; /* of the census, at the last count */
	uint64_t paid_bytes;
	int64_t  count_ms, copy_ms; /* not before these times */
} Repair;

void repair_init(Repair *repair, Errands *errands);
void repair_clear(Repair *repair); /* after errands_clear() */
void repair_run(Repair *repair);

/* Whether it is known to have a segment that no other member has which answers and stays. */
bool repair_has_last_copy(const Repair *repair, const Fellow *fellow);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retained_sums.h - the checksums by which nodes compare their retained messages
 *
 * Topic, stamp and origin identify a message. plugins/cluster/PROTOCOL.md, 7.6, has the formulas.
 *
 * Threads: as the lock of the store allows (retained.h).
 */
#pragma once

#include "core/message/message.h"

#include <internal/slices.h>

typedef struct {
	uint64_t parts[VMQ_RETAINED_PARTS];  /* vmq_retained_sums() */
	uint64_t totals[VMQ_RETAINED_PARTS]; /* vmq_retained_slice_totals() */
	uint64_t (*slices)
		[VMQ_PART_SLICES]; /* for each part; NULL: neither these nor totals are kept */
} RetainedSums;

/* Topics are divided in the same way on all nodes. */
unsigned retained_part(VmqBytes topic);
unsigned retained_slice(VmqBytes topic); /* vmq_retained_slice() */

/* `sign` is 1 when the message is stored, and -1 when it is removed. $SYS is left out. */
void retained_sums_count(RetainedSums *sums, const VmqMsg *msg, const char *origin, int sign);

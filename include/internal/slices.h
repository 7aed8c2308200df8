/* SPDX-License-Identifier: Apache-2.0 */
/*
 * slices.h - finer checksums of the retained messages than vmq_retained_sums()
 *
 * Each of the VMQ_RETAINED_PARTS parts is divided into VMQ_PART_SLICES slices. These checksums are the
 * same whether a node knows an origin by its name, or by the key of its journal ("node2~1a2b3c4d").
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/broker.h>

#define VMQ_PART_SLICES 256

/*
 * Sets the origin that other nodes have for the messages of this one, which is copied. Slices have
 * checksums from the first call on. It visits all retained messages, so call it before they are restored.
 */
VMQ_EXPORT void vmq_retained_set_origin(const char *origin);

/*
 * All other nodes have the tombstones that this one had at this time of vmq_now_ms(). The age of a
 * tombstone counts only up to that time. INT64_MAX, as at the start: there is no other node.
 */
#define VMQ_NEVER_CONFIRMED (INT64_MIN / 2)
VMQ_EXPORT void vmq_retained_set_confirmed(int64_t until_ms);

/* The part of the topic times VMQ_PART_SLICES, plus its slice in that part. */
VMQ_EXPORT unsigned vmq_retained_slice(VmqBytes topic);

/* The checksums of the slices of one part, and for each part the sum of these. */
VMQ_EXPORT void vmq_retained_slice_sums(unsigned part, uint64_t sums[VMQ_PART_SLICES]);
VMQ_EXPORT void vmq_retained_slice_totals(uint64_t totals[VMQ_RETAINED_PARTS]);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overlaps.h - which filters of a bridge match the same topics at the other broker
 *
 * A broker may send one copy of a message for each subscription that matches. A filter is *covered* if another one
 * matches all its topics with at least its QoS; the bridge then does not need it.
 *
 * Other filters that share a topic each have a *label*, a Subscription Identifier by which duplicates.h tells their copies
 * apart. It depends on all filters, so the labels of earlier settings mean nothing.
 *
 * Pure.
 * Threads: control.
 */
#pragma once

#include "common/message.h"
#include "common/topics.h"

typedef struct {
	const Topic *topic;
	int          cover; /* the index of an uncovered filter that covers this one, or -1 */
	uint32_t     label; /* 0: none */
} Overlap;

/* The lowest label. Other purposes may use the identifiers below it. */
#define FIRST_LABEL 16

/* Returns a new array of Overlap, with an element for each entry of `topics` that comes in. */
GArray *overlaps_find(const GPtrArray *topics);

/*
 * Returns the label of a message that has no other identifier, and whose topic further filters match; else 0.
 * *may_be_outdone: the copy for one of those may have a higher QoS.
 */
uint32_t overlaps_read_label(const GArray *overlaps, const Message *message, bool *may_be_outdone);

/* Whether there is a topic that both filters match. */
bool overlaps_share_topic(const char *one, const char *other);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * overlaps.h - which filters of a bridge match the same topics at the other broker
 *
 * A broker may send one copy of a message for each subscription that matches. A filter is *covered* if another one
 * matches all its topics with at least its QoS; the bridge then does not need it. Among the other filters that
 * match a topic, the *best* is the first one with the highest QoS.
 *
 * A filter that is not the best for all its topics has a *label*, a Subscription Identifier that depends on all
 * filters. The bridge uses it only after the broker has granted them all, each with an identifier. A broker that sends
 * one copy must name all identifiers [MQTT-3.3.4-4]. So a message with nothing but labels of other filters than the best
 * proves that the best one gets a copy of its own, whenever the message was published.
 *
 * Pure.
 * Threads: control.
 */
#pragma once

#include "message.h"
#include "topics.h"

typedef struct {
	const Topic *topic;
	int      cover; /* the index of a filter that covers this one, and is not covered; or -1 */
	bool     overlaps; /* Neither it nor some other filter for one of its topics is covered. */
	uint32_t label;    /* 0: none */
} Overlap;

/* The lowest label. Other purposes may use the identifiers below it. */
#define FIRST_LABEL 16

/* Returns a new array of Overlap, with an element for each entry of `topics` that comes in. */
GArray *overlaps_find(const GPtrArray *topics);

/* Whether the Subscription Identifiers of this message prove that another copy of it arrives. */
bool overlaps_prove_copy(const GArray *overlaps, const Message *message);

/* Whether there is a topic that both filters match. */
bool overlaps_share_topic(const char *one, const char *other);

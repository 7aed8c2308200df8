/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deferred.h - the QoS 0 messages that wait in a burst (burst.h), in their order and by topic
 *
 * A message is *urgent* if it is a job for which the member had offered room. Urgent messages have a line of their
 * own. The messages of one topic always keep their order.
 *
 * The *position* of a message is the number of messages that had entered the session's queue before it. So it is
 * earlier than a queued message unless its position is higher.
 *
 * Owner:   a burst. A zeroed list is empty.
 * Threads: the worker of the session.
 */
#pragma once

#include "queue/delivery.h"

typedef struct DeferredEntry {
	GList                 link;
	Delivery              delivery;
	struct DeferredEntry *older, *newer; /* a ring of the messages of its topic */
	int64_t               position  : 63;
	bool                  is_urgent : 1;
} DeferredEntry;

/* Only deferred.c changes the fields. */
typedef struct {
	GQueue      urgent, others;      /* the oldest comes first */
	uint64_t    bytes, urgent_bytes; /* by delivery_bytes() */
	GHashTable *topics;              /* a set of the oldest entry of each topic */
	GList      *unvisited;           /* the next result of deferred_visit() */
} Deferred;

static inline uint64_t
deferred_count(const Deferred *list)
{
	return (uint64_t) list->urgent.length + list->others.length;
}

/* The list owns its deliveries. */
void     deferred_add(Deferred *list, Delivery delivery, int64_t position, bool is_urgent);
Delivery deferred_remove(Deferred *list, DeferredEntry *entry);

/* These return an urgent one only if the list has nothing else. It must not be empty. */
DeferredEntry *deferred_get_oldest(const Deferred *list);
DeferredEntry *deferred_get_newest(const Deferred *list);

/* Returns the oldest message that must precede `msg`, which has this position, or NULL. */
DeferredEntry *deferred_find_blocker(const Deferred *list, VmqMsg *msg, int64_t position);

/* Whether the topic of this blocker has only a few messages, with at most so many bytes. */
bool deferred_is_topic_short(const DeferredEntry *oldest, uint64_t most_bytes);

/* Returns a new array of the entries whose topics match. */
GPtrArray *deferred_find_matching(const Deferred *list, const char *filter);

/* A visit returns each message that is not urgent, and then NULL. The list may change meanwhile. */
void           deferred_begin_visit(Deferred *list);
DeferredEntry *deferred_visit(Deferred *list);

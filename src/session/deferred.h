/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deferred.h - the QoS 0 messages that wait in a burst (burst.h), and which of them is sent next
 *
 * The messages of one topic always leave in their order. Between topics, the first rule that applies decides:
 *
 * 1. The oldest message is *due* when other messages of eight times its size have passed it.
 * 2. The topic of the oldest job of a shared subscription is due.
 * 3. The topic for which a queued or retained message waits is next.
 * 4. Otherwise the oldest message is next.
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
	int64_t               position;
} DeferredEntry;

/* Only deferred.c changes the fields. */
typedef struct {
	GQueue         jobs, others;     /* the oldest comes first */
	uint64_t       bytes, job_bytes; /* of all messages and of the jobs, by delivery_bytes() */
	GHashTable    *topics;           /* a set of the oldest entry of each topic */
	DeferredEntry *blocker;          /* the last result of deferred_find_blocker() */
	uint64_t       passed_bytes;     /* that have passed the oldest message */
	GList         *unvisited;        /* the next result of deferred_visit() */
} Deferred;

static inline uint64_t
deferred_count(const Deferred *list)
{
	return (uint64_t) list->jobs.length + list->others.length;
}

void     deferred_add(Deferred *list, Delivery delivery, int64_t position); /* takes the delivery */
Delivery deferred_remove(Deferred *list, DeferredEntry *entry);

/* These return a job only if the list has nothing else. It must not be empty. */
DeferredEntry *deferred_get_oldest(const Deferred *list);
DeferredEntry *deferred_get_newest(const Deferred *list);

/* Returns the oldest message that must precede `msg`, which has this position, or NULL. Rule 3 then applies. */
DeferredEntry *deferred_find_blocker(Deferred *list, VmqMsg *msg, int64_t position);

/* A message of this size was sent before those of the list. */
void deferred_note_passed(Deferred *list, size_t bytes);

/* Applies rules 1 and 2, or returns NULL. `position` is that of the first queued message. */
DeferredEntry *deferred_find_due(const Deferred *list, int64_t position);

/* Applies rules 3 and 4. The list must not be empty. */
DeferredEntry *deferred_get_next(const Deferred *list);

/* A visit returns each message that is no job, and then NULL. The list may change meanwhile. */
void           deferred_begin_visit(Deferred *list);
DeferredEntry *deferred_visit(Deferred *list);

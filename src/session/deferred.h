/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deferred.h - the QoS 0 messages that wait in a burst (burst.h), and which of them is sent next
 *
 * Messages leave in their order, except for topics that something waits for: a queued message (blocked.h), or an
 * *urgent* message in this list. Jobs and the retained messages of a new subscription are urgent. The messages of one
 * topic always keep their order.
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
	GQueue      urgent, others;   /* the oldest comes first */
	uint64_t    bytes, job_bytes; /* of all messages and of the jobs, by delivery_bytes() */
	GHashTable *topics;           /* a set of the oldest entry of each topic */
	bool        was_urgent;       /* the last result of deferred_choose() */
	uint64_t    passed_bytes;     /* that have passed the oldest message */
	GList      *unvisited;        /* the next result of deferred_visit() */

	uint64_t job_debt;    /* bytes of jobs that have passed beyond their share */
	uint64_t stream_debt; /* bytes to send for the messages that came meanwhile */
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

/* The delivery was sent before those of the list. */
void deferred_note_passed(Deferred *list, const Delivery *delivery);

/*
 * Whether new jobs should stay with their group: the list has one, or they are `slack` bytes beyond their share while
 * a stream needs the connection. Jobs can wait without loss, and a stream cannot.
 */
bool deferred_stops_jobs(const Deferred *list, uint64_t slack);

/* Whether so much has passed the oldest message that one is *due* before the queued message with this position. */
bool deferred_is_due(const Deferred *list, int64_t position);

/* Returns the message to send. Urgent topics take turns with `wanted`, which may be NULL. The list must not be empty. */
DeferredEntry *deferred_choose(Deferred *list, DeferredEntry *wanted);

/* A visit returns each message that is not urgent, and then NULL. The list may change meanwhile. */
void           deferred_begin_visit(Deferred *list);
DeferredEntry *deferred_visit(Deferred *list);

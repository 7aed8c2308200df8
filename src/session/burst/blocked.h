/* SPDX-License-Identifier: Apache-2.0 */
/*
 * blocked.h - queued messages that wait for deferred messages of their topic (deferred.h)
 *
 * Blocked messages stay at the front of the queue and leave it in their order. Those of other topics pass them.
 * All jobs count as one topic, which keeps their order. Nothing passes a part of the queue that is on the disk.
 *
 * Owner:   a burst. A zeroed one is empty.   Memory: holds references to the messages.
 * Threads: the worker of the session.
 */
#pragma once

#include "queue/queue.h"
#include "session/burst/deferred.h"

#define BLOCKED_TOPIC_BITS 512

typedef struct {
	int64_t     position; /* of the next new message */
	GQueue      messages; /* one for each blocked place of the queue */
	GHashTable *topics; /* the name of a topic -> its last message there; NULL: there is none */

	/* One bit for the hash of each topic that was queued since the queue was last empty. */
	uint8_t queued_topics[BLOCKED_TOPIC_BITS / 8];
} Blocked;

/* The message has just entered the queue. */
void blocked_note_queued(Blocked *self, const Queue *queue, const VmqMsg *msg);

/* Whether the queue may have an earlier message of the entry's topic. Those from before the burst do not count. */
bool blocked_may_precede(const Blocked *self, const Queue *queue, const DeferredEntry *entry);

/*
 * Returns the place of the next message that is not blocked, or QUEUE_NOWHERE. That may be one with QoS 0, whatever
 * its topic. The search also ends when the worker has no steps left.
 */
uint64_t blocked_find_free(Blocked *self, const Queue *queue, const Deferred *deferred);

/* The message at the place that was just found is taken from the queue. */
void blocked_note_taken(Blocked *self, uint64_t place);

/* Returns the deferred message that the first blocked one waits for, or NULL. */
DeferredEntry *blocked_find_blocker(const Blocked *self, const Deferred *deferred);

/* The position of the first queued message that is not known to be blocked. */
int64_t blocked_get_next_position(const Blocked *self, const Queue *queue);

/* Whether the queue has messages, and all of them are blocked. */
bool blocked_is_whole_queue(const Blocked *self, const Queue *queue);

void blocked_clear(Blocked *self);

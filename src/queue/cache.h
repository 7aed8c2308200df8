/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cache.h - the memory budget of queues, and the choice of the queue that goes to disk next
 *
 * To *seal* a queue is to move its messages from memory into a file. The *weight* of a queue is the
 * memory that this would free; a message in several queues is divided among them. The *budget* for
 * all weights is limits.queue_memory. A queue is *due* if it should be sealed now. The *backlog* is
 * the weight that is due or being written. Publishers are throttled when it is too large
 * (<internal/sealing.h>).
 *
 * Threads: the queue's worker thread. Other threads see its changes after cache_publish().
 */
#pragma once

#include <vibemq/types.h>

typedef enum {
	CACHE_NONE, /* The queue cannot be sealed, or is too short for that. */
	CACHE_LONG, /* The queue is so long that it is due whatever the budget is. */

	/* The queue is short. When such queues exceed half of the budget, the heaviest are due. */
	CACHE_SHORT,

	/*
	 * The queue mostly has messages that others have, too, so sealing it alone frees little.
	 * Such queues are due only when they exceed half of the budget by themselves.
	 */
	CACHE_SHARED,

	CACHE_WRITING, /* The queue is being sealed, or waits for a file that another one writes. */
	N_CACHE_KINDS,
} CacheKind;

/* A CacheEntry stands for one queue. It starts zeroed, and must be CACHE_NONE when freed. */
typedef struct {
	GList     link;
	CacheKind kind;
	uint64_t  weight;
} CacheEntry;

void cache_set(CacheEntry *entry, CacheKind kind, uint64_t weight);

/* Returns the entry that this thread should seal next, or NULL if none is due. */
CacheEntry *cache_find_due(void);

/* Returns the next entry of the same kind, roughly from heavy to light, or NULL after the last. */
CacheEntry *cache_find_next(const CacheEntry *entry);

/* Returns whether more messages for this queue would increase the backlog. */
bool cache_is_in_backlog(const CacheEntry *entry);

typedef enum {
	CACHE_DRAINS,
	CACHE_SUSPENDED, /* Sealing is paused, so there is no backlog, and no publisher waits. */

	/* Writing has failed. No publisher waits, and queues lose messages beyond the budget. */
	CACHE_FAILED,
} CacheFlow;

void cache_publish(CacheFlow flow);
void cache_note_freed(uint64_t weight);

/* ---- for the whole node ---- */

/* Returns the sum of the weights of all queues. */
uint64_t cache_get_bytes(void);

/* Returns the size of the backlog from which publishers are throttled. */
uint64_t cache_get_threshold(void);

bool cache_has_backlog(void);
bool cache_has_failed(void);

/* Returns whether the weights of all queues together exceed the budget. */
bool cache_overflows(void);

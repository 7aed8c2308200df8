/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cache.h - the memory of queues that can go to disk: its budget, and which queue goes next
 *
 * The *weight* of a queue is the memory that sealing it would free, with its share of the messages that others
 * wait for, too. The budget is limits.queue_memory. The weight that is due for the disk is the *backlog*, by
 * which publishers are throttled (<internal/sealing.h>).
 *
 * Threads: the worker of the entry. Other workers see its changes after cache_publish().
 */
#pragma once

#include <vibemq/types.h>

typedef enum {
	CACHE_NONE,  /* it cannot be sealed, or is too short */
	CACHE_LONG,  /* it is due at once */
	CACHE_SHORT, /* the heaviest are due above half of the budget */
	CACHE_SHARED, /* likewise, above another half: sealing one frees little until the others follow */
	CACHE_WRITING, /* it is being sealed, or waits for the seal of another queue */
	N_CACHE_KINDS,
} CacheKind;

/* It begins with all fields 0, and must end as CACHE_NONE. */
typedef struct {
	GList     link;
	CacheKind kind;
	uint64_t  weight;
} CacheEntry;

void        cache_set(CacheEntry *entry, CacheKind kind, uint64_t weight);
CacheEntry *cache_find_due(void); /* NULL: none of this worker */
CacheEntry *cache_find_next(const CacheEntry *entry);     /* of its kind, from the heaviest down */
bool        cache_is_in_backlog(const CacheEntry *entry); /* its growth adds to that */

typedef enum {
	CACHE_DRAINS,
	CACHE_SUSPENDED, /* the node seals nothing now, so nobody waits for that */
	CACHE_FAILED,    /* likewise, and the budget is a quota */
} CacheFlow;

void cache_publish(CacheFlow flow);
void cache_note_freed(uint64_t weight);

/* ---- for the whole node ---- */

uint64_t cache_get_bytes(void);     /* the sum of the weights */
uint64_t cache_get_threshold(void); /* of the backlog */
bool     cache_has_backlog(void);
bool     cache_has_failed(void);
bool     cache_overflows(void); /* its budget */

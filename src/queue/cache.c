/* SPDX-License-Identifier: Apache-2.0 */
/* cache.c - the memory of queues that can go to disk: its budget, and which queue goes next */
#include "queue/cache.h"

#include "core/common/core.h"
#include "core/memory/memory.h"
#include "segment/store.h"

#include <stdatomic.h>

#include <internal/sealing.h>

#define MEBIBYTE (UINT64_C(1) << 20)

/* The default budget: this part of limits.memory_limit, or so much if there is none. */
#define MEMORY_DIVISOR  4
#define UNLIMITED_BYTES (256 * MEBIBYTE)

/* What is in memory is in the journal and its replica, and twice in each during a compaction. */
#define DISK_DIVISOR 16
#define LEAST_BYTES  (4 * MEBIBYTE)

/* The budget shrinks by this factor while the process is near its limit. */
#define PRESSED_DIVISOR 4

/* However large the budget is, neither the backlog nor queues that fill a file well need more. */
#define AMPLE_BYTES      (32 * MEBIBYTE)
#define WORTHWHILE_BYTES (UINT64_C(128) << 10)

/* Entries are listed by the highest three bits of their weight. */
#define N_RANKS (4 * 24)

typedef struct {
	uint64_t bytes[N_CACHE_KINDS], backlog, n_failed;
} Sums;

static struct {
	_Atomic uint64_t bytes[N_CACHE_KINDS], backlog, n_failed, freed;
} node;

static _Thread_local struct {
	GQueue ranks[N_CACHE_KINDS][N_RANKS];
	Sums   now, published;
} here;

/* ---- the budget ---- */

static uint64_t
get_usual_budget(void)
{
	const Limits *limits = core_limits();
	uint64_t      disk = segments_get_disk_bytes();
	uint64_t      budget =
                limits->memory_limit != 0 ? limits->memory_limit / MEMORY_DIVISOR : UNLIMITED_BYTES;

	if (limits->queue_memory != 0)
		return limits->queue_memory;
	return disk != 0 ? MIN(budget, MAX(disk / DISK_DIVISOR, LEAST_BYTES)) : budget;
}

static uint64_t
get_budget(void)
{
	return get_usual_budget() / (memory_is_pressed() ? PRESSED_DIVISOR : 1);
}

uint64_t
cache_get_threshold(void)
{
	uint64_t quarter = get_budget() / 4;

	return CLAMP(quarter, 4096, AMPLE_BYTES);
}

/* ---- entries ---- */

/* Long queues take turns. */
static GQueue *
get_list(const CacheEntry *entry)
{
	unsigned weight = (unsigned) CLAMP(entry->weight, 4, 16 * MEBIBYTE);
	unsigned shift = g_bit_storage(weight) - 3;

	return &here.ranks[entry->kind]
	                  [entry->kind == CACHE_LONG ? N_RANKS - 1 : 4 * shift + (weight >> shift)];
}

void
cache_set(CacheEntry *entry, CacheKind kind, uint64_t weight)
{
	GQueue *from = entry->kind != CACHE_NONE ? get_list(entry) : NULL;

	here.now.bytes[entry->kind] -= entry->weight;
	entry->link.data = entry;
	entry->kind = kind;
	entry->weight = kind != CACHE_NONE ? weight : 0;
	here.now.bytes[kind] += entry->weight;

	GQueue *to = kind != CACHE_NONE ? get_list(entry) : NULL;

	if (from != NULL && from != to)
		g_queue_unlink(from, &entry->link);
	if (to != NULL && from != to)
		g_queue_push_tail_link(to, &entry->link);
}

static CacheEntry *
find_heaviest(CacheKind kind)
{
	for (unsigned rank = N_RANKS; here.now.bytes[kind] > 0 && rank-- > 0;)
		if (here.ranks[kind][rank].head != NULL)
			return here.ranks[kind][rank].head->data;
	return NULL;
}

CacheEntry *
cache_find_next(const CacheEntry *entry)
{
	if (entry->link.next != NULL)
		return entry->link.next->data;
	for (const GQueue *list = get_list(entry); list > here.ranks[entry->kind];)
		if ((--list)->head != NULL)
			return list->head->data;
	return NULL;
}

/* ---- what is due ---- */

static uint64_t
get_node_bytes(CacheKind kind)
{
	return node.bytes[kind] + here.now.bytes[kind] - here.published.bytes[kind];
}

/* A worker answers only for what it has beyond its share of `level`. So none has to wake another. */
static uint64_t
get_excess(CacheKind kind, uint64_t level)
{
	uint64_t all = get_node_bytes(kind), own = here.now.bytes[kind];
	uint64_t share = level / vmq_workers();

	return all > level && own > share ? MIN(all - level, own - share) : 0;
}

/* Short queues give way to shared ones, but not so far that each message becomes a file. */
static uint64_t
get_short_excess(uint64_t budget)
{
	uint64_t shared = get_node_bytes(CACHE_SHARED);

	return get_excess(CACHE_SHORT, budget / 2 - MIN(shared, budget * 3 / 8));
}

/* A passing shortage is not worth that each of their queues reads them back. */
static uint64_t
get_shared_excess(void)
{
	return get_excess(CACHE_SHARED, get_usual_budget() / 2);
}

CacheEntry *
cache_find_due(void)
{
	uint64_t budget = get_budget();

	if (get_short_excess(budget) > here.now.bytes[CACHE_LONG])
		return find_heaviest(CACHE_SHORT);
	if (here.now.bytes[CACHE_LONG] > 0)
		return find_heaviest(CACHE_LONG);
	if (get_excess(CACHE_SHORT, AMPLE_BYTES) > 0 &&
	    find_heaviest(CACHE_SHORT)->weight >= WORTHWHILE_BYTES)
		return find_heaviest(CACHE_SHORT);
	return get_shared_excess() > 0 ? find_heaviest(CACHE_SHARED) : NULL;
}

bool
cache_is_in_backlog(const CacheEntry *entry)
{
	if (here.now.backlog == 0)
		return false;
	if (entry->kind == CACHE_LONG || entry->kind == CACHE_WRITING)
		return true;
	return get_short_excess(get_budget()) > 0 ||
	       (entry->kind != CACHE_SHORT && get_shared_excess() > 0);
}

static void
publish(_Atomic uint64_t *sum, uint64_t now, uint64_t published)
{
	if (now != published)
		*sum += now - published;
}

void
cache_publish(CacheFlow flow)
{
	uint64_t budget = get_budget();

	here.now.n_failed = flow == CACHE_FAILED;
	here.now.backlog = 0;
	if (flow == CACHE_DRAINS)
		here.now.backlog = here.now.bytes[CACHE_LONG] + here.now.bytes[CACHE_WRITING] +
		                   get_short_excess(budget) + get_shared_excess();
	for (CacheKind kind = CACHE_LONG; kind < N_CACHE_KINDS; kind++) {
		publish(&node.bytes[kind], here.now.bytes[kind], here.published.bytes[kind]);
		vmq_counter_add(core.counters.queue_memory,
		                (int64_t) (here.now.bytes[kind] - here.published.bytes[kind]));
	}
	publish(&node.backlog, here.now.backlog, here.published.backlog);
	publish(&node.n_failed, here.now.n_failed, here.published.n_failed);
	here.published = here.now;
}

void
cache_note_freed(uint64_t weight)
{
	node.freed += weight;
}

/* ---- for the whole node ---- */

VmqBacklog
vmq_sealing_get_backlog(void)
{
	return (VmqBacklog){
		.sent = node.freed, .unsent = node.backlog, .threshold = cache_get_threshold()};
}

uint64_t
cache_get_bytes(void)
{
	uint64_t bytes = 0;

	for (CacheKind kind = CACHE_LONG; kind < N_CACHE_KINDS; kind++)
		bytes += node.bytes[kind];
	return bytes;
}

bool
cache_has_backlog(void)
{
	return node.backlog > 0;
}

bool
cache_has_failed(void)
{
	return node.n_failed > 0;
}

bool
cache_overflows(void)
{
	return cache_get_bytes() > get_usual_budget();
}

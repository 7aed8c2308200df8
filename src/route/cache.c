/* SPDX-License-Identifier: Apache-2.0 */
/* cache.c - caches the router's results, by topic */
#include "route/cache.h"

#include "base/aligned.h"
#include "base/hash.h"

#include <string.h>

/*
 * The number of entries, a power of two. The table grows when many topics replace each other, as
 * long as it has fewer entries than twice the number of grants: with few filters, a search is as
 * fast as a look-up in a large table.
 */
#define MIN_ENTRIES (4 * 1024)
#define MAX_ENTRIES (256 * 1024)

#define SET_SIZE 4 /* entries of 16 bytes in a cache line */

/* One block of memory: the matches are followed by identifiers, numbers of groups and the topic. */
typedef struct {
	uint32_t generation; /* of the router, before the search */
	uint32_t last_group;
	uint16_t n_matches, n_ids, n_groups, topic_size;
	Match    matches[];
} Result;

typedef struct {
	uint64_t hash;   /* of the topic and the flags of the last search */
	Result  *result; /* NULL: nothing is stored */
} Entry;

static _Thread_local struct {
	Entry   *entries; /* NULL until the first search */
	unsigned n_entries;
	unsigned n_replaced; /* topics that were replaced since the table has this size */
	size_t   bytes;      /* of all stored results */
	Matches  stored;     /* points into a stored result */
	Matches  fresh;      /* the result of the last search */
	Matches  chosen;     /* a copy of either, with the chosen members of shared groups */
} cache;

static uint32_t *
ids_of(const Result *result)
{
	return (uint32_t *) (result->matches + result->n_matches);
}

static uint32_t *
groups_of(const Result *result)
{
	return ids_of(result) + result->n_ids;
}

static uint8_t *
topic_of(const Result *result)
{
	return (uint8_t *) (groups_of(result) + result->n_groups);
}

static void
clear(Entry *entry)
{
	const Result *result = entry->result;

	if (result != NULL)
		cache.bytes -=
			(size_t) (topic_of(result) + result->topic_size - (const uint8_t *) result);
	g_clear_pointer(&entry->result, g_free);
}

static void
copy(void *to, const void *from, size_t size)
{
	if (size > 0)
		memcpy(to, from, size);
}

/* Does nothing if the result is too long, or if the memory of the cache is used up. */
static void
store(Entry *entry, VmqBytes topic, uint32_t generation, const Matches *matches)
{
	size_t size = sizeof(Result) + matches->n * sizeof(Match) +
	              (matches->n_ids + matches->n_groups) * sizeof(uint32_t) + topic.size;

	if (MAX(matches->n, MAX(matches->n_ids, matches->n_groups)) > ROUTE_CACHE_MAX_MATCHES ||
	    cache.bytes + size > ROUTE_CACHE_MAX_BYTES)
		return;

	Result *result = g_malloc(size);

	*result = (Result){.generation = generation,
	                   .last_group = matches->last_group,
	                   .n_matches = (uint16_t) matches->n,
	                   .n_ids = (uint16_t) matches->n_ids,
	                   .n_groups = (uint16_t) matches->n_groups,
	                   .topic_size = (uint16_t) topic.size};
	copy(result->matches, matches->items, matches->n * sizeof(Match));
	copy(ids_of(result), matches->ids, matches->n_ids * sizeof(uint32_t));
	copy(groups_of(result), matches->groups, matches->n_groups * sizeof(uint32_t));
	copy(topic_of(result), topic.data, topic.size);
	entry->result = result;
	cache.bytes += size;
}

static void
free_entries(void)
{
	for (unsigned i = 0; i < cache.n_entries; i++)
		clear(&cache.entries[i]);
	g_clear_pointer(&cache.entries, free);
	cache.n_entries = cache.n_replaced = 0;
}

/* Creates the table, or replaces it by a larger, empty one if that is useful. */
static void
grow(Router *router)
{
	unsigned n = MAX(4 * cache.n_entries, MIN_ENTRIES);

	cache.n_replaced = 0;
	if (n > MIN_ENTRIES && (n > MAX_ENTRIES || cache.n_entries >= 2 * router_count(router)))
		return;
	free_entries();
	cache.entries = aligned_alloc0(n * sizeof(Entry), SET_SIZE * sizeof(Entry));
	cache.n_entries = n;
}

/*
 * A hash can be in one of SET_SIZE entries, which share a cache line. If it is in none of them,
 * this returns the entry to replace: one without a result, or else any. Each search begins at
 * another entry, because the hash of a topic must stay until its result is stored.
 */
static Entry *
find_entry(uint64_t hash)
{
	Entry   *set = &cache.entries[hash & (cache.n_entries - SET_SIZE)];
	unsigned i = 0;

	while (i < SET_SIZE && set[i].hash != hash)
		i++;
	if (i < SET_SIZE)
		return &set[i];

	unsigned first = cache.n_replaced++;

	for (i = first; i < first + SET_SIZE && set[i % SET_SIZE].result != NULL; i++)
		;
	return &set[i % SET_SIZE];
}

const Matches *
route_cache_match(Router *router, VmqBytes topic, RouteFlags flags)
{
	/* Read before the search: if the router changes meanwhile, the result is out of date. */
	uint32_t generation = router_generation(router);

	if (topic.size > ROUTE_CACHE_MAX_TOPIC) {
		router_match(router, topic, flags, &cache.fresh);
		return &cache.fresh;
	}
	if (cache.n_replaced >= cache.n_entries)
		grow(router);

	uint64_t hash = hash_bytes(topic) + flags;
	Entry   *entry = find_entry(hash);
	Result  *result = entry->hash == hash ? entry->result : NULL;

	if (result != NULL && result->generation == generation &&
	    result->topic_size == topic.size &&
	    memcmp(topic_of(result), topic.data, topic.size) == 0) {
		cache.stored = (Matches){.items = result->matches,
		                         .ids = ids_of(result),
		                         .groups = groups_of(result),
		                         .n = result->n_matches,
		                         .n_ids = result->n_ids,
		                         .n_groups = result->n_groups,
		                         .last_group = result->last_group};
		return &cache.stored;
	}
	router_match(router, topic, flags, &cache.fresh);
	clear(entry);
	if (entry->hash == hash)
		store(entry, topic, generation, &cache.fresh);
	entry->hash = hash;
	return &cache.fresh;
}

const Matches *
route_cache_assign(Router *router, const Matches *found, RouteFlags flags, const Job *job)
{
	matches_copy(&cache.chosen, found);
	dispatch_assign(router, flags, job, &cache.chosen);
	return &cache.chosen;
}

void
route_cache_clear(void)
{
	free_entries();
	matches_free(&cache.fresh);
	matches_free(&cache.chosen);
}

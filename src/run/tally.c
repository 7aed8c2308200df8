/* SPDX-License-Identifier: Apache-2.0 */
/* tally.c - counts the connections of each address, and how many were opened in the last second */
#include "run/tally.h"

#include "base/aligned.h"
#include "base/hash.h"

#include <pthread.h>

/* The keys are spread over several hash tables, so that threads rarely wait for the same lock. */
#define N_PARTS 16u

/* Idle entries are removed whenever a table has doubled in size, but not below this size. */
#define SWEEP_LEAST 64u

#define WINDOW_MS 1000

typedef struct {
	TallyKey key;
	uint32_t n;         /* connections */
	uint32_t n_recent;  /* opened since window_ms */
	int64_t  window_ms; /* the start of the current second */
} Entry;

typedef struct {
	_Alignas(64) pthread_mutex_t lock;
	GHashTable *entries;
	guint       sweep_at;
} Part;

struct Tally {
	Part parts[N_PARTS];
};

static guint
hash_key_of(gconstpointer key)
{
	return (guint) (hash_bytes((VmqBytes){key, sizeof(TallyKey)}) >> 32);
}

static gboolean
is_same(gconstpointer a, gconstpointer b)
{
	return memcmp(a, b, sizeof(TallyKey)) == 0;
}

Tally *
tally_new(void)
{
	Tally *tally = aligned_alloc0(sizeof(Tally), 64);

	hash_init();
	for (unsigned i = 0; i < N_PARTS; i++) {
		pthread_mutex_init(&tally->parts[i].lock, NULL);
		tally->parts[i].entries = g_hash_table_new_full(hash_key_of, is_same, NULL, g_free);
		tally->parts[i].sweep_at = SWEEP_LEAST;
	}
	return tally;
}

void
tally_free(Tally *tally)
{
	if (tally == NULL)
		return;
	for (unsigned i = 0; i < N_PARTS; i++) {
		g_hash_table_unref(tally->parts[i].entries);
		pthread_mutex_destroy(&tally->parts[i].lock);
	}
	free(tally);
}

static Part *
part_of(Tally *tally, const TallyKey *key)
{
	return &tally->parts[hash_bytes((VmqBytes){key->bytes, sizeof(*key)}) % N_PARTS];
}

/* Whether the second in which n_recent is counted has ended. */
static bool
is_over(const Entry *entry, int64_t now_ms)
{
	return now_ms - entry->window_ms >= WINDOW_MS;
}

static gboolean
is_idle(gpointer key, gpointer entry, gpointer now_ms)
{
	(void) key;
	return ((Entry *) entry)->n == 0 && is_over(entry, *(int64_t *) now_ms);
}

static Entry *
find_or_make(Part *part, const TallyKey *key, int64_t now_ms)
{
	Entry *entry = g_hash_table_lookup(part->entries, key);

	if (entry != NULL)
		return entry;
	if (g_hash_table_size(part->entries) >= part->sweep_at) {
		g_hash_table_foreach_remove(part->entries, is_idle, &now_ms);
		part->sweep_at = MAX(SWEEP_LEAST, 2 * g_hash_table_size(part->entries));
	}
	entry = g_new0(Entry, 1);
	entry->key = *key;
	entry->window_ms = now_ms;
	g_hash_table_insert(part->entries, entry, entry);
	return entry;
}

TallyResult
tally_enter(Tally *tally, const TallyKey *key, TallyBounds bounds, int64_t now_ms)
{
	Part       *part = part_of(tally, key);
	TallyResult result = TALLY_ENTERED;

	pthread_mutex_lock(&part->lock);
	Entry *entry = find_or_make(part, key, now_ms);

	if (is_over(entry, now_ms)) {
		entry->window_ms = now_ms;
		entry->n_recent = 0;
	}
	if (bounds.most != 0 && entry->n >= bounds.most) {
		result = TALLY_FULL;
	} else if (bounds.most_per_s != 0 && entry->n_recent >= bounds.most_per_s) {
		result = TALLY_TOO_FAST;
	} else {
		entry->n++;
		entry->n_recent++;
	}
	pthread_mutex_unlock(&part->lock);
	return result;
}

void
tally_leave(Tally *tally, const TallyKey *key, int64_t now_ms)
{
	Part *part = part_of(tally, key);

	pthread_mutex_lock(&part->lock);
	Entry *entry = g_hash_table_lookup(part->entries, key);

	g_assert(entry != NULL && entry->n > 0);
	if (--entry->n == 0 && is_over(entry, now_ms))
		g_hash_table_remove(part->entries, key);
	pthread_mutex_unlock(&part->lock);
}

size_t
tally_size(Tally *tally)
{
	size_t size = 0;

	for (unsigned i = 0; i < N_PARTS; i++) {
		pthread_mutex_lock(&tally->parts[i].lock);
		size += g_hash_table_size(tally->parts[i].entries);
		pthread_mutex_unlock(&tally->parts[i].lock);
	}
	return size;
}

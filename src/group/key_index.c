/* SPDX-License-Identifier: Apache-2.0 */
/* key_index.c - for which owner each of the first jobs in the queue of a keyed group waits */
#include "group/key_index.h"

#include "route/matches.h"

/* It exists while its owner has jobs. */
typedef struct {
	uint64_t key; /* match_key() */
	KeyOwner owner;
	GQueue   jobs; /* of GSequenceIter, the oldest first */
	GList    link;
} OwnJobs;

typedef struct {
	GList    link; /* in own->jobs */
	OwnJobs *own;
} IndexedJob;

struct KeyIndex {
	GSequence  *jobs;   /* of IndexedJob, in the order of the queue */
	GHashTable *by_key; /* a set of OwnJobs */
	GQueue      owners; /* the same */
	GList      *visited;
	unsigned    n_owners[N_KEY_OWNER_KINDS];
};

KeyIndex *
key_index_new(void)
{
	KeyIndex *keys = g_new0(KeyIndex, 1);

	keys->jobs = g_sequence_new(g_free);
	keys->by_key = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
	return keys;
}

void
key_index_free(KeyIndex *keys)
{
	key_index_remove(keys, 0, UINT64_MAX);
	g_sequence_free(keys->jobs);
	g_hash_table_unref(keys->by_key);
	g_free(keys);
}

static OwnJobs *
find_own(const KeyIndex *keys, KeyOwner owner)
{
	return g_hash_table_lookup(keys->by_key, &(uint64_t){match_key(owner.addr)});
}

/* Returns the link of the owner's last job before `at`, or NULL. */
static GList *
find_before(const OwnJobs *own, GSequenceIter *at)
{
	IndexedJob *job;

	if (g_sequence_iter_is_end(at) || own->jobs.length == 0)
		return own->jobs.tail;
	if (g_sequence_iter_compare(own->jobs.head->data, at) >= 0)
		return NULL;
	do
		job = g_sequence_get(at = g_sequence_iter_prev(at));
	while (job->own != own);
	return &job->link;
}

void
key_index_insert(KeyIndex *keys, uint64_t place, KeyOwner owner)
{
	OwnJobs *own = find_own(keys, owner);

	if (own == NULL) {
		own = g_new(OwnJobs, 1);
		*own = (OwnJobs){match_key(owner.addr), owner, .link.data = own};
		g_hash_table_add(keys->by_key, own);
		g_queue_push_head_link(&keys->owners, &own->link);
		keys->n_owners[owner.kind]++;
	}

	GSequenceIter *at = g_sequence_get_iter_at_pos(keys->jobs, (int) place);
	IndexedJob    *job = g_memdup2(&(IndexedJob){.own = own}, sizeof(IndexedJob));

	g_queue_insert_after_link(&own->jobs, find_before(own, at), &job->link);
	job->link.data = g_sequence_insert_before(at, job);
}

void
key_index_remove(KeyIndex *keys, uint64_t place, uint64_t n)
{
	for (; n > 0 && place < key_index_count(keys); n--) {
		IndexedJob *job =
			g_sequence_get(g_sequence_get_iter_at_pos(keys->jobs, (int) place));
		OwnJobs *own = job->own;

		g_queue_unlink(&own->jobs, &job->link);
		g_sequence_remove(job->link.data);
		if (own->jobs.length > 0)
			continue;
		if (keys->visited == &own->link)
			key_index_visit_next(keys);
		keys->n_owners[own->owner.kind]--;
		g_queue_unlink(&keys->owners, &own->link);
		g_hash_table_remove(keys->by_key, own);
	}
}

uint64_t
key_index_count(const KeyIndex *keys)
{
	return (uint64_t) g_sequence_get_length(keys->jobs);
}

unsigned
key_index_count_owners(const KeyIndex *keys, KeyOwnerKind kind)
{
	return keys->n_owners[kind];
}

uint64_t
key_index_find(const KeyIndex *keys, KeyOwner owner)
{
	OwnJobs *own = find_own(keys, owner);

	return own != NULL ? (uint64_t) g_sequence_iter_get_position(g_queue_peek_head(&own->jobs))
	                   : key_index_count(keys);
}

void
key_index_begin_pass(KeyIndex *keys)
{
	keys->visited = keys->owners.head;
}

const KeyOwner *
key_index_get_visited(const KeyIndex *keys)
{
	return keys->visited != NULL ? &((const OwnJobs *) keys->visited->data)->owner : NULL;
}

void
key_index_visit_next(KeyIndex *keys)
{
	g_assert(keys->visited != NULL);
	keys->visited = keys->visited->next;
}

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

struct Skipped {
	GSequence  *jobs;   /* the OwnJobs of each, in the order of the queue */
	GHashTable *by_key; /* a set of OwnJobs */
	GQueue      owners; /* the same */
	GList      *visited;
	unsigned    n_owners[N_KEY_OWNER_KINDS];
};

Skipped *
skipped_new(void)
{
	Skipped *skipped = g_new0(Skipped, 1);

	skipped->jobs = g_sequence_new(NULL);
	skipped->by_key = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
	return skipped;
}

void
skipped_free(Skipped *skipped)
{
	skipped_remove(skipped, 0, UINT64_MAX);
	g_sequence_free(skipped->jobs);
	g_hash_table_unref(skipped->by_key);
	g_free(skipped);
}

static OwnJobs *
find_own(const Skipped *skipped, KeyOwner owner)
{
	return g_hash_table_lookup(skipped->by_key, &(uint64_t){match_key(owner.addr)});
}

void
skipped_append(Skipped *skipped, KeyOwner owner)
{
	OwnJobs *own = find_own(skipped, owner);

	if (own == NULL) {
		own = g_new(OwnJobs, 1);
		*own = (OwnJobs){match_key(owner.addr), owner, .link.data = own};
		g_hash_table_add(skipped->by_key, own);
		g_queue_push_head_link(&skipped->owners, &own->link);
		skipped->n_owners[owner.kind]++;
	}
	g_queue_push_tail(&own->jobs, g_sequence_append(skipped->jobs, own));
}

void
skipped_remove(Skipped *skipped, uint64_t place, uint64_t n)
{
	for (; n > 0 && place < skipped_count(skipped); n--) {
		GSequenceIter *job = g_sequence_get_iter_at_pos(skipped->jobs, (int) place);
		OwnJobs       *own = g_sequence_get(job);

		if (g_queue_peek_tail(&own->jobs) == job)
			g_queue_pop_tail(&own->jobs);
		else
			g_queue_remove(&own->jobs, job);
		g_sequence_remove(job);
		if (own->jobs.length > 0)
			continue;
		if (skipped->visited == &own->link)
			skipped_visit_next(skipped);
		skipped->n_owners[own->owner.kind]--;
		g_queue_unlink(&skipped->owners, &own->link);
		g_hash_table_remove(skipped->by_key, own);
	}
}

uint64_t
skipped_count(const Skipped *skipped)
{
	return (uint64_t) g_sequence_get_length(skipped->jobs);
}

unsigned
skipped_count_owners(const Skipped *skipped, KeyOwnerKind kind)
{
	return skipped->n_owners[kind];
}

uint64_t
skipped_find(const Skipped *skipped, KeyOwner owner)
{
	OwnJobs *own = find_own(skipped, owner);

	return own != NULL ? (uint64_t) g_sequence_iter_get_position(g_queue_peek_head(&own->jobs))
	                   : skipped_count(skipped);
}

void
skipped_begin_pass(Skipped *skipped)
{
	skipped->visited = skipped->owners.head;
}

const KeyOwner *
skipped_get_visited(const Skipped *skipped)
{
	return skipped->visited != NULL ? &((const OwnJobs *) skipped->visited->data)->owner : NULL;
}

void
skipped_visit_next(Skipped *skipped)
{
	g_assert(skipped->visited != NULL);
	skipped->visited = skipped->visited->next;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* absent.c - if a dead node cannot fail over, admits the clients that have no session on it */
#include "failover/absent.h"

#include "migration/moves.h"
#include "ownership/peer_claims.h"
#include "relay/common/entry.h"

#include <unistd.h>

#include <vibemq/hash.h>
#include <vibemq/log.h>

#define READ_BYTES ((size_t) 256 * 1024)

/* This is reference-counted, as collect() may still run after absent_free(). */
struct Absent {
	Cluster    *cluster; /* NULL after absent_free() */
	Keeper     *keeper;
	Agent      *agent;
	uint64_t    journal; /* the ID of the journal whose replica is being read, or 0 */
	bool        is_void; /* The dead node returned during the read, so `ids` is outdated. */
	int         fd;
	GHashTable *ids; /* a set of "<client ID>\n<mount point>" from collect(), or NULL */
};

static void
on_session(const char *client_id, const char *mount, void *ids)
{
	g_hash_table_add(ids, g_strconcat(client_id, "\n", mount, NULL));
}

/* Reads the client IDs of the replica's sessions into `ids`. Runs on a background thread. */
static void
collect(void *data)
{
	Absent             *absent = data;
	VmqJournalCopy     *copy = vmq_journal_copy_new();
	g_autofree uint8_t *bytes = g_malloc(READ_BYTES);
	ssize_t             n;

	while ((n = read(absent->fd, bytes, READ_BYTES)) > 0 &&
	       vmq_journal_copy_add(copy, (VmqBytes){bytes, (size_t) n}))
		continue;
	close(absent->fd);
	if (n == 0 && vmq_journal_copy_is_complete(copy)) {
		absent->ids = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
		vmq_journal_copy_foreach_session(copy, on_session, absent->ids);
	}
	vmq_journal_copy_free(copy);
}

static Peer *
find_peer(const Cluster *cluster, uint64_t journal)
{
	for (guint i = 0; i < cluster->directory->len; i++) {
		const DirectoryEntry *entry = &g_array_index(cluster->directory, DirectoryEntry, i);

		if (entry->journal == journal && *entry->address == '\0' && !entry->is_draining)
			return g_hash_table_lookup(cluster->peers, entry->key);
	}
	return NULL;
}

static void
take_ids(Absent *absent, GHashTable *ids)
{
	Peer *peer = find_peer(absent->cluster, absent->journal);

	absent->journal = 0;
	if (peer == NULL || ids == NULL || absent->is_void || absent->cluster->stopping)
		return;

	/* The replica lacks the sessions that are still on their way there. */
	moves_add_sent(absent->cluster->moves, peer->key, ids);
	vmq_warn("cluster",
	         "%s does not answer, and its journal cannot fail over: its %u sessions wait for "
	         "it, and other clients are served. See `vibemqctl cluster`",
	         peer_get_name(peer), g_hash_table_size(ids));
	peer_claims_set_absent(peer, ids);
}

static void
on_collected(void *data)
{
	Absent *absent = data;
	g_autoptr(GHashTable) ids = g_steal_pointer(&absent->ids);

	if (absent->cluster != NULL)
		take_ids(absent, ids);
	g_rc_box_release(absent);
}

static void
on_read(void *data, uint64_t journal, int fd)
{
	Absent *absent = data;

	(void) journal;
	absent->fd = fd;
	if (fd >= 0)
		vmq_offload(collect, on_collected, g_rc_box_acquire(absent));
	else
		absent->journal = 0;
}

void
absent_tend(Absent *absent)
{
	const Cluster *cluster = absent->cluster;
	const Map     *map = agent_get_map(absent->agent);

	if (cluster->stage != CLUSTER_STARTED || cluster->stopping)
		return;
	if (absent->journal != 0) {
		absent->is_void |= find_peer(cluster, absent->journal) == NULL;
		return;
	}
	for (unsigned i = 0; i < map->n_journals && absent->journal == 0; i++) {
		const MapJournal *entry = &map->journals[i];

		if (entry->in_sync.n > 1 || find_peer(cluster, entry->id) == NULL ||
		    !agent_end_stream(absent->agent, entry->id))
			continue;
		absent->journal = entry->id;
		absent->is_void = false;
		keeper_read(absent->keeper, entry->id, on_read, absent);
	}
}

Absent *
absent_new(Cluster *cluster, Keeper *keeper, Agent *agent)
{
	Absent *absent = g_rc_box_new(Absent);

	*absent = (Absent){.cluster = cluster, .keeper = keeper, .agent = agent};
	return absent;
}

void
absent_free(Absent *absent)
{
	if (absent == NULL)
		return;
	absent->cluster = NULL;
	g_rc_box_release(absent);
}

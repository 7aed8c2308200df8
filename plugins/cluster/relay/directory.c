/* SPDX-License-Identifier: Apache-2.0 */
/* directory.c - the journals of the cluster map, as peers */
#include "relay/directory.h"

#include "relay/peer_priv.h"

void
directory_set_own(Cluster *cluster, uint64_t journal, uint64_t disk, const char *name)
{
	g_autofree char *caps =
		g_strdup_printf(CLUSTER_CAP_MAP " " CLUSTER_CAP_ID "=%" G_GINT64_MODIFIER
	                                        "x " CLUSTER_CAP_DISK "=%" G_GINT64_MODIFIER "x",
	                        journal, disk);

	g_assert(cluster->journal == 0 && cluster->stage == CLUSTER_RESTORING);
	cluster->journal = journal;
	g_strlcpy(cluster->key, directory_make_key(journal, name), sizeof(cluster->key));
	cluster_add_capability(cluster, caps);
	cluster_add_capability(cluster, CLUSTER_CAP_FORWARDS);
}

static const DirectoryEntry *
get_entry(const Cluster *cluster, unsigned i)
{
	return cluster->directory != NULL && i < cluster->directory->len
	               ? &g_array_index(cluster->directory, DirectoryEntry, i)
	               : NULL;
}

static const DirectoryEntry *
find_entry(const Cluster *cluster, uint64_t journal)
{
	const DirectoryEntry *entry;

	for (unsigned i = 0; (entry = get_entry(cluster, i)) != NULL; i++)
		if (entry->journal == journal)
			break;
	return entry;
}

Peer *
directory_find_dialler(const Cluster *cluster, const Link *link)
{
	const DirectoryEntry *entry = find_entry(cluster, link_get_number(link, CLUSTER_CAP_ID));
	Peer *peer = entry != NULL ? g_hash_table_lookup(cluster->peers, entry->key) : NULL;

	return peer != NULL && peer_is_writer(peer, link) ? peer : NULL;
}

/* ---- journals that leave ---- */

static void
retire(Cluster *cluster, Peer *peer)
{
	peer_retire(peer);
	g_hash_table_remove(cluster->peers, peer->key);
}

/* A node without a map has come back with one, and with a new journal. */
static bool
is_superseded(const Cluster *cluster, const Peer *peer)
{
	const DirectoryEntry *entry;

	if (peer->up_ms != 0 || peer->accepted->len > 0)
		return false;
	for (unsigned i = 0; (entry = get_entry(cluster, i)) != NULL; i++)
		if (!entry->is_draining && *entry->address != '\0' &&
		    g_str_equal(entry->name, peer->key))
			return true;
	return false;
}

static void
retire_all(Cluster *cluster)
{
	g_autoptr(GList) peers = g_hash_table_get_values(cluster->peers);
	g_autoptr(GHashTable) listed = g_hash_table_new(g_int64_hash, g_int64_equal);
	const DirectoryEntry *entry;

	for (unsigned i = 0; (entry = get_entry(cluster, i)) != NULL; i++)
		g_hash_table_add(listed, (void *) &entry->journal);
	for (const GList *link = peers; link != NULL; link = link->next) {
		Peer *peer = link->data;

		if (peer->journal != 0 ? !g_hash_table_contains(listed, &peer->journal)
		                       : is_superseded(cluster, peer))
			retire(cluster, peer);
		else if (peer_is_out_of_reach(peer))
			peer_tell(peer, PEER_EVENT_ENDED);
	}
}

/* ---- journals that are there ---- */

/* This node has exchanged messages with the journal before it had a map itself. */
static void
recognize(Cluster *cluster, const DirectoryEntry *entry)
{
	Peer *peer = g_hash_table_lookup(cluster->peers, entry->name);

	if (peer != NULL && peer->journal == 0 && peer->is_restored &&
	    entry->key == directory_make_key(entry->journal, entry->name))
		peer_give_key(peer, entry->journal);
}

static void
list(Cluster *cluster, const DirectoryEntry *entry)
{
	if (cluster->stage == CLUSTER_RESTORED && !entry->is_draining)
		recognize(cluster, entry);

	Peer *peer = g_hash_table_lookup(cluster->peers, entry->key);

	if (peer != NULL && peer->journal != 0 && peer->journal != entry->journal)
		retire(cluster, peer);
	peer_list(peer_find_or_add(cluster, entry->key), entry);
}

void
directory_apply(Cluster *cluster)
{
	const DirectoryEntry *entry = find_entry(cluster, cluster->journal);
	GHashTableIter        iter;
	gpointer              peer;

	if (cluster->directory == NULL || cluster->stage == CLUSTER_RESTORING)
		return;
	cluster->is_listed = entry != NULL;
	cluster->is_draining |= entry != NULL && entry->is_draining;
	if (cluster->map_version != cluster->directory_version) {
		cluster->map_version = cluster->directory_version;
		g_hash_table_iter_init(&iter, cluster->peers);
		while (g_hash_table_iter_next(&iter, NULL, &peer))
			peer_tell_version(peer);
	}

	/* New ones first: claims that waited for a journal which retires are sent to all again. */
	for (unsigned i = 0; (entry = get_entry(cluster, i)) != NULL; i++)
		if (entry->journal != cluster->journal)
			list(cluster, entry);
	if (cluster->stage >= CLUSTER_MOVING)
		retire_all(cluster);
	cluster->on_peer_changed(cluster);
}

void
directory_set(Cluster *cluster, uint64_t version, GArray *entries)
{
	g_array_ref(entries);
	g_clear_pointer(&cluster->directory, g_array_unref);
	cluster->directory = entries;
	cluster->directory_version = version;
	directory_apply(cluster);
}

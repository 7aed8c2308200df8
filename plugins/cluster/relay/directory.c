/* SPDX-License-Identifier: Apache-2.0 */
/* directory.c - the journals of the cluster map, as peers */
#include "relay/directory.h"

#include "relay/peer.h"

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
	vmq_retained_set_origin(cluster->key);
	cluster_add_capability(cluster, caps);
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
close_links(Peer *peer, const char *why)
{
	dialler_drop(peer->dialler, VMQ_LOG_INFO, why);
	while (peer_get_accepted(peer) != NULL)
		accepted_close(peer->accepted,
		               accepted_get(peer->accepted, accepted_count(peer->accepted) - 1),
		               why);
}

static void
retire(Cluster *cluster, Peer *peer)
{
	if (!peer_is_listed(peer) && peer->rules->survives &&
	    spool_get_length(peer_get_spool(peer)) > 0)
		vmq_error("cluster",
		          "node %s has returned with a new journal: the %u messages that were kept "
		          "for its old one are lost",
		          peer->name, spool_get_length(peer_get_spool(peer)));
	vmq_debug("cluster", "peer %s has retired", peer->key);
	peer->said_goodbye = true;
	close_links(peer, "its journal has retired");
	peer_forget_groups(peer);

	/* It has acknowledged what it has taken for groups, so the rest goes to other members. */
	spool_resume(peer_get_spool(peer), 0);
	peer_drop_messages(peer, false);
	peer->entry.journal = 0;
	peer_set_kind(peer, peer->rules->is_extended, false);
	peer->said_goodbye = true;
	peer_tell(peer, PEER_EVENT_ENDED);
	peer_tell(peer, PEER_EVENT_LINKS_CHANGED);
	g_hash_table_remove(cluster->peers, peer->key);
}

/* A node without a map has come back with one, and with a new journal. */
static bool
is_superseded(const Cluster *cluster, const Peer *peer)
{
	const DirectoryEntry *entry;

	if (peer_has_any_link(peer))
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

		if (peer_is_listed(peer) ? !g_hash_table_contains(listed, &peer->entry.journal)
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

	if (peer != NULL && !peer_is_listed(peer) && peer->is_restored &&
	    entry->key == directory_make_key(entry->journal, entry->name))
		peer_give_key(peer, entry->journal);
}

/*
 * Until it has told this process its interest, it wants everything. "#" says so in the journal if no
 * filters are known there; else it is a guess (outbox_set_guessing()).
 */
static void
begin_listing(Peer *peer)
{
	peer_set_kind(peer, true, true);
	peer->said_goodbye = false;
	dialler_forget(peer->dialler, DIAL_ADDRESS_TAKEN);
	peer->last_link_ms = vmq_now_ms();
	if (!peer_has_sink(peer) || peer->cluster->stand_in != NULL)
		filters_add(peer->filters, "#");
	outbox_set_guessing(peer->outbox, !filters_match_all(peer->filters));
	if (!filters_match_all(peer->filters) && peer->cluster->stage == CLUSTER_RESTORED)
		outbox_end_early(peer->outbox); /* no message is under way yet */
	peer_open_sink(peer);
	vmq_sink_want_all(peer_get_sink(peer), true);
	outbox_write_note(peer->outbox, false);
	peer_tell(peer, PEER_EVENT_EXPECTED);
}

/* TCP may take long to notice the end of an outage, and a new link works at once. */
static void
set_address(Peer *peer, const char *address)
{
	bool was_alive = peer->life == PEER_ALIVE, is_alive = *address != '\0';

	peer->life = is_alive ? PEER_ALIVE : PEER_DEAD;
	if (is_alive) {
		dialler_set_address(peer->dialler, address);
		dialler_dial_now(peer->dialler); /* it may have learned of this journal, too */
	} else {
		dialler_drop(peer->dialler, peer_loss_level(peer), "its node does not answer");
	}
	if (is_alive != was_alive)
		peer_tell(peer, PEER_EVENT_LINKS_CHANGED);
}

static void
apply_entry(Peer *peer, const DirectoryEntry *entry)
{
	DirectoryEntry former = peer->entry;

	peer->entry = *entry;
	if (!g_str_equal(peer->name, entry->name)) {
		g_free(peer->name);
		peer->name = g_strdup(entry->name);
	}
	if (former.disk == 0)
		begin_listing(peer);
	if (former.disk != entry->disk) {
		close_links(peer, "another process writes its journal");
		peer->said_goodbye = false;
	}
	set_address(peer, entry->address);
	outbox_set_full(peer->outbox, entry->is_full);
	if (peer->entry.is_draining && !former.is_draining)
		accepted_send_sums(peer->accepted); /* it must know that no message is only there */
}

static void
list(Cluster *cluster, const DirectoryEntry *entry)
{
	if (cluster->stage == CLUSTER_RESTORED && !entry->is_draining)
		recognize(cluster, entry);

	Peer *peer = g_hash_table_lookup(cluster->peers, entry->key);

	if (peer != NULL && peer_is_listed(peer) && peer->entry.journal != entry->journal)
		retire(cluster, peer);
	apply_entry(peer_find_or_add(cluster, entry->key), entry);
}

void
directory_apply(Cluster *cluster)
{
	const DirectoryEntry *entry = find_entry(cluster, cluster->journal);

	if (cluster->directory == NULL || cluster->stage == CLUSTER_RESTORING)
		return;
	cluster->is_listed = entry != NULL;
	cluster->is_draining |= entry != NULL && entry->is_draining;
	if (cluster->map_version != cluster->directory_version) {
		cluster->map_version = cluster->directory_version;
		FOR_EACH_PEER (peer, cluster)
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

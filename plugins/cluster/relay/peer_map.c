/* SPDX-License-Identifier: Apache-2.0 */
/* peer_map.c - a peer that is a journal of the cluster map (directory.h) */
#include "link/move_message.h"
#include "relay/peer_priv.h"

bool
peer_is_listed(const Peer *peer)
{
	return peer->journal != 0;
}

bool
peer_is_draining(const Peer *peer)
{
	return peer->is_draining;
}

bool
peer_has_disk(const Peer *peer)
{
	return peer->has_disk;
}

bool
peer_is_out_of_reach(const Peer *peer)
{
	return peer->journal == 0 && peer->cluster->stand_in != NULL;
}

bool
peer_is_writer(const Peer *peer, const Link *link)
{
	return link_get_key_name(link) != NULL && peer->journal != 0 &&
	       link_get_number(link, CLUSTER_CAP_ID) == peer->journal &&
	       link_get_number(link, CLUSTER_CAP_DISK) == peer->disk;
}

/* ---- versions of the map ---- */

void
peer_send_version(const Peer *peer, Link *link)
{
	g_autoptr(GByteArray) frame = NULL;

	if (peer->journal == 0)
		return;
	frame = g_byte_array_new();
	frame_put_version(frame, peer->cluster->map_version);
	link_send(link, frame);
}

void
peer_tell_version(const Peer *peer)
{
	if (peer->up_ms != 0) {
		peer_send_version(peer, peer->dialled);
		link_release(peer->dialled);
	}
	for (guint i = 0; i < peer->accepted->len; i++) {
		peer_send_version(peer, peer->accepted->pdata[i]);
		link_release(peer->accepted->pdata[i]);
	}
}

void
peer_take_version(const Peer *peer, Link *link, uint64_t version)
{
	if (peer->journal != 0 && version > peer->cluster->map_version)
		link_hold(link);
}

/* ---- what the map says ---- */

static void
close_links(Peer *peer, const char *why)
{
	if (peer->dialled != NULL)
		peer_drop_dialled(peer, VMQ_LOG_INFO, why);
	while (peer->accepted->len > 0)
		peer_close_accepted(peer, peer->accepted->pdata[peer->accepted->len - 1], why);
}

/*
 * Until it has told this process its interest, it wants everything. "#" says so in the journal if no
 * filters are known there; else it is a guess (peer_limit_guess()).
 */
static void
begin_listing(Peer *peer, const DirectoryEntry *entry)
{
	bool is_new = vmq_addr_is_none(peer->sink);

	peer->journal = entry->journal;
	peer->is_vibemqd = peer->has_journal = true;
	peer->seems_ended = peer->said_goodbye = peer->address_taken = false;
	peer->last_link_ms = vmq_now_ms();
	if (is_new || peer->cluster->stand_in != NULL)
		peer_add_filter(peer, "#");
	peer->is_guessed = !g_hash_table_contains(peer->filters, "#");
	if (peer->is_guessed && peer->cluster->stage == CLUSTER_RESTORED)
		peer->needs_early = false; /* no message is under way yet */
	peer_open_sink(peer, NULL);
	vmq_sink_want_all(peer->sink, true);
	peer_write_note(peer, false);
	peer_tell(peer, PEER_EVENT_EXPECTED);
}

/* TCP may take long to notice the end of an outage, and a new link works at once. */
static void
set_address(Peer *peer, const char *address)
{
	bool was_alive = peer->is_alive;

	peer->is_alive = *address != '\0';
	peer->is_dead = !peer->is_alive;
	if (peer->is_alive)
		peer_set_address(peer, address);
	if (peer->is_alive && peer->dialled == NULL) /* it may have learned of this journal, too */
		peer_dial_now(peer);
	if (!peer->is_alive && peer->dialled != NULL)
		peer_drop_dialled(peer, peer_loss_level(peer), "its node does not answer");
	if (peer->is_alive != was_alive)
		peer_tell(peer, PEER_EVENT_LINKS_CHANGED);
}

void
peer_list(Peer *peer, const DirectoryEntry *entry)
{
	bool was_draining = peer->is_draining;

	peer->is_draining = entry->is_draining;
	peer->has_disk = entry->has_disk;
	peer->is_stranded = entry->is_stranded;
	peer->host = entry->host;
	if (!g_str_equal(peer->name, entry->name)) {
		g_free(peer->name);
		peer->name = g_strdup(entry->name);
	}
	if (peer->disk == 0)
		begin_listing(peer, entry);
	if (peer->disk != entry->disk) {
		peer->disk = entry->disk;
		close_links(peer, "another process writes its journal");
		peer->said_goodbye = false;
	}
	set_address(peer, entry->address);
	peer_set_full(peer, entry->is_full);
	if (peer->is_draining && !was_draining)
		peer_send_retained_sums(peer); /* it must know that no message is only there */
}

void
peer_retire(Peer *peer)
{
	if (peer->journal == 0 && peer->has_journal && spool_get_length(peer->spool) > 0)
		vmq_error("cluster",
		          "node %s has returned with a new journal: the %u messages that were kept "
		          "for its old one are lost",
		          peer->name, spool_get_length(peer->spool));
	vmq_debug("cluster", "peer %s has retired", peer->key);
	peer->said_goodbye = true;
	close_links(peer, "its journal has retired");
	peer_forget_groups(peer);

	/* It has acknowledged what it has taken for groups, so the rest goes to other members. */
	spool_resume(peer->spool, 0);
	peer_drop_messages(peer, false);
	peer->journal = 0;
	peer->has_journal = false;
	peer->said_goodbye = true;
	peer_tell(peer, PEER_EVENT_ENDED);
	peer_tell(peer, PEER_EVENT_LINKS_CHANGED);
}

/* ---- this journal drains ---- */

bool
peer_takes_backlog(const Peer *peer)
{
	bool will_answer = peer_is_listed(peer) ? !peer->is_stranded : peer->is_alive;

	return will_answer && !peer->is_full && spool_has_restored(peer->spool);
}

void
peers_end_delivering(Cluster *cluster)
{
	GHashTableIter iter;
	gpointer       peer;

	cluster->is_delivering = false;
	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &peer))
		peer_send_spool(peer);
}

/*
 * A journal sets marks for each move in the cluster, so there may never be a moment without any. But its
 * retirement counts as a mark that follows all its messages.
 */
static bool
has_only_marks(const Spool *spool)
{
	for (unsigned i = 0; i < spool_get_length(spool); i++) {
		uint64_t      number;
		const VmqMsg *msg = spool_get_message(spool, i, &number);
		MoveMessage   message;

		if (!move_message_is(vmq_msg_get_topic(msg)) ||
		    !move_message_read(vmq_msg_get_payload(msg), &message) ||
		    message.type != MOVE_MARK)
			return false;
	}
	return true;
}

bool
peer_is_settled(Peer *peer)
{
	peer_send_ack(peer);
	if (peer->journal == 0 && peer->up_ms == 0 && !peer_returns(peer))
		return spool_get_length(peer->spool) == 0;
	if (peer_is_listed(peer))
		return has_only_marks(peer->spool) && !peer->is_taking && peer->owed_number == 0;
	return spool_get_length(peer->spool) == 0 && !peer->is_taking && !peer->ack_waits &&
	       peer->n_unacknowledged == 0;
}

bool
peer_keeps_retained(Peer *peer, bool may_send_all)
{
	if (peer->journal == 0 || peer->is_draining || peer->up_ms == 0)
		return false;
	if (!peer->has_retained && may_send_all)
		peer_start_push(peer, NULL);
	return peer->has_retained;
}

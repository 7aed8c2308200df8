/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_forward.c - a journal that drains leaves its messages for a node without a map to another journal
 *
 * Such a node knows only names, so a stand-in never has a link with it. While there is none, each message goes to an
 * heir, wrapped in MOVE_FORWARD, and the heir puts it into its own spool for that node. Each of these steps is one
 * unit of its journal.
 */
#include "link/move_message.h"
#include "relay/peer_priv.h"

#define MESSAGES_PER_TURN 1000

/* ---- the journal that drains ---- */

static bool
is_better(const Peer *peer, const Peer *best)
{
	if (best == NULL || peer->has_disk != best->has_disk)
		return best == NULL || peer->has_disk;
	return peer->journal < best->journal;
}

/* Always the same one if possible, so that the messages keep their order. */
static Peer *
find_heir(const Cluster *cluster)
{
	Peer          *best = NULL;
	GHashTableIter iter;
	gpointer       value;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (g_hash_table_iter_next(&iter, NULL, &value)) {
		Peer *peer = value;

		if (peer->journal != 0 && !peer->is_draining && !peer->is_full &&
		    peer->up_ms != 0 && link_can(peer->dialled, CLUSTER_CAP_FORWARDS) &&
		    is_better(peer, best))
			best = peer;
	}
	return best;
}

static VmqMsg *
wrap(const Peer *peer, const VmqMsg *msg)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();
	FramePublish publish;
	Trailer      trailer;

	peer_describe(peer->cluster, msg, &publish, &trailer);
	/* The node returns a message for a group to its origin if it has no member. That is the heir. */
	if (trailer.group.size > 0 && vmq_msg_get_origin(msg) == NULL)
		publish.origin = "";
	frame_put_publish(frame, &publish, &trailer);
	return move_message_new(&(MoveMessage){
		.type = MOVE_FORWARD,
		.flags = peer->has_journal ? MOVE_RETURNS : 0,
		.node = vmq_bytes(peer->key),
		.records = {frame->data + FRAME_HEAD_BYTES, frame->len - FRAME_HEAD_BYTES}});
}

/* The moves of this journal mean nothing to the heir. Sessions that were on their way have been taken back. */
static bool
is_needed(const VmqMsg *msg)
{
	return vmq_msg_get_expiry_s(msg) != 0 && !move_message_must_arrive(msg);
}

static void
forward(Peer *peer, Peer *heir)
{
	const VmqMsg *msg;
	uint64_t      number;

	vmq_info_limited(10000, "cluster", "%s keeps the messages of %s for %s, which has no map",
	                 heir->name, peer->cluster->node_id, peer->name);
	spool_resume(peer->spool, 0);
	for (unsigned n = 0;
	     n < MESSAGES_PER_TURN && (msg = spool_send(peer->spool, &number)) != NULL; n++) {
		g_autoptr(VmqMsg) wrapped = is_needed(msg) ? wrap(peer, msg) : NULL;

		if (wrapped != NULL)
			peer_send(heir, wrapped);
		spool_acknowledge(peer->spool, number);
	}
}

void
peers_forward(Cluster *cluster)
{
	Peer          *heir = find_heir(cluster);
	GHashTableIter iter;
	gpointer       value;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (heir != NULL && g_hash_table_iter_next(&iter, NULL, &value)) {
		Peer *peer = value;

		if (peer->journal == 0 && peer->up_ms == 0 && spool_get_length(peer->spool) > 0)
			forward(peer, heir);
	}
}

/* ---- the heir ---- */

/* NULL: it is malformed. */
static VmqMsg *
unwrap(VmqBytes body)
{
	Frame       frame;
	Trailer     trailer;
	const char *why;

	if (!frame_decode(body, &frame, &why) || frame.type != FRAME_PUBLISH ||
	    frame.origin.size > LINK_MAX_NAME || !trailer_decode(frame.trailer, &trailer))
		return NULL;

	g_autofree char *origin = g_strndup((const char *) frame.origin.data, frame.origin.size);
	g_autofree char *group = g_strndup((const char *) trailer.group.data, trailer.group.size);
	VmqDraft         draft = VMQ_DRAFT_INIT;

	peer_read_draft(&frame, &trailer, &draft);
	draft.origin = frame.origin.size > 0 ? origin : NULL;
	draft.group = trailer.group.size > 0 ? group : NULL;
	return vmq_msg_new(&draft);
}

/* This node may never have had a link with it. */
static void
begin_keeping(Peer *peer, bool returns)
{
	peer->is_vibemqd = true;
	peer->has_journal |= returns;
	peer->seems_ended = false;
	if (peer->last_link_ms == 0)
		peer->last_link_ms = vmq_now_ms();
	peer_open_sink(peer, NULL);
	peer_write_note(peer, false);
}

bool
peer_take_forward(const Peer *sender, VmqBytes payload)
{
	Cluster    *cluster = sender->cluster;
	MoveMessage message;

	if (sender->journal == 0 || !move_message_read(payload, &message) ||
	    message.type != MOVE_FORWARD)
		return false;

	g_autofree char *key = g_strndup((const char *) message.node.data, message.node.size);
	g_autoptr(VmqMsg) msg = unwrap(message.records);

	if (msg == NULL || message.node.size == 0 || message.node.size > LINK_MAX_NAME ||
	    g_str_equal(key, cluster->key)) {
		vmq_counter_add(cluster->counters.refused_topics, 1);
		vmq_warn_limited(10000, "cluster",
		                 "peer %s: a message for another node is malformed, and is lost",
		                 sender->name);
		return true;
	}

	Peer *peer = peer_find_or_add(cluster, key);

	if (vmq_addr_is_none(peer->sink))
		begin_keeping(peer, message.flags & MOVE_RETURNS);
	peer_send(peer, msg);
	return true;
}

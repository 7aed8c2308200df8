/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_drain.c - a journal that drains settles with its peers
 *
 * A node without a map knows only names, so a stand-in never has a link with it. While there is
 * none, each message goes to a successor, wrapped in MOVE_FORWARD, and the successor puts it into
 * its own spool for that node. Each of these steps is one unit of its journal.
 */
#include "link/move_message.h"
#include "relay/peer.h"

#define MESSAGES_PER_TURN 1000

bool
peer_takes_backlog(const Peer *peer)
{
	bool will_answer =
		peer->rules->follows_map ? !peer->entry.is_stranded : peer->life == PEER_ALIVE;

	return will_answer && !peer_is_full(peer) && spool_has_restored(peer_get_spool(peer));
}

void
peers_end_delivering(Cluster *cluster)
{
	cluster->is_delivering = false;
	FOR_EACH_PEER (peer, cluster)
		outbox_send_spool(peer->outbox);
}

/*
 * A journal sets marks for each move in the cluster, so there may never be a moment without any. But its
 * retirement counts as a mark that follows all its messages.
 */
static bool
has_only_marks(const Spool *spool)
{
	if (spool_has_overflow(spool))
		return false;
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
	inbox_send_ack(peer->inbox);
	if (peer_is_listed(peer))
		return has_only_marks(peer_get_spool(peer)) && inbox_is_settled(peer->inbox, true);
	return spool_get_length(peer_get_spool(peer)) == 0 &&
	       (inbox_is_settled(peer->inbox, false) ||
	        (peer_get_dialled(peer) == NULL && !peer_returns(peer)));
}

bool
peer_keeps_retained(Peer *peer, bool may_send_all)
{
	if (!peer_can_inherit(peer) || peer_get_dialled(peer) == NULL)
		return false;
	if (!push_is_final(peer->push) && may_send_all)
		push_start(peer->push, NULL);
	return push_is_final(peer->push);
}

/* ---- messages for nodes without a map ---- */

static bool
is_better(const Peer *peer, const Peer *best)
{
	if (best == NULL || peer->entry.has_disk != best->entry.has_disk)
		return best == NULL || peer->entry.has_disk;
	return peer->entry.journal < best->entry.journal;
}

/* Always the same one if possible, so that the messages keep their order. */
static Peer *
find_successor(const Cluster *cluster)
{
	Peer *best = NULL;

	FOR_EACH_PEER (peer, cluster)
		if (peer_can_inherit(peer) && !peer_is_full(peer) &&
		    peer_get_dialled(peer) != NULL && is_better(peer, best))
			best = peer;
	return best;
}

static VmqMsg *
wrap(const Peer *peer, const VmqMsg *msg)
{
	g_autoptr(GByteArray) frame = g_byte_array_new();
	FramePublish publish;
	Trailer      trailer;

	outbox_describe(peer->cluster, msg, &publish, &trailer);
	/*
	 * The node returns a message for a group to its origin if it has no member. That is the
	 * successor.
	 */
	if (trailer.group.size > 0 && vmq_msg_get_origin(msg) == NULL)
		publish.origin = "";
	frame_put_publish(frame, &publish, &trailer);
	return move_message_new(&(MoveMessage){
		.type = MOVE_FORWARD,
		.flags = peer->rules->survives ? MOVE_RETURNS : 0,
		.node = vmq_bytes(peer->key),
		.records = {frame->data + FRAME_HEAD_BYTES, frame->len - FRAME_HEAD_BYTES}});
}

/*
 * The moves of this journal mean nothing to the successor. Sessions that were on their way have
 * been taken back.
 */
static bool
is_needed(const VmqMsg *msg)
{
	return vmq_msg_get_expiry_s(msg) != 0 && !move_message_must_arrive(msg);
}

static void
forward(Peer *peer, Peer *successor)
{
	const VmqMsg *msg;
	uint64_t      number;

	vmq_info_limited(10000, "cluster", "%s keeps the messages of %s for %s, which has no map",
	                 successor->name, peer->cluster->node_id, peer->name);
	spool_resume(peer_get_spool(peer), 0);
	for (unsigned n = 0;
	     n < MESSAGES_PER_TURN && (msg = spool_send(peer_get_spool(peer), &number)) != NULL;
	     n++) {
		g_autoptr(VmqMsg) wrapped = is_needed(msg) ? wrap(peer, msg) : NULL;

		if (wrapped != NULL)
			outbox_send(successor->outbox, wrapped, NULL);
		spool_acknowledge(peer_get_spool(peer), number);
	}
}

void
peers_forward(Cluster *cluster)
{
	Peer *successor = find_successor(cluster);

	FOR_EACH_PEER (peer, cluster)
		if (successor != NULL && !peer->rules->follows_map &&
		    peer_get_dialled(peer) == NULL && spool_get_length(peer_get_spool(peer)) > 0)
			forward(peer, successor);
}

/* ---- the successor ---- */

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

	inbox_read_draft(&frame, &trailer, &draft);
	draft.origin = frame.origin.size > 0 ? origin : NULL;
	draft.group = trailer.group.size > 0 ? group : NULL;
	return vmq_msg_new(&draft);
}

/* This node may never have had a link with it. */
static void
begin_keeping(Peer *peer, bool returns)
{
	peer_set_kind(peer, true, peer->rules->survives || returns);
	if (peer->last_link_ms == 0)
		peer->last_link_ms = vmq_now_ms();
	peer_open_sink(peer);
	outbox_write_note(peer->outbox, false);
}

bool
peer_take_forward(const Peer *sender, VmqBytes payload)
{
	Cluster    *cluster = sender->cluster;
	MoveMessage message;

	if (!peer_is_listed(sender) || !move_message_read(payload, &message) ||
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

	if (!peer_has_sink(peer))
		begin_keeping(peer, message.flags & MOVE_RETURNS);
	outbox_send(peer->outbox, msg, NULL);
	return true;
}

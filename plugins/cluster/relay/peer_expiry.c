/* SPDX-License-Identifier: Apache-2.0 */
/* peer_expiry.c - gives up a peer without a map that is gone */
#include "relay/peer_expiry.h"

#include "relay/filters.h"
#include "relay/groups/peer_groups.h"
#include "relay/links/dialler.h"
#include "relay/outgoing/outbox.h"
#include "relay/retained/tombstones.h"

/* Messages are kept this long for a node without any sign of life. */
#define SILENCE_MS 300000

/* A node that refuses connections for this long has probably ended. */
#define REFUSAL_MS 5000

/* ---- peers that have left nothing behind ---- */

bool
node_has_left(const Node *node)
{
	return link_caps_have(node_get(node, "x.caps"), CLUSTER_CAP_LEFT);
}

static void
check_left(Peer *peer)
{
	const Node *node = gossip_newest(peer->cluster->gossip, peer->name);

	if (peer_has_any_link(peer) || node == NULL)
		return;
	if (!peer->rules->survives || !node_has_left(node))
		return;
	/*
	 * A later process may have got sessions and died. This one can still seem to be the newest:
	 * its last heartbeat may have come late, or gossip may never have said that the later one
	 * has started. So if the peer has been back since this news, any later process counts.
	 */
	bool is_news = node->id.generation != peer->left_generation;

	if (gossip_has_later(peer->cluster->gossip, node, is_news))
		return;
	peer->left_generation = node->id.generation;
	vmq_info("cluster",
	         "peer %s has stopped and holds no more data, so this node does not wait for its "
	         "return",
	         peer->name);
	tombstones_keep_for(peer->cluster->tombstones,
	                    peer); /* its journal still has retained messages */
	peer_set_kind(peer, peer->rules->is_extended, false);
	outbox_write_note(peer->outbox, false);
	peer_tell(peer, PEER_EVENT_ENDED);
	peer_tell(peer, PEER_EVENT_LINKS_CHANGED);
}

/* ---- peers that are gone ---- */

/*
 * Connections are refused when the process has ended, but also when a firewall rejects them while
 * the node is alive. Gossip needs two signs of life before it calls a node alive or dead.
 */
static bool
refuses_connections(const Peer *peer)
{
	return dialler_has_met(peer->dialler, DIAL_REFUSED) && peer->life != PEER_ALIVE &&
	       !peer_has_any_link(peer) &&
	       (peer->life == PEER_DEAD || vmq_now_ms() - peer->last_link_ms >= REFUSAL_MS);
}

static bool
is_lost(const Peer *peer)
{
	if (peer_has_any_link(peer))
		return false;
	if (peer->rules->survives) /* sessions wait there for the messages */
		return vmq_now_ms() - peer->last_link_ms >= peer->cluster->dead_grace_ms;
	if (peer->said_goodbye || peer->life == PEER_ALIVE)
		return peer->said_goodbye;
	/* A VibeMQ node could not tell later whether it is still the same process. */
	if (dialler_has_met(peer->dialler, DIAL_ADDRESS_TAKEN) ||
	    (refuses_connections(peer) && outbox_get_process(peer->outbox) == 0))
		return true;
	return vmq_now_ms() - peer->last_link_ms >= SILENCE_MS;
}

/* A node without a journal keeps its retained messages while it is frozen or cut off. */
static bool
may_keep_retained(const Peer *peer)
{
	return peer->rules->survives ||
	       (peer->rules->is_extended && !peer->said_goodbye &&
	        !dialler_has_met(peer->dialler, DIAL_ADDRESS_TAKEN) && !refuses_connections(peer));
}

void
peer_check_expiry(Peer *peer)
{
	if (peer->rules->is_awaited || peer->cluster->gossip == NULL)
		return;
	check_left(peer);
	if (!peer_has_sink(peer))
		return;
	if (is_lost(peer)) {
		vmq_log(peer_loss_level(peer), "cluster",
		        "peer %s is gone: messages for it are no longer kept", peer->name);
		if (may_keep_retained(peer))
			tombstones_keep_for(peer->cluster->tombstones, peer);
		peer_forget_groups(peer);
		peer_drop_messages(peer, false);
		outbox_set_keeping(peer->outbox, KEEPING_NOTHING);
	} else if (!peer->rules->survives && outbox_get_keeping(peer->outbox) == KEEPING_MESSAGES &&
	           refuses_connections(peer)) {
		outbox_set_keeping(peer->outbox, KEEPING_IN_DOUBT);
		vmq_info("cluster",
		         "peer %s refuses connections: it has ended, or a firewall rejects them; "
		         "messages are kept for it for %d minutes",
		         peer->name, SILENCE_MS / 60000);
		peer_move_messages(peer);
	}
}

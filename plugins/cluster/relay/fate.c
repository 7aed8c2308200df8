/* SPDX-License-Identifier: Apache-2.0 */
/* fate.c - gives up a peer without a map that is gone */
#include "relay/fate.h"

#include "relay/dialler.h"
#include "relay/filters.h"
#include "relay/outbox.h"
#include "relay/peer_groups.h"
#include "relay/tombstones.h"

/* Messages are kept this long for a node without any sign of life. */
#define SILENCE_MS 300000

/* A node that refuses connections for this long has probably ended. */
#define REFUSAL_MS 5000

#define MAX_TOLD 64

struct Fate {
	uint64_t left_generation;  /* of its last process that stopped and left nothing behind */
	uint64_t empty_generation; /* of one that did so without saying it */
	bool     is_deserted;
};

Fate *
fate_new(void)
{
	return g_new0(Fate, 1);
}

void
fate_set_deserted(Fate *fate, bool is_deserted)
{
	fate->is_deserted = is_deserted;
}

/* ---- peers that have left nothing behind ---- */

static void
tell_who_is_empty(const Cluster *cluster)
{
	g_autoptr(GString) words = g_string_new("");
	unsigned n = 0;

	FOR_EACH_PEER (peer, cluster) {
		char word[FATE_WORD_BYTES];

		if (n == MAX_TOLD || peer->fate->empty_generation == 0)
			continue;
		fate_make_word(word, peer->name, peer->fate->empty_generation);
		g_string_append_printf(words, n++ > 0 ? " %s" : "%s", word);
	}
	gossip_set(cluster->gossip, CLUSTER_KEY_EMPTY, words->str, vmq_now_ms());
}

static bool
is_said_to_be_empty(const Cluster *cluster, const Node *node)
{
	const State *state = gossip_state(cluster->gossip);
	char         word[FATE_WORD_BYTES];

	fate_make_word(word, node->id.name, node->id.generation);
	for (unsigned i = 1; i < state_count(state); i++)
		if (link_caps_have(node_get(state_at(state, i), CLUSTER_KEY_EMPTY), word))
			return true;
	return false;
}

/* Else nobody there needs what is in the spool. Retained messages are compared if it returns. */
static bool
is_in_use(const Peer *peer)
{
	return filters_count(peer->filters) > 0 || peer_has_groups(peer);
}

/* A peer that has a sink here may still have messages for this node, so others cannot speak for it. */
static void
check_empty(Peer *peer, const Node *node)
{
	bool is_seen = peer->said_goodbye && peer->fate->is_deserted;

	if (is_seen)
		peer->fate->is_deserted = false; /* it says nothing about a later process */
	if (is_seen ? is_in_use(peer)
	            : peer_has_sink(peer) || !is_said_to_be_empty(peer->cluster, node))
		return;
	peer->fate->empty_generation = node->id.generation;
	tell_who_is_empty(peer->cluster);
}

bool
peer_node_has_left(const Cluster *cluster, const Node *node)
{
	const Peer *peer = g_hash_table_lookup(cluster->peers, node->id.name);

	return link_caps_have(node_get(node, "x.caps"), CLUSTER_CAP_LEFT) ||
	       (peer != NULL && peer->fate->empty_generation != 0 &&
	        peer->fate->empty_generation == node->id.generation);
}

static void
check_left(Peer *peer)
{
	const Node *node = gossip_newest(peer->cluster->gossip, peer->name);

	if (peer_has_any_link(peer) || node == NULL)
		return;
	if (peer->cluster->has_map && !peer_node_has_left(peer->cluster, node))
		check_empty(peer, node);
	if (!peer->rules->survives || !peer_node_has_left(peer->cluster, node))
		return;
	/*
	 * A later process may have got sessions and died. This one can still seem to be the newest:
	 * its last heartbeat may have come late, or gossip may never have said that the later one
	 * has started. So if the peer has been back since this news, any later process counts.
	 */
	bool is_news = node->id.generation != peer->fate->left_generation;

	if (gossip_has_later(peer->cluster->gossip, node, is_news))
		return;
	peer->fate->left_generation = node->id.generation;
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
peer_check_fate(Peer *peer)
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

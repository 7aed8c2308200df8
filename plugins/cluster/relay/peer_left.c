/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_left.c - nodes without a map that have stopped, and have left nothing behind
 *
 * Such a node says so in gossip. But the datagram can be lost, and the last node of a version without a map
 * never says it, as no peer has a copy of its journal. So a node with a map also believes what it sees: a
 * Goodbye, which follows the last message, from a peer where nobody subscribes any more. It tells that to
 * the nodes that come later.
 */
#include "relay/peer_priv.h"

#define MAX_TOLD   64
#define WORD_BYTES 32

static void
make_word(char word[WORD_BYTES], const char *name, uint64_t generation)
{
	g_snprintf(word, WORD_BYTES, "%x.%" G_GINT64_MODIFIER "x", g_str_hash(name), generation);
}

static void
tell_who_is_empty(const Cluster *cluster)
{
	g_autoptr(GString) words = g_string_new("");
	GHashTableIter iter;
	gpointer       value;
	unsigned       n = 0;

	g_hash_table_iter_init(&iter, cluster->peers);
	while (n < MAX_TOLD && g_hash_table_iter_next(&iter, NULL, &value)) {
		const Peer *peer = value;
		char        word[WORD_BYTES];

		if (peer->empty_generation == 0)
			continue;
		make_word(word, peer->name, peer->empty_generation);
		g_string_append_printf(words, n++ > 0 ? " %s" : "%s", word);
	}
	gossip_set(cluster->gossip, CLUSTER_KEY_EMPTY, words->str, vmq_now_ms());
}

static bool
is_said_to_be_empty(const Cluster *cluster, const Node *node)
{
	const State *state = gossip_state(cluster->gossip);
	char         word[WORD_BYTES];

	make_word(word, node->id.name, node->id.generation);
	for (unsigned i = 1; i < state_count(state); i++)
		if (link_caps_have(node_get(state_at(state, i), CLUSTER_KEY_EMPTY), word))
			return true;
	return false;
}

/* Else nobody there needs what is in the spool. Retained messages are compared if it returns. */
static bool
is_in_use(const Peer *peer)
{
	return peer_has_filters(peer) || g_hash_table_size(peer->groups) > 0;
}

/* A peer that has a sink here may still have messages for this node, so others cannot speak for it. */
static void
check_empty(Peer *peer, const Node *node)
{
	bool is_seen = peer->said_goodbye && peer->had_no_filters;

	if (is_seen)
		peer->had_no_filters = false; /* it says nothing about a later process */
	if (is_seen ? is_in_use(peer)
	            : !vmq_addr_is_none(peer->sink) || !is_said_to_be_empty(peer->cluster, node))
		return;
	peer->empty_generation = node->id.generation;
	tell_who_is_empty(peer->cluster);
}

bool
peer_node_has_left(const Cluster *cluster, const Node *node)
{
	const Peer *peer = g_hash_table_lookup(cluster->peers, node->id.name);

	return link_caps_have(node_get(node, "x.caps"), CLUSTER_CAP_LEFT) ||
	       (peer != NULL && peer->empty_generation != 0 &&
	        peer->empty_generation == node->id.generation);
}

void
peer_check_left(Peer *peer)
{
	const Node *node = gossip_newest(peer->cluster->gossip, peer->name);

	if (peer->up_ms != 0 || peer->accepted->len > 0 || node == NULL)
		return;
	if (peer->cluster->has_map && !peer_node_has_left(peer->cluster, node))
		check_empty(peer, node);
	if (!peer->has_journal || !peer_node_has_left(peer->cluster, node))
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
	vmq_info("cluster", "peer %s has stopped, and has left nothing: nobody waits for it",
	         peer->name);
	peer->has_journal = false;
	peer_write_note(peer, false);
	peer_tell(peer, PEER_EVENT_ENDED);
	peer_tell(peer, PEER_EVENT_LINKS_CHANGED);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* peer_names.c - translates between the names of nodes and the keys of their journals */
#include "relay/common/peer_names.h"

#include "link/move_message.h"

/* Its tag marks a named journal whose name stands for another one by now. */
#define FORMER_JOURNAL ((uint64_t) 1 << 32)

typedef const char *(*Translate)(const Peer *peer, const char *node);

static bool
knows_only_names(const Peer *peer)
{
	return peer->cluster->has_map && !peer->rules->follows_map;
}

/* Of the journals with one name, the peer has links with the one that comes first here. */
static int
get_rank(const Peer *other)
{
	if (!peer_is_listed(other))
		return 2;
	if (!other->entry.is_draining)
		return 3;
	return g_strcmp0(other->entry.host, other->name) == 0;
}

const char *
peer_to_key(const Peer *peer, const char *name)
{
	const Cluster *cluster = peer->cluster;
	const Peer    *best = NULL;

	if (!knows_only_names(peer) || g_str_equal(name, peer->key))
		return name;
	if (g_str_equal(name, cluster->node_id))
		return cluster->key;
	FOR_EACH_PEER (other, cluster)
		if (g_str_equal(other->name, name) &&
		    (best == NULL || get_rank(other) > get_rank(best)))
			best = other;
	return best != NULL ? best->key : name;
}

/* Also of a journal that has retired. */
static const char *
find_name(const Cluster *cluster, const char *key)
{
	const Peer *other = g_hash_table_lookup(cluster->peers, key);

	if (other != NULL)
		return other->name;
	if (!directory_has_tag(key))
		return key;

	g_autofree char *name = g_strndup(key, strlen(key) - DIRECTORY_TAG_BYTES);

	return g_intern_string(name);
}

static const char *
to_name(const Peer *peer, const char *key)
{
	const Cluster *cluster = peer->cluster;

	if (!knows_only_names(peer))
		return key;
	if (g_str_equal(key, cluster->key))
		return cluster->node_id;

	const char *name = find_name(cluster, key), *holder = peer_to_key(peer, name);
	bool        is_free = !g_str_equal(holder, cluster->key) &&
	               !g_hash_table_contains(cluster->peers, holder);

	if (is_free || g_str_equal(holder, key))
		return name;

	/* The marks of a former journal must not count as those of the node. */
	return directory_has_tag(key) ? key : directory_make_key(FORMER_JOURNAL, key);
}

static VmqMsg *
translate_move(const Peer *peer, VmqBytes topic, VmqBytes *payload, Translate translate)
{
	MoveMessage message;

	if (!knows_only_names(peer) || !move_message_is(topic) ||
	    !move_message_read(*payload, &message) || message.node.size == 0)
		return NULL;

	g_autofree char *node = g_strndup((const char *) message.node.data, message.node.size);
	const char      *translated = translate(peer, node);

	if (g_str_equal(translated, node))
		return NULL;
	message.node = vmq_bytes(translated);

	VmqMsg *msg = move_message_new(&message);

	*payload = vmq_msg_get_payload(msg);
	return msg;
}

VmqMsg *
peer_translate_sent(const Peer *peer, FramePublish *publish)
{
	publish->origin = to_name(peer, publish->origin);
	return translate_move(peer, publish->topic, &publish->payload, to_name);
}

VmqMsg *
peer_translate_received(const Peer *peer, VmqBytes topic, VmqBytes *payload)
{
	return translate_move(peer, topic, payload, peer_to_key);
}

/* ---- this node's journal was written without a map ---- */

void
peer_give_key(Peer *peer, uint64_t journal)
{
	GHashTable *peers = peer->cluster->peers;
	const char *key = directory_make_key(journal, peer->key);
	gpointer    name;

	g_assert(peer->former_key == NULL);
	if (g_hash_table_contains(peers, key) ||
	    !g_hash_table_steal_extended(peers, peer->key, &name, NULL))
		return;
	peer->former_key = g_intern_string(name);
	g_free(name);
	g_free(peer->key);
	peer->key = g_strdup(key);
	g_hash_table_insert(peers, g_strdup(key), peer);
}

Peer *
peer_find_former(const Cluster *cluster, const char *key)
{
	FOR_EACH_PEER (peer, cluster)
		if (g_strcmp0(peer->former_key, key) == 0)
			return peer;
	return NULL;
}

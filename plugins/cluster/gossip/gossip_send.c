/* SPDX-License-Identifier: Apache-2.0 */
/* gossip_send.c - datagrams to other nodes */
#include "gossip/envelope.h"
#include "gossip/gossip_priv.h"

#include <string.h>

/* Live nodes with which a tick starts a handshake. */
#define LIVE_TARGETS 3

/* Seeds that a tick contacts while no node is known. One must answer within join_timeout. */
#define FIRST_SEEDS 8

/* New nodes that are contacted at once, between two ticks. The others wait for a tick. */
#define MAX_CONTACTED 64

/*
 * Size of the first datagram to a node: room for our address, and for our filters if they are few.
 */
#define INTRODUCTION_BYTES 400

/*
 * Until this node knows all others, its Syns are padded to this size. A SynAck has at most ten
 * times as many bytes, and the first one should name all nodes.
 */
#define PADDED_BYTES 1200

#define HEADER_BYTES 4

/* What a SynAck has beside the entries of its digest and a delta, at most. */
#define SYNACK_OVERHEAD_BYTES (HEADER_BYTES + 2 + 4 + PARTIAL_MARK_BYTES)

/* ---- parts of datagrams ---- */

void
gossip_send(Gossip *gossip, const GByteArray *datagram, const NodeAddress *to)
{
	if (datagram->len > gossip->send_limit)
		return;
	gossip->send_limit -= datagram->len;
	gossip->events.send((VmqBytes){datagram->data, datagram->len}, to, gossip->data);
}

/* The bytes that a datagram can still take when it has `size`. */
static size_t
get_room(const Gossip *gossip, size_t size)
{
	size_t limit = MIN(DATAGRAM_MAX_BYTES - ENVELOPE_EXTRA_BYTES, gossip->send_limit);

	return limit > size ? limit - size : 0;
}

/* Stores the challenge, and returns the heartbeat for the digest that is about to be sent. */
static uint64_t
add_challenge(Gossip *gossip, Challenge challenge)
{
	Node *self = state_self(gossip->state);

	challenge.sent_ms = gossip->now_ms;
	self->heartbeat = challenges_add(&gossip->challenges, self->heartbeat, &challenge);
	return self->heartbeat;
}

bool
gossip_includes(const Node *node, void *data)
{
	const Gossip *gossip = data;

	return node->is_live || gossip->now_ms <= node->died_ms + gossip->dead_grace_ms / 2;
}

static bool
exclude(const Node *node, void *data)
{
	(void) node;
	(void) data;
	return false;
}

/* The keys that a digest lacks, our own first. `keep` chooses the other nodes. */
static GByteArray *
make_delta(Gossip *gossip, const GArray *digest, size_t max_bytes, StateKeep keep, void *data)
{
	DeltaRequest request = {
		.digest = digest,
		.budget = MIN(gossip->config.delta_budget, max_bytes),
		.max_bytes = max_bytes,
		.keep = keep,
		.data = data,
		.first = state_self(gossip->state),
		.rand = gossip->rand,
	};

	return state_delta(gossip->state, &request);
}

/* ---- Syn and Ack ---- */

/* The first entry of the digest must be our own. */
static void
send_syn(Gossip *gossip, GArray *digest, size_t min_size, const NodeAddress *to)
{
	g_autoptr(GByteArray) out = g_byte_array_new();
	const char *cluster_id = gossip->config.cluster_id;

	g_array_index(digest, DigestEntry, 0).heartbeat =
		add_challenge(gossip, (Challenge){.to = *to, .awaits_synack = true});
	datagram_put_header(out, GOSSIP_SYN, 0);
	datagram_put_digest(out, digest, 0);
	datagram_put_string(out, vmq_bytes(cluster_id));
	datagram_pad(out, min_size);
	gossip_send(gossip, out, to);
}

static void
send_ack(Gossip *gossip, const GByteArray *ops, uint8_t version, const NodeAddress *to)
{
	g_autoptr(GByteArray) out = g_byte_array_new();

	datagram_put_header(out, GOSSIP_ACK, version);
	datagram_put_delta(out, ops);
	gossip_send(gossip, out, to);
}

void
gossip_send_ack(Gossip *gossip, const GossipMsg *synack, const NodeAddress *to)
{
	g_autoptr(GByteArray) ops = make_delta(
		gossip, synack->digest, get_room(gossip, HEADER_BYTES), gossip_includes, gossip);

	send_ack(gossip, ops, synack->version, to);
}

/* ---- SynAck ---- */

typedef struct {
	GArray     *digest; /* of DigestEntry */
	GHashTable *ids;    /* of NodeId: those in the digest */
	size_t      room;   /* bytes that are left for entries, and for the keys of new nodes */
	const Node *former; /* the receiver with a former generation, whose keys it does not need */
	bool        is_partial; /* a live node was left out */
} SynAck;

/*
 * `id` must stay valid. `key_bytes`: what the node's keys will need in the delta. False if there is
 * no room for both.
 */
static bool
add_entry(SynAck *synack, const NodeId *id, const DigestEntry *entry, size_t key_bytes)
{
	size_t size = datagram_digest_entry_size(id) + key_bytes;

	if (g_hash_table_contains(synack->ids, id))
		return true;
	if (size > synack->room)
		return false;
	g_hash_table_add(synack->ids, (gpointer) id);
	g_array_append_val(synack->digest, *entry);
	synack->room -= size;
	return true;
}

static bool
add_node(SynAck *synack, const Node *node, size_t key_bytes)
{
	DigestEntry entry = node_digest_entry(node);

	return add_entry(synack, &node->id, &entry, key_bytes);
}

/* The newest node with the name of the sender, at its address or elsewhere; NULL if there is none. */
static const Node *
find_former(Gossip *gossip, const NodeId *sender, bool is_elsewhere)
{
	const Node *former = NULL;

	for (const Node *node = state_find_name(gossip->state, sender->name); node != NULL;
	     node = node->next_of_name)
		if (node->max_version > 0 && gossip_includes(node, gossip) &&
		    node_address_equal(&node->id.address, &sender->address) != is_elsewhere &&
		    (former == NULL || node->id.generation > former->id.generation))
			former = node;
	return former;
}

/*
 * Repeats the first entry of the Syn, which is the sender's if it runs vibemqd. That proves that we
 * receive its datagrams, even if we do not know the node. If others know the sender with a higher
 * generation, it has to learn of that, too; but not of its other former generations, which would
 * only take room. It also has to know who went on for it elsewhere, even if that node is dead.
 */
static void
add_sender(Gossip *gossip, SynAck *synack, const DigestEntry *sender)
{
	const Node *node = state_find(gossip->state, &sender->id);
	const Node *former = find_former(gossip, &sender->id, false);
	const Node *other = find_former(gossip, &sender->id, true);
	DigestEntry entry = {.id = sender->id, .heartbeat = sender->heartbeat};

	if (node != NULL) {
		entry = node_digest_entry(node);
		entry.id = sender->id;
		entry.heartbeat = MAX(node->heartbeat, sender->heartbeat);
	}
	add_entry(synack, &sender->id, &entry, 0);
	if (former != NULL && former->id.generation > sender->id.generation) {
		synack->former = former;
		add_node(synack, former, 0);
	}
	if (other != NULL)
		add_node(synack, other, MIN(node_ops_size(other), synack->room / 2));
}

/*
 * This node, the nodes that the Syn named, and then others, but these only if all their keys fit
 * into the same datagram: VibeMQ never connects to a node that it has once seen without them
 * (PROTOCOL.md, 3.14). Dead nodes come last, because there may be many.
 */
static void
add_nodes(Gossip *gossip, SynAck *synack, const GArray *asked)
{
	const Node *self = state_self(gossip->state);

	add_node(synack, self, MIN(node_ops_size(self), synack->room / 2));
	if (asked->len > 0)
		add_sender(gossip, synack, &g_array_index(asked, DigestEntry, 0));
	for (guint i = 1; i < asked->len; i++) {
		const Node *node =
			state_find(gossip->state, &g_array_index(asked, DigestEntry, i).id);

		if (node != NULL && node->max_version > 0 && gossip_includes(node, gossip))
			add_node(synack, node, 0);
	}
	for (unsigned pass = 0; pass < 2; pass++) {
		for (unsigned i = 1; i < state_count(gossip->state); i++) {
			const Node *node = state_at(gossip->state, i);

			if (node->is_live == (pass == 0) && node->max_version > 0 &&
			    gossip_includes(node, gossip) &&
			    !add_node(synack, node, node_ops_size(node)))
				synack->is_partial |= node->is_live;
		}
	}
}

static bool
is_in_synack(const Node *node, void *data)
{
	const SynAck *synack = data;

	return node != synack->former && g_hash_table_contains(synack->ids, &node->id);
}

void
gossip_send_synack(Gossip *gossip, const GossipMsg *syn, const NodeAddress *to, bool is_verified)
{
	g_autoptr(GByteArray) out = g_byte_array_new();
	g_autoptr(GArray) digest = g_array_new(FALSE, FALSE, sizeof(DigestEntry));
	g_autoptr(GHashTable) ids = node_id_table_new();
	SynAck synack = {
		.digest = digest,
		.ids = ids,
		.room = MIN(get_room(gossip, SYNACK_OVERHEAD_BYTES), DIGEST_MAX_BYTES),
	};

	add_nodes(gossip, &synack, syn->digest);
	if (digest->len > 0)
		g_array_index(digest, DigestEntry, 0).heartbeat = add_challenge(
			gossip,
			(Challenge){.to = *to, .awaits_ack = true, .to_verified = is_verified});
	datagram_put_header(out, GOSSIP_SYNACK, syn->version);
	datagram_put_digest(out, digest, syn->version);

	g_autoptr(GByteArray) ops =
		make_delta(gossip, syn->digest, get_room(gossip, out->len + PARTIAL_MARK_BYTES),
	                   is_in_synack, &synack);

	datagram_put_delta(out, ops);
	if (synack.is_partial)
		datagram_put_partial_mark(out);
	gossip_send(gossip, out, to);
}

/* ---- starting handshakes ---- */

/*
 * First contact: sends our keys, and then a Syn that names only us and the receiver, so that a
 * VibeMQ node learns of no node without its keys (PROTOCOL.md, 3.14).
 */
static void
introduce(Gossip *gossip, size_t min_size, const NodeAddress *to)
{
	const Node *node = gossip_node_at(gossip, to);
	g_autoptr(GByteArray) ops =
		make_delta(gossip, NULL, MIN(get_room(gossip, HEADER_BYTES), INTRODUCTION_BYTES),
	                   exclude, NULL);
	g_autoptr(GArray) digest = state_digest(gossip->state, exclude, NULL);

	if (node != NULL) {
		DigestEntry entry = node_digest_entry(node);

		g_array_append_val(digest, entry);
	}
	send_ack(gossip, ops, 0, to);
	send_syn(gossip, digest, min_size, to);
}

void
gossip_contact_new(Gossip *gossip, const Node *node)
{
	const NodeAddress *address = &node->id.address;

	if (node_address_is_usable(address) &&
	    !node_address_equal(address, &gossip->config.self.address) &&
	    gossip->n_contacted++ < MAX_CONTACTED)
		introduce(gossip, 0, address);
}

const NodeAddress *
gossip_address_of(const Node *node)
{
	return node_address_is_usable(&node->id.address) ? &node->id.address : &node->received_from;
}

static bool
has_address(const GArray *list, const NodeAddress *address)
{
	for (guint i = 0; i < list->len; i++)
		if (node_address_equal(&g_array_index(list, NodeAddress, i), address))
			return true;
	return false;
}

void
gossip_set_seeds(Gossip *gossip, const NodeAddress *seeds, unsigned n)
{
	g_array_set_size(gossip->seeds, 0);
	for (unsigned i = 0; i < n; i++)
		if (node_address_is_usable(&seeds[i]) && !has_address(gossip->seeds, &seeds[i]))
			g_array_append_val(gossip->seeds, seeds[i]);
}

/*
 * The addresses of live or of dead nodes that are not in `seen`. Several nodes may have the same.
 */
static GArray *
list_addresses(const Gossip *gossip, bool is_live, GHashTable *seen)
{
	GArray *list = g_array_new(FALSE, FALSE, sizeof(NodeAddress));

	for (unsigned i = 1; i < state_count(gossip->state); i++) {
		const Node        *node = state_at(gossip->state, i);
		const NodeAddress *address = gossip_address_of(node);

		if (node->is_live == is_live && node_address_is_usable(address) &&
		    !node_address_equal(address, &gossip->config.self.address) &&
		    g_hash_table_add(seen, (gpointer) address))
			g_array_append_val(list, *address);
	}
	return list;
}

/* Moves a random address from `list` to `targets`. */
static void
choose(Gossip *gossip, GArray *list, GArray *targets)
{
	guint       i = (guint) g_rand_int_range(gossip->rand, 0, (gint32) list->len);
	NodeAddress address = g_array_index(list, NodeAddress, i);

	g_array_remove_index_fast(list, i);
	if (!has_address(targets, &address))
		g_array_append_val(targets, address);
}

/* By the rules of PROTOCOL.md, 3.3. */
static GArray *
choose_targets(Gossip *gossip)
{
	GArray *targets = g_array_new(FALSE, FALSE, sizeof(NodeAddress));
	g_autoptr(GHashTable) seen = node_address_table_new();
	g_autoptr(GArray) live = list_addresses(gossip, true, seen);
	g_autoptr(GArray) dead = list_addresses(gossip, false, seen);
	g_autoptr(GArray) seeds = g_array_new(FALSE, FALSE, sizeof(NodeAddress));
	unsigned n_live = live->len, n_dead = dead->len;
	GArray  *first = n_live > 0 ? live : dead;

	for (guint i = 0; i < gossip->seeds->len; i++) {
		const NodeAddress *seed = &g_array_index(gossip->seeds, NodeAddress, i);

		if (!node_address_equal(seed, &gossip->config.self.address) &&
		    !has_address(live, seed))
			g_array_append_val(seeds, *seed);
	}
	for (unsigned i = 0; i < LIVE_TARGETS && first->len > 0; i++)
		choose(gossip, first, targets);
	if (dead->len > 0 && (double) n_dead / (n_live + 1) > g_rand_double(gossip->rand))
		choose(gossip, dead, targets);
	if (seeds->len > 0)
		choose(gossip, seeds, targets);
	while (n_live + n_dead == 0 && seeds->len > 0 && targets->len < FIRST_SEEDS)
		choose(gossip, seeds, targets);
	return targets;
}

void
gossip_start_handshakes(Gossip *gossip)
{
	g_autoptr(GArray) targets = choose_targets(gossip);
	size_t min_size = gossip->knows_all ? 0 : PADDED_BYTES;

	for (guint i = 0; i < targets->len; i++) {
		const NodeAddress *to = &g_array_index(targets, NodeAddress, i);
		const Node        *node = gossip_node_at(gossip, to);

		if (node == NULL || !node->has_our_keys) {
			introduce(gossip, min_size, to);
			continue;
		}

		g_autoptr(GArray) digest = state_digest(gossip->state, gossip_includes, gossip);

		send_syn(gossip, digest, min_size, to);
	}
}

/* SPDX-License-Identifier: Apache-2.0 */
/* gossip.c - the cost of gossip datagrams, from nodes of the cluster and from others */
#include "cost/cost.h"

#include "gossip_setup.h"
#include "relay/interest/cover.h"

#define SECOND 1000

static const NodeId      self = {"self", 1, {4, {10, 0, 0, 1}, 7946}};
static const NodeAddress sender = {4, {192, 0, 2, 1}, 7946};

/* ---- a node ---- */

/* The heartbeat in the last Syn of the node, which other datagrams must repeat to be accepted. */
static uint64_t challenge;

static void
on_send(VmqBytes datagram, const NodeAddress *to, void *data)
{
	const char *why;
	g_autoptr(GossipMsg) msg = datagram_decode(datagram, &why);

	(void) to;
	(void) data;
	if (msg->type == GOSSIP_SYN)
		challenge = g_array_index(msg->digest, DigestEntry, 0).heartbeat;
}

static void
ignore_datagram(VmqBytes datagram, const NodeAddress *to, void *data)
{
	(void) datagram;
	(void) to;
	(void) data;
}

static void
on_key(const Node *node, const char *key, VmqBytes value, void *data)
{
	Gossip *const *gossip = data;

	(void) key;
	(void) value;
	if (*gossip != NULL)
		gossip_newest(*gossip, node->id.name); /* as the plugin does */
}

static GossipEvents events;

static NodeId
node_id(const char *name, unsigned i)
{
	return (NodeId){name, i, {4, {10, 1, (uint8_t) (i >> 8), (uint8_t) i}, 7946}};
}

/* ---- datagrams ---- */

typedef struct {
	unsigned first, n; /* nodes */
	unsigned keys;     /* of each */
	bool     one_name; /* all nodes have the same name */
} Claims;

static void
put_claims(const Claims *claims, GArray *digest, GByteArray *ops)
{
	for (unsigned i = claims->first; i < claims->first + claims->n; i++) {
		g_autofree char *name = g_strdup_printf("node%u", claims->one_name ? 0 : i);
		DigestEntry entry = {node_id(g_intern_string(name), i), 1, 0, claims->keys};

		g_array_append_val(digest, entry);
		if (claims->keys > 0)
			ops_put_node(ops, &entry.id, 0, 0);
		for (unsigned k = 1; k <= claims->keys; k++) {
			g_autofree char *key = g_strdup_printf("key%u", k);
			KeyOp op = {vmq_bytes(key), {(const uint8_t *) "v", 1}, k, STATUS_SET};

			ops_put_key(ops, &op);
		}
	}
}

static GByteArray *
make_datagram(GossipType type, const Claims *claims, uint64_t heartbeat)
{
	GByteArray *out = g_byte_array_new();
	g_autoptr(GArray) digest = g_array_new(FALSE, FALSE, sizeof(DigestEntry));
	g_autoptr(GByteArray) ops = g_byte_array_new();
	DigestEntry own = {.id = self, .heartbeat = heartbeat};

	if (heartbeat != 0)
		g_array_append_val(digest, own);
	put_claims(claims, digest, ops);
	datagram_put_header(out, type, 1);
	datagram_put_digest(out, digest, 1);
	if (type == GOSSIP_SYN)
		datagram_put_string(out, vmq_bytes("vibemq"));
	else
		datagram_put_delta(out, ops);
	return out;
}

static void
receive(Gossip *gossip, GossipType type, const Claims *claims, uint64_t heartbeat, bool is_counted)
{
	g_autoptr(GByteArray) datagram = make_datagram(type, claims, heartbeat);

	if (is_counted)
		cost_start();
	gossip_receive(gossip, (VmqBytes){datagram->data, datagram->len}, &sender, &sender,
	               2 * SECOND);
	if (is_counted)
		cost_stop();
}

/* ---- operations ---- */

static Gossip *
new_gossip(Gossip **self_pointer)
{
	GossipConfig config = default_gossip_config;

	config.self = self;
	events = ignored_gossip_events;
	events.send = on_send;
	events.on_key = on_key;
	*self_pointer = NULL;
	*self_pointer = gossip_new(&config, &events, self_pointer);
	gossip_set(*self_pointer, "peer_addr", "10.0.0.1:7947", SECOND);
	gossip_set_seeds(*self_pointer, &sender, 1);
	return *self_pointer;
}

/* Counts what a datagram with `claims` costs a node that has received `before`. */
static void
count(const Claims *before, GossipType type, const Claims *claims, bool is_verified)
{
	Gossip *self_pointer, *gossip = new_gossip(&self_pointer);

	gossip_tick(gossip, SECOND);
	receive(gossip, GOSSIP_SYNACK, before, challenge, false);
	g_assert(state_count(gossip_state(gossip)) > 1);
	gossip_tick(gossip, 2 * SECOND);
	events.send = ignore_datagram;
	receive(gossip, type, claims, is_verified ? challenge : 0, true);
	gossip_free(gossip);
}

static void
receive_unverified_syn(unsigned n)
{
	count(&(Claims){.n = n, .keys = 2}, GOSSIP_SYN, &(Claims){.first = n, .n = n}, false);
}

static void
receive_syn(unsigned n)
{
	count(&(Claims){.n = n, .keys = 2}, GOSSIP_SYN, &(Claims){.n = n}, true);
}

static void
receive_nodes(unsigned n)
{
	count(&(Claims){.n = n, .keys = 2}, GOSSIP_SYNACK, &(Claims){.first = n, .n = n, .keys = 2}, true);
}

static void
receive_keys(unsigned n)
{
	count(&(Claims){.n = 1, .keys = 1}, GOSSIP_SYNACK, &(Claims){.n = 1, .keys = n}, true);
}

static void
receive_generations(unsigned n)
{
	count(&(Claims){.n = n, .keys = 1, .one_name = true}, GOSSIP_SYNACK,
	      &(Claims){.first = n, .n = n, .keys = 1, .one_name = true}, true);
}

static void
tick(unsigned n)
{
	Gossip *self_pointer, *gossip = new_gossip(&self_pointer);

	gossip_tick(gossip, SECOND);
	receive(gossip, GOSSIP_SYNACK, &(Claims){.n = n, .keys = 2}, challenge, false);
	events.send = ignore_datagram;
	cost_start();
	gossip_tick(gossip, 2 * SECOND);
	cost_stop();
	gossip_free(gossip);
}

/* Clients can change their subscriptions in each interval. */
static void
gossip_filters(unsigned n)
{
	g_autoptr(GPtrArray) names = cost_names("common/level/with/a/long/name/", 2 * n, "/x");
	GTree *filters = g_tree_new((GCompareFunc) strcmp);
	Cover *cover = cover_new(filters);

	for (unsigned i = 0; i < 2 * n; i++) {
		g_tree_insert(filters, names->pdata[i], NULL);
		cover_add(cover, names->pdata[i]);
		if (i < n)
			continue;
		if (i == n)
			cost_start();
		g_free(cover_to_json(cover, 16 * 1024));
	}
	cost_stop();
	cover_free(cover);
	g_tree_unref(filters);
}

const Cost cost_gossip[] = {
	{"gossip-unverified", 250, receive_unverified_syn,
         "a Syn of an unverified sender with n nodes, to a node that knows n others"},
	{"gossip-syn", 250, receive_syn,
         "a Syn of a verified sender with the n nodes that are known"},
	{"gossip-nodes", 250, receive_nodes, "a SynAck with n new nodes and their keys"},
	{"gossip-keys", 250, receive_keys, "a SynAck with n keys of one node"},
	{"gossip-generations", 250, receive_generations,
         "a SynAck with n new generations of a node that had n"},
	{"gossip-tick", 250, tick, "an interval of a node that knows n others"},
	{"gossip-filters", 1000, gossip_filters,
         "n intervals with a new filter in each, on a node that has n others"},
	{NULL},
};

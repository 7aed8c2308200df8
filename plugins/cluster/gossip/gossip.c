/* SPDX-License-Identifier: Apache-2.0 */
/* gossip.c - liveness, and received datagrams */
#include "gossip/gossip_priv.h"

#include <string.h>

/*
 * A datagram may cause this many times its own size in datagrams, because its source address may be
 * forged. RFC 9000, 8, limits servers in the same way, to three times.
 */
#define AMPLIFICATION 10

/* Size of the last datagram to a node: room for our keys, and for some of other nodes. */
#define LEAVE_BYTES 2000

/*
 * This node changes its generation at most so often, and once more after each RENEWAL_MS. If it had
 * to more often, another node would have the same name and address.
 */
#define MAX_RENEWALS 3
#define RENEWAL_MS   60000

/* Generations are times in ms. One that is ten years after our start was made up. */
#define MAX_GENERATION_AHEAD (UINT64_C(10) * 365 * 24 * 3600 * 1000)

/*
 * If more nodes than this are dead, and more than are alive, the dead are removed after
 * CROWDED_GRACE_MS.
 */
#define MAX_DEAD         128
#define CROWDED_GRACE_MS 60000

/* So many nodes with the same name are kept. Each start of a node makes another. */
#define MAX_SAME_NAME 32

/* A node that gave a sign of life within this time is taken for present. */
#define PRESENT_MS 10000

/* ---- several nodes with one name (PROTOCOL.md, 3.12) ---- */

typedef enum { RANK_EXCLUDED, RANK_ABSENT, RANK_PRESENT } Rank;

static int64_t
last_sign_ms(const Node *node)
{
	return MAX(node->received_ms, node->detector.last_ms);
}

static Rank
rank(const Gossip *gossip, const Node *node)
{
	int64_t last_ms = last_sign_ms(node);

	if (node->is_live || (last_ms != 0 && gossip->now_ms < last_ms + PRESENT_MS))
		return RANK_PRESENT;
	return gossip_includes(node, (void *) gossip) ? RANK_ABSENT : RANK_EXCLUDED;
}

static bool
has_started(const Node *node)
{
	VmqBytes caps = node_get(node, "x.caps");

	return node->max_version > 0 &&
	       (caps.data == NULL || g_strstr_len((const char *) caps.data, (gssize) caps.size,
	                                          GOSSIP_RESTORING) == NULL);
}

/*
 * A node that is present comes before one that is not: otherwise a forged generation could hide the
 * real node for a day. The generation of a VibeMQ node is always 0; if it has changed its address,
 * the last sign of life decides. Any datagram is one, because after a restart its heartbeat may be
 * lower than before.
 */
static bool
is_newer(const Gossip *gossip, const Node *a, const Node *b)
{
	Rank rank_a = rank(gossip, a), rank_b = rank(gossip, b);

	if (rank_a != rank_b)
		return rank_a > rank_b;
	if (has_started(a) != has_started(b))
		return has_started(a);
	if (a->id.generation != b->id.generation)
		return a->id.generation > b->id.generation;
	return last_sign_ms(a) > last_sign_ms(b);
}

const Node *
gossip_newest(const Gossip *gossip, const char *name)
{
	const Node *newest = NULL;

	for (const Node *node = state_find_name(gossip->state, name); node != NULL;
	     node = node->next_of_name)
		if (node != state_self(gossip->state) &&
		    (newest == NULL || is_newer(gossip, node, newest)))
			newest = node;
	return newest;
}

bool
gossip_has_later(const Gossip *gossip, const Node *node, bool only_started)
{
	for (const Node *other = state_find_name(gossip->state, node->id.name); other != NULL;
	     other = other->next_of_name)
		if (other->id.generation > node->id.generation &&
		    (!only_started || has_started(other)))
			return true;
	return false;
}

bool
gossip_is_present(const Gossip *gossip, const char *name)
{
	const Node *newest = gossip_newest(gossip, name);

	return newest != NULL && rank(gossip, newest) == RANK_PRESENT;
}

Node *
gossip_node_at(const Gossip *gossip, const NodeAddress *address)
{
	Node *found = NULL;

	for (unsigned i = 1; i < state_count(gossip->state); i++) {
		Node *node = state_at(gossip->state, i);

		if (node_address_equal(&node->id.address, address) &&
		    (found == NULL || is_newer(gossip, node, found)))
			found = node;
	}
	return found;
}

int64_t
gossip_get_last_sign(const Gossip *gossip, const char *name)
{
	const Node *newest = gossip_newest(gossip, name);

	return newest != NULL ? last_sign_ms(newest) : 0;
}

/* Tells the application if the node that it should use is another now. */
static void
update_newest(Gossip *gossip, const char *name)
{
	const Node *newest = gossip_newest(gossip, name);

	if (newest == NULL || newest->is_current || !gossip_is_present(gossip, name))
		return;
	for (Node *node = state_find_name(gossip->state, name); node != NULL;
	     node = node->next_of_name)
		node->is_current = node == newest;
	gossip->events.on_newest(newest, gossip->data);
}

/* ---- live and dead nodes (PROTOCOL.md, 4.2, 4.3) ---- */

static void
remove_node(Gossip *gossip, Node *node)
{
	gossip->events.on_removed(node, gossip->data);
	state_remove(gossip->state, node);
}

/*
 * Before a node is added: removes the one that has been dead for longest, if too many have its
 * name. The newest one stays, although it may not count as live yet: the application would forget
 * what it keeps for this name.
 */
static void
make_room(Gossip *gossip, const char *name)
{
	const Node *newest = gossip_newest(gossip, name);
	Node       *oldest = NULL;
	unsigned    n = 0;

	for (Node *node = state_find_name(gossip->state, name); node != NULL;
	     node = node->next_of_name) {
		n++;
		if (node != state_self(gossip->state) && node != newest && !node->is_live &&
		    (oldest == NULL || node->died_ms <= oldest->died_ms))
			oldest = node;
	}
	if (n >= MAX_SAME_NAME && oldest != NULL)
		remove_node(gossip, oldest);
}

/* Returns how many nodes are alive. */
static unsigned
update_liveness(Gossip *gossip)
{
	unsigned n_live = 0;

	for (unsigned i = 1; i < state_count(gossip->state); i++) {
		Node *node = state_at(gossip->state, i);
		bool  is_live =
			detector_is_alive(&node->detector, &gossip->config.failure, gossip->now_ms);

		n_live += is_live;
		if (!is_live)
			detector_reset(&node->detector);
		if (is_live == node->is_live)
			continue;
		node->is_live = is_live;
		if (is_live) {
			gossip->events.on_live(node, gossip->data);
		} else {
			node->died_ms = gossip->now_ms;
			gossip->events.on_dead(node, gossip->data);
		}
	}
	return n_live;
}

static void
remove_dead(Gossip *gossip, unsigned n_live)
{
	unsigned n_dead = state_count(gossip->state) - 1 - n_live;

	gossip->dead_grace_ms = gossip->config.dead_grace_ms;
	if (n_dead > MAX(MAX_DEAD, n_live))
		gossip->dead_grace_ms = MIN(gossip->dead_grace_ms, CROWDED_GRACE_MS);
	for (unsigned i = 1; i < state_count(gossip->state);) {
		Node *node = state_at(gossip->state, i);

		if (node->is_live || gossip->now_ms < node->died_ms + gossip->dead_grace_ms)
			i++;
		else
			remove_node(gossip, node); /* another node takes its place */
	}
}

void
gossip_tick(Gossip *gossip, int64_t now_ms)
{
	gossip->now_ms = now_ms;
	gossip->send_limit = SIZE_MAX;
	gossip->n_contacted = 0;
	state_drop_deleted(gossip->state, gossip->config.tombstone_grace_ms, now_ms);
	gossip_start_handshakes(gossip);
	remove_dead(gossip, update_liveness(gossip));
	/* When a node falls silent, another with its name may be the newest. */
	for (unsigned i = 1; i < state_count(gossip->state); i++) {
		const Node *node = state_at(gossip->state, i);

		if (node->next_of_name != NULL &&
		    state_find_name(gossip->state, node->id.name) == node)
			update_newest(gossip, node->id.name);
	}
}

/* ---- our generation (PROTOCOL.md, 3.12) ---- */

static void
renew(Gossip *gossip, uint64_t former)
{
	state_renew_self(gossip->state, former, &gossip->config.self.address);
	gossip->config.self.generation = state_self(gossip->state)->id.generation;
	for (unsigned i = 1; i < state_count(gossip->state); i++)
		state_at(gossip->state, i)->has_our_keys = false;
}

void
gossip_set_address(Gossip *gossip, const NodeAddress *address)
{
	gossip->config.self.address = *address;
	renew(gossip, gossip->config.self.generation);
}

/* Others know this node with generation `former`: continues with a higher one. */
static void
try_renew(Gossip *gossip, uint64_t former)
{
	if (gossip->n_renewals > 0 && gossip->now_ms >= gossip->renewed_ms + RENEWAL_MS) {
		gossip->n_renewals--;
		gossip->renewed_ms = gossip->now_ms;
	}
	if (gossip->n_renewals == MAX_RENEWALS)
		return;
	gossip->n_renewals++;
	gossip->renewed_ms = gossip->now_ms;
	renew(gossip, former);
	gossip->events.on_new_generation(former, gossip->config.self.generation, gossip->data);
}

/* ---- digests (PROTOCOL.md, 3.5) ---- */

static const DigestEntry *
find_entry(const GArray *digest, const NodeId *id)
{
	for (guint i = 0; i < digest->len; i++)
		if (node_id_equal(&g_array_index(digest, DigestEntry, i).id, id))
			return &g_array_index(digest, DigestEntry, i);
	return NULL;
}

/*
 * The challenge that a digest repeats, or NULL: then its sender is not verified. If the sender
 * knows a higher heartbeat of ours than we have sent, it can repeat none. Then it is enough that it
 * answers us, so that we learn of this and continue above that heartbeat.
 */
static Challenge *
find_challenge(Gossip *gossip, const GArray *digest, const NodeAddress *from)
{
	const DigestEntry *own = find_entry(digest, &gossip->config.self);

	if (own == NULL)
		return NULL;
	if (own->heartbeat > state_self(gossip->state)->heartbeat)
		return challenges_find_syn(&gossip->challenges, from, gossip->now_ms);
	return challenges_find(&gossip->challenges, own->heartbeat);
}

/* `from`: the source of the digest, if no node advertises that address; otherwise NULL. */
static void
process_entry(Gossip *gossip, const DigestEntry *entry, const NodeAddress *from)
{
	const NodeId *self = &gossip->config.self;
	bool          is_new = state_find(gossip->state, &entry->id) == NULL;

	if (is_new)
		make_room(gossip, entry->id.name);

	Node *node = state_add(gossip->state, &entry->id, entry->heartbeat, gossip->now_ms);

	if (node == NULL && state_count(gossip->state) >= STATE_MAX_NODES)
		gossip->events.on_refused(&entry->id.address, "there are too many nodes",
		                          gossip->data);
	else if (node == NULL && strlen(entry->id.name) > STATE_MAX_NAME)
		gossip->events.on_refused(&entry->id.address, "the name of a node is too long",
		                          gossip->data);
	if (node == NULL)
		return;
	if (is_new && g_str_equal(entry->id.name, self->name) &&
	    entry->id.generation > self->generation)
		gossip->events.on_name_conflict(&entry->id, gossip->data);

	if (entry->heartbeat > node->heartbeat && entry->heartbeat <= INT64_MAX) {
		if (node->heartbeat != 0) /* the first may be old news of a dead node */
			detector_heartbeat(&node->detector, &gossip->config.failure,
			                   gossip->now_ms);
		node->heartbeat = entry->heartbeat;
		if (from != NULL && !node_address_is_usable(&node->id.address))
			node->received_from = *from;
	}
	if (is_new)
		gossip_contact_new(gossip, node);
}

/* What others know of this node. */
static void
process_own_entry(Gossip *gossip, const DigestEntry *entry)
{
	Node *self = state_self(gossip->state);

	if (entry->max_version <= self->max_version && entry->heartbeat <= self->heartbeat)
		return;
	gossip->events.on_name_conflict(&entry->id, gossip->data);
	if (!state_raise_self(gossip->state, entry->max_version, entry->heartbeat, gossip->now_ms))
		try_renew(gossip, self->id.generation);
}

/* The highest generation of a node with our name and address, or 0. */
static uint64_t
find_former_generation(const Gossip *gossip, const GArray *digest)
{
	const NodeId *self = &gossip->config.self;
	uint64_t      former = 0;

	for (guint i = 0; i < digest->len; i++) {
		const NodeId *id = &g_array_index(digest, DigestEntry, i).id;

		if (g_str_equal(id->name, self->name) &&
		    node_address_equal(&id->address, &self->address))
			former = MAX(former, id->generation);
	}
	return former;
}

static void
note_datagram_of(Gossip *gossip, Node *node, const NodeAddress *from)
{
	bool was_newest = gossip_newest(gossip, node->id.name) == node;

	node->received_ms = gossip->now_ms;
	node->received_from = *from;
	if (!was_newest)
		update_newest(gossip, node->id.name);
}

/* The digest of a verified sender. */
static void
process_digest(Gossip *gossip, const GArray *digest, const NodeAddress *from)
{
	const NodeId *sender_id = NULL;
	uint64_t      former = find_former_generation(gossip, digest);

	for (guint i = 0; i < digest->len && sender_id == NULL; i++)
		if (node_address_equal(&g_array_index(digest, DigestEntry, i).id.address,
		                       &gossip->sender))
			sender_id = &g_array_index(digest, DigestEntry, i).id;

	bool is_advertised = sender_id != NULL || gossip_node_at(gossip, &gossip->sender) != NULL;

	if (former > gossip->config.self.generation && former <= gossip->max_generation)
		try_renew(gossip, former);
	for (guint i = 0; i < digest->len; i++) {
		const DigestEntry *entry = &g_array_index(digest, DigestEntry, i);

		if (!node_id_equal(&entry->id, &gossip->config.self))
			process_entry(gossip, entry, is_advertised ? NULL : from);
	}

	Node              *sender = sender_id != NULL ? state_find(gossip->state, sender_id)
	                                              : gossip_node_at(gossip, &gossip->sender);
	const DigestEntry *own = find_entry(digest, &gossip->config.self);

	if (sender == state_self(gossip->state))
		sender = NULL;
	if (sender != NULL && own != NULL && own->max_version > 0)
		sender->has_our_keys = true;
	if (own != NULL)
		process_own_entry(gossip, own);
	if (sender != NULL)
		note_datagram_of(gossip, sender, from);
}

/* ---- deltas (PROTOCOL.md, 3.8) ---- */

/*
 * Decompressing may take long, so this is for verified senders only. False if the datagram is
 * invalid.
 */
static bool
decode_delta(Gossip *gossip, GossipMsg *msg, size_t max_unpacked, const NodeAddress *from)
{
	const char *why;

	if (datagram_decode_delta(msg, max_unpacked, &why))
		return true;
	gossip->events.on_refused(from, why, gossip->data);
	return false;
}

static void
apply(Gossip *gossip, const NodeDelta *delta, const NodeAddress *from)
{
	bool is_new = state_find(gossip->state, &delta->id) == NULL;
	bool is_sender = node_address_equal(&delta->id.address, &gossip->sender);

	if (is_new)
		make_room(gossip, delta->id.name);
	if (is_sender)
		state_forget_removed(gossip->state, &delta->id);

	DeltaVerdict verdict = state_apply(gossip->state, delta, gossip->now_ms);

	if (verdict == DELTA_TOO_LARGE)
		gossip->events.on_refused(from, "the keys of a node take too much memory",
		                          gossip->data);
	if (!is_new && verdict == DELTA_APPLIED)
		update_newest(gossip, delta->id.name);
	if (!is_new || verdict != DELTA_APPLIED)
		return;

	Node *node = state_find(gossip->state, &delta->id);

	gossip_contact_new(gossip, node);
	if (is_sender)
		note_datagram_of(gossip, node, from);
}

/*
 * For an Ack, which repeats no challenge, and for a SynAck that answers no Syn: they can change
 * only their sender. With a forged source address anybody can send a Syn and then an Ack; so if the
 * Syn repeated no challenge either, the Ack can add its sender, but not change a node that is
 * known.
 */
static void
apply_of_sender(Gossip *gossip, const GArray *deltas, const NodeAddress *from, bool is_verified)
{
	for (guint i = 0; i < deltas->len; i++) {
		const NodeDelta   *delta = &g_array_index(deltas, NodeDelta, i);
		const Node        *node = state_find(gossip->state, &delta->id);
		const NodeAddress *address =
			node != NULL ? gossip_address_of(node) : &delta->id.address;

		if (node_address_equal(address, &gossip->sender) && (node == NULL || is_verified))
			apply(gossip, delta, from);
	}
}

/* ---- datagrams (PROTOCOL.md, 3.6) ---- */

static void
on_syn(Gossip *gossip, const GossipMsg *msg, const NodeAddress *from)
{
	const char *cluster_id = gossip->config.cluster_id;

	if (msg->cluster_id.size != strlen(cluster_id) ||
	    memcmp(msg->cluster_id.data, cluster_id, msg->cluster_id.size) != 0) {
		g_autoptr(GByteArray) out = g_byte_array_new();

		datagram_put_header(out, GOSSIP_BAD_CLUSTER, msg->version);
		gossip_send(gossip, out, from);
		return;
	}

	bool is_verified = find_challenge(gossip, msg->digest, from) != NULL;

	if (is_verified)
		process_digest(gossip, msg->digest, from);
	else
		gossip->n_unverified++;
	if (gossip->events.on_heard != NULL)
		gossip->events.on_heard(from, is_verified, gossip->data);
	gossip_send_synack(gossip, msg, from, is_verified);
}

/*
 * Whether a SynAck named all nodes that we have to know, and we have the keys of each, without which it is no
 * peer. The keys of our own former generations are not sent.
 */
static bool
is_complete(Gossip *gossip, const GossipMsg *synack)
{
	const NodeId *self = &gossip->config.self;

	if (synack->is_partial)
		return false;
	for (guint i = 0; i < synack->digest->len; i++) {
		const DigestEntry *entry = &g_array_index(synack->digest, DigestEntry, i);
		const Node        *node = state_find(gossip->state, &entry->id);

		if (node != NULL && node->max_version == 0 && entry->max_version > 0 &&
		    !(g_str_equal(entry->id.name, self->name) &&
		      node_address_equal(&entry->id.address, &self->address)))
			return false;
	}
	return true;
}

static void
on_synack(Gossip *gossip, GossipMsg *msg, size_t size, const NodeAddress *from)
{
	Challenge *challenge = find_challenge(gossip, msg->digest, from);
	Challenge *syn = challenge;

	if (challenge != NULL && !challenge->awaits_synack)
		syn = challenges_find_syn(&gossip->challenges, from, gossip->now_ms);
	if (syn == NULL)
		gossip->n_unverified++;
	if (challenge == NULL || !decode_delta(gossip, msg, DATAGRAM_MAX_UNPACKED(size), from))
		return;
	if (syn == NULL) {
		apply_of_sender(gossip, msg->deltas, from, true);
		return;
	}

	/*
	 * The Ack may be of any size, and so goes to the address of the Syn: that node has received
	 * it, while the source of the SynAck may be forged.
	 */
	NodeAddress to = syn->to;

	syn->awaits_synack = false;
	gossip->send_limit += DATAGRAM_MAX_BYTES;
	process_digest(gossip, msg->digest, from);
	for (guint i = 0; i < msg->deltas->len; i++)
		apply(gossip, &g_array_index(msg->deltas, NodeDelta, i), from);
	gossip->knows_all |= is_complete(gossip, msg);

	Node *sender = gossip_node_at(gossip, &gossip->sender);

	if (sender != NULL)
		sender->answered_ms = gossip->now_ms;
	if (sender != NULL && !node_address_equal(&to, from) &&
	    !node_address_equal(&to, &gossip->sender))
		sender->alias = to;
	if (gossip->events.on_heard != NULL)
		gossip->events.on_heard(&to, true, gossip->data);
	gossip_send_ack(gossip, msg, &to);
}

static void
on_ack(Gossip *gossip, GossipMsg *msg, size_t size, const NodeAddress *from)
{
	Challenge *synack = challenges_find_synack(&gossip->challenges, from, gossip->now_ms);

	if (synack == NULL) {
		gossip->n_unverified++;
		return;
	}

	bool   is_verified = synack->to_verified;
	size_t max_unpacked =
		is_verified ? DATAGRAM_MAX_UNPACKED(size) : DATAGRAM_MAX_UNPACKED_UNVERIFIED(size);

	synack->awaits_ack = false;
	if (decode_delta(gossip, msg, max_unpacked, from))
		apply_of_sender(gossip, msg->deltas, from, is_verified);
}

void
gossip_receive(Gossip *gossip, VmqBytes data, const NodeAddress *from, const NodeAddress *sender,
               int64_t now_ms)
{
	const char *why = NULL;
	g_autoptr(GossipMsg) msg = datagram_decode_head(data, &why);

	gossip->now_ms = now_ms;
	gossip->sender = *sender;
	gossip->send_limit = data.size * AMPLIFICATION;
	if (msg == NULL) {
		gossip->events.on_refused(from, why, gossip->data);
		return;
	}
	switch (msg->type) {
	case GOSSIP_SYN:
		on_syn(gossip, msg, from);
		break;
	case GOSSIP_SYNACK:
		on_synack(gossip, msg, data.size, from);
		break;
	case GOSSIP_ACK:
		on_ack(gossip, msg, data.size, from);
		break;
	case GOSSIP_BAD_CLUSTER:
		gossip->events.on_refused(from, "it is in another cluster", gossip->data);
		break;
	}
}

/* ---- life ---- */

Gossip *
gossip_new(const GossipConfig *config, const GossipEvents *events, void *data)
{
	Gossip *gossip = g_new0(Gossip, 1);

	gossip->config = *config;
	gossip->config.self.name = g_intern_string(config->self.name);
	gossip->config.cluster_id = g_intern_string(config->cluster_id);
	gossip->events = *events;
	gossip->data = data;
	gossip->state = state_new(&gossip->config.self, events->on_key, data);
	gossip->rand = g_rand_new_with_seed(config->seed);
	gossip->seeds = g_array_new(FALSE, FALSE, sizeof(NodeAddress));
	memcpy(gossip->challenges.secret, config->secret, sizeof(config->secret));
	gossip->max_generation = config->self.generation + MAX_GENERATION_AHEAD;
	gossip->dead_grace_ms = config->dead_grace_ms;
	return gossip;
}

void
gossip_free(Gossip *gossip)
{
	if (gossip == NULL)
		return;
	state_free(gossip->state);
	g_rand_free(gossip->rand);
	g_array_unref(gossip->seeds);
	g_free(gossip);
}

void
gossip_set(Gossip *gossip, const char *key, const char *value, int64_t now_ms)
{
	state_set(gossip->state, key, vmq_bytes(value), now_ms);
}

void
gossip_reintroduce(Gossip *gossip, const char *name)
{
	for (Node *node = state_find_name(gossip->state, name); node != NULL;
	     node = node->next_of_name) {
		node->has_our_keys = false;
		if (node->id.generation == 0)
			state_forget_keys(gossip->state, node);
	}
}

/* Sends a SynAck without a Syn. It is accepted because it repeats the heartbeat of its receiver. */
void
gossip_leave(Gossip *gossip, int64_t now_ms)
{
	gossip->now_ms = now_ms;
	gossip_set(gossip, "subscriptions", "[]", now_ms);
	for (unsigned i = 1; i < state_count(gossip->state); i++) {
		const Node *node = state_at(gossip->state, i);
		DigestEntry entry = node_digest_entry(node);
		g_autoptr(GArray) digest = g_array_new(FALSE, FALSE, sizeof(entry));

		gossip->send_limit = LEAVE_BYTES;
		g_array_append_val(digest, entry);
		if (rank(gossip, node) == RANK_PRESENT) /* not only live ones, as it may be new */
			gossip_send_synack(gossip, &(GossipMsg){.digest = digest},
			                   gossip_address_of(node), true);
	}
}

bool
gossip_knows_all(const Gossip *gossip)
{
	return gossip->knows_all;
}

uint64_t
gossip_get_unverified(const Gossip *gossip)
{
	return gossip->n_unverified;
}

const State *
gossip_state(const Gossip *gossip)
{
	return gossip->state;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* state.c - the nodes of the cluster and their keys */
#include "gossip/state.h"

#include <string.h>

#include <vibemq/hash.h>

/* Versions grow by one with each change. One that is this high was made up (PROTOCOL.md, 3.8). */
#define VERSION_LIMIT (UINT64_C(1) << 63)

/* This node never continues above a higher version, so that it stays far below VERSION_LIMIT. */
#define MAX_RAISE (UINT64_C(1) << 62)

/* Approximate memory of a key beside its text and value. */
#define KEY_OVERHEAD 200

typedef struct {
	NodeId   id;
	uint64_t heartbeat;
} Removed;

struct State {
	GPtrArray   *nodes;         /* the first is this node */
	GHashTable  *by_id;         /* NodeId -> Node, which owns the key */
	GHashTable  *by_name;       /* name -> first Node with that name, which owns the key */
	GQueue       removed;       /* of Removed, the oldest first */
	GHashTable  *removed_by_id; /* NodeId -> GList in `removed` */
	size_t       bytes;         /* memory for all keys */
	StateKeyFunc on_key;
	void        *data;
};

/* ---- keys ---- */

static void
key_free(void *data)
{
	Key *key = data;

	g_bytes_unref(key->key);
	g_bytes_unref(key->value);
	g_free(key);
}

/* If it is empty, it is not NULL, which would mean that there is none. */
static VmqBytes
slice(GBytes *bytes)
{
	gsize          size;
	const uint8_t *data = g_bytes_get_data(bytes, &size);

	return (VmqBytes){data != NULL ? data : (const uint8_t *) "", size};
}

static KeyOp
op_of(const Key *key)
{
	return (KeyOp){slice(key->key), slice(key->value), key->version, key->status};
}

static size_t
key_memory(const KeyOp *op)
{
	return KEY_OVERHEAD + op->key.size + op->value.size;
}

/* The index of the first key in by_version whose version is above `version`. */
static guint
find_above(const Node *node, uint64_t version)
{
	guint low = 0, high = node->by_version->len;

	while (low < high) {
		guint      middle = (low + high) / 2;
		const Key *key = node->by_version->pdata[middle];

		if (key->version <= version)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void
remove_key(State *state, Node *node, Key *key)
{
	guint  i = find_above(node, key->version) - 1;
	KeyOp  op = op_of(key);
	size_t size = key_memory(&op);

	g_assert(node->by_version->pdata[i] == key);
	node->bytes -= size;
	state->bytes -= size;
	g_ptr_array_remove_index(node->by_version, i);
	g_hash_table_remove(node->keys, key->key);
}

static void
put_key(State *state, Node *node, const KeyOp *op, int64_t now_ms)
{
	g_autoptr(GBytes) name = g_bytes_new(op->key.data, op->key.size);
	Key *old = g_hash_table_lookup(node->keys, name);

	if (old != NULL)
		remove_key(state, node, old);

	Key *key = g_new(Key, 1);

	*key = (Key){g_steal_pointer(&name), g_bytes_new(op->value.data, op->value.size),
	             op->version, op->status, now_ms};
	node->bytes += key_memory(op);
	state->bytes += key_memory(op);
	g_hash_table_insert(node->keys, key->key, key);
	g_ptr_array_insert(node->by_version, (gint) find_above(node, key->version), key);
	if (node == state_self(state) || key->status == STATUS_DELETED)
		return;

	g_autofree char *text = g_strndup((const char *) op->key.data, op->key.size);

	state->on_key(node, text, slice(key->value), state->data);
}

VmqBytes
node_get(const Node *node, const char *name)
{
	g_autoptr(GBytes) bytes = g_bytes_new_static(name, strlen(name));
	const Key *key = g_hash_table_lookup(node->keys, bytes);

	if (key == NULL || key->status == STATUS_DELETED)
		return (VmqBytes){0};

	return slice(key->value);
}

/* ---- nodes ---- */

static Node *
add_node(State *state, const NodeId *id, int64_t now_ms)
{
	Node *node = g_new0(Node, 1);

	node->id = *id;
	node->id.name = g_strdup(id->name);
	node->keys = g_hash_table_new_full(vmq_bytes_hash, g_bytes_equal, NULL, key_free);
	node->by_version = g_ptr_array_new();
	node->died_ms = now_ms;
	node->next_of_name = g_hash_table_lookup(state->by_name, node->id.name);
	g_hash_table_replace(state->by_name, (gpointer) node->id.name, node);
	g_hash_table_insert(state->by_id, &node->id, node);
	g_ptr_array_add(state->nodes, node);
	return node;
}

static void
node_free(void *data)
{
	Node *node = data;

	g_ptr_array_unref(node->by_version);
	g_hash_table_unref(node->keys);
	detector_clear(&node->detector);
	g_free((char *) node->id.name);
	g_free(node);
}

static void
removed_free(void *data)
{
	Removed *removed = data;

	g_free((char *) removed->id.name);
	g_free(removed);
}

State *
state_new(const NodeId *self, StateKeyFunc on_key, void *data)
{
	State *state = g_new0(State, 1);

	state->nodes = g_ptr_array_new_with_free_func(node_free);
	state->by_id = node_id_table_new();
	state->by_name = g_hash_table_new(vmq_str_hash, g_str_equal);
	state->removed_by_id = node_id_table_new();
	state->on_key = on_key;
	state->data = data;
	add_node(state, self, 0)->heartbeat = 1;
	return state;
}

void
state_free(State *state)
{
	if (state == NULL)
		return;
	g_hash_table_unref(state->by_id);
	g_hash_table_unref(state->by_name);
	g_hash_table_unref(state->removed_by_id);
	g_ptr_array_unref(state->nodes);
	g_queue_clear_full(&state->removed, removed_free);
	g_free(state);
}

Node *
state_self(State *state)
{
	return state->nodes->pdata[0];
}

Node *
state_find(State *state, const NodeId *id)
{
	return g_hash_table_lookup(state->by_id, id);
}

Node *
state_find_name(const State *state, const char *name)
{
	return g_hash_table_lookup(state->by_name, name);
}

unsigned
state_count(const State *state)
{
	return state->nodes->len;
}

Node *
state_at(const State *state, unsigned i)
{
	return state->nodes->pdata[i];
}

Node *
state_add(State *state, const NodeId *id, uint64_t heartbeat, int64_t now_ms)
{
	Node        *node = state_find(state, id);
	const GList *removed = g_hash_table_lookup(state->removed_by_id, id);

	if (node != NULL)
		return node;
	if (state->nodes->len >= STATE_MAX_NODES || strlen(id->name) > STATE_MAX_NAME ||
	    (removed != NULL && heartbeat <= ((Removed *) removed->data)->heartbeat))
		return NULL;
	state_forget_removed(state, id);
	return add_node(state, id, now_ms);
}

void
state_forget_removed(State *state, const NodeId *id)
{
	GList *removed = g_hash_table_lookup(state->removed_by_id, id);

	if (removed == NULL)
		return;
	g_hash_table_remove(state->removed_by_id, id);
	removed_free(removed->data);
	g_queue_delete_link(&state->removed, removed);
}

static void
remember_removed(State *state, const Node *node)
{
	Removed *removed = g_new(Removed, 1);

	if (state->removed.length >= STATE_MAX_REMOVED)
		state_forget_removed(state, &((Removed *) state->removed.head->data)->id);
	state_forget_removed(state, &node->id);
	*removed = (Removed){node->id, node->heartbeat};
	removed->id.name = g_strdup(node->id.name);
	g_queue_push_tail(&state->removed, removed);
	g_hash_table_insert(state->removed_by_id, &removed->id, state->removed.tail);
}

void
state_remove(State *state, Node *node)
{
	Node *before = g_hash_table_lookup(state->by_name, node->id.name);

	g_assert(node != state_self(state));
	remember_removed(state, node);
	if (before != node) {
		while (before->next_of_name != node)
			before = before->next_of_name;
		before->next_of_name = node->next_of_name;
	} else if (node->next_of_name != NULL) {
		g_hash_table_replace(state->by_name, (gpointer) node->next_of_name->id.name,
		                     node->next_of_name);
	} else {
		g_hash_table_remove(state->by_name, node->id.name);
	}
	state->bytes -= node->bytes;
	g_hash_table_remove(state->by_id, &node->id);
	g_ptr_array_remove_fast(state->nodes, node);
}

/* ---- this node ---- */

void
state_set(State *state, const char *name, VmqBytes value, int64_t now_ms)
{
	Node    *self = state_self(state);
	VmqBytes old = node_get(self, name);

	if (old.data != NULL && old.size == value.size &&
	    (value.size == 0 || memcmp(old.data, value.data, value.size) == 0))
		return;

	KeyOp op = {.key = vmq_bytes(name),
	            .value = value,
	            .version = ++self->max_version,
	            .status = STATUS_SET};

	put_key(state, self, &op, now_ms);
}

bool
state_raise_self(State *state, uint64_t max_version, uint64_t heartbeat, int64_t now_ms)
{
	Node *self = state_self(state);

	if (heartbeat >= MAX_RAISE || max_version >= MAX_RAISE)
		return false;
	self->heartbeat = MAX(self->heartbeat, heartbeat + 1);
	if (max_version <= self->max_version)
		return true;
	self->max_version = max_version;
	for (guint i = 0; i < self->by_version->len; i++) {
		Key *key = self->by_version->pdata[i];

		key->version = ++self->max_version;
		key->stored_ms = now_ms;
	}
	return true;
}

void
state_renew_self(State *state, uint64_t generation, const NodeAddress *address)
{
	Node *self = state_self(state);

	g_hash_table_remove(state->by_id, &self->id);
	self->id.address = *address;
	do
		self->id.generation = ++generation;
	while (state_find(state, &self->id) != NULL);
	g_hash_table_insert(state->by_id, &self->id, self);
}

/* ---- digest ---- */

DigestEntry
node_digest_entry(const Node *node)
{
	return (DigestEntry){node->id, node->heartbeat, node->gc_version, node->max_version};
}

GArray *
state_digest(const State *state, StateKeep keep, void *data)
{
	const Node *self = state->nodes->pdata[0];
	GArray     *digest = g_array_new(FALSE, FALSE, sizeof(DigestEntry));
	DigestEntry entry = node_digest_entry(self);
	size_t      size = datagram_digest_entry_size(&self->id);

	g_array_append_val(digest, entry);
	/* Live nodes first: if there is no room for all, dead ones are left out. */
	for (unsigned pass = 0; pass < 2; pass++) {
		for (guint i = 1; i < state->nodes->len; i++) {
			const Node *node = state->nodes->pdata[i];
			size_t      entry_size = datagram_digest_entry_size(&node->id);

			/* Why a node without keys is left out: PROTOCOL.md, 3.14. */
			if (node->is_live != (pass == 0) || node->max_version == 0 ||
			    !keep(node, data) || size + entry_size > DIGEST_MAX_BYTES)
				continue;
			entry = node_digest_entry(node);
			g_array_append_val(digest, entry);
			size += entry_size;
		}
	}
	return digest;
}

/* ---- computing deltas (PROTOCOL.md, 3.7) ---- */

typedef struct {
	const Node *node;
	uint64_t    from;
	bool        is_first;
	guint       n_missing; /* keys */
	guint32     random;
} Candidate;

uint64_t
delta_from(const Node *node, uint64_t gc, uint64_t max)
{
	return gc < node->gc_version && max < node->gc_version ? 0 : max;
}

static int
by_priority(const void *a, const void *b)
{
	const Candidate *x = a, *y = b;

	if (x->is_first != y->is_first)
		return x->is_first ? -1 : 1;
	if ((x->from == 0) != (y->from == 0))
		return x->from == 0 ? -1 : 1;
	if (x->from == 0 && x->node->max_version != y->node->max_version)
		return x->node->max_version < y->node->max_version ? -1 : 1;
	if (x->from != 0 && x->n_missing != y->n_missing)
		return x->n_missing > y->n_missing ? -1 : 1;
	return (x->random > y->random) - (x->random < y->random);
}

/* The nodes of which the digest lacks keys, in the order in which they are sent. */
static GArray *
find_candidates(const State *state, const DeltaRequest *request)
{
	GArray *candidates = g_array_new(FALSE, FALSE, sizeof(Candidate));
	g_autoptr(GHashTable) entries = node_id_table_new();

	for (guint i = 0; request->digest != NULL && i < request->digest->len; i++) {
		DigestEntry *entry = &g_array_index(request->digest, DigestEntry, i);

		g_hash_table_insert(entries, &entry->id, entry); /* the last one counts */
	}
	for (guint i = 0; i < state->nodes->len; i++) {
		const Node        *node = state->nodes->pdata[i];
		const DigestEntry *entry = g_hash_table_lookup(entries, &node->id);
		uint64_t           gc = entry != NULL ? entry->gc_version : 0;
		uint64_t           max = entry != NULL ? entry->max_version : 0;

		if (node->max_version <= max || (i > 0 && !request->keep(node, request->data)))
			continue;

		Candidate candidate = {.node = node,
		                       .from = delta_from(node, gc, max),
		                       .is_first = node == request->first,
		                       .random = g_rand_int(request->rand)};

		candidate.n_missing = node->by_version->len - find_above(node, candidate.from);
		g_array_append_val(candidates, candidate);
	}
	g_array_sort(candidates, by_priority);
	return candidates;
}

static bool
fits(const GByteArray *ops, size_t size, const DeltaRequest *request)
{
	size_t limit = ops->len == 0 ? request->max_bytes : request->budget;

	return datagram_delta_bound(ops->len + size) <= limit;
}

/* As many keys as fit, from the oldest on: none may be left out between two others. */
static void
put_candidate(GByteArray *ops, const Candidate *candidate, const DeltaRequest *request)
{
	const Node *node = candidate->node;
	guint       first = find_above(node, candidate->from);
	size_t      node_size = ops_node_size(&node->id);

	if (first == node->by_version->len) {
		if (!fits(ops, node_size + OPS_MAX_VERSION_SIZE, request))
			return;
		ops_put_node(ops, &node->id, node->gc_version, candidate->from);
		ops_put_max_version(ops, node->max_version);
		return;
	}
	for (guint i = first; i < node->by_version->len; i++) {
		KeyOp op = op_of(node->by_version->pdata[i]);

		if (!fits(ops, (i == first ? node_size : 0) + ops_key_size(&op), request))
			return;
		if (i == first)
			ops_put_node(ops, &node->id, node->gc_version, candidate->from);
		ops_put_key(ops, &op);
	}
}

GByteArray *
state_delta(const State *state, const DeltaRequest *request)
{
	GByteArray *ops = g_byte_array_new();
	g_autoptr(GArray) candidates = find_candidates(state, request);

	for (guint i = 0; i < candidates->len; i++)
		put_candidate(ops, &g_array_index(candidates, Candidate, i), request);
	return ops;
}

size_t
node_ops_size(const Node *node)
{
	KeyOp empty = {0};

	return ops_node_size(&node->id) + node->bytes -
	       node->by_version->len * (KEY_OVERHEAD - ops_key_size(&empty));
}

/* ---- applying deltas (PROTOCOL.md, 3.8) ---- */

DeltaVerdict
delta_judge(uint64_t gc, uint64_t max, const NodeDelta *delta)
{
	if (delta->from_version > max)
		return DELTA_GAP;
	if (delta->gc_version > gc && delta->gc_version > max)
		return delta->from_version != 0 || delta->max_version == 0 ? DELTA_BAD_RESET
		                                                            : DELTA_RESET;
	return delta->max_version <= max ? DELTA_STALE : DELTA_APPLIED;
}

/* Whether other nodes would crash if we passed this on (PROTOCOL.md, 3.13). */
static bool
is_harmful(const NodeDelta *delta)
{
	if (delta->max_version >= VERSION_LIMIT || delta->gc_version >= VERSION_LIMIT)
		return true;
	for (guint i = 0; i < delta->keys->len; i++) {
		const KeyOp *op = &g_array_index(delta->keys, KeyOp, i);

		if (op->key.size > 0 && op->key.data[0] >= 0x80)
			return true;
	}
	return false;
}

/*
 * Counts keys that the delta would replace twice, so a node is refused a little before the limit.
 */
static bool
is_too_large(const State *state, const Node *node, const NodeDelta *delta)
{
	size_t bytes = 0;

	for (guint i = 0; i < delta->keys->len; i++)
		bytes += key_memory(&g_array_index(delta->keys, KeyOp, i));
	return (node != NULL ? node->bytes : 0) + bytes > STATE_MAX_NODE_BYTES ||
	       state->bytes + bytes > STATE_MAX_BYTES;
}

void
state_forget_keys(State *state, Node *node)
{
	state->bytes -= node->bytes;
	node->bytes = 0;
	g_ptr_array_set_size(node->by_version, 0);
	g_hash_table_remove_all(node->keys);
	node->max_version = node->gc_version = 0;
}

DeltaVerdict
state_apply(State *state, const NodeDelta *delta, int64_t now_ms)
{
	Node *node = state_find(state, &delta->id);

	if (node == state_self(state))
		return DELTA_OWN;
	if (is_harmful(delta))
		return DELTA_HARMFUL;
	if (is_too_large(state, node, delta))
		return DELTA_TOO_LARGE;
	/* With heartbeat 0, no removed node is added. */
	if (node == NULL && delta->from_version == 0 && delta->keys->len > 0)
		node = state_add(state, &delta->id, 0, now_ms);
	if (node == NULL)
		return DELTA_UNKNOWN;

	DeltaVerdict verdict = delta_judge(node->gc_version, node->max_version, delta);

	if (verdict != DELTA_APPLIED && verdict != DELTA_RESET)
		return verdict;
	if (verdict == DELTA_RESET) {
		state_forget_keys(state, node);
		node->gc_version = delta->gc_version;
	}

	uint64_t known = node->max_version;

	for (guint i = 0; i < delta->keys->len; i++) {
		const KeyOp *op = &g_array_index(delta->keys, KeyOp, i);

		if (op->version > known &&
		    (op->status == STATUS_SET || op->version > node->gc_version))
			put_key(state, node, op, now_ms);
	}
	node->max_version = delta->max_version;
	return verdict;
}

/* ---- deleted keys (PROTOCOL.md, 3.10) ---- */

void
state_drop_deleted(State *state, int64_t grace_ms, int64_t now_ms)
{
	for (guint n = 0; n < state->nodes->len; n++) {
		Node *node = state->nodes->pdata[n];

		for (guint i = 0; i < node->by_version->len;) {
			Key *key = node->by_version->pdata[i];

			if (key->status == STATUS_SET || key->stored_ms + grace_ms > now_ms) {
				i++;
				continue;
			}
			node->gc_version = MAX(node->gc_version, key->version);
			remove_key(state, node, key);
		}
	}
}

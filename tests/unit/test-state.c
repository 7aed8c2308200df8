/* SPDX-License-Identifier: Apache-2.0 */
/* test-state.c - keys, digests and deltas by the rules of PROTOCOL.md, 3.7 to 3.13 */
#include "gossip/state.h"
#include "unit.h"

#include <string.h>

#define NOW 1000

static unsigned n_reported;

static void
on_key(const Node *node, const char *key, VmqBytes value, void *data)
{
	(void) node;
	(void) key;
	(void) value;
	(void) data;
	n_reported++;
}

static NodeId
id_of(const char *name)
{
	NodeId id = {.name = name, .generation = 1};

	node_address_parse("127.0.0.1:7946", &id.address);
	return id;
}

static State *
new_state(void)
{
	NodeId self = id_of("self");

	n_reported = 0;
	return state_new(&self, on_key, NULL);
}

static bool
keep_all(const Node *node, void *data)
{
	(void) node;
	(void) data;
	return true;
}

/* ---- a delta made by hand ---- */

static NodeDelta
delta_of(const char *name, uint64_t gc, uint64_t from)
{
	return (NodeDelta){.id = id_of(name),
	                   .gc_version = gc,
	                   .from_version = from,
	                   .keys = g_array_new(FALSE, FALSE, sizeof(KeyOp))};
}

static void
add_key(NodeDelta *delta, const char *key, const char *value, uint64_t version, KeyStatus status)
{
	KeyOp op = {vmq_bytes(key), vmq_bytes(value), version, status};

	g_array_append_val(delta->keys, op);
	delta->max_version = version;
}

static DeltaVerdict
apply(State *state, NodeDelta *delta)
{
	DeltaVerdict verdict = state_apply(state, delta, NOW);

	g_array_unref(delta->keys);
	return verdict;
}

static void
assert_key(State *state, const char *name, const char *key, const char *value)
{
	NodeId   id = id_of(name);
	VmqBytes found = node_get(state_find(state, &id), key);

	if (value == NULL) {
		ck_assert_ptr_null(found.data);
		return;
	}
	ck_assert_uint_eq(found.size, strlen(value));
	ck_assert(memcmp(found.data, value, found.size) == 0);
}

/* ---- the tables ---- */

START_TEST(a_delta_is_judged_by_its_versions)
{
	static const struct {
		uint64_t     gc, max, delta_gc, from, delta_max;
		DeltaVerdict verdict;
	} table[] = {
		{0, 0, 0, 0, 2, DELTA_APPLIED},   {0, 2, 0, 2, 9, DELTA_APPLIED},
		{0, 2, 0, 0, 9, DELTA_APPLIED},   {0, 2, 0, 5, 9, DELTA_GAP},
		{0, 9, 0, 2, 9, DELTA_STALE},     {0, 9, 0, 0, 4, DELTA_STALE},
		{0, 2, 7, 0, 9, DELTA_RESET},     {0, 2, 7, 2, 9, DELTA_BAD_RESET},
		{0, 2, 2, 2, 9, DELTA_APPLIED},   {0, 7, 7, 0, 9, DELTA_APPLIED},
		{7, 2, 7, 2, 9, DELTA_APPLIED},   {9, 4, 7, 4, 9, DELTA_APPLIED},
		{0, 2, 7, 0, 0, DELTA_BAD_RESET},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(table); i++) {
		NodeDelta delta = {.gc_version = table[i].delta_gc,
		                   .from_version = table[i].from,
		                   .max_version = table[i].delta_max};

		ck_assert_msg(delta_judge(table[i].gc, table[i].max, &delta) == table[i].verdict,
		              "row %zu", i);
	}
}
END_TEST

START_TEST(a_delta_begins_after_the_digest_unless_deleted_keys_were_forgotten)
{
	static const struct {
		uint64_t have_gc, have_max, gc, max, from;
	} table[] = {{0, 5, 0, 0, 0}, {0, 5, 0, 3, 3}, {4, 9, 0, 3, 0},
	             {4, 9, 0, 4, 4}, {4, 9, 4, 2, 2}, {4, 9, 5, 3, 3}};

	for (size_t i = 0; i < G_N_ELEMENTS(table); i++) {
		Node node = {.gc_version = table[i].have_gc, .max_version = table[i].have_max};

		ck_assert_msg(delta_from(&node, table[i].gc, table[i].max) == table[i].from, "row %zu",
		              i);
	}
}
END_TEST

/* ---- own keys ---- */

START_TEST(each_change_of_a_key_has_its_version)
{
	State *state = new_state();

	state_set(state, "k", vmq_bytes("a"), NOW);
	state_set(state, "k", vmq_bytes("a"), NOW);
	ck_assert_uint_eq(state_self(state)->max_version, 1);
	state_set(state, "k", vmq_bytes("b"), NOW);
	state_set(state, "l", vmq_bytes(""), NOW);
	ck_assert_uint_eq(state_self(state)->max_version, 3);
	ck_assert_uint_eq(n_reported, 0); /* only keys of others are */
	assert_key(state, "self", "k", "b");
	assert_key(state, "self", "l", "");
	assert_key(state, "self", "m", NULL);
	state_free(state);
}
END_TEST

START_TEST(own_versions_and_heartbeat_rise_above_those_that_others_know)
{
	State *state = new_state();

	state_set(state, "a", vmq_bytes("1"), NOW);
	state_set(state, "b", vmq_bytes("2"), NOW);
	state_raise_self(state, 100, 50, NOW);
	ck_assert_uint_eq(state_self(state)->max_version, 102);
	ck_assert_uint_eq(state_self(state)->heartbeat, 51);
	ck_assert_uint_eq(((Key *) state_self(state)->by_version->pdata[0])->version, 101);

	/* Forged: above these there would be nothing left. */
	state_raise_self(state, UINT64_MAX, UINT64_MAX, NOW);
	ck_assert_uint_eq(state_self(state)->max_version, 102);
	state_free(state);
}
END_TEST

START_TEST(a_delta_about_the_node_itself_is_ignored)
{
	State    *state = new_state();
	NodeDelta delta = delta_of("self", 0, 0);

	add_key(&delta, "k", "x", 5, STATUS_SET);
	ck_assert_int_eq(apply(state, &delta), DELTA_OWN);
	assert_key(state, "self", "k", NULL);
	state_free(state);
}
END_TEST

/* ---- applying ---- */

START_TEST(an_unknown_node_is_added_if_its_delta_begins_at_version_0)
{
	State    *state = new_state();
	NodeDelta delta = delta_of("other", 0, 0);

	add_key(&delta, "a", "1", 1, STATUS_SET);
	add_key(&delta, "b", "2", 2, STATUS_SET);
	ck_assert_int_eq(apply(state, &delta), DELTA_APPLIED);
	ck_assert_uint_eq(n_reported, 2);
	assert_key(state, "other", "a", "1");

	NodeDelta middle = delta_of("unknown", 0, 4);

	add_key(&middle, "a", "1", 5, STATUS_SET);
	ck_assert_int_eq(apply(state, &middle), DELTA_UNKNOWN);
	ck_assert_uint_eq(state_count(state), 2);
	state_free(state);
}
END_TEST

START_TEST(known_versions_are_skipped)
{
	State    *state = new_state();
	NodeDelta first = delta_of("other", 0, 0), again = delta_of("other", 0, 0);

	add_key(&first, "a", "new", 3, STATUS_SET);
	apply(state, &first);
	add_key(&again, "a", "old", 1, STATUS_SET);
	add_key(&again, "b", "2", 4, STATUS_SET);
	ck_assert_int_eq(apply(state, &again), DELTA_APPLIED);
	assert_key(state, "other", "a", "new");
	assert_key(state, "other", "b", "2");
	state_free(state);
}
END_TEST

START_TEST(a_reset_forgets_all_keys_first)
{
	State    *state = new_state();
	NodeDelta first = delta_of("other", 0, 0), reset = delta_of("other", 7, 0);

	add_key(&first, "gone", "1", 2, STATUS_SET);
	apply(state, &first);
	add_key(&reset, "stays", "1", 9, STATUS_SET);
	ck_assert_int_eq(apply(state, &reset), DELTA_RESET);
	assert_key(state, "other", "gone", NULL);
	assert_key(state, "other", "stays", "1");
	state_free(state);
}
END_TEST

START_TEST(a_deleted_key_is_hidden_and_forgotten_after_its_grace_period)
{
	State    *state = new_state();
	NodeId    id = id_of("other");
	NodeDelta first = delta_of("other", 0, 0), deleted = delta_of("other", 0, 2);

	add_key(&first, "k", "v", 1, STATUS_SET);
	add_key(&first, "l", "v", 2, STATUS_SET);
	apply(state, &first);
	add_key(&deleted, "k", "", 3, STATUS_DELETED);
	ck_assert_int_eq(apply(state, &deleted), DELTA_APPLIED);
	assert_key(state, "other", "k", NULL);
	state_drop_deleted(state, 500, NOW + 499);
	ck_assert_uint_eq(state_find(state, &id)->gc_version, 0);
	state_drop_deleted(state, 500, NOW + 500);
	ck_assert_uint_eq(state_find(state, &id)->gc_version, 3);
	ck_assert_uint_eq(g_hash_table_size(state_find(state, &id)->keys), 1);
	assert_key(state, "other", "l", "v");
	state_free(state);
}
END_TEST

/* These would crash nodes with chitchat (PROTOCOL.md, 3.13). */
START_TEST(harmful_deltas_are_not_stored)
{
	State    *state = new_state();
	NodeDelta key = delta_of("other", 0, 0), version = delta_of("other", 0, 0);

	add_key(&key, "\xc3\xa9", "v", 1, STATUS_SET);
	ck_assert_int_eq(apply(state, &key), DELTA_HARMFUL);
	add_key(&version, "k", "v", UINT64_MAX, STATUS_SET);
	ck_assert_int_eq(apply(state, &version), DELTA_HARMFUL);
	ck_assert_uint_eq(state_count(state), 1);
	state_free(state);
}
END_TEST

/* ---- nodes ---- */

START_TEST(a_removed_node_is_added_again_only_with_a_higher_heartbeat)
{
	State *state = new_state();
	NodeId id = id_of("other");

	state_add(state, &id, 10, NOW)->heartbeat = 10;
	state_remove(state, state_find(state, &id));
	ck_assert_ptr_null(state_add(state, &id, 10, NOW));
	ck_assert_ptr_nonnull(state_add(state, &id, 11, NOW));
	state_free(state);
}
END_TEST

START_TEST(the_number_of_nodes_is_limited)
{
	State *state = new_state();

	for (unsigned i = 0; i < STATE_MAX_NODES + 100; i++) {
		g_autofree char *name = g_strdup_printf("n%u", i);
		NodeId           id = id_of(name);

		ck_assert((state_add(state, &id, 1, NOW) != NULL) == (i + 1 < STATE_MAX_NODES));
	}
	ck_assert_uint_eq(state_count(state), STATE_MAX_NODES);
	state_free(state);
}
END_TEST

START_TEST(a_node_with_too_long_a_name_is_not_added)
{
	State           *state = new_state();
	g_autofree char *longest = g_strnfill(STATE_MAX_NAME, 'x');
	g_autofree char *too_long = g_strnfill(STATE_MAX_NAME + 1, 'x');
	NodeId           id = id_of(longest);
	NodeDelta        delta = delta_of(too_long, 0, 0);

	ck_assert_ptr_nonnull(state_add(state, &id, 1, NOW));
	add_key(&delta, "k", "v", 1, STATUS_SET);
	ck_assert_int_eq(apply(state, &delta), DELTA_UNKNOWN);
	ck_assert_ptr_null(state_add(state, &delta.id, 1, NOW));
	ck_assert_uint_eq(state_count(state), 2);
	state_free(state);
}
END_TEST

/* ---- digests and deltas ---- */

START_TEST(a_node_without_keys_is_in_no_digest)
{
	State *state = new_state();
	NodeId id = id_of("other");

	state_add(state, &id, 1, NOW);

	g_autoptr(GArray) digest = state_digest(state, keep_all, NULL);

	ck_assert_uint_eq(digest->len, 1);
	state_free(state);
}
END_TEST

START_TEST(a_digest_is_never_larger_than_other_nodes_can_take)
{
	State *state = new_state();
	size_t size = 0;

	for (unsigned i = 0; i < 2000; i++) {
		g_autofree char *name = g_strdup_printf("a node with quite a long name, %u", i);
		NodeDelta        delta = delta_of(name, 0, 0);

		add_key(&delta, "k", "v", 1, STATUS_SET);
		apply(state, &delta);
	}

	g_autoptr(GArray) digest = state_digest(state, keep_all, NULL);

	for (guint i = 0; i < digest->len; i++)
		size += datagram_digest_entry_size(&g_array_index(digest, DigestEntry, i).id);
	ck_assert_uint_gt(digest->len, 500);
	ck_assert_uint_le(size, DIGEST_MAX_BYTES);
	state_free(state);
}
END_TEST

START_TEST(if_a_digest_has_no_room_for_all_dead_nodes_are_left_out)
{
	State *state = new_state();

	for (unsigned i = 0; i < 2000; i++) {
		g_autofree char *name = g_strdup_printf("n%u", i);
		NodeId           id = id_of(name);
		Node            *node = state_add(state, &id, 1, NOW);

		node->max_version = 1;
		node->is_live = i % 4 == 3;
	}

	g_autoptr(GArray) digest = state_digest(state, keep_all, NULL);
	unsigned n_live = 0;

	for (guint i = 1; i < digest->len; i++)
		n_live += state_find(state, &g_array_index(digest, DigestEntry, i).id)->is_live;
	ck_assert_uint_lt(digest->len, 2000);
	ck_assert_uint_eq(n_live, 500);
	state_free(state);
}
END_TEST

static GByteArray *
delta_for(State *state, size_t budget, size_t most)
{
	g_autoptr(GArray) digest = g_array_new(FALSE, FALSE, sizeof(DigestEntry));
	GRand       *rand = g_rand_new_with_seed(1);
	DeltaRequest request = {
		.digest = digest, .budget = budget, .max_bytes = most, .keep = keep_all, .rand = rand};
	GByteArray *ops = state_delta(state, &request);

	g_rand_free(rand);
	return ops;
}

START_TEST(a_delta_has_the_oldest_keys_that_fit_its_budget)
{
	State *state = new_state();

	for (unsigned i = 0; i < 100; i++) {
		g_autofree char *key = g_strdup_printf("key%u", i);

		state_set(state, key, vmq_bytes("a value of some length, as they are"), NOW);
	}

	g_autoptr(GByteArray) ops = delta_for(state, 1000, 60000);
	g_autoptr(GByteArray) datagram = g_byte_array_new();
	const char *why = NULL;

	ck_assert_uint_le(datagram_delta_bound(ops->len), 1000);
	datagram_put_header(datagram, GOSSIP_ACK, 0);
	datagram_put_delta(datagram, ops);

	g_autoptr(GossipMsg) msg = datagram_decode((VmqBytes){datagram->data, datagram->len}, &why);
	const NodeDelta *delta = &g_array_index(msg->deltas, NodeDelta, 0);

	ck_assert_uint_gt(delta->keys->len, 5);
	for (guint i = 0; i < delta->keys->len; i++)
		ck_assert_uint_eq(g_array_index(delta->keys, KeyOp, i).version, i + 1);
	state_free(state);
}
END_TEST

START_TEST(a_value_larger_than_the_budget_is_sent_alone)
{
	State           *state = new_state();
	g_autofree char *large = g_strnfill(20000, 'x');

	state_set(state, "large", vmq_bytes(large), NOW);

	g_autoptr(GByteArray) ops = delta_for(state, 1000, 60000);
	g_autoptr(GByteArray) none = delta_for(state, 1000, 10000);

	ck_assert_uint_gt(ops->len, 20000);
	ck_assert_uint_eq(none->len, 0);
	state_free(state);
}
END_TEST

UNIT_MAIN("state", a_delta_is_judged_by_its_versions,
          a_delta_begins_after_the_digest_unless_deleted_keys_were_forgotten,
          each_change_of_a_key_has_its_version,
          own_versions_and_heartbeat_rise_above_those_that_others_know,
          a_delta_about_the_node_itself_is_ignored,
          an_unknown_node_is_added_if_its_delta_begins_at_version_0, known_versions_are_skipped,
          a_reset_forgets_all_keys_first,
          a_deleted_key_is_hidden_and_forgotten_after_its_grace_period,
          harmful_deltas_are_not_stored, a_removed_node_is_added_again_only_with_a_higher_heartbeat,
          the_number_of_nodes_is_limited, a_node_with_too_long_a_name_is_not_added,
          a_node_without_keys_is_in_no_digest, a_digest_is_never_larger_than_other_nodes_can_take,
          if_a_digest_has_no_room_for_all_dead_nodes_are_left_out,
          a_delta_has_the_oldest_keys_that_fit_its_budget,
          a_value_larger_than_the_budget_is_sent_alone)

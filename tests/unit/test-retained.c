/* SPDX-License-Identifier: Apache-2.0 */
#include "core/common/core.h"
#include "core/storage/retained.h"
#include "fake/clock.h"
#include "messages.h"
#include "mqtt/topic.h"
#include "routes.h"
#include "run/worker.h"
#include "unit.h"

#include <internal/slices.h>

static Retained *store;

static void
setup(unsigned max_messages)
{
	workers_start(1);
	core.node_id = g_intern_static_string("node2");
	store = retained_new(max_messages);
}

static void
teardown(void)
{
	retained_free(store);
	workers_stop();
}

static VmqMsg *
make(const char *topic, const char *payload, VmqStamp stamp, const char *origin)
{
	VmqDraft draft = draft_of(topic, payload, 1);

	draft.retain = true;
	draft.stamp = stamp;
	draft.origin = origin;
	return msg_freeze(&draft, clock_monotonic_ms());
}

static RetainedResult
set_from(const char *topic, const char *payload, VmqStamp stamp, const char *origin)
{
	g_autoptr(VmqMsg) msg = make(topic, payload, stamp, origin);
	RetainedResult result = retained_set(store, msg, false);

	ck_assert(retained_is_current(msg) == (result == RETAINED_CHANGED));
	return result;
}

static RetainedResult
set(const char *topic, const char *payload, VmqStamp stamp)
{
	return set_from(topic, payload, stamp, NULL);
}

static int
by_text(const void *a, const void *b)
{
	return strcmp(*(char *const *) a, *(char *const *) b);
}

/* "TOPIC=PAYLOAD" of all messages that are found, sorted. */
static char *
collected(const char *filter)
{
	g_autoptr(GPtrArray) found = retained_collect(store, filter, RETAINED_ALL);
	g_autoptr(GPtrArray) texts = g_ptr_array_new_with_free_func(g_free);

	for (guint i = 0; i < found->len; i++) {
		VmqBytes topic = msg_topic(found->pdata[i]), payload = msg_payload(found->pdata[i]);

		g_ptr_array_add(texts, g_strdup_printf("%.*s=%.*s", (int) topic.size, topic.data,
		                                       (int) payload.size, payload.data));
	}
	g_ptr_array_sort(texts, by_text);
	g_ptr_array_add(texts, NULL);
	return g_strjoinv(" ", (char **) texts->pdata);
}

static void
expect(const char *filter, const char *expected)
{
	g_autofree char *found = collected(filter);

	ck_assert_str_eq(found, expected);
}

START_TEST(the_message_with_the_highest_stamp_is_kept_in_any_order)
{
	setup(0);
	ck_assert_int_eq(set("a", "new", 20), RETAINED_CHANGED);
	ck_assert_int_eq(set("a", "old", 10), RETAINED_STALE);
	ck_assert_int_eq(set("a", "new", 20), RETAINED_STALE);
	expect("a", "a=new");
	ck_assert_int_eq(set("a", "newest", 21), RETAINED_CHANGED);
	ck_assert_int_eq(set("a", "newest", 22), RETAINED_CHANGED);
	expect("a", "a=newest");
	ck_assert_uint_eq(retained_count(store), 1);
	teardown();
}
END_TEST

START_TEST(a_new_message_gets_a_later_stamp_than_the_old_one)
{
	setup(0);
	g_autoptr(VmqMsg) msg = make("a", "late", 10, NULL);

	set_from("a", "ahead", 500, "node1");
	ck_assert_int_eq(retained_set(store, msg, true), RETAINED_CHANGED);
	ck_assert_uint_eq(vmq_msg_get_stamp(msg), 501);
	teardown();
}
END_TEST

static RetainedResult
set_will(VmqStamp connected, uint64_t newest, VmqStamp *stamp)
{
	g_autoptr(VmqMsg) will = make("a", "offline", connected, NULL);
	RetainedResult result = retained_set_will(store, will, newest);

	*stamp = vmq_msg_get_stamp(will);
	return result;
}

START_TEST(a_will_gets_the_lowest_stamp_that_replaces_the_old_message)
{
	VmqStamp stamp;

	setup(0);
	ck_assert_int_eq(set_will(10, 0, &stamp), RETAINED_CHANGED);
	ck_assert_uint_eq(stamp, 10);
	set("a", "online here", 20);
	ck_assert_int_eq(set_will(15, 0, &stamp), RETAINED_CHANGED);
	ck_assert_uint_eq(stamp, 21);
	teardown();
}
END_TEST

START_TEST(a_will_does_not_replace_what_its_client_may_have_published_elsewhere)
{
	VmqStamp stamp;

	setup(0);
	set_from("a", "before it connected here", 10, "node1");
	ck_assert_int_eq(set_will(15, 0, &stamp), RETAINED_CHANGED);
	set_from("a", "by somebody else", 20, "node1");
	ck_assert_int_eq(set_will(15, retained_newest(store), &stamp), RETAINED_CHANGED);

	uint64_t newest = retained_newest(store);

	set_from("a", "after it left", 30, "node1");
	ck_assert_int_eq(set_will(15, newest, &stamp), RETAINED_STALE);
	expect("a", "a=after it left");
	teardown();
}
END_TEST

START_TEST(a_will_does_not_replace_what_this_node_had_missed)
{
	VmqDraft draft = draft_of("a", "online", 1);
	VmqStamp stamp;

	setup(0);
	draft.retain = true;
	draft.stamp = 20;
	draft.origin = "node1";
	draft.repeat = VMQ_REPEAT_STORE;
	g_autoptr(VmqMsg) msg = msg_freeze(&draft, clock_monotonic_ms());

	ck_assert_int_eq(retained_set(store, msg, false), RETAINED_CHANGED);
	ck_assert_int_eq(set_will(15, retained_newest(store), &stamp), RETAINED_STALE);
	teardown();
}
END_TEST

START_TEST(if_two_stamps_are_equal_the_names_of_the_nodes_decide)
{
	setup(0);
	ck_assert_int_eq(set_from("a", "one", 10, "node1"), RETAINED_CHANGED);
	ck_assert_int_eq(set("a", "two", 10), RETAINED_CHANGED); /* this node is node2 */
	ck_assert_int_eq(set_from("a", "one", 10, "node1"), RETAINED_STALE);
	ck_assert_int_eq(set_from("a", "three", 10, "node3"), RETAINED_CHANGED);
	ck_assert_int_eq(set("a", "two", 10), RETAINED_STALE);
	expect("a", "a=three");
	teardown();
}
END_TEST

START_TEST(a_cleared_topic_does_not_come_back)
{
	setup(0);
	ck_assert_int_eq(set("a", "x", 10), RETAINED_CHANGED);
	ck_assert_int_eq(set("a", "", 20), RETAINED_CHANGED);
	ck_assert_uint_eq(retained_count(store), 0);
	expect("#", "");
	expect(NULL, "a=");
	ck_assert_int_eq(set("a", "x", 10), RETAINED_STALE);
	ck_assert_int_eq(set("a", "x", 19), RETAINED_STALE);
	expect("#", "");
	ck_assert_int_eq(set("a", "y", 21), RETAINED_CHANGED);
	expect("#", "a=y");

	/* Nor one that was cleared before it was known. */
	ck_assert_int_eq(set("b", "", 20), RETAINED_CHANGED);
	ck_assert_int_eq(set("b", "x", 10), RETAINED_STALE);
	teardown();
}
END_TEST

START_TEST(a_full_store_takes_new_messages_for_its_old_topics_only)
{
	setup(2);
	ck_assert_int_eq(set("a", "1", 10), RETAINED_CHANGED);
	ck_assert_int_eq(set("b", "1", 10), RETAINED_CHANGED);
	ck_assert_int_eq(set("c", "1", 10), RETAINED_FULL);
	ck_assert_int_eq(set("a", "2", 11), RETAINED_CHANGED);
	ck_assert_int_eq(set("b", "", 11), RETAINED_CHANGED); /* clearing makes room */
	ck_assert_int_eq(set("c", "2", 12), RETAINED_CHANGED);
	ck_assert_int_eq(set("b", "3", 13), RETAINED_FULL); /* a tombstone is no message */
	ck_assert_int_eq(set("b", "", 14), RETAINED_CHANGED);
	expect("#", "a=2 c=2");
	ck_assert_uint_eq(retained_count(store), 2);
	teardown();
}
END_TEST

START_TEST(a_single_node_keeps_no_tombstones)
{
	setup(0);
	core.node_id = NULL;
	ck_assert_int_eq(set("a/b", "x", 10), RETAINED_CHANGED);
	for (unsigned i = 0; i < 2; i++) {
		g_autoptr(VmqMsg) msg = make("a/b", "", 20 + i, NULL);

		ck_assert_int_eq(retained_set(store, msg, false), RETAINED_CHANGED);
		expect(NULL, "");
	}
	ck_assert_uint_eq(retained_count(store), 0);
	ck_assert_int_eq(set("a/b", "y", 30), RETAINED_CHANGED);
	expect(NULL, "a/b=y");
	teardown();
}
END_TEST

START_TEST(there_are_no_more_tombstones_than_max_messages)
{
	setup(2);
	ck_assert_int_eq(set("a", "x", 10), RETAINED_CHANGED);
	ck_assert_int_eq(set("a", "", 20), RETAINED_CHANGED);
	for (unsigned i = 0; i < 100; i++) {
		g_autofree char *topic = g_strdup_printf("never/%u", i);

		ck_assert_int_eq(set(topic, "", 30), RETAINED_CHANGED);
	}
	expect(NULL, "never/98= never/99=");

	/* They take no room from messages. */
	ck_assert_int_eq(set("b", "x", 10), RETAINED_CHANGED);
	ck_assert_int_eq(set("c", "x", 10), RETAINED_CHANGED);
	ck_assert_int_eq(set("d", "x", 10), RETAINED_FULL);
	expect(NULL, "b=x c=x never/98= never/99=");
	teardown();
}
END_TEST

START_TEST(a_tombstone_has_no_properties)
{
	static const char user[] = "\x26\0\1n\0\5value";
	VmqDraft          draft = draft_of("a", "", 0);

	setup(0);
	draft.retain = true;
	draft.stamp = 20;
	draft.properties = (VmqBytes){(const uint8_t *) user, sizeof(user) - 1};

	g_autoptr(VmqMsg) msg = msg_freeze(&draft, 0);

	ck_assert_int_eq(retained_set(store, msg, false), RETAINED_CHANGED);

	g_autoptr(GPtrArray) all = retained_collect(store, NULL, RETAINED_ALL);

	ck_assert_uint_eq(all->len, 1);
	ck_assert_uint_eq(msg_properties(all->pdata[0]).size, 0);
	ck_assert_uint_eq(vmq_msg_get_stamp(all->pdata[0]), 20);
	teardown();
}
END_TEST

START_TEST(filters_match_as_section_4_7_says)
{
	setup(0);
	set("a", "1", 10);
	set("a/b", "2", 10);
	set("a/b/c", "3", 10);
	set("/", "4", 10);
	set("$SYS/a", "5", 10);
	set("$SYS", "6", 10);
	expect("a/#", "a/b/c=3 a/b=2 a=1");
	expect("#", "/=4 a/b/c=3 a/b=2 a=1");
	expect("+", "a=1");
	expect("+/+", "/=4 a/b=2");
	expect("+/a", "");
	expect("$SYS/#", "$SYS/a=5 $SYS=6");
	expect("$SYS/+", "$SYS/a=5");
	expect("a/b", "a/b=2");
	expect("a/x", "");
	expect(NULL, "$SYS/a=5 $SYS=6 /=4 a/b/c=3 a/b=2 a=1");
	teardown();
}
END_TEST

START_TEST(messages_that_were_stored_later_can_be_left_out)
{
	setup(0);
	ck_assert_uint_eq(retained_newest(store), 0);
	set("a", "1", 20);
	set("b", "1", 20);

	uint64_t newest = retained_newest(store);

	set("b", "stale", 10); /* is not taken, and has no number */
	ck_assert_uint_eq(retained_newest(store), newest);
	set("b", "2", 30);
	set("c", "1", 5); /* an older stamp, but it came later */

	g_autoptr(GPtrArray) then = retained_collect(store, "#", newest);
	g_autoptr(GPtrArray) now = retained_collect(store, "#", RETAINED_ALL);

	ck_assert_uint_eq(then->len, 1);
	ck_assert(vmq_msg_get_topic(then->pdata[0]).data[0] == 'a');
	ck_assert_uint_eq(now->len, 3);
	teardown();
}
END_TEST

/* The cursor goes on step by step, and topics are stored and cleared before each step. */
START_TEST(a_cursor_goes_on_where_it_stopped_while_the_store_changes)
{
	enum { N_STAYING = 200, N_PASSING = 60 };
	g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);
	g_autoptr(GHashTable) topics = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	unsigned n_steps = 0;

	setup(0);
	for (unsigned i = 0; i < N_STAYING; i++) {
		g_autofree char *topic = g_strdup_printf("a/%u/%u", i % 20, i);

		set(topic, "x", 10);
	}

	RetainedCursor *scan = retained_cursor_new("a/+/#", retained_newest(store));

	while (retained_cursor_go_on(store, scan, 1, found) > 0) {
		for (unsigned i = 0; i < N_PASSING; i++) {
			g_autofree char *topic = g_strdup_printf("a/%u/passes %u", i % 30, i);

			set(topic, n_steps % 2 == 0 ? "x" : "", 20 + n_steps);
		}
		if (n_steps++ % 2 == 1)
			retained_sweep(store, 0);
	}
	retained_cursor_free(scan);
	for (guint i = 0; i < found->len; i++) {
		VmqBytes topic = msg_topic(found->pdata[i]);

		ck_assert(
			g_hash_table_add(topics, g_strndup((const char *) topic.data, topic.size)));
	}
	ck_assert_uint_eq(g_hash_table_size(topics), N_STAYING);
	ck_assert_uint_ge(n_steps, N_STAYING);
	teardown();
}
END_TEST

START_TEST(a_cursor_counts_the_dollar_topics_that_it_passes)
{
	enum { N_TOPICS = 100, MOST = 10 };
	g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);
	unsigned n_steps = 0;

	setup(0);
	for (unsigned i = 0; i < N_TOPICS; i++) {
		g_autofree char *topic = g_strdup_printf("$%u/a", i);

		set(topic, "x", 10);
	}
	set("a/a", "x", 10);

	RetainedCursor *scan = retained_cursor_new("+/a", RETAINED_ALL);

	for (unsigned n; (n = retained_cursor_go_on(store, scan, MOST, found)) > 0; n_steps += n)
		ck_assert_uint_le(n, MOST);
	retained_cursor_free(scan);
	ck_assert_uint_eq(found->len, 1);
	ck_assert_uint_ge(n_steps, N_TOPICS);
	teardown();
}
END_TEST

START_TEST(a_cursor_stops_when_it_has_found_many_bytes)
{
	enum { N = 10, SIZE = 200 * 1024 };
	g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func((GDestroyNotify) vmq_msg_unref);
	g_autofree char *payload = g_strnfill(SIZE, 'x');
	unsigned         n_before = 0;

	setup(0);
	for (unsigned i = 0; i < N; i++)
		set((char[]){(char) ('a' + i), '\0'}, payload, 10);

	RetainedCursor *scan = retained_cursor_new("#", RETAINED_ALL);

	for (; retained_cursor_go_on(store, scan, 1000, found) > 0; n_before = found->len)
		ck_assert_uint_le(found->len - n_before, 2);
	retained_cursor_free(scan);
	ck_assert_uint_eq(found->len, N);
	teardown();
}
END_TEST

START_TEST(expired_messages_are_not_found)
{
	VmqDraft draft = draft_of("a", "x", 0);

	setup(0);
	draft.expiry_s = 5;
	draft.stamp = clock_stamp_new();

	g_autoptr(VmqMsg) msg = msg_freeze(&draft, clock_monotonic_ms());

	retained_set(store, msg, false);
	fake_clock_advance(4999);
	expect("#", "a=x");
	fake_clock_advance(1);
	expect("#", "");
	expect(NULL, "a=x");
	teardown();
}
END_TEST

START_TEST(a_sweep_removes_old_tombstones_and_expired_messages)
{
	VmqDraft draft = draft_of("expired", "x", 0);
	uint64_t before[VMQ_RETAINED_PARTS], after[VMQ_RETAINED_PARTS];

	setup(0);
	draft.expiry_s = 1;
	draft.stamp = clock_stamp_new();

	g_autoptr(VmqMsg) msg = msg_freeze(&draft, clock_monotonic_ms());

	retained_set(store, msg, false);
	set("alive", "x", clock_stamp_new());
	set("dead/deep/down", "", clock_stamp_new());
	fake_clock_advance(9999);
	retained_sums(store, before);
	retained_sweep(store, 10000);
	expect(NULL, "alive=x dead/deep/down= expired=");
	retained_sums(store, after);
	ck_assert_mem_eq(before, after,
	                 sizeof(before)); /* as at a node that still has the message */
	ck_assert_int_eq(set("expired", "older", draft.stamp - 1), RETAINED_STALE);
	set("younger", "", clock_stamp_new());
	fake_clock_advance(1);
	retained_sweep(store, 10000);
	expect(NULL, "alive=x expired= younger=");
	fake_clock_advance(999);
	retained_sweep(store, 10000);
	expect(NULL, "alive=x expired= younger=");
	fake_clock_advance(1);
	retained_sweep(store, 10000);
	expect(NULL, "alive=x younger=");
	ck_assert_uint_eq(retained_count(store), 1);
	ck_assert(!retained_is_current(msg));
	teardown();
}
END_TEST

START_TEST(an_expired_message_stays_until_the_journal_has_it)
{
	setup(0);
	core.node_id = NULL;

	g_autoptr(VmqMsg) msg = make("t", "x", 10, NULL);

	msg->expires_ms = clock_monotonic_ms();
	msg->round = ROUND_UNWRITTEN;
	retained_set(store, msg, false);
	retained_sweep(store, 10000);
	expect(NULL, "t=x");
	msg->round = 1;
	retained_sweep(store, 10000);
	expect(NULL, "");
	teardown();
}
END_TEST

#define DAY_MS (24 * 60 * 60 * 1000)

START_TEST(a_node_whose_clock_is_ahead_keeps_tombstones_as_long_as_others)
{
	VmqStamp stamp = clock_stamp_new() - ((VmqStamp) (2 * DAY_MS) << 16);

	setup(0);
	set_from("t", "x", stamp, "node1");
	set_from("t", "", stamp + 2, "node1");
	fake_clock_advance(9999);
	retained_sweep(store, 10000);
	ck_assert_int_eq(set_from("t", "old", stamp + 1, "node3"), RETAINED_STALE);
	fake_clock_advance(1);
	retained_sweep(store, 10000);
	expect(NULL, "");
	teardown();
}
END_TEST

START_TEST(a_repeated_tombstone_keeps_its_age)
{
	VmqDraft draft = draft_of("t", "", 1);

	setup(0);
	draft.retain = true;
	draft.repeat = VMQ_REPEAT_STORE;
	draft.stamp = clock_stamp_new();
	fake_clock_advance(9999);

	g_autoptr(VmqMsg) msg = msg_freeze(&draft, clock_monotonic_ms());

	retained_set(store, msg, false);
	retained_sweep(store, 10000);
	expect(NULL, "t=");
	fake_clock_advance(1);
	retained_sweep(store, 10000);
	expect(NULL, "");
	teardown();
}
END_TEST

static void
repeat_clearing(const char *topic, VmqStamp stamp)
{
	VmqDraft draft = draft_of(topic, "", 1);

	draft.retain = true;
	draft.repeat = VMQ_REPEAT_STORE;
	draft.origin = "node1";
	draft.stamp = stamp;

	g_autoptr(VmqMsg) msg = msg_freeze(&draft, clock_monotonic_ms());

	retained_set(store, msg, false);
}

/* Nodes sweep at different times, so they would hand it to each other for ever. */
START_TEST(a_forgotten_tombstone_does_not_come_back_from_another_node)
{
	setup(0);

	VmqStamp stamp = clock_stamp_new();

	set_from("missed", "x", stamp - 1, "node1");
	set_from("t", "", stamp, "node1");
	fake_clock_advance(10000);
	retained_sweep(store, 10000);
	repeat_clearing("t", stamp);
	expect(NULL, "missed=x");

	/* It still clears an older message, and a younger tombstone is still kept. */
	repeat_clearing("missed", stamp);
	repeat_clearing("young", stamp + ((VmqStamp) 1 << 16));
	expect(NULL, "missed= young=");

	/* For an absent node it keeps and takes old ones, but none that it has forgotten. */
	static Limits no_limits;

	core.limits = &no_limits;
	retained_set_confirmed(store, VMQ_NEVER_CONFIRMED);
	fake_clock_advance(3 * DAY_MS);
	retained_sweep(store, 10000);
	repeat_clearing("t", stamp);
	repeat_clearing("other", stamp + ((VmqStamp) 1 << 16));
	expect(NULL, "missed= other= young=");
	retained_set_confirmed(store, clock_monotonic_ms());
	retained_sweep(store, 10000);
	expect(NULL, "");
	teardown();
}
END_TEST

/* ---- a simple store to compare with: a table by topic, and mqtt_filter_matches() ---- */

static char *
collect_naively(GHashTable *words, const char *filter)
{
	g_autoptr(GPtrArray) texts = g_ptr_array_new_with_free_func(g_free);
	GHashTableIter iter;
	gpointer       topic, value;

	g_hash_table_iter_init(&iter, words);
	while (g_hash_table_iter_next(&iter, &topic, &value)) {
		const VmqMsg *msg = value;
		VmqBytes      payload = msg_payload(msg);

		if (filter != NULL && (payload.size == 0 ||
		                       !mqtt_filter_matches(vmq_bytes(filter), vmq_bytes(topic))))
			continue;
		g_ptr_array_add(texts, g_strdup_printf("%s=%.*s", (char *) topic,
		                                       (int) payload.size, payload.data));
	}
	g_ptr_array_sort(texts, by_text);
	g_ptr_array_add(texts, NULL);
	return g_strjoinv(" ", (char **) texts->pdata);
}

static void
unref_msg(void *msg)
{
	vmq_msg_unref(msg);
}

START_TEST(random_messages_are_found_as_by_a_simple_search)
{
	g_autoptr(GHashTable) words = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, unref_msg);
	g_autoptr(GRand) dice = g_rand_new_with_seed(5);
	unsigned n_found = 0;

	setup(0);
	for (unsigned i = 0; i < 5000; i++) {
		g_autofree char *topic = routes_random(dice, false);
		g_autofree char *payload = g_strdup_printf("%u", i);
		VmqStamp         stamp = (VmqStamp) g_rand_int_range(dice, 1, 5000) + i;
		bool             clears = g_rand_int_range(dice, 0, 3) == 0;
		g_autoptr(VmqMsg) msg = make(topic, clears ? "" : payload, stamp, NULL);
		const VmqMsg *old = g_hash_table_lookup(words, topic);
		bool          wins = old == NULL || old->stamp < stamp;

		ck_assert((retained_set(store, msg, false) == RETAINED_CHANGED) == wins);
		if (wins)
			g_hash_table_replace(words, g_strdup(topic), vmq_msg_ref(msg));

		g_autofree char *filter = routes_random(dice, true);
		bool             all = g_rand_int_range(dice, 0, 50) == 0;
		g_autofree char *expected = collect_naively(words, all ? NULL : filter);

		expect(all ? NULL : filter, expected);
		n_found += expected[0] != '\0';
	}
	ck_assert_uint_gt(n_found, 2000);
	teardown();
}
END_TEST

/* The stores are filled one after the other, because core.node_id is global. */
static void
sums_of(const char *node_id, const char *const *topics, const char *const *origins, unsigned first,
        uint64_t sums[VMQ_RETAINED_PARTS])
{
	setup(0);
	core.node_id = node_id;
	set("gone", "before", 1);
	set("gone", "", 2);
	for (unsigned i = 0; i < 100; i++) {
		unsigned    n = (first + 7 * i) % 100; /* each once, in another order */
		const char *origin = origins[n % 2];

		set_from(topics[n], "old", 5, NULL);
		set_from(topics[n], n % 10 == 0 ? "" : "x", 10 + n,
		         g_str_equal(origin, node_id) ? NULL : origin);
	}
	set_from("gone", "", 20, "node1");
	retained_sums(store, sums);
	teardown();
}

START_TEST(nodes_with_the_same_messages_have_equal_checksums)
{
	static const char *const origins[] = {"node1", "node2"};
	const char              *topics[101] = {NULL};
	uint64_t                 one[VMQ_RETAINED_PARTS], other[VMQ_RETAINED_PARTS];

	for (unsigned i = 0; i < 100; i++)
		topics[i] = g_strdup_printf("a/%u", i);
	sums_of("node1", topics, origins, 0, one);
	sums_of("node2", topics, origins, 33, other);
	ck_assert_mem_eq(one, other, sizeof(one));
	for (unsigned i = 0; i < 100; i++)
		g_free((char *) topics[i]);
}
END_TEST

START_TEST(each_difference_changes_the_checksum_of_its_part)
{
	static const struct {
		const char *payload;
		VmqStamp    stamp;
		const char *origin;
	} kinds[] = {{"x", 11, NULL}, {"x", 11, "node3"}, {"", 12, NULL}, {"x", 13, NULL}};
	uint64_t before[VMQ_RETAINED_PARTS], after[VMQ_RETAINED_PARTS];
	unsigned part = retained_part((VmqBytes){(const uint8_t *) "a", 1});

	setup(0);
	set("$SYS/x", "each node has its own", 1);
	set("a", "x", 10);
	retained_sums(store, before);
	for (size_t i = 0; i < G_N_ELEMENTS(kinds); i++) {
		set_from("a", kinds[i].payload, kinds[i].stamp, kinds[i].origin);
		retained_sums(store, after);
		for (unsigned p = 0; p < VMQ_RETAINED_PARTS; p++) {
			ck_assert_msg((before[p] != after[p]) == (p == part), "kind %zu, part %u",
			              i, p);
			ck_assert(p == part || after[p] == 0);
		}
		memcpy(before, after, sizeof(before));
	}
	teardown();
}
END_TEST

#define KEY "node2~1a2b3c4d"

typedef struct {
	uint64_t parts[VMQ_RETAINED_PARTS], totals[VMQ_RETAINED_PARTS], slices[VMQ_PART_SLICES];
} Sums;

/* Of a node that has two messages of node2. One was stored before it knew its own origin. */
static Sums
sums_at(const char *own, const char *origin)
{
	Sums sums;

	setup(0);
	set_from("a", "x", 10, origin);
	retained_set_origin(store, own);
	set_from("b", "old", 11, origin);
	set_from("b", "", 12, origin);
	retained_sums(store, sums.parts);
	retained_slice_totals(store, sums.totals);
	retained_slice_sums(store, retained_part(vmq_bytes("a")), sums.slices);
	teardown();
	return sums;
}

START_TEST(own_messages_have_the_checksums_that_peers_have_for_them)
{
	Sums     own = sums_at(KEY, NULL), peer = sums_at("node1~00000001", KEY);
	Sums     without_map = sums_at("node3", "node2"), other = sums_at("node3", "node4");
	unsigned slice = retained_slice(vmq_bytes("a"));

	ck_assert_mem_eq(&own, &peer, sizeof(own));
	ck_assert_mem_eq(own.totals, without_map.totals, sizeof(own.totals));
	ck_assert_mem_eq(own.slices, without_map.slices, sizeof(own.slices));
	for (unsigned i = 0; i < VMQ_PART_SLICES; i++)
		ck_assert((own.slices[i] != other.slices[i]) == (i == slice % VMQ_PART_SLICES));
	ck_assert(own.totals[slice / VMQ_PART_SLICES] == own.slices[slice % VMQ_PART_SLICES]);
}
END_TEST

/* "node2" sorts before "node20", but its key sorts after the key of that node. */
START_TEST(if_two_stamps_are_equal_a_node_decides_as_its_peers_do)
{
	setup(0);
	retained_set_origin(store, KEY);
	set("a", "own", 10);
	ck_assert_int_eq(set_from("a", "other", 10, "node20~00000001"), RETAINED_STALE);
	ck_assert_int_eq(set_from("a", "own", 10, KEY), RETAINED_STALE);
	teardown();
}
END_TEST

UNIT_MAIN("retained", nodes_with_the_same_messages_have_equal_checksums,
          own_messages_have_the_checksums_that_peers_have_for_them,
          if_two_stamps_are_equal_a_node_decides_as_its_peers_do,
          each_difference_changes_the_checksum_of_its_part,
          the_message_with_the_highest_stamp_is_kept_in_any_order,
          if_two_stamps_are_equal_the_names_of_the_nodes_decide,
          a_will_gets_the_lowest_stamp_that_replaces_the_old_message,
          a_will_does_not_replace_what_its_client_may_have_published_elsewhere,
          a_will_does_not_replace_what_this_node_had_missed, a_cleared_topic_does_not_come_back,
          a_new_message_gets_a_later_stamp_than_the_old_one,
          a_full_store_takes_new_messages_for_its_old_topics_only,
          a_single_node_keeps_no_tombstones, there_are_no_more_tombstones_than_max_messages,
          a_tombstone_has_no_properties, filters_match_as_section_4_7_says,
          messages_that_were_stored_later_can_be_left_out,
          a_cursor_goes_on_where_it_stopped_while_the_store_changes,
          a_cursor_counts_the_dollar_topics_that_it_passes,
          a_cursor_stops_when_it_has_found_many_bytes, expired_messages_are_not_found,
          a_sweep_removes_old_tombstones_and_expired_messages,
          an_expired_message_stays_until_the_journal_has_it,
          a_node_whose_clock_is_ahead_keeps_tombstones_as_long_as_others,
          a_repeated_tombstone_keeps_its_age,
          a_forgotten_tombstone_does_not_come_back_from_another_node,
          random_messages_are_found_as_by_a_simple_search)

/* SPDX-License-Identifier: Apache-2.0 */
#include "mqtt/topic.h"
#include "route/dispatch.h"
#include "route/tree.h"
#include "routes.h"
#include "run/worker.h"
#include "unit.h"

static Router *router;

static void
setup(void)
{
	workers_start(1);
	router = router_new(2);
}

static void
teardown(void)
{
	router_free(router);
	workers_stop();
}

static bool
add(const char *filter, unsigned slot, uint8_t qos, uint8_t flags, uint32_t id)
{
	VmqGrant grant = {.qos = qos, .flags = flags, .n_ids = id != 0, .ids = &id};

	return router_add(router, filter, sink(slot), &grant);
}

static bool
take(const char *filter, unsigned slot)
{
	return router_remove(router, filter, sink(slot));
}

static void
expect(const char *topic, RouteFlags flags, const char *expected)
{
	Matches matches = {0};

	router_match(router, vmq_bytes(topic), flags, &matches);

	g_autofree char *found = routes_text(&matches);

	ck_assert_msg(g_str_equal(found, expected), "%s: \"%s\" where \"%s\" was expected", topic,
	              found, expected);
	ck_assert_msg(matches.n_groups == 0, "%s", topic);
	matches_free(&matches);
}

/* The matches for a topic to which a shared group has subscribed. */
static char *
match_shared(const char *topic, RouteFlags flags)
{
	Matches matches = {0};

	router_match(router, vmq_bytes(topic), flags, &matches);
	ck_assert_uint_gt(matches.n_groups, 0);
	dispatch_assign(router, flags, NULL, &matches);
	ck_assert_uint_eq(matches.n_groups, 0);
	char *found = routes_text(&matches);

	matches_free(&matches);
	return found;
}

static void
expect_shared(const char *topic, const char *expected)
{
	g_autofree char *found = match_shared(topic, 0);

	ck_assert_str_eq(found, expected);
}

START_TEST(wildcards_match_as_section_4_7_of_the_standard_says)
{
	setup();
	add("a/+/c", 2, 0, 0, 0);
	add("a/#", 4, 0, 0, 0);
	add("#", 6, 0, 0, 0);
	add("a/b/c", 8, 0, 0, 0);
	add("+", 10, 0, 0, 0);
	add("/+", 12, 0, 0, 0);
	expect("a/b/c", 0, "2/0 4/0 6/0 8/0");
	expect("a", 0, "4/0 6/0 10/0"); /* "a/#" has its parent [MQTT-4.7.1-2] */
	expect("a//c", 0, "2/0 4/0 6/0");
	expect("/x", 0, "6/0 12/0");
	expect("a/b/c/d", 0, "4/0 6/0");
	teardown();
}
END_TEST

START_TEST(wildcards_at_the_first_level_do_not_match_topics_that_begin_with_a_dollar)
{
	setup();
	add("#", 2, 0, 0, 0);
	add("+/a", 4, 0, 0, 0);
	add("$SYS/#", 6, 0, 0, 0);
	add("$SYS/+", 8, 0, 0, 0);
	expect("$SYS/a", 0, "6/0 8/0");
	expect("$SYS", 0, "6/0");
	expect("x/$a", 0, "2/0");
	teardown();
}
END_TEST

START_TEST(overlapping_filters_of_a_sink_become_one_match)
{
	setup();
	add("a/b", 2, 0, VMQ_GRANT_NO_LOCAL, 7);
	add("a/+", 2, 2, 0, 5);
	add("a/#", 2, 1, VMQ_GRANT_RETAIN_AS_PUBLISHED, 9);
	add("#", 2, 1, 0, 0);
	add("#", 4, 1, VMQ_GRANT_NO_LOCAL, 3);
	/* The highest QoS, all identifiers; No Local holds only if all filters have it. */
	expect("a/b", 0, "2/2p:5,7,9 4/1n:3");
	expect("x", 0, "2/1 4/1n:3");
	teardown();
}
END_TEST

START_TEST(no_local_remains_if_every_matching_filter_has_it)
{
	setup();
	add("a", 2, 0, VMQ_GRANT_NO_LOCAL, 0);
	add("+", 2, 0, VMQ_GRANT_NO_LOCAL, 4);
	expect("a", 0, "2/0n:4");
	teardown();
}
END_TEST

START_TEST(a_second_grant_replaces_the_first)
{
	setup();
	ck_assert(add("a", 2, 0, 0, 7));
	ck_assert(!add("a", 2, 2, VMQ_GRANT_RETAIN_AS_PUBLISHED, 8));
	expect("a", 0, "2/2p:8");
	ck_assert_uint_eq(router_count(router), 1);
	teardown();
}
END_TEST

START_TEST(local_searches_leave_out_relays)
{
	setup();
	add("a", 2, 1, VMQ_GRANT_RELAY, 0);
	add("a", 4, 1, 0, 0);
	add("+", 2, 1, VMQ_GRANT_RELAY, 0);
	expect("a", 0, "2/1r 4/1");
	expect("a", ROUTE_LOCAL_ONLY, "4/1");
	expect("b", ROUTE_LOCAL_ONLY, "");
	teardown();
}
END_TEST

START_TEST(a_sink_that_wants_all_retained_messages_gets_each_once)
{
	setup();
	router_want_retained(router, sink(2), false, true);
	router_want_retained(router, sink(2), false, true);
	add("a", 2, 1, VMQ_GRANT_RELAY, 0);
	expect("a", 0, "2/1r");
	expect("a", ROUTE_RETAINED, "2/2pr");
	expect("b", ROUTE_RETAINED, "2/2pr");
	expect("b", ROUTE_RETAINED | ROUTE_LOCAL_ONLY, "");
	router_want_retained(router, sink(2), false, false);
	expect("b", ROUTE_RETAINED, "");
	teardown();
}
END_TEST

START_TEST(members_of_a_shared_group_are_chosen_in_turn)
{
	unsigned counts[3] = {0};

	setup();
	for (unsigned i = 0; i < 3; i++)
		add("$share/g/a", 2 * i, 1, 0, i + 1);
	for (unsigned i = 0; i < 30; i++) {
		g_autofree char *found = match_shared("a", 0);

		counts[atoi(found) / 2]++;
	}
	for (unsigned i = 0; i < 3; i++)
		ck_assert_uint_eq(counts[i], 10);
	teardown();
}
END_TEST

START_TEST(members_of_several_groups_are_sorted_by_worker)
{
	Matches  matches = {0};
	unsigned n_changes = 0;
	uint64_t first_step;

	setup();
	for (unsigned i = 0; i < 100; i++) {
		g_autofree char *filter = g_strdup_printf("$share/%u/a", i);

		add(filter, i, 0, 0, 0); /* on two workers by turns */
	}
	router_match(router, vmq_bytes("a"), 0, &matches);
	first_step = router_steps();
	dispatch_assign(router, 0, NULL, &matches);
	ck_assert_uint_eq(matches.n, 100);
	ck_assert_uint_eq(router_steps() - first_step, 100);
	for (unsigned i = 1; i < matches.n; i++)
		n_changes += matches.items[i].addr.worker != matches.items[i - 1].addr.worker;
	ck_assert_uint_eq(n_changes, 1);
	matches_free(&matches);
	teardown();
}
END_TEST

START_TEST(disconnected_members_are_chosen_only_if_none_is_connected)
{
	setup();
	add("$share/g/a", 2, 1, 0, 0);
	add("$share/g/a", 4, 1, 0, 0);
	router_set_connected(router, "$share/g/a", sink(2), false);
	router_set_connected(router, "$share/g/a", sink(2), false);
	for (unsigned i = 0; i < 4; i++)
		expect_shared("a", "4/1");

	/* None is connected: again they are chosen in turn. */
	router_set_connected(router, "$share/g/a", sink(4), false);
	g_autofree char *first = match_shared("a", 0), *second = match_shared("a", 0);

	ck_assert_str_ne(first, second);

	/*
	 * A member that unsubscribes while it is disconnected is connected when it subscribes
	 * again.
	 */
	take("$share/g/a", 2);
	router_set_connected(router, "$share/g/a", sink(4), true);
	add("$share/g/a", 2, 1, 0, 0);
	router_set_connected(router, "$share/g/a", sink(4), false);
	for (unsigned i = 0; i < 4; i++)
		expect_shared("a", "2/1");
	teardown();
}
END_TEST

START_TEST(the_keeper_of_a_group_is_chosen_if_no_member_is_connected)
{
	setup();
	add("$share/g/a", 1, 1, MATCH_KEEPER, 0);
	ck_assert(!router_has_members(router, "$share/g/a"));
	expect_shared("a", "1/1");
	add("$share/g/a", 2, 1, 0, 0);
	ck_assert(router_has_members(router, "$share/g/a"));
	for (unsigned i = 0; i < 3; i++)
		expect_shared("a", "2/1");
	router_set_connected(router, "$share/g/a", sink(2), false);
	for (unsigned i = 0; i < 3; i++)
		expect_shared("a", "1/1");
	take("$share/g/a", 1);
	expect_shared("a", "2/1");
	teardown();
}
END_TEST

START_TEST(the_journal_has_the_messages_of_a_group_with_a_durable_member)
{
	setup();
	add("$share/g/a", 2, 1, 0, 0);
	expect_shared("a", "2/1");
	add("$share/g/a", 4, 1, MATCH_DURABLE, 0);
	router_set_connected(router, "$share/g/a", sink(4), false);
	expect_shared("a", "2/1d");
	add("$share/g/a", 4, 1, 0, 0);
	expect_shared("a", "2/1");
	router_set_node(router, "$share/g/a", sink(5), (VmqMembers){.n_away = 1}, true, NULL);
	expect_shared("a", "2/1");
	take("$share/g/a", 5);
	add("$share/g/a", 1, 1, MATCH_KEEPER | MATCH_DURABLE, 0);
	expect_shared("a", "2/1d");
	take("$share/g/a", 1);
	expect_shared("a", "2/1");
	teardown();
}
END_TEST

static void
set_node(unsigned slot, uint32_t n_connected, uint32_t n_away)
{
	router_set_node(router, "$share/g/a", sink(slot), (VmqMembers){n_connected, n_away}, false,
	                NULL);
}

START_TEST(another_node_is_chosen_if_its_members_can_get_a_message_sooner)
{
	setup();
	set_node(5, 0, 9);
	expect_shared("a", "5/2pr");
	add("$share/g/a", 2, 1, 0, 0);
	expect_shared("a", "2/1");
	set_node(3, 1, 0);
	expect_shared("a", "2/1");
	router_set_connected(router, "$share/g/a", sink(2), false);
	expect_shared("a", "3/2pr");
	set_node(3, 0, 1);
	expect_shared("a", "2/1");
	take("$share/g/a", 2);
	set_node(5, 0, 0);
	expect_shared("a", "3/2pr");
	ck_assert_uint_eq(router_count(router), 1);
	set_node(3, 0, 0);
	expect("a", 0, "");
	ck_assert_uint_eq(router_count(router), 0);
	teardown();
}
END_TEST

START_TEST(nodes_are_chosen_in_proportion_to_their_members)
{
	unsigned counts[3] = {0};

	setup();
	set_node(1, 3, 100);
	set_node(3, 0, 100);
	set_node(5, 6, 0);
	for (unsigned i = 0; i < 90; i++) {
		g_autofree char *found = match_shared("a", 0);

		counts[atoi(found) / 2]++;
	}
	ck_assert_uint_eq(counts[0], 30);
	ck_assert_uint_eq(counts[2], 60);
	teardown();
}
END_TEST

START_TEST(messages_from_another_node_stay_with_the_members_here)
{
	g_autofree char *nobody = NULL, *member = NULL;

	setup();
	set_node(3, 1, 0);
	nobody = match_shared("a", ROUTE_LOCAL_ONLY);
	ck_assert_str_eq(nobody, "");
	add("$share/g/a", 2, 1, 0, 0);
	router_set_connected(router, "$share/g/a", sink(2), false);
	member = match_shared("a", ROUTE_LOCAL_ONLY);
	ck_assert_str_eq(member, "2/1");
	expect("a", ROUTE_PLAIN_ONLY, "");
	teardown();
}
END_TEST

START_TEST(members_on_this_node_are_counted_without_those_on_others)
{
	VmqMembers members;

	setup();
	add("$share/g/a", 1, 1, MATCH_KEEPER, 0);
	for (unsigned slot = 2; slot < 5; slot++)
		add("$share/g/a", slot, 1, 0, 0);
	router_set_connected(router, "$share/g/a", sink(3), false);
	set_node(6, 7, 8);
	members = router_count_members(router, "$share/g/a");
	ck_assert_uint_eq(members.n_connected, 2);
	ck_assert_uint_eq(members.n_away, 2);
	members = router_count_members(router, "$share/h/a");
	ck_assert_uint_eq(members.n_connected + members.n_away, 0);
	teardown();
}
END_TEST

START_TEST(the_only_member_is_chosen_whether_it_is_connected_or_not)
{
	setup();
	add("$share/g/a", 2, 1, 0, 0);
	for (unsigned i = 0; i < 3; i++) {
		router_set_connected(router, "$share/g/a", sink(2), false);
		expect_shared("a", "2/1");
		router_set_connected(router, "$share/g/a", sink(2), true);
		expect_shared("a", "2/1");
	}
	teardown();
}
END_TEST

START_TEST(a_search_for_the_publisher_itself_leaves_out_filters_with_no_local)
{
	Matches own = {0};

	setup();
	add("a/+", 2, 1, 0, 5);
	add("a/#", 2, 2, VMQ_GRANT_NO_LOCAL, 6);
	add("#", 2, 0, VMQ_GRANT_RETAIN_AS_PUBLISHED, 7);
	add("a/b", 4, 2, 0, 0);
	add("$share/g/a/b", 2, 2, 0, 0);
	router_match_own(router, vmq_bytes("a/b"), sink(2), &own);

	g_autofree char *found = routes_text(&own);

	ck_assert_str_eq(found, "2/1p:5,7");
	router_match_own(router, vmq_bytes("a/b"), sink(6), &own);
	ck_assert_uint_eq(own.n, 0);
	matches_free(&own);
	teardown();
}
END_TEST

START_TEST(each_group_gets_a_copy_besides_the_plain_subscriptions)
{
	setup();
	add("$share/g/a", 2, 1, 0, 1);
	add("$share/h/a", 2, 2, 0, 2);
	add("$share/g/+", 2, 0, 0, 3);
	add("a", 2, 0, 0, 4);

	g_autofree char *found = match_shared("a", ROUTE_LOCAL_ONLY);

	ck_assert_str_eq(strtok(found, " "), "2/0:4"); /* the plain one first, not merged */
	for (unsigned i = 0; i < 3; i++)
		ck_assert_ptr_nonnull(strtok(NULL, " "));
	ck_assert_ptr_null(strtok(NULL, " "));

	take("$share/g/a", 2);
	take("$share/h/a", 2);
	take("$share/g/+", 2);
	expect("a", 0, "2/0:4");
	teardown();
}
END_TEST

START_TEST(local_interest_begins_with_the_first_local_grant_and_ends_with_the_last)
{
	setup();
	ck_assert(!add("a/+", 2, 0, VMQ_GRANT_RELAY, 0));
	ck_assert(!router_has_local_interest(router, "a/+"));
	ck_assert(add("a/+", 4, 0, 0, 0));
	ck_assert(!add("a/+", 6, 0, 0, 0));
	ck_assert(!add("$share/g/a/+", 4, 0, 0, 0));
	ck_assert(router_has_local_interest(router, "a/+"));
	ck_assert(!router_has_local_interest(router, "a/b"));
	ck_assert_uint_eq(router_count(router), 4);

	ck_assert(!take("a/+", 2));
	ck_assert(!take("a/+", 4));
	ck_assert(!take("a/+", 4));
	ck_assert(router_has_plain_interest(router, "a/+"));
	ck_assert(take("a/+", 6)); /* only the group is left */
	ck_assert(!router_has_plain_interest(router, "a/+"));
	ck_assert(!take("$share/h/a/+", 4));
	ck_assert(router_has_local_interest(router, "a/+"));
	ck_assert(take("$share/g/a/+", 4));
	ck_assert(!router_has_local_interest(router, "a/+"));
	ck_assert_uint_eq(router_count(router), 0);
	teardown();
}
END_TEST

START_TEST(local_interest_follows_a_grant_that_becomes_a_relays_or_local_again)
{
	setup();
	ck_assert(add("a", 2, 0, 0, 0));
	ck_assert(add("a", 2, 0, VMQ_GRANT_RELAY, 0)); /* it has ended */
	ck_assert(!router_has_local_interest(router, "a"));
	ck_assert(add("a", 2, 0, 0, 0));
	ck_assert(!add("a", 4, 0, VMQ_GRANT_RELAY, 0));
	ck_assert(!add("a", 4, 0, 0, 0));
	ck_assert(!take("a", 2));
	ck_assert(take("a", 4));
	ck_assert(!router_has_local_interest(router, "a"));
	teardown();
}
END_TEST

static void
on_each(const char *filter, void *data)
{
	g_ptr_array_add(data, g_strdup(filter));
}

static int
by_text(const void *a, const void *b)
{
	return strcmp(*(char *const *) a, *(char *const *) b);
}

START_TEST(local_interest_can_be_listed)
{
	g_autoptr(GPtrArray) all = g_ptr_array_new_with_free_func(g_free);

	setup();
	add("a/b", 2, 0, 0, 0);
	add("a/b", 4, 0, 0, 0);
	add("#", 4, 0, 0, 0);
	add("x", 2, 0, VMQ_GRANT_RELAY, 0);
	add("$share/g//+/", 2, 0, 0, 0);
	router_foreach_local_interest(router, on_each, all);
	g_ptr_array_sort(all, by_text);
	g_ptr_array_add(all, NULL);

	g_autofree char *list = g_strjoinv(" ", (char **) all->pdata);

	ck_assert_str_eq(list, "# /+/ a/b");
	teardown();
}
END_TEST

START_TEST(every_change_changes_the_generation)
{
	setup();
	uint32_t before = router_generation(router), after;

	add("a", 2, 0, 0, 0);
	ck_assert_uint_ne(after = router_generation(router), before);
	before = after;
	add("a", 2, 1, 0, 0);
	ck_assert_uint_ne(after = router_generation(router), before);
	before = after;
	take("a", 2);
	ck_assert_uint_ne(after = router_generation(router), before);
	before = after;
	router_want_retained(router, sink(2), false, true);
	ck_assert_uint_ne(after = router_generation(router), before);
	before = after;
	expect("a", 0, "");
	ck_assert_uint_eq(router_generation(router), before);
	teardown();
}
END_TEST

START_TEST(topics_may_be_deep)
{
	g_autofree char *deep = g_strnfill(5000, '/');

	setup();
	add(deep, 2, 1, 0, 0);
	add("/#", 4, 1, 0, 0);
	expect(deep, 0, "2/1 4/1");
	take(deep, 2);
	expect(deep, 0, "4/1");
	teardown();
}
END_TEST

/* ---- compared with a linear search: a list of grants, and mqtt_filter_matches() for each ---- */

typedef struct {
	char    *filter;
	unsigned slot;
	uint8_t  qos, flags;
	uint32_t id;
} Given;

static void
given_free(void *data)
{
	g_free(((Given *) data)->filter);
	g_free(data);
}

static Given *
find_given(const GPtrArray *all, const char *filter, unsigned slot, guint *at)
{
	for (*at = 0; *at < all->len; (*at)++) {
		Given *given = all->pdata[*at];

		if (given->slot == slot && g_str_equal(given->filter, filter))
			return given;
	}
	return NULL;
}

static unsigned
count_local(const GPtrArray *all, const char *filter)
{
	unsigned n = 0;

	for (guint i = 0; i < all->len; i++) {
		const Given *given = all->pdata[i];

		n += !(given->flags & VMQ_GRANT_RELAY) && g_str_equal(given->filter, filter);
	}
	return n;
}

/*
 * Merges the grants of one sink as router.h describes it. Returns false if the sink gets nothing.
 */
static bool
merge_linearly(const GPtrArray *all, const char *topic, RouteFlags flags, unsigned slot,
               VmqGrant *sum, uint32_t *ids)
{
	unsigned n = 0, n_no_local = 0, n_relay = 0;

	*sum = (VmqGrant){.ids = ids};
	for (guint i = 0; i < all->len; i++) {
		const Given *given = all->pdata[i];

		if (given->slot != slot ||
		    !mqtt_filter_matches(vmq_bytes(given->filter), vmq_bytes(topic)) ||
		    (flags & ROUTE_LOCAL_ONLY && given->flags & VMQ_GRANT_RELAY))
			continue;
		n++;
		n_no_local += (given->flags & VMQ_GRANT_NO_LOCAL) != 0;
		n_relay += (given->flags & VMQ_GRANT_RELAY) != 0;
		sum->qos = MAX(sum->qos, given->qos);
		sum->flags |= given->flags & VMQ_GRANT_RETAIN_AS_PUBLISHED;
		if (given->id != 0)
			ids[sum->n_ids++] = given->id;
	}
	sum->flags |= n_no_local == n ? VMQ_GRANT_NO_LOCAL : 0;
	sum->flags |= n_relay == n ? VMQ_GRANT_RELAY : 0;
	return n > 0;
}

#define N_SINKS 6

static char *
match_linearly(const GPtrArray *all, const char *topic, RouteFlags flags)
{
	GString            *found = g_string_new(NULL);
	g_autofree uint32_t *ids = g_new(uint32_t, all->len + 1);
	VmqGrant            sum;

	/* In the order of addresses: worker, then slot. */
	for (unsigned i = 0; i < N_SINKS; i++) {
		unsigned slot = i < N_SINKS / 2 ? i * 2 : (i - N_SINKS / 2) * 2 + 1;

		if (merge_linearly(all, topic, flags, slot, &sum, ids))
			routes_append(found, slot, &sum);
	}
	return g_string_free(found, FALSE);
}

static void
change_at_random(GPtrArray *all, GRand *dice)
{
	g_autofree char *filter = routes_random(dice, true);
	unsigned         slot = (unsigned) g_rand_int_range(dice, 0, N_SINKS);
	unsigned         before = count_local(all, filter);
	guint            at;
	Given           *given = find_given(all, filter, slot, &at);
	bool             changed;

	if (g_rand_int_range(dice, 0, 1000) < 400) {
		if (given != NULL)
			g_ptr_array_remove_index_fast(all, at);
		changed = take(filter, slot);
	} else {
		if (given == NULL) {
			given = g_new0(Given, 1);
			g_ptr_array_add(all, given);
			given->filter = g_strdup(filter);
			given->slot = slot;
		}
		given->qos = (uint8_t) g_rand_int_range(dice, 0, 3);
		given->flags = (uint8_t) g_rand_int_range(dice, 0, 8);
		given->id = g_rand_boolean(dice) ? 0 : (uint32_t) g_rand_int_range(dice, 1, 1000);
		changed = add(filter, slot, given->qos, given->flags, given->id);
	}

	unsigned after = count_local(all, filter);

	ck_assert_msg(changed == ((before == 0) != (after == 0)), "%s: %u, then %u", filter, before,
	              after);
	ck_assert(router_has_local_interest(router, filter) == (after > 0));
	ck_assert_uint_eq(router_count(router), all->len);
}

START_TEST(random_filters_match_like_a_linear_search)
{
	g_autoptr(GPtrArray) all = g_ptr_array_new_with_free_func(given_free);
	g_autoptr(GRand) dice = g_rand_new_with_seed(1);
	unsigned n_found = 0;

	setup();
	for (unsigned i = 0; i < 6000; i++) {
		change_at_random(all, dice);

		g_autofree char *topic = routes_random(dice, false);
		RouteFlags       flags = g_rand_boolean(dice) ? ROUTE_LOCAL_ONLY : 0;
		g_autofree char *expected = match_linearly(all, topic, flags);

		expect(topic, flags, expected);
		n_found += expected[0] != '\0';
	}
	ck_assert_uint_gt(n_found, 3000);

	/* Remove all of them again. */
	while (all->len > 0) {
		const Given *given = all->pdata[all->len - 1];

		take(given->filter, given->slot);
		g_ptr_array_set_size(all, (gint) all->len - 1);
	}
	expect("a/b", 0, "");
	ck_assert_uint_eq(router_count(router), 0);
	teardown();
}
END_TEST

/* Each of these levels may be "+" or not, and the others follow. Every second filter ends in "#". */
static void
check_all_match(unsigned n_open_levels, unsigned n_levels)
{
	g_autoptr(GString) text = g_string_new(NULL);
	Matches  matches = {0};
	unsigned n = 1u << n_open_levels;

	setup();
	for (unsigned i = 0; i < n; i++) {
		g_string_truncate(text, 0);
		for (unsigned level = 0; level < n_levels; level++)
			g_string_append(text,
			                level < n_open_levels && i >> level & 1 ? "+/" : "a/");
		g_string_append(text, i % 2 ? "#" : "b");
		add(text->str, 2 * i, 0, 0, 0);
	}
	g_string_truncate(text, 0);
	for (unsigned level = 0; level < n_levels; level++)
		g_string_append(text, "a/");
	router_match(router, vmq_bytes(g_string_append(text, "b")->str), 0, &matches);
	ck_assert_uint_eq(matches.n, n);
	for (unsigned i = 0; i < n; i++)
		ck_assert_uint_eq(matches.items[i].addr.slot, 2 * (uintmax_t) i);
	matches_free(&matches);
	teardown();
}

START_TEST(thousands_of_filters_can_match_one_topic)
{
	check_all_match(12, 12);
	check_all_match(8, TREE_PATH_STACK_LEVELS - 1);
	check_all_match(8, TREE_PATH_STACK_LEVELS);
}
END_TEST

UNIT_MAIN("router", thousands_of_filters_can_match_one_topic,
          wildcards_match_as_section_4_7_of_the_standard_says,
          wildcards_at_the_first_level_do_not_match_topics_that_begin_with_a_dollar,
          overlapping_filters_of_a_sink_become_one_match,
          no_local_remains_if_every_matching_filter_has_it, a_second_grant_replaces_the_first,
          local_searches_leave_out_relays, a_sink_that_wants_all_retained_messages_gets_each_once,
          members_of_a_shared_group_are_chosen_in_turn,
          members_of_several_groups_are_sorted_by_worker,
          disconnected_members_are_chosen_only_if_none_is_connected,
          the_only_member_is_chosen_whether_it_is_connected_or_not,
          the_keeper_of_a_group_is_chosen_if_no_member_is_connected,
          the_journal_has_the_messages_of_a_group_with_a_durable_member,
          another_node_is_chosen_if_its_members_can_get_a_message_sooner,
          nodes_are_chosen_in_proportion_to_their_members,
          messages_from_another_node_stay_with_the_members_here,
          members_on_this_node_are_counted_without_those_on_others,
          a_search_for_the_publisher_itself_leaves_out_filters_with_no_local,
          each_group_gets_a_copy_besides_the_plain_subscriptions,
          local_interest_begins_with_the_first_local_grant_and_ends_with_the_last,
          local_interest_follows_a_grant_that_becomes_a_relays_or_local_again,
          local_interest_can_be_listed, every_change_changes_the_generation, topics_may_be_deep,
          random_filters_match_like_a_linear_search)

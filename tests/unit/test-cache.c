/* SPDX-License-Identifier: Apache-2.0 */
#include "route/cache.h"

#include "routes.h"
#include "run/worker.h"
#include "unit.h"

static Router *router;

/* Topics have the same entries in each run. */
static void
setup(void)
{
	routes_fix_hashes();
	workers_start(1);
	router = router_new(2);
}

static void
teardown(void)
{
	route_cache_clear();
	router_free(router);
	workers_stop();
}

static void
add(const char *filter, unsigned slot, uint8_t qos, uint8_t flags, uint32_t id)
{
	VmqGrant grant = {.qos = qos, .flags = flags, .n_ids = id != 0, .ids = &id};

	router_add(router, filter, sink(slot), &grant);
}

/* The result of the router, without the cache. */
static char *
search_router(const char *topic, RouteFlags flags)
{
	Matches matches = {0};

	router_match(router, vmq_bytes(topic), flags, &matches);

	char *result = routes_text(&matches);

	matches_free(&matches);
	return result;
}

static void
expect_as_router(const char *topic, RouteFlags flags)
{
	g_autofree char *expected = search_router(topic, flags);
	g_autofree char *found = routes_text(route_cache_match(router, vmq_bytes(topic), flags));

	ck_assert_str_eq(found, expected);
}

/* Results that are not stored are all returned in one buffer. */
static bool
is_stored(const char *topic)
{
	static unsigned  n;
	g_autofree char *unknown = g_strdup_printf("unknown/%u", n++);
	const Matches   *fresh = route_cache_match(router, vmq_bytes(unknown), 0);

	return route_cache_match(router, vmq_bytes(topic), 0) != fresh;
}

START_TEST(a_result_is_stored_at_the_second_search_until_the_router_changes)
{
	setup();
	add("a", 2, 1, 0, 7);
	add("+", 2, 1, 0, 8);
	expect_as_router("a", 0);
	expect_as_router("a", 0);
	ck_assert(is_stored("a"));
	expect_as_router("a", 0);

	add("b", 2, 1, 0, 0);
	ck_assert(!is_stored("a")); /* the first search after a change */
	ck_assert(is_stored("a"));
	expect_as_router("a", 0);
	teardown();
}
END_TEST

START_TEST(each_combination_of_flags_has_its_own_result)
{
	setup();
	add("a", 2, 1, VMQ_GRANT_RELAY, 0);
	add("a", 4, 1, 0, 0);
	router_want_retained(router, sink(6), false, true);
	for (unsigned i = 0; i < 12; i++)
		expect_as_router("a", i % 4);
	teardown();
}
END_TEST

START_TEST(results_that_are_long_or_for_long_topics_are_not_stored)
{
	g_autofree char *most = g_strnfill(ROUTE_CACHE_MAX_TOPIC, 'x');
	g_autofree char *more = g_strnfill(ROUTE_CACHE_MAX_TOPIC + 1, 'x');

	setup();
	add("+", 2, 1, 0, 0);
	expect_as_router(most, 0);
	expect_as_router(more, 0);
	expect_as_router(most, 0);
	expect_as_router(more, 0);
	ck_assert(is_stored(most));
	ck_assert(!is_stored(more));

	for (unsigned i = 0; i < ROUTE_CACHE_MAX_MATCHES; i++)
		add("many", 4 + i, 1, 0, 0);
	for (unsigned i = 0; i < 3; i++)
		expect_as_router("many", 0);
	ck_assert(!is_stored("many"));
	teardown();
}
END_TEST

static void
expect_result(const char *topic, const char *expected)
{
	const Matches   *cached = route_cache_match(router, vmq_bytes(topic), 0);
	g_autofree char *found = routes_text(route_cache_assign(router, cached, 0, NULL));

	ck_assert_str_eq(found, expected);
}

START_TEST(members_of_a_shared_group_are_chosen_in_turn_from_a_stored_result)
{
	setup();
	add("$share/g/a", 2, 1, 0, 0);
	add("$share/g/a", 4, 2, 0, 9);
	add("$share/h/+", 6, 0, 0, 0);
	add("#", 8, 1, 0, 7);
	for (unsigned i = 0; i < 3; i++) {
		expect_result("a", "8/1:7 2/1 6/0");
		expect_result("a", "8/1:7 4/2:9 6/0");
	}

	router_set_connected(router, "$share/g/a", sink(2), false);
	expect_result("a", "8/1:7 4/2:9 6/0");
	expect_result("a", "8/1:7 4/2:9 6/0");
	router_remove(router, "$share/g/a", sink(4));
	expect_result("a", "8/1:7 2/1 6/0");
	teardown();
}
END_TEST

START_TEST(results_are_those_of_the_router_while_filters_change)
{
	g_autoptr(GRand) dice = g_rand_new_with_seed(2);

	setup();
	for (unsigned i = 0; i < 20000; i++) {
		if (g_rand_int_range(dice, 0, 10) == 0) {
			g_autofree char *filter = routes_random(dice, true);
			unsigned         slot = (unsigned) g_rand_int_range(dice, 0, 6);

			if (g_rand_boolean(dice))
				add(filter, slot, 1, (uint8_t) g_rand_int_range(dice, 0, 8), i + 1);
			else
				router_remove(router, filter, sink(slot));
		}

		g_autofree char *topic = routes_random(dice, false);

		expect_as_router(topic, (unsigned) g_rand_int_range(dice, 0, 4));
	}
	teardown();
}
END_TEST

START_TEST(more_topics_than_entries_give_correct_results)
{
	setup();
	add("+/5", 2, 1, 0, 0);
	for (unsigned i = 0; i < 100000; i++) {
		g_autofree char *topic = g_strdup_printf("%u/%u", i / 2, i % 10);

		expect_as_router(topic, 0);
		expect_as_router(topic, 0);
	}
	route_cache_clear();
	expect_as_router("1/5", 0);
	teardown();
}
END_TEST

START_TEST(topics_that_are_published_in_turn_are_nearly_all_stored)
{
	g_autofree char *unknown = g_strnfill(ROUTE_CACHE_MAX_TOPIC + 1, 'x');
	unsigned         n_stored = 0;

	setup();
	add("+", 2, 1, 0, 0);

	const Matches *fresh = route_cache_match(router, vmq_bytes(unknown), 0);

	for (unsigned i = 0; i < 6 * 1000; i++) {
		g_autofree char *topic = g_strdup_printf("%u", i % 1000);

		if (route_cache_match(router, vmq_bytes(topic), 0) != fresh && i >= 5 * 1000)
			n_stored++;
	}
	ck_assert_uint_ge(n_stored, 900);
	teardown();
}
END_TEST

UNIT_MAIN("cache", a_result_is_stored_at_the_second_search_until_the_router_changes,
          each_combination_of_flags_has_its_own_result,
          members_of_a_shared_group_are_chosen_in_turn_from_a_stored_result,
          results_that_are_long_or_for_long_topics_are_not_stored,
          results_are_those_of_the_router_while_filters_change,
          more_topics_than_entries_give_correct_results,
          topics_that_are_published_in_turn_are_nearly_all_stored)

/* SPDX-License-Identifier: Apache-2.0 */
#include "route/last_member.h"
#include "routes.h"
#include "run/worker.h"
#include "unit.h"

#include <vibemq/broker.h>

#define G "$share/g/jobs"
#define H "$share/h/jobs"

#define STEP_MS 100

static Router *router;
static int64_t now_ms;

static void
setup(void)
{
	workers_start(1);
	router = router_new(2);
	now_ms = 1000000;
}

static void
teardown(void)
{
	router_free(router);
	workers_stop();
}

static void
join(const char *group, unsigned slot)
{
	router_add(router, group, sink(slot), &(VmqGrant){.qos = 1});
}

static void
set_node(Router *at, const char *node, VmqMembers members)
{
	router_set_node(at, G, sink(100 + (unsigned) node[0]), members, false, node);
}

static bool
release_at(Router *at, const char *node, unsigned slot)
{
	uint32_t groups[] = {router_find_group(at, G), router_find_group(at, H)};

	return last_member_release(at,
	                           &(ReleaseRequest){sink(slot), groups, 2, node, now_ms, now_ms});
}

static bool
release(unsigned slot)
{
	return release_at(router, "a", slot);
}

static int64_t
measure_wait_ms(const char *node, unsigned slot)
{
	int64_t began_ms = now_ms;

	while (!release_at(router, node, slot))
		now_ms += STEP_MS;
	return now_ms - began_ms;
}

START_TEST(a_member_goes_only_if_each_of_its_groups_keeps_another)
{
	setup();
	join(G, 1);
	join(G, 2);
	join(H, 2);
	join(H, 3);
	ck_assert(release(1));
	ck_assert(!release(2));
	ck_assert(release(3));
	join(G, 4);
	ck_assert(!release(2));
	join(H, 5);
	ck_assert(release(2));
	teardown();
}
END_TEST

START_TEST(the_last_member_goes_when_no_other_client_has_gone_for_long)
{
	setup();
	join(G, 1);
	set_node(router, "b", (VmqMembers){.n_away = 1});
	for (unsigned i = 0; i < 2 * LAST_MEMBER_WAIT_MS / STEP_MS; i++, now_ms += STEP_MS)
		ck_assert(!release(1) && release(9));
	ck_assert(!release(1));
	now_ms += 3600000; /* the next drain */
	ck_assert_int_eq(measure_wait_ms("a", 1), LAST_MEMBER_WAIT_MS);
	teardown();
}
END_TEST

START_TEST(a_member_waits_briefly_if_no_other_can_come)
{
	setup();
	join(G, 1);
	ck_assert_int_eq(measure_wait_ms("a", 1), ONLY_MEMBER_WAIT_MS);
	join(H, 2);
	join(H, 3);
	ck_assert_int_eq(measure_wait_ms(NULL, 2), 0);
	ck_assert_int_eq(measure_wait_ms(NULL, 3), ONLY_MEMBER_WAIT_MS);
	teardown();
}
END_TEST

/* Node a acts when it can. Node b has not heard of that, and tries for 400 ms before and after. */
START_TEST(two_nodes_never_rely_on_each_other_in_the_same_moment)
{
	const char *names[] = {"a", "b", "a"};

	setup();
	for (unsigned i = 0; i < 2 * 20; i++) {
		const char *own = names[i % 2], *other = names[i % 2 + 1];
		Router     *there = router_new(2);

		router_free(router);
		router = router_new(2);
		join(G, 1);
		set_node(router, other, (VmqMembers){.n_connected = 1});
		router_add(there, G, sink(1), &(VmqGrant){.qos = 1});
		set_node(there, own, (VmqMembers){.n_connected = 1});
		now_ms = 1000000 + i / 2 * STEP_MS;
		ck_assert_int_lt(measure_wait_ms(own, 1), 2000);
		now_ms -= 400;
		for (unsigned k = 0; k <= 800 / STEP_MS; k++, now_ms += STEP_MS)
			ck_assert(!release_at(there, other, 1));
		router_free(there);
	}
	teardown();
}
END_TEST

UNIT_MAIN("last_member", a_member_goes_only_if_each_of_its_groups_keeps_another,
          the_last_member_goes_when_no_other_client_has_gone_for_long,
          a_member_waits_briefly_if_no_other_can_come,
          two_nodes_never_rely_on_each_other_in_the_same_moment)

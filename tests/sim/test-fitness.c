/* SPDX-License-Identifier: Apache-2.0 */
/* test-fitness.c - nodes that are half alive: their disk hangs, or they reach only the store */
#include "steps.h"

/* The others have all journals, each with a replica, and nothing was acknowledged with one copy. */
static void
expect_isolated(Sim *sim, unsigned node, unsigned others)
{
	uint64_t n_single = sim_get_counts(sim)->n_single;

	RUN(sim, 60 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), others);
	ck_assert_int_eq(get_hold(sim, node), HOLD_ISOLATED);
	ck_assert_uint_eq(sim_get_map(sim)->n_journals, __builtin_popcount(others));
	ck_assert_uint_eq(sim_get_counts(sim)->n_single, n_single);
}

START_TEST(a_new_node_that_reaches_only_the_store_waits_also_through_an_outage_of_the_store)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = true});

	sim_cut(sim, NODE(3), THREE, FOREVER);
	sim_start(sim, NODE(3));
	expect_isolated(sim, 3, THREE);
	while (sim_get_map(sim)->answerer != 0)
		RUN(sim, 10);
	sim_fail_store(sim, ALL_NODES, STORE_AWAY, 30 * SECONDS);
	expect_isolated(sim, 3, THREE);
	ck_assert(!agent_has_applied(sim_get_agent(sim, 3)));
	sim_heal(sim);
	SETTLE(sim);
}
END_TEST

START_TEST(a_member_that_reaches_only_the_store_fails_over_and_takes_nothing)
{
	for (unsigned i = 0; i < 24; i++) {
		g_autoptr(Sim) sim = start((SimConfig){.seed = i,
		                                       .n_nodes = 3,
		                                       .is_external = true,
		                                       .diskless = i & 1 ? ALL_NODES : 0});

		(i & 2 ? sim_reject : sim_cut)(sim, NODE(0), ~NODE(0), FOREVER);
		if (i & 4)
			sim_end(sim, NODE(0), SIM_KILL, 100);
		expect_isolated(sim, 0, NODE(1) | NODE(2));
		ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 1);
		sim_heal(sim);
		SETTLE(sim);
	}
}
END_TEST

START_TEST(of_nodes_that_all_reach_only_the_store_one_serves)
{
	for (unsigned i = 0; i < 12; i++) {
		g_autoptr(Sim) sim =
			start((SimConfig){.seed = i, .n_nodes = 2 + i % 3, .is_external = true});

		sim_cut(sim, ALL_NODES, ALL_NODES, FOREVER);
		RUN(sim, 60 * SECONDS);
		ck_assert_int_eq(__builtin_popcount(find_serving(sim)), 1);
		sim_heal(sim);
		SETTLE(sim);
	}
}
END_TEST

START_TEST(the_last_survivor_takes_over)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .n_replicas = 2, .is_external = true});

	sim_destroy(sim, NODE(1) | NODE(2));
	RUN(sim, 13 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), NODE(0));
	SETTLE(sim);
	ck_assert(sim_has_logged(sim, "1 of 3 nodes is left, and another loss stops the cluster"));
}
END_TEST

START_TEST(a_node_whose_disk_hangs_fails_over_and_joins_again)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = is_external});

		sim_hang_disk(sim, NODE(0), 30 * SECONDS);
		RUN(sim, 20 * SECONDS);
		ck_assert_int_eq(get_hold(sim, 0), HOLD_DISK_HUNG);
		ck_assert_uint_eq(find_serving(sim), NODE(1) | NODE(2));
		ck_assert(sim_has_logged(sim, "failover of node0 is complete"));
		ck_assert(sim_has_logged(sim, "another loss stops the cluster") != is_external);
		SETTLE(sim);
		ck_assert_uint_eq(find_serving(sim), THREE);
	}
}
END_TEST

START_TEST(if_all_disks_hang_nothing_fails_over)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = is_external});

		for (unsigned i = 0; i < 3; i++)
			sim_hang_disk(sim, NODE(i), (30 + i) * SECONDS);
		RUN(sim, 35 * SECONDS);
		SETTLE(sim);
		ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 0);
	}
}
END_TEST

START_TEST(a_writer_waits_for_a_slow_member_rather_than_going_on_alone)
{
	bool has_awaited_repair = false;

	for (unsigned i = 0; i < 8; i++) {
		g_autoptr(Sim) sim =
			start((SimConfig){.seed = i, .n_nodes = 4, .is_external = i & 1});
		uint64_t n_single = sim_get_counts(sim)->n_single;

		sim_end(sim, NODE(3), SIM_KILL, FOREVER);
		for (unsigned k = 0; k < 300; k++) {
			if (k % 15 == 0)
				sim_freeze(sim, NODE(1) | NODE(2), 1300);
			RUN(sim, 100);
			for (unsigned n = 0; n < 3; n++)
				has_awaited_repair |= agent_awaits_repair(sim_get_agent(sim, n));
		}
		SETTLE(sim);
		ck_assert_uint_eq(sim_get_counts(sim)->n_single, n_single);
		ck_assert(!agent_awaits_repair(sim_get_agent(sim, 0)));
	}
	ck_assert(has_awaited_repair);
}
END_TEST

START_TEST(seven_of_nine_leave_on_slow_disks_and_may_end_once_none_is_indispensable)
{
	for (unsigned i = 0; i < 4; i++) {
		g_autoptr(Sim) sim = start((SimConfig){
			.seed = i, .n_nodes = SIM_NODES, .stop_ms = FOREVER, .slow_sync_ms = 400});
		unsigned leaving = ALL_NODES & ~(NODE(0) | NODE(1));
		bool     is_one_needed = true;

		sim_slow_disk(sim, ALL_NODES, 30 * SECONDS);
		sim_scale_down(sim, leaving);
		RUN(sim, 2 * SECONDS);
		for (int64_t ms = 2 * SECONDS; is_one_needed; ms += 100) {
			ck_assert_int_lt(ms, 25 * SECONDS);
			RUN(sim, 100);
			is_one_needed = false;
			for (unsigned n = 0; n < SIM_NODES; n++)
				is_one_needed |= sim_get_agent(sim, n) != NULL &&
				                 agent_is_indispensable(sim_get_agent(sim, n));
		}
		sim_destroy(sim, leaving);
		SETTLE(sim);
	}
}
END_TEST

UNIT_MAIN("fitness", seven_of_nine_leave_on_slow_disks_and_may_end_once_none_is_indispensable,
          a_writer_waits_for_a_slow_member_rather_than_going_on_alone,
          a_new_node_that_reaches_only_the_store_waits_also_through_an_outage_of_the_store,
          a_member_that_reaches_only_the_store_fails_over_and_takes_nothing,
          of_nodes_that_all_reach_only_the_store_one_serves, the_last_survivor_takes_over,
          a_node_whose_disk_hangs_fails_over_and_joins_again, if_all_disks_hang_nothing_fails_over)

/* SPDX-License-Identifier: Apache-2.0 */
/* test-room.c - a node whose disk stays full gives up its journal, if the others have room */
#include "steps.h"

#define GIVEN_UP_MS (AGENT_FULL_FOR_MS + 10 * SECONDS)

static Sim *
start_hiding(SimConfig config)
{
	Sim *sim = start(config);

	sim_hide_outages(sim, true);
	return sim;
}

static uint64_t
get_journal(const Sim *sim, unsigned node)
{
	return agent_get_journal(sim_get_agent(sim, node));
}

static void
expect_given_up(Sim *sim, unsigned node, unsigned others)
{
	ck_assert_int_eq(get_hold(sim, node), HOLD_DISK_FULL);
	ck_assert_uint_eq(get_journal(sim, node), 0);
	ck_assert_uint_eq(find_serving(sim), others);
	ck_assert_uint_eq(sim_get_map(sim)->n_journals, __builtin_popcount(others));
}

/* The node keeps its journal for so long, and nothing fails over. */
static void
expect_kept(Sim *sim, unsigned node, int64_t ms)
{
	uint64_t journal = get_journal(sim, node), n_failovers = sim_get_counts(sim)->n_failovers;

	RUN(sim, ms);
	ck_assert_uint_ne(journal, 0);
	ck_assert_uint_eq(get_journal(sim, node), journal);
	ck_assert_int_ne(get_hold(sim, node), HOLD_DISK_FULL);
	ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, n_failovers);
}

START_TEST(one_full_disk_fails_over_and_its_node_returns_when_it_has_room)
{
	for (unsigned i = 0; i < 12; i++) {
		unsigned n = 3 + i % 3, others = NODE(n) - 2;
		g_autoptr(Sim) sim = start_hiding((SimConfig){
			.seed = i, .n_nodes = n, .n_replicas = 1 + i / 6, .is_external = i & 1});
		uint64_t n_single = sim_get_counts(sim)->n_single;

		sim_fill_disk(sim, NODE(0), FOREVER);
		expect_kept(sim, 0, AGENT_FULL_FOR_MS - SECONDS);
		RUN(sim, 10 * SECONDS);
		expect_given_up(sim, 0, others);
		ck_assert_uint_eq(sim_get_counts(sim)->n_single, n_single);
		sim_end(sim, NODE(0), i & 2 ? SIM_KILL : SIM_STOP, 100);
		RUN(sim, 30 * SECONDS);
		expect_given_up(sim, 0, others);
		ck_assert(!agent_has_applied(sim_get_agent(sim, 0)));
		sim_heal(sim);
		SETTLE(sim);
		ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 1);
	}
}
END_TEST

START_TEST(if_two_disks_or_all_are_full_nothing_fails_over)
{
	for (unsigned i = 0; i < 4; i++) {
		g_autoptr(Sim) sim = start_hiding((SimConfig){.n_nodes = 3, .is_external = i & 1});

		sim_fill_disk(sim, NODE(0), FOREVER);
		RUN(sim, AGENT_FULL_FOR_MS / 2);
		sim_fill_disk(sim, i & 2 ? THREE : NODE(1), FOREVER);
		expect_kept(sim, 0, 3 * GIVEN_UP_MS);
		sim_heal(sim);
		SETTLE(sim);
	}
}
END_TEST

START_TEST(after_one_node_has_given_up_no_other_one_does)
{
	g_autoptr(Sim) sim = start_hiding((SimConfig){.n_nodes = 5});

	sim_fill_disk(sim, NODE(0), FOREVER);
	RUN(sim, GIVEN_UP_MS);
	ck_assert_int_eq(get_hold(sim, 0), HOLD_DISK_FULL);
	sim_fill_disk(sim, NODE(1), FOREVER);
	expect_kept(sim, 1, 3 * GIVEN_UP_MS);
	sim_fill_disk(sim, ALL_NODES, FOREVER);
	expect_kept(sim, 1, 3 * GIVEN_UP_MS);
	sim_heal(sim);
	SETTLE(sim);
}
END_TEST

START_TEST(a_node_gives_up_only_when_each_peer_has_said_that_it_has_room)
{
	g_autoptr(Sim) sim = start_hiding((SimConfig){.n_nodes = 3});

	sim_fill_disk(sim, NODE(0), FOREVER);
	sim_take_space(sim, NODE(2), SIM_FREE_BYTES); /* its hellos tell of no room */
	expect_kept(sim, 0, 2 * GIVEN_UP_MS);
	sim_take_space(sim, NODE(2), SIM_FREE_BYTES - SIM_DATA_BYTES);
	expect_kept(sim, 0, 2 * GIVEN_UP_MS);
	sim_take_space(sim, NODE(2), SIM_FREE_BYTES - SIM_DATA_BYTES - 1);
	RUN(sim, 10 * SECONDS);
	expect_given_up(sim, 0, NODE(1) | NODE(2));
}
END_TEST

START_TEST(a_node_keeps_its_journal_if_the_cluster_cannot_do_without_it)
{
	const SimConfig configs[] = {{.n_nodes = 2},
	                             {.n_nodes = 3, .never_takes_over = true},
	                             {.n_nodes = 4, .diskless = NODE(3)}};

	for (unsigned i = 0; i < G_N_ELEMENTS(configs); i++) {
		g_autoptr(Sim) sim = start_hiding(configs[i]);

		sim_fill_disk(sim, NODE(0), FOREVER);
		expect_kept(sim, 0, 2 * GIVEN_UP_MS);
	}

	g_autoptr(Sim) sim = start_hiding((SimConfig){.n_nodes = 3});

	sim_end(sim, NODE(2), SIM_KILL, FOREVER);
	RUN(sim, 20 * SECONDS);
	sim_fill_disk(sim, NODE(0), FOREVER);
	expect_kept(sim, 0, 2 * GIVEN_UP_MS);
}
END_TEST

START_TEST(only_with_the_option_does_a_node_give_up_or_wait_for_room)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});

	sim_fill_disk(sim, NODE(0), FOREVER);
	expect_kept(sim, 0, 2 * GIVEN_UP_MS);
	sim_hide_outages(sim, true);
	RUN(sim, 10 * SECONDS);
	expect_given_up(sim, 0, NODE(1) | NODE(2));
	sim_hide_outages(sim, false);
	RUN(sim, 10 * SECONDS);
	expect_kept(sim, 0, GIVEN_UP_MS);
}
END_TEST

START_TEST(a_node_gives_up_at_most_once_an_hour_also_across_restarts)
{
	g_autoptr(Sim) sim = start_hiding((SimConfig){.n_nodes = 3});

	sim_fill_disk(sim, NODE(0), GIVEN_UP_MS);
	RUN(sim, GIVEN_UP_MS);
	SETTLE(sim);
	ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 1);
	sim_end(sim, NODE(0), SIM_KILL, 100);
	RUN(sim, SECONDS);
	SETTLE(sim);
	sim_fill_disk(sim, NODE(0), FOREVER);
	expect_kept(sim, 0, AGENT_GIVE_UP_EVERY_MS - 120 * SECONDS);
	RUN(sim, 120 * SECONDS);
	expect_given_up(sim, 0, NODE(1) | NODE(2));
}
END_TEST

START_TEST(a_node_that_waits_for_room_still_votes)
{
	g_autoptr(Sim) sim = start_hiding((SimConfig){.n_nodes = 3});

	sim_fill_disk(sim, NODE(0), FOREVER);
	RUN(sim, GIVEN_UP_MS);
	sim_end(sim, NODE(1), SIM_POWER, FOREVER);
	RUN(sim, 20 * SECONDS);
	expect_given_up(sim, 0, NODE(2));
	sim_heal(sim);
	SETTLE(sim);
}
END_TEST

START_TEST(the_last_survivor_does_not_wait_for_room)
{
	g_autoptr(Sim) sim = start_hiding((SimConfig){.n_nodes = 3, .is_external = true});

	sim_fill_disk(sim, NODE(0), FOREVER);
	RUN(sim, GIVEN_UP_MS);
	ck_assert_int_eq(get_hold(sim, 0), HOLD_DISK_FULL);
	sim_end(sim, NODE(1) | NODE(2), SIM_POWER, FOREVER);
	RUN(sim, 40 * SECONDS);
	ck_assert_uint_ne(get_journal(sim, 0), 0);
	sim_heal(sim);
	SETTLE(sim);
}
END_TEST

START_TEST(random_faults_around_that_failover_lose_nothing)
{
	for (unsigned i = 0; i < 40; i++) {
		g_autoptr(Sim) sim = start_hiding(
			(SimConfig){.seed = i, .n_nodes = 3 + i % 3, .is_external = i & 1});

		sim_fill_disk(sim, NODE(0), FOREVER);
		RUN(sim, AGENT_FULL_FOR_MS - 3 * SECONDS + 100 * i);
		sim_play(sim, 6);
		ck_assert_msg(sim_get_verdict(sim) == SIM_FINE ||
		                      sim_get_verdict(sim) >= SIM_FORGOTTEN,
		              "%u: %s", i, sim_explain(sim));
	}
}
END_TEST

UNIT_MAIN("room", one_full_disk_fails_over_and_its_node_returns_when_it_has_room,
          if_two_disks_or_all_are_full_nothing_fails_over,
          after_one_node_has_given_up_no_other_one_does,
          a_node_gives_up_only_when_each_peer_has_said_that_it_has_room,
          a_node_keeps_its_journal_if_the_cluster_cannot_do_without_it,
          only_with_the_option_does_a_node_give_up_or_wait_for_room,
          a_node_gives_up_at_most_once_an_hour_also_across_restarts,
          a_node_that_waits_for_room_still_votes, the_last_survivor_does_not_wait_for_room,
          random_faults_around_that_failover_lose_nothing)

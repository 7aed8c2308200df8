/* SPDX-License-Identifier: Apache-2.0 */
/* test-stops.c - nodes that stop together, or whose stop is cut short, simulated */
#include "steps.h"

static bool
is_disk_of(const Sim *sim, unsigned nodes, uint64_t disk)
{
	for (unsigned i = 0; i < SIM_NODES; i++)
		if ((nodes & NODE(i)) != 0 && agent_get_disk(sim_get_agent(sim, i)) == disk)
			return true;
	return false;
}

static bool
are_most_voters(const Sim *sim, unsigned nodes)
{
	const Map *map = sim_get_map(sim);
	unsigned   n = 0;

	for (unsigned i = 0; i < map->n_members; i++)
		n += map->members[i].votes && is_disk_of(sim, nodes, map->members[i].disk);
	return n > count_voters(sim) / 2;
}

static bool
have_all_journals(const Sim *sim, unsigned nodes)
{
	const Map *map = sim_get_map(sim);

	for (unsigned i = 0; i < map->n_journals; i++) {
		const MapCopies *copies = &map->journals[i].in_sync;
		bool             is_listed = false;

		for (unsigned k = 0; k < copies->n; k++)
			is_listed |= is_disk_of(sim, nodes, copies->disks[k]);
		if (!is_listed)
			return false;
	}
	return true;
}

static bool
is_one_leaving(const Sim *sim)
{
	for (unsigned i = 0; i < sim_get_map(sim)->n_members; i++)
		if (sim_get_map(sim)->members[i].is_leaving)
			return true;
	return false;
}

/* Three nodes become `n`, and then all but those that `stay` are told to stop. */
static Sim *
grow_and_stop(unsigned seed, unsigned n, unsigned stay)
{
	Sim *sim = start((SimConfig){.seed = seed, .n_nodes = 3});

	sim_start(sim, NODE(n) - 1);
	SETTLE(sim);
	sim_scale_down(sim, (NODE(n) - 1) & ~stay);
	return sim;
}

START_TEST(copies_leave_nodes_that_stop_before_these_know_whether_they_have_a_successor)
{
	for (unsigned other = 1; other < 4; other++) {
		g_autoptr(Sim) sim = grow_and_stop(other, 4, NODE(0) | NODE(other));

		RUN(sim, SIM_ACK_TIMEOUT_MS);
		ck_assert(have_all_journals(sim, NODE(0) | NODE(other)));
	}
}
END_TEST

START_TEST(the_first_node_that_leaves_moves_the_votes_of_all_that_stop)
{
	for (unsigned n = 4; n <= SIM_NODES; n++) {
		g_autoptr(Sim) sim = grow_and_stop(n, n, NODE(0) | NODE(n - 1));

		for (int i = 0; i < 1000 && !is_one_leaving(sim); i++)
			RUN(sim, 10);
		ck_assert(are_most_voters(sim, NODE(0) | NODE(n - 1)));
	}
}
END_TEST

START_TEST(two_nodes_that_stay_go_on_however_far_the_others_get_with_their_sessions)
{
	for (unsigned round = 0; round < 12; round++) {
		unsigned n = 4 + round % 6, stay = NODE(round % 3) | NODE(n - 1);
		g_autoptr(Sim) sim = grow_and_stop(round, n, stay);

		for (int i = 0; i < 1000 && !(have_all_journals(sim, stay) && is_one_leaving(sim));
		     i++)
			RUN(sim, 10);
		for (unsigned i = 0; i < 60 * round; i++) {
			RUN(sim, 10);
			ck_assert(have_all_journals(sim, stay));
		}
		sim_destroy(sim, ALL_NODES & ~stay);
		SETTLE(sim);
		ck_assert_uint_eq(find_serving(sim), stay);
	}
}
END_TEST

static bool
is_one_draining(const Sim *sim)
{
	for (unsigned i = 0; i < sim_get_map(sim)->n_journals; i++)
		if (sim_get_map(sim)->journals[i].state == MAP_DRAINING)
			return true;
	return false;
}

START_TEST(a_single_node_that_stays_finishes_the_stops_that_are_cut_short)
{
	unsigned n_cut_short = 0;

	for (unsigned round = 0; round < 24; round++) {
		unsigned n = 2 + round % 8, stay = NODE(round % n);
		g_autoptr(Sim) sim = start((SimConfig){.seed = round, .n_nodes = n});

		sim_scale_down(sim, (NODE(n) - 1) & ~stay);
		for (int i = 0; i < 1000 && !(have_all_journals(sim, stay) && is_one_leaving(sim));
		     i++)
			RUN(sim, 10);
		for (unsigned i = 0; i < round / 8 * 20; i++) {
			RUN(sim, 10);
			ck_assert(have_all_journals(sim, stay));
		}
		n_cut_short += is_one_draining(sim);
		sim_destroy(sim, ALL_NODES & ~stay);
		SETTLE(sim);
		ck_assert_uint_eq(find_serving(sim), stay);
	}
	ck_assert_uint_ge(n_cut_short, 12);
}
END_TEST

START_TEST(a_stop_that_is_cut_short_beside_dead_voters_leaves_a_quorum)
{
	for (unsigned n = 3; n <= 5; n += 2) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = n});
		unsigned stay = NODE(n / 2) - 1;

		for (unsigned i = n / 2 + 1; i < n; i++) {
			sim_destroy(sim, NODE(i));
			SETTLE(sim);
		}
		sim_scale_down(sim, NODE(n / 2));
		for (int i = 0; i < 1000 && !is_one_leaving(sim); i++)
			RUN(sim, 10);
		sim_destroy(sim, NODE(n / 2));
		SETTLE(sim);
		ck_assert_uint_eq(find_serving(sim), stay);
	}
}
END_TEST

START_TEST(a_journal_drains_only_when_the_node_that_stays_could_take_it_over)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 2});

	sim_scale_down(sim, NODE(1));
	for (int i = 0; i < 1000 && !is_one_draining(sim); i++)
		RUN(sim, 10);
	ck_assert(is_one_draining(sim) && have_all_journals(sim, NODE(0)));
}
END_TEST

START_TEST(a_pause_of_the_successor_does_not_end_a_hand_over)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});

	sim_freeze(sim, NODE(0), 2 * SECONDS);
	sim_scale_down(sim, NODE(1) | NODE(2));
	RUN(sim, 10 * SECONDS);
	SETTLE(sim);
	ck_assert_uint_eq(sim_get_map(sim)->n_members, 1);
}
END_TEST

START_TEST(copies_stay_on_disks_that_stop_if_no_other_disk_stays)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 4, .diskless = NODE(2) | NODE(3)});

	sim_end(sim, NODE(0) | NODE(1), SIM_STOP, FOREVER);
	RUN(sim, 3 * SECONDS);
	sim_end(sim, NODE(2) | NODE(3), SIM_STOP, FOREVER);
	RUN(sim, 30 * SECONDS);
	sim_heal(sim);
	SETTLE(sim);
}
END_TEST

START_TEST(the_last_disks_keep_a_vote_if_the_successor_stops_or_falls_silent)
{
	for (unsigned round = 0; round < 20; round++) {
		g_autoptr(Sim) sim =
			start((SimConfig){.seed = round, .n_nodes = 3, .diskless = NODE(2)});

		sim_end(sim, NODE(0), SIM_STOP, FOREVER);
		RUN(sim, 800 + 25 * round);
		sim_end(sim, NODE(1), round % 2 == 0 ? SIM_STOP : SIM_POWER, FOREVER);
		for (int i = 0; i < 100; i++) {
			RUN(sim, 100);
			ck_assert(!are_most_voters(sim, NODE(2)));
		}
	}
}
END_TEST

/* No fault is played, so nothing may be lost, and the number of maps depends only on that of the nodes. */
START_TEST(planned_changes_of_nodes_with_and_without_disks_lose_nothing)
{
	for (unsigned round = 0; round < unit_rounds(100); round++) {
		g_autoptr(GRand) rand = g_rand_new_with_seed(unit_seed() + round);
		unsigned n = (unsigned) g_rand_int_range(rand, 1, 6), all = NODE(n + 1) - 1;
		unsigned successor = (unsigned) g_rand_int_range(rand, 0, (int) n + 1);
		unsigned diskless = g_rand_int(rand) & all;
		unsigned go = g_rand_int(rand) & all & ~NODE(successor);

		if ((diskless & NODE(successor)) != 0)
			go &= diskless;

		g_autoptr(Sim) sim =
			start((SimConfig){.seed = round, .n_nodes = n, .diskless = diskless});
		uint64_t n_maps = sim_get_counts(sim)->n_maps;

		sim_start(sim, NODE(n));
		RUN(sim, g_rand_int_range(rand, 0, 400));
		for (unsigned i = n + 1; i-- > 0;) {
			sim_scale_down(sim, go & NODE(i));
			RUN(sim, g_rand_boolean(rand) ? 0 : g_rand_int_range(rand, 0, 1500));
		}
		RUN(sim, 12 * SECONDS);
		sim_destroy(sim, go);
		sim_settle(sim);
		ck_assert_msg(
			sim_get_verdict(sim) == SIM_FINE && sim_get_counts(sim)->n_destroyed == 0 &&
				sim_get_counts(sim)->n_maps - n_maps <= 15 * (n + 1),
			"round %u: %u nodes, %#x without disks, %#x go: %u maps, %u lost; %s",
			round, n, diskless, go, (unsigned) (sim_get_counts(sim)->n_maps - n_maps),
			(unsigned) sim_get_counts(sim)->n_destroyed, sim_explain(sim));
	}
}
END_TEST

START_TEST(the_only_disk_has_all_that_the_last_node_without_one_acknowledges)
{
	for (unsigned n = 2; n <= 4; n++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = n, .diskless = ~NODE(0)});

		for (unsigned i = 2; i < n; i++) {
			sim_destroy(sim, NODE(i));
			SETTLE(sim);
		}
		sim_cut(sim, NODE(0), NODE(1), 3 * SECONDS);
		RUN(sim, 2500);
		sim_destroy(sim, NODE(1));
		SETTLE(sim);
		ck_assert_uint_eq(find_serving(sim), NODE(0));
		ck_assert_uint_eq(sim_get_map(sim)->n_members, 1);
	}
}
END_TEST

START_TEST(a_node_that_stops_waits_for_a_successor_that_is_still_joining)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 1, .diskless = NODE(0)});

	sim_slow_disk(sim, NODE(1), 4 * SECONDS);
	sim_start(sim, NODE(1));
	RUN(sim, 200);
	ck_assert_uint_eq(sim_get_map(sim)->n_members, 1);
	sim_scale_down(sim, NODE(0));
	RUN(sim, 15 * SECONDS);
	SETTLE(sim);
	ck_assert_uint_eq(find_serving(sim), NODE(1));
}
END_TEST

START_TEST(a_node_that_is_stopped_while_it_joins_leaves_no_vote_behind)
{
	for (unsigned round = 0; round < 60; round++) {
		g_autoptr(Sim) sim = start((SimConfig){.seed = round, .n_nodes = 1});

		sim_start(sim, NODE(1));
		RUN(sim, 10 * round);
		sim_scale_down(sim, NODE(1));
		RUN(sim, 15 * SECONDS);
		ck_assert_uint_eq(sim_get_map(sim)->n_members, 1);
	}
}
END_TEST

START_TEST(the_third_vote_stays_until_the_two_that_remain_list_no_replicas)
{
	for (unsigned round = 0; round < 6; round++) {
		g_autoptr(Sim) sim = start((SimConfig){.seed = round, .n_nodes = 3});

		sim_scale_down(sim, NODE(2));
		/* The simulated moves alone may take 8 seconds. */
		for (int i = 0; i < 15000 && count_voters(sim) == 3; i++)
			RUN(sim, 1);
		ck_assert_uint_eq(count_voters(sim), 2);
		for (unsigned i = 0; i < sim_get_map(sim)->n_journals; i++)
			ck_assert_uint_eq(sim_get_map(sim)->journals[i].in_sync.n, 1);
	}
}
END_TEST

START_TEST(a_cluster_of_one_that_is_stopped_while_it_joins_another_leaves_no_vote_behind)
{
	for (unsigned ms = 0; ms < 1800; ms += 36) {
		g_autoptr(Sim) sim =
			start((SimConfig){.seed = ms, .n_nodes = 1, .stop_ms = 60 * SECONDS});

		sim_cut(sim, NODE(0), NODE(1), 5 * SECONDS);
		sim_start(sim, NODE(1));
		RUN(sim, 1500);
		ck_assert(agent_found(sim_get_agent(sim, 1)));
		sim_slow_disk(sim, NODE(0), 8 * SECONDS);
		RUN(sim, 3500 + ms);
		sim_scale_down(sim, NODE(1));
		RUN(sim, 30 * SECONDS);
		ck_assert_uint_eq(agent_get_map(sim_get_agent(sim, 0))->n_members, 1);
	}
}
END_TEST

START_TEST(a_stop_does_not_wait_for_a_process_that_waits_for_its_name)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 1});

	sim_start_twin(sim, 1, 0);
	RUN(sim, 3 * SECONDS);
	sim_end(sim, NODE(0), SIM_STOP, FOREVER);
	RUN(sim, 500);
	ck_assert_ptr_null(sim_get_agent(sim, 0));
}
END_TEST

START_TEST(nodes_that_have_each_other_go_on_without_the_only_disk)
{
	g_autoptr(Sim) sim =
		start((SimConfig){.n_nodes = 3, .n_replicas = 2, .diskless = ~NODE(0)});

	sim_end(sim, NODE(0), SIM_STOP, FOREVER);
	RUN(sim, 10 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), NODE(1) | NODE(2));
}
END_TEST

START_TEST(a_full_stop_leaves_all_journals_on_the_only_disk_if_that_is_told_a_moment_earlier)
{
	for (unsigned ms = 0; ms <= 900; ms += 50) {
		g_autoptr(Sim) sim =
			start((SimConfig){.seed = ms, .n_nodes = 3, .diskless = ~NODE(0)});

		sim_end(sim, NODE(0), SIM_STOP, FOREVER);
		RUN(sim, ms);
		sim_end(sim, NODE(1) | NODE(2), SIM_STOP, FOREVER);
		RUN(sim, 30 * SECONDS);
		sim_heal(sim);
		SETTLE(sim);
		ck_assert_uint_eq(sim_get_counts(sim)->n_destroyed, 0);
	}
}
END_TEST

/* Node 0 has stopped, and keeps its disk. */
static Sim *
stop_one_of_three(unsigned seed)
{
	Sim *sim = start((SimConfig){.seed = seed, .n_nodes = 3});

	sim_end(sim, NODE(0), SIM_STOP, FOREVER);
	RUN(sim, 30 * SECONDS);
	ck_assert_uint_eq(sim_get_map(sim)->n_members, 2);
	return sim;
}

START_TEST(a_stopped_node_returns_although_a_second_one_has_died)
{
	for (unsigned seed = 0; seed < 8; seed++) {
		g_autoptr(Sim) sim = stop_one_of_three(seed);
		unsigned survivor = 1 + seed % 2;

		sim_end(sim, NODE(3 - survivor), seed & 2 ? SIM_POWER : SIM_KILL, FOREVER);
		RUN(sim, 10 * SECONDS);
		ck_assert_uint_eq(find_serving(sim), NODE(survivor));
		sim_start(sim, NODE(0));
		RUN(sim, 20 * SECONDS);
		ck_assert_uint_eq(find_serving(sim), NODE(0) | NODE(survivor));
		ck_assert_uint_eq(count_voters(sim), 3);
		ck_assert_uint_eq(sim_get_map(sim)->tiebreaker, 0);
		sim_heal(sim);
		SETTLE(sim);
	}
}
END_TEST

START_TEST(a_new_node_is_no_tiebreaker)
{
	g_autoptr(Sim) sim = stop_one_of_three(0);
	uint64_t version = sim_get_map(sim)->version;

	sim_end(sim, NODE(2), SIM_POWER, FOREVER);
	sim_start(sim, NODE(3));
	RUN(sim, 30 * SECONDS);
	ck_assert_uint_eq(sim_get_map(sim)->version, version);
}
END_TEST

START_TEST(a_tiebreaker_that_reaches_both_sides_of_a_cut_leaves_one_history)
{
	for (unsigned seed = 0; seed < 20; seed++) {
		g_autoptr(Sim) sim = stop_one_of_three(seed);

		sim_cut(sim, NODE(1), NODE(2), 40 * SECONDS);
		sim_delay(sim, THREE, 40 * SECONDS);
		sim_start(sim, NODE(0) | NODE(3));
		RUN(sim, 40 * SECONDS);
		SETTLE(sim);
	}
}
END_TEST

START_TEST(a_node_that_starts_during_its_failover_after_a_full_stop_claims_no_loss)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});

	sim_end(sim, NODE(0) | NODE(1) | NODE(2), SIM_STOP, FOREVER);
	RUN(sim, 60 * SECONDS);
	sim_start(sim, NODE(1) | NODE(2));
	for (unsigned i = 0; i < 6000 && !sim_has_logged(sim, "node0 is down"); i++)
		RUN(sim, 10);
	sim_start(sim, NODE(0));
	SETTLE(sim);
	ck_assert(sim_has_logged(sim, "node0: node0 goes on with a new journal; node"));
	ck_assert(!sim_has_logged(sim, "lost its journal"));
}
END_TEST

UNIT_MAIN("stops", a_node_that_starts_during_its_failover_after_a_full_stop_claims_no_loss,
          a_stopped_node_returns_although_a_second_one_has_died, a_new_node_is_no_tiebreaker,
          a_tiebreaker_that_reaches_both_sides_of_a_cut_leaves_one_history,
          a_full_stop_leaves_all_journals_on_the_only_disk_if_that_is_told_a_moment_earlier,
          a_cluster_of_one_that_is_stopped_while_it_joins_another_leaves_no_vote_behind,
          a_stop_does_not_wait_for_a_process_that_waits_for_its_name,
          nodes_that_have_each_other_go_on_without_the_only_disk,
          planned_changes_of_nodes_with_and_without_disks_lose_nothing,
          the_only_disk_has_all_that_the_last_node_without_one_acknowledges,
          a_node_that_stops_waits_for_a_successor_that_is_still_joining,
          a_node_that_is_stopped_while_it_joins_leaves_no_vote_behind,
          the_third_vote_stays_until_the_two_that_remain_list_no_replicas,
          a_journal_drains_only_when_the_node_that_stays_could_take_it_over,
          a_pause_of_the_successor_does_not_end_a_hand_over,
          copies_stay_on_disks_that_stop_if_no_other_disk_stays,
          the_last_disks_keep_a_vote_if_the_successor_stops_or_falls_silent,
          copies_leave_nodes_that_stop_before_these_know_whether_they_have_a_successor,
          the_first_node_that_leaves_moves_the_votes_of_all_that_stop,
          two_nodes_that_stay_go_on_however_far_the_others_get_with_their_sessions,
          a_single_node_that_stays_finishes_the_stops_that_are_cut_short,
          a_stop_that_is_cut_short_beside_dead_voters_leaves_a_quorum)

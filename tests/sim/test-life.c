/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-life.c - the ordinary life of a cluster, simulated
 *
 * Besides what a test asserts, the simulator checks all the time that nothing is lost (sim.h).
 */
#include "steps.h"

static void
wait_until_down(Sim *sim, unsigned node)
{
	for (int i = 0; i < 150 && sim_get_agent(sim, node) != NULL; i++)
		RUN(sim, SECONDS / 10);
	ck_assert_ptr_null(sim_get_agent(sim, node));
}

/* ---- scaling and updates ---- */

START_TEST(the_autoscaler_goes_3_7_3_and_then_all_pods_are_replaced)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = start((SimConfig){
			.n_nodes = 3, .diskless = ALL_NODES, .is_external = is_external});

		sim_start(sim, NODE(7) - 1);
		SETTLE(sim);
		ck_assert_uint_eq(count_voters(sim), is_external ? 0 : 5);
		sim_scale_down(sim, (NODE(7) - 1) & ~THREE);
		for (unsigned i = 3; i < 7; i++)
			wait_until_down(sim, i);
		for (unsigned i = 0; i < 3; i++) {
			sim_start(sim, NODE(3 + i));
			RUN(sim, 2 * SECONDS);
			sim_scale_down(sim, NODE(i));
			wait_until_down(sim, i);
		}
		SETTLE(sim);
		ck_assert_uint_eq(sim_get_map(sim)->n_members, 3);
		ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 0);
	}
}
END_TEST

START_TEST(ten_pods_are_lost_one_after_the_other_and_each_is_replaced)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = start((SimConfig){
			.n_nodes = 3, .diskless = ALL_NODES, .is_external = is_external});
		uint64_t n_single = sim_get_counts(sim)->n_single;

		for (unsigned i = 0; i < 10; i++) {
			sim_destroy(sim, NODE(i % 3));
			sim_start(sim, NODE(i % 3));
			RUN(sim, 8 * SECONDS);
		}
		SETTLE(sim);
		ck_assert_uint_eq(sim_get_map(sim)->n_members, 3);
		ck_assert_uint_eq(sim_get_counts(sim)->n_single, n_single);
	}
}
END_TEST

START_TEST(a_rolling_restart_causes_no_failover)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = is_external});

		for (unsigned i = 0; i < 3; i++) {
			sim_end(sim, NODE(i), SIM_STOP, FOREVER);
			wait_until_down(sim, i);
			ck_assert_ptr_null(map_find_name(sim_get_map(sim), sim_get_name(sim, i)));
			sim_start(sim, NODE(i));
			SETTLE(sim);
		}
		ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 0);
	}
}
END_TEST

/* A replica may move, as a node hears of the other two stops one after the other. */
START_TEST(stopping_all_nodes_moves_no_session_and_no_vote)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = is_external});
		g_autoptr(Map) before = map_ref(sim_get_map(sim));
		uint64_t journal = agent_get_journal(sim_get_agent(sim, 1));

		sim_end(sim, THREE, SIM_STOP, FOREVER);
		RUN(sim, 60 * SECONDS);

		const Map *after = sim_get_map(sim);

		ck_assert(after->n_members == 3 && after->n_journals == 3);
		for (unsigned i = 0; i < 3; i++) {
			ck_assert(!after->members[i].is_leaving);
			ck_assert_int_eq(after->members[i].votes, before->members[i].votes);
			ck_assert_int_eq(after->journals[i].state, MAP_ACTIVE);
			ck_assert_uint_eq(after->journals[i].writer, before->journals[i].writer);
			ck_assert_uint_eq(after->journals[i].in_sync.n, 2);
		}
		sim_start(sim, THREE);
		SETTLE(sim);
		ck_assert_uint_eq(agent_get_journal(sim_get_agent(sim, 1)), journal);
	}
}
END_TEST

START_TEST(a_node_with_a_disk_gives_nothing_to_nodes_without_one)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .diskless = NODE(1) | NODE(2)});

	sim_end(sim, NODE(0), SIM_STOP, FOREVER);
	wait_until_down(sim, 0);
	ck_assert(sim_has_logged(sim, "node0: this node keeps its sessions and remains a member"));
	ck_assert_uint_eq(find_serving(sim), NODE(1) | NODE(2));
	sim_heal(sim);
	SETTLE(sim);
}
END_TEST

/* ---- crashes ---- */

START_TEST(a_killed_node_fails_over_in_two_seconds_and_a_silent_one_after_takeover_after)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 4, .is_external = is_external});
		uint64_t n_single = sim_get_counts(sim)->n_single;

		sim_end(sim, NODE(0), SIM_KILL, FOREVER);
		RUN(sim, 2 * SECONDS);
		ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 1);
		for (unsigned i = 1; i < 4; i++)
			ck_assert_int_eq(get_hold(sim, i), HOLD_NONE);
		SETTLE(sim);
		sim_end(sim, NODE(1), SIM_POWER, FOREVER);
		RUN(sim, SIM_TAKEOVER_AFTER_MS - SECONDS);
		ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 1);
		ck_assert_int_eq(get_hold(sim, 2), HOLD_NONE);
		ck_assert_int_eq(get_hold(sim, 3), HOLD_NONE);
		RUN(sim, 3 * SECONDS);
		ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 2);
		SETTLE(sim);
		ck_assert_uint_eq(sim_get_counts(sim)->n_single, n_single);
	}
}
END_TEST

START_TEST(after_a_power_cut_two_of_three_machines_return)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = is_external});

		sim_end(sim, THREE, SIM_POWER, FOREVER);
		sim_destroy(sim, NODE(2));
		sim_start(sim, NODE(0) | NODE(1));
		SETTLE(sim);
		ck_assert_uint_eq(sim_get_map(sim)->n_journals, 2);
	}
}
END_TEST

START_TEST(after_a_power_cut_the_nodes_start_30_seconds_apart)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = is_external});

		sim_end(sim, THREE, SIM_POWER, FOREVER);
		sim_start(sim, NODE(0));
		RUN(sim, 26 * SECONDS);
		ck_assert_uint_eq(find_serving(sim), is_external ? NODE(0) : 0);
		ck_assert_int_eq(get_hold(sim, 0), is_external ? HOLD_NONE : HOLD_MAP);
		ck_assert(is_external || sim_has_logged(sim, "there is no majority without node"));
		sim_start(sim, NODE(1));
		RUN(sim, 26 * SECONDS);
		ck_assert_uint_eq(find_serving(sim), NODE(0) | NODE(1));
		sim_start(sim, NODE(2));
		SETTLE(sim);
	}
}
END_TEST

START_TEST(with_two_replicas_two_nodes_may_be_lost_at_once)
{
	for (unsigned other = 1; other < 5; other++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 5, .n_replicas = 2});

		sim_destroy(sim, NODE(0) | NODE(other));
		SETTLE(sim);
	}
}
END_TEST

START_TEST(a_whole_zone_may_be_lost)
{
	for (unsigned zone = 0; zone < 3; zone++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 9, .n_zones = 3});

		sim_destroy(sim, NODE(zone) | NODE(zone + 3) | NODE(zone + 6));
		SETTLE(sim);
	}
}
END_TEST

START_TEST(voters_without_disks_that_restart_together_find_their_map_again)
{
	g_autoptr(Sim) sim =
		start((SimConfig){.n_nodes = 3, .diskless = ALL_NODES, .n_replicas = 2});
	uint64_t cluster = sim_get_map(sim)->cluster;

	sim_end(sim, NODE(0) | NODE(1), SIM_KILL, FOREVER);
	sim_start(sim, NODE(0));
	RUN(sim, 20 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), 0);
	sim_start(sim, NODE(1));
	SETTLE(sim);
	ck_assert_uint_eq(sim_get_map(sim)->cluster, cluster);
}
END_TEST

/* node3 joins while node2 is away. Then node0 and node1, which have let it in, lose their disks. */
START_TEST(a_node_that_knows_a_forgotten_map_keeps_its_journal)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});

	sim_end(sim, NODE(2), SIM_POWER, FOREVER);
	sim_start(sim, NODE(3));
	for (int i = 0; i < 100 && sim_count_acknowledged(sim, 3) == 0; i++)
		RUN(sim, SECONDS / 10);
	ck_assert_uint_gt(sim_count_acknowledged(sim, 3), 0);

	uint64_t journal = agent_get_journal(sim_get_agent(sim, 3));

	sim_cut(sim, NODE(3), THREE, FOREVER);
	sim_end(sim, NODE(0) | NODE(1), SIM_WIPE, FOREVER);
	sim_start(sim, THREE);
	RUN(sim, 30 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), THREE);
	sim_heal(sim);
	sim_settle(sim);
	ck_assert_msg(sim_get_verdict(sim) == SIM_FORGOTTEN, "%s", sim_explain(sim));
	ck_assert(sim_has_logged(sim, "the cluster map contradicts the one of this node"));
	ck_assert_uint_eq(agent_get_journal(sim_get_agent(sim, 3)), journal);
}
END_TEST

START_TEST(wiped_nodes_found_a_second_cluster_only_if_told_and_the_first_keeps_its_copies)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .n_replicas = 2});

	sim_cut(sim, NODE(2), THREE, FOREVER);
	sim_end(sim, NODE(0) | NODE(1), SIM_WIPE, SECONDS);
	RUN(sim, 20 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), 0);
	ck_assert(agent_found(sim_get_agent(sim, 0)));
	RUN(sim, 20 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), NODE(0) | NODE(1));
	sim_heal(sim);
	RUN(sim, 30 * SECONDS);
	ck_assert(sim_has_logged(sim, "node2: a node of another cluster"));

	/* With empty folders they return to the first one, which has lost nothing. */
	sim_end(sim, NODE(0) | NODE(1), SIM_WIPE, SECONDS);

	uint64_t n_of_second = sim_get_counts(sim)->n_destroyed;

	sim_settle(sim);
	RUN(sim, 0);
	ck_assert_uint_eq(sim_get_counts(sim)->n_destroyed, n_of_second);
}
END_TEST

/* ---- cuts ---- */

START_TEST(two_nodes_that_are_cut_both_go_on_and_nobody_fails_over)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 2});

	sim_cut(sim, NODE(0), NODE(1), 15 * SECONDS);
	RUN(sim, 2 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), NODE(0) | NODE(1));
	RUN(sim, 10 * SECONDS);
	SETTLE(sim);
	ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 0);
}
END_TEST

START_TEST(one_of_two_nodes_restarts_alone_again_and_again)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 2});

	sim_end(sim, NODE(1), SIM_POWER, FOREVER);
	for (int i = 0; i < 3; i++) {
		sim_end(sim, NODE(0), SIM_POWER, SECONDS);
		RUN(sim, 2 * SECONDS);
		ck_assert_uint_eq(find_serving(sim), NODE(0));
	}
	sim_heal(sim);
	SETTLE(sim);
}
END_TEST

START_TEST(a_disk_of_two_nodes_is_replaced_and_its_journal_continues_from_the_other_copy)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 2});

	sim_end(sim, NODE(1), SIM_WIPE, SECONDS);
	sim_settle(sim);
	RUN(sim, 0);
	ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 1);
	ck_assert(sim_has_logged(sim,
	                         "journal of node1 are gone, and it continues from another one"));
}
END_TEST

START_TEST(two_nodes_fail_over_with_an_external_store)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 2, .is_external = true});

	sim_destroy(sim, NODE(0));
	SETTLE(sim);
	ck_assert_uint_eq(sim_get_map(sim)->n_members, 1);
}
END_TEST

START_TEST(four_nodes_split_two_and_two)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		for (unsigned other = 1; other < 4; other++) {
			g_autoptr(Sim) sim =
				start((SimConfig){.n_nodes = 4, .is_external = is_external});
			unsigned half = NODE(0) | NODE(other), serving;

			sim_cut(sim, half, ~half, FOREVER);
			RUN(sim, 15 * SECONDS);
			serving = find_serving(sim);
			ck_assert((serving & half) == half || (serving | half) == NODE(4) - 1);
			sim_heal(sim);
			SETTLE(sim);
		}
	}
}
END_TEST

START_TEST(a_minority_acknowledges_nothing_and_says_why_even_if_a_firewall_resets)
{
	for (int resets = 0; resets < 2; resets++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});

		(resets ? sim_reject : sim_cut)(sim, NODE(0), ~NODE(0), FOREVER);
		RUN(sim, 2 * SECONDS);
		ck_assert_int_eq(get_hold(sim, 0), HOLD_MAP);
		ck_assert_uint_eq(find_serving(sim), NODE(1) | NODE(2));
		ck_assert_int_eq(get_hold(sim, 0), HOLD_FENCED);
		ck_assert(sim_has_logged(sim, "node0: this node is fenced until it can change the "
		                              "cluster map: there is no majority without node"));
		RUN(sim, 30 * SECONDS);
		ck_assert_uint_eq(find_serving(sim), NODE(1) | NODE(2));
		sim_heal(sim);
		SETTLE(sim);
		ck_assert(sim_has_logged(sim, "node0: this node was taken for dead"));
	}
}
END_TEST

/* The two are a minority, and take the others for dead. A proposal of theirs waits for the disk. */
START_TEST(nobody_fails_over_if_two_of_five_nodes_meet_first_after_an_outage_of_all_links)
{
	for (unsigned i = 0; i < 4 * 8; i++) {
		g_autoptr(Sim) sim =
			start((SimConfig){.seed = i, .n_nodes = 5, .slow_sync_ms = 200});
		unsigned pair = NODE(0) | NODE(1 + i % 4);
		int64_t  outage_ms = 200 * SECONDS; /* so that no link survives */

		sim_cut(sim, pair, pair, outage_ms);
		sim_cut(sim, ALL_NODES, ~pair, outage_ms + 100 * (1 + i / 4));
		RUN(sim, outage_ms);
		sim_slow_disk(sim, pair, SECONDS);
		RUN(sim, 10 * SECONDS);
		SETTLE(sim);
		ck_assert_msg(sim_get_counts(sim)->n_failovers == 0, "run %u", i);
	}
}
END_TEST

START_TEST(a_node_is_cut_off_while_another_restarts)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = is_external});

		sim_cut(sim, NODE(0), ~NODE(0), FOREVER);
		sim_fail_store(sim, NODE(0), STORE_AWAY, FOREVER);
		sim_end(sim, NODE(1), SIM_KILL, 5 * SECONDS);
		RUN(sim, 20 * SECONDS);
		ck_assert_uint_eq(find_serving(sim), NODE(1) | NODE(2));
		sim_heal(sim);
		SETTLE(sim);
	}
}
END_TEST

START_TEST(a_link_that_is_broken_for_a_moment_causes_no_failover)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});

	sim_reject(sim, NODE(0), NODE(1), 3 * SECONDS);
	RUN(sim, 30 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), THREE);
	ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 0);
}
END_TEST

START_TEST(of_two_nodes_that_do_not_reach_each_other_one_gives_way)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});

	sim_reject(sim, NODE(0), NODE(1), FOREVER);
	RUN(sim, 60 * SECONDS);

	unsigned loser = (find_serving(sim) & NODE(0)) != 0 ? 1 : 0;

	ck_assert_uint_eq(find_serving(sim), THREE & ~NODE(loser));
	ck_assert_int_eq(get_hold(sim, loser), HOLD_CUT);
	ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 1);
	sim_heal(sim);
	SETTLE(sim);
	ck_assert_uint_eq(find_serving(sim), THREE);
}
END_TEST

/* Each new writer hopes for a replica on the one node that it hears, and keeps the last writer listed. */
START_TEST(nodes_that_take_each_other_for_dead_do_not_pass_a_journal_back_and_forth)
{
	for (unsigned i = 0; i < 24; i++) {
		unsigned n = 3 + i % 3;
		g_autoptr(Sim) sim =
			start((SimConfig){.seed = i, .n_nodes = n, .is_external = true});

		sim_cut_one_way(sim, ALL_NODES, ALL_NODES, (i / 3 % 4) * 2 * SECONDS);
		sim_cut_one_way(sim, ALL_NODES & ~NODE(0), ALL_NODES, FOREVER);
		RUN(sim, 15 * SECONDS);
		ck_assert_uint_le(sim_get_counts(sim)->n_failovers, 2 * n);
		sim_heal(sim);
		SETTLE(sim);
	}
}
END_TEST

START_TEST(parts_that_are_lost_for_a_moment_cost_no_snapshot)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});
	uint64_t n_snapshots = sim_get_counts(sim)->n_snapshots;

	for (int i = 0; i < 20; i++) {
		sim_cut(sim, THREE, THREE, 300);
		RUN(sim, 2 * SECONDS);
	}
	SETTLE(sim);
	ck_assert_uint_eq(sim_get_counts(sim)->n_snapshots, n_snapshots);
}
END_TEST

START_TEST(without_takeover_nobody_fails_over_and_nobody_waits)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .never_takes_over = true});

	sim_end(sim, NODE(0), SIM_KILL, 30 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), NODE(1) | NODE(2));
	SETTLE(sim);
	ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 0);
}
END_TEST

/* ---- founding and joining ---- */

START_TEST(a_pod_that_starts_while_dns_is_away_does_not_serve_alone)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});

	sim_lose_dns(sim, FOREVER);
	sim_cut(sim, NODE(3), THREE, FOREVER);
	sim_start(sim, NODE(3));
	RUN(sim, 30 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), THREE);
	ck_assert_int_eq(get_hold(sim, 3), HOLD_FOUNDING);
	ck_assert(
		sim_has_logged(sim, "node3: this node knows no cluster, and waits for the names"));
	sim_lose_dns(sim, 0);
	RUN(sim, SECONDS);
	ck_assert(sim_has_logged(sim, "node3: this node knows no cluster, and waits for an answer "
	                              "from its seeds node0 node1"));
	sim_heal(sim);
	SETTLE(sim);
}
END_TEST

START_TEST(a_cluster_of_one_joins_a_larger_one_with_its_journal)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});

	sim_cut(sim, NODE(3), THREE, FOREVER);
	sim_start(sim, NODE(3));
	ck_assert(agent_found(sim_get_agent(sim, 3)));
	ck_assert(!agent_found(sim_get_agent(sim, 0)));
	ck_assert_uint_eq(find_serving(sim), THREE | NODE(3));

	uint64_t journal = agent_get_journal(sim_get_agent(sim, 3));

	sim_heal(sim);
	SETTLE(sim);
	ck_assert_uint_eq(map_find_journal(sim_get_map(sim), journal)->in_sync.n, 2);
}
END_TEST

START_TEST(a_node_that_was_joining_a_lost_cluster_of_one_joins_a_larger_one)
{
	unsigned n_tried = 0;

	for (unsigned ms = 0; ms < 2000; ms += 25) {
		g_autoptr(Sim) sim = start((SimConfig){.seed = ms, .n_nodes = 3});

		sim_cut(sim, NODE(3) | NODE(4), THREE, FOREVER);
		sim_start(sim, NODE(3));
		ck_assert(agent_found(sim_get_agent(sim, 3)));
		RUN(sim, SECONDS);
		sim_slow_disk(sim, NODE(3), FOREVER);
		sim_start(sim, NODE(4));
		RUN(sim, ms);
		sim_destroy(sim, NODE(3));
		RUN(sim, SECONDS);
		if (sim_get_map(sim)->n_members > 1)
			continue;
		n_tried++;
		sim_heal(sim);
		sim_settle(sim);
		RUN(sim, 0);
	}
	ck_assert_uint_gt(n_tried, 0);
}
END_TEST

START_TEST(journals_from_before_the_map_become_journals_of_the_map)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = sim_new(&(SimConfig){
			.seed = unit_seed(), .n_replicas = 1, .is_external = is_external});

		for (unsigned i = 0; i < 3; i++) {
			sim_start_with_journal(sim, i);
			RUN(sim, 50);
			sim_end(sim, NODE(i), SIM_POWER, SECONDS);
		}
		SETTLE(sim);
	}
}
END_TEST

START_TEST(a_second_process_gets_a_name_only_when_the_first_one_is_dead)
{
	for (int is_external = 0; is_external < 2; is_external++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = is_external});
		uint64_t version = sim_get_map(sim)->version;

		sim_cut(sim, NODE(3), NODE(0), FOREVER);
		sim_start_twin(sim, 3, 0);
		RUN(sim, 30 * SECONDS);
		ck_assert_int_eq(get_hold(sim, 3), HOLD_NAME_IN_USE);
		ck_assert(sim_has_logged(sim, "another process is the member node0"));
		ck_assert_uint_eq(find_serving(sim), THREE);
		ck_assert_uint_eq(sim_get_map(sim)->version, version);
		sim_destroy(sim, NODE(0));
		SETTLE(sim);
	}
}
END_TEST

/* ---- the store, and the operator ---- */

START_TEST(while_the_store_is_away_clients_notice_nothing)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = true});

	sim_fail_store(sim, THREE, STORE_AWAY, FOREVER);
	RUN(sim, 60 * SECONDS);
	ck_assert_uint_eq(find_serving(sim), THREE);
	for (unsigned i = 0; i < 3; i++)
		ck_assert_int_eq(get_hold(sim, i), HOLD_NONE);
}
END_TEST

START_TEST(a_store_that_has_gone_back_is_reported_and_not_written)
{
	for (int is_empty = 0; is_empty < 2; is_empty++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = true});
		g_autoptr(Map) backup = map_ref(sim_get_map(sim));

		sim_start(sim, NODE(3));
		SETTLE(sim);

		g_autoptr(Map) latest = map_ref(sim_get_map(sim));

		sim_restore_store(sim, is_empty ? NULL : backup);
		RUN(sim, 5 * SECONDS);
		ck_assert(sim_has_logged(sim, "as after a restore from a backup"));
		sim_start(sim, NODE(4));
		ck_assert_uint_eq(find_serving(sim), THREE | NODE(3));
		ck_assert_ptr_eq(sim_get_map(sim), latest);
		sim_restore_store(sim, latest);
		SETTLE(sim);
	}
}
END_TEST

START_TEST(removing_a_dead_voter_needs_no_force)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});
	Agent *agent = sim_get_agent(sim, 0);

	ck_assert_int_eq(agent_remove(agent, "node2", true), AGENT_MEMBER_ANSWERS);
	ck_assert_int_eq(agent_remove(agent, "node7", true), AGENT_NO_SUCH_MEMBER);
	sim_destroy(sim, NODE(2));
	SETTLE(sim);
	ck_assert_uint_eq(count_voters(sim), 3);
	ck_assert_int_eq(agent_remove(agent, "node2", false), AGENT_REMOVING);
	SETTLE(sim);
	ck_assert_uint_eq(sim_get_map(sim)->n_members, 2);
}
END_TEST

START_TEST(a_journal_that_was_overruled_is_set_aside_when_its_node_returns)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 2});
	Agent *agent = sim_get_agent(sim, 0);

	sim_allow_overruling(sim);
	sim_end(sim, NODE(1), SIM_POWER, FOREVER);
	RUN(sim, 10 * SECONDS);
	ck_assert_int_eq(agent_remove(agent, "node1", false), AGENT_NO_MAJORITY);
	ck_assert_int_eq(agent_remove(agent, "node1", true), AGENT_REMOVING);
	sim_settle(sim);
	ck_assert_uint_eq(sim_get_map(sim)->n_members, 1);
	sim_heal(sim);
	sim_settle(sim);
	RUN(sim, 0);
	ck_assert_uint_eq(sim_get_counts(sim)->n_set_aside, 1);
}
END_TEST

UNIT_MAIN("life", the_autoscaler_goes_3_7_3_and_then_all_pods_are_replaced,
          ten_pods_are_lost_one_after_the_other_and_each_is_replaced,
          a_rolling_restart_causes_no_failover, stopping_all_nodes_moves_no_session_and_no_vote,
          a_node_with_a_disk_gives_nothing_to_nodes_without_one,
          a_killed_node_fails_over_in_two_seconds_and_a_silent_one_after_takeover_after,
          after_a_power_cut_two_of_three_machines_return,
          after_a_power_cut_the_nodes_start_30_seconds_apart,
          with_two_replicas_two_nodes_may_be_lost_at_once, a_whole_zone_may_be_lost,
          voters_without_disks_that_restart_together_find_their_map_again,
          a_node_that_knows_a_forgotten_map_keeps_its_journal,
          wiped_nodes_found_a_second_cluster_only_if_told_and_the_first_keeps_its_copies,
          two_nodes_that_are_cut_both_go_on_and_nobody_fails_over,
          one_of_two_nodes_restarts_alone_again_and_again,
          a_disk_of_two_nodes_is_replaced_and_its_journal_continues_from_the_other_copy,
          two_nodes_fail_over_with_an_external_store, four_nodes_split_two_and_two,
          a_minority_acknowledges_nothing_and_says_why_even_if_a_firewall_resets,
          nobody_fails_over_if_two_of_five_nodes_meet_first_after_an_outage_of_all_links,
          a_node_is_cut_off_while_another_restarts,
          a_link_that_is_broken_for_a_moment_causes_no_failover,
          of_two_nodes_that_do_not_reach_each_other_one_gives_way,
          nodes_that_take_each_other_for_dead_do_not_pass_a_journal_back_and_forth,
          parts_that_are_lost_for_a_moment_cost_no_snapshot,
          without_takeover_nobody_fails_over_and_nobody_waits,
          a_pod_that_starts_while_dns_is_away_does_not_serve_alone,
          a_cluster_of_one_joins_a_larger_one_with_its_journal,
          a_node_that_was_joining_a_lost_cluster_of_one_joins_a_larger_one,
          journals_from_before_the_map_become_journals_of_the_map,
          a_second_process_gets_a_name_only_when_the_first_one_is_dead,
          while_the_store_is_away_clients_notice_nothing,
          a_store_that_has_gone_back_is_reported_and_not_written,
          removing_a_dead_voter_needs_no_force,
          a_journal_that_was_overruled_is_set_aside_when_its_node_returns)

/* SPDX-License-Identifier: Apache-2.0 */
/* test-folders.c - disks that go back in time or are damaged, simulated */
#include "steps.h"

#define HAS_MORE "has more of the journal of"

START_TEST(a_folder_is_restored_from_a_backup)
{
	for (unsigned i = 0; i < 2 * 2 * 3; i++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = i % 2});
		unsigned node = i / 4;

		ck_assert(sim_back_up(sim, node));
		RUN(sim, 10 * SECONDS);
		if (i / 2 % 2 == 1)
			sim_end(sim, THREE, SIM_POWER, 2 * SECONDS);
		ck_assert(sim_go_back(sim, node, 100));
		SETTLE(sim);
		ck_assert(sim_has_logged(sim, HAS_MORE));
	}
}
END_TEST

START_TEST(an_old_replica_does_not_take_over_while_a_whole_one_answers)
{
	for (unsigned node = 1; node < 5; node++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 5, .n_replicas = 2});

		ck_assert(sim_back_up(sim, node));
		RUN(sim, 10 * SECONDS);
		sim_destroy(sim, NODE(0));
		ck_assert(sim_go_back(sim, node, 100));
		SETTLE(sim);
	}
}
END_TEST

START_TEST(a_restart_is_no_failover_if_the_disk_has_all_that_its_replica_has)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});

	for (unsigned i = 0; i < 9; i++) {
		sim_end(sim, NODE(i % 3), SIM_KILL, FOREVER);
		sim_start(sim, NODE(i % 3));
		RUN(sim, SIM_ACK_TIMEOUT_MS);
		ck_assert_int_eq(get_hold(sim, i % 3), HOLD_NONE);
		SETTLE(sim);
	}
	ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 0);
}
END_TEST

START_TEST(a_clone_starts_while_its_original_stands_still)
{
	for (unsigned i = 0; i < 2 * 3; i++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = i % 2});
		unsigned node = i / 2;

		ck_assert(sim_back_up(sim, node));
		RUN(sim, 10 * SECONDS);
		sim_freeze(sim, NODE(node), 3 * SECONDS);
		sim_start_clone(sim, 3, node);
		RUN(sim, 10 * SECONDS);
		ck_assert(sim_has_logged(sim, HAS_MORE));
		ck_assert_int_eq(get_hold(sim, node), HOLD_NAME_IN_USE);
		ck_assert_uint_eq(find_serving(sim), (THREE | NODE(3)) & ~NODE(node));
		sim_destroy(sim, NODE(3));
		SETTLE(sim);
	}
}
END_TEST

START_TEST(a_clone_of_a_member_that_answers_gets_no_journal_and_no_replica)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});
	SimCounts before = *sim_get_counts(sim);

	ck_assert(sim_back_up(sim, 0));
	sim_cut(sim, NODE(3), NODE(0), 10 * SECONDS);
	sim_start_clone(sim, 3, 0);
	RUN(sim, 20 * SECONDS);
	ck_assert_int_eq(get_hold(sim, 3), HOLD_NAME_IN_USE);
	ck_assert_uint_eq(find_serving(sim), THREE);
	ck_assert_uint_eq(sim_get_counts(sim)->n_maps, before.n_maps);
	ck_assert_uint_eq(sim_get_counts(sim)->n_snapshots, before.n_snapshots);
}
END_TEST

START_TEST(a_clone_of_one_of_two_nodes_does_not_write_beside_it)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 2});

	ck_assert(sim_back_up(sim, 0));
	sim_start_clone(sim, 2, 0);
	RUN(sim, 10 * SECONDS);
	ck_assert_int_eq(get_hold(sim, 2), HOLD_NAME_IN_USE);
	ck_assert_uint_eq(sim_count_acknowledged(sim, 2), 0);
}
END_TEST

static uint64_t
get_disk(const Sim *sim, unsigned node)
{
	return agent_get_disk(sim_get_agent(sim, node));
}

static unsigned
find_replica(const Sim *sim, unsigned node)
{
	const MapJournal *entry =
		map_find_journal(sim_get_map(sim), agent_get_journal(sim_get_agent(sim, node)));
	unsigned other = 0;

	while (other == node || !map_copies_has(&entry->in_sync, get_disk(sim, other)))
		other++;
	return other;
}

/* It returns at once, without what it has acknowledged in two seconds. */
static void
lose_the_last_units(Sim *sim, unsigned node)
{
	ck_assert(sim_back_up(sim, node));
	RUN(sim, 2 * SECONDS);
	sim_lag(sim, node, 100);
}

START_TEST(a_journal_does_not_come_back_from_a_replica_that_has_more_and_gives_way)
{
	for (unsigned seed = 0, n = 0; n < 4; seed++) {
		g_autoptr(Sim) sim =
			start((SimConfig){.seed = seed, .n_nodes = 3, .is_external = n % 2});
		unsigned replica = find_replica(sim, 0), third = 3 - replica;

		if (get_disk(sim, replica) < get_disk(sim, third))
			continue;
		n++;
		sim_reject(sim, NODE(replica), NODE(third), FOREVER);
		RUN(sim, 30 * SECONDS);
		ck_assert_int_eq(get_hold(sim, replica), HOLD_CUT);

		uint64_t journal = agent_get_journal(sim_get_agent(sim, 0));
		uint64_t n_failovers = sim_get_counts(sim)->n_failovers;

		lose_the_last_units(sim, 0);
		sim_clog(sim, NODE(replica), 2 * SECONDS); /* a large journal takes its time */
		RUN(sim, 60 * SECONDS);
		ck_assert(sim_has_logged(sim, HAS_MORE));
		ck_assert_uint_le(sim_get_counts(sim)->n_failovers - n_failovers, 2);
		ck_assert_ptr_null(map_find_journal(sim_get_map(sim), journal));
		sim_heal(sim);
		SETTLE(sim);
	}
}
END_TEST

START_TEST(a_replica_that_has_more_stops_or_restarts_while_it_gets_the_journal)
{
	for (unsigned i = 0; i < 2 * 8; i++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .disks_lag = true});
		unsigned replica = find_replica(sim, 0);

		lose_the_last_units(sim, 0);
		RUN(sim, i / 2 * 100);
		sim_end(sim, NODE(replica), i % 2 == 0 ? SIM_STOP : SIM_KILL, 2 * SECONDS);
		RUN(sim, 30 * SECONDS);
		SETTLE(sim);
	}
}
END_TEST

START_TEST(only_a_disk_that_lags_waits_for_a_killed_replica_and_only_for_takeover_after)
{
	for (unsigned i = 0; i < 3; i++) {
		bool lags = i > 0, returns = i == 2;
		g_autoptr(Sim) sim =
			start((SimConfig){.n_nodes = 3, .is_external = true, .disks_lag = lags});
		unsigned replica = find_replica(sim, 0);

		lose_the_last_units(sim, 0);
		sim_end(sim, NODE(replica), SIM_KILL, FOREVER);
		RUN(sim, SIM_TAKEOVER_AFTER_MS - SECONDS);
		ck_assert_int_eq(agent_get_journal(sim_get_agent(sim, 0)) == 0, lags);
		if (returns) {
			sim_start(sim, NODE(replica));
			SETTLE(sim);
		} else {
			RUN(sim, 2 * SECONDS + SIM_ACK_TIMEOUT_MS); /* it has listened first */
			ck_assert_uint_ne(agent_get_journal(sim_get_agent(sim, 0)), 0);
		}
	}
}
END_TEST

START_TEST(a_writer_waits_for_a_replica_that_has_more_and_cannot_join_and_says_so)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = true});
	unsigned replica = find_replica(sim, 0);

	lose_the_last_units(sim, 0);
	sim_fail_store(sim, NODE(replica), STORE_AWAY, FOREVER);
	sim_end(sim, NODE(replica), SIM_KILL, 0);
	RUN(sim, 30 * SECONDS);
	ck_assert_int_eq(get_hold(sim, 0), HOLD_REPLICA);

	g_autofree char *text = agent_get_hold_text(sim_get_agent(sim, 0));

	ck_assert_msg(strstr(text, "which has more of this node's journal") != NULL, "%s", text);
	ck_assert(sim_has_logged(sim, HAS_MORE));
	sim_heal(sim);
	SETTLE(sim);
}
END_TEST

START_TEST(a_failover_is_undone_if_the_only_disk_that_knows_of_it_goes_back)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});
	unsigned replica = find_replica(sim, 0);

	ck_assert(sim_back_up(sim, replica));
	sim_cut(sim, NODE(0), THREE, FOREVER);
	RUN(sim, 30 * SECONDS);
	ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 1);
	sim_destroy(sim, NODE(3 - replica));
	ck_assert(sim_go_back(sim, replica, 100));
	sim_heal(sim);
	sim_settle(sim);
	ck_assert_msg(sim_get_verdict(sim) == SIM_FORGOTTEN, "%s", sim_explain(sim));
}
END_TEST

START_TEST(a_successor_that_goes_back_confirms_nothing_to_the_deposed_writer)
{
	for (unsigned i = 0; i < 2; i++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 5, .is_external = i});
		unsigned replica = find_replica(sim, 0),
			 others = ALL_NODES & ~NODE(0) & ~NODE(replica);

		ck_assert(sim_back_up(sim, replica));
		sim_freeze(sim, NODE(0), 30 * SECONDS);
		sim_cut(sim, NODE(0), NODE(replica), 30 * SECONDS);
		sim_cut(sim, NODE(0), others, FOREVER);
		sim_fail_store(sim, NODE(0), STORE_AWAY, FOREVER);
		RUN(sim, 25 * SECONDS);
		ck_assert_uint_eq(sim_get_counts(sim)->n_failovers, 1);
		sim_cut(sim, NODE(replica), others, FOREVER);
		sim_fail_store(sim, NODE(replica), STORE_AWAY, FOREVER);
		ck_assert(sim_go_back(sim, replica, 100));
		RUN(sim, 30 * SECONDS);
		ck_assert_int_eq(get_hold(sim, 0), HOLD_FENCED);
		sim_heal(sim);
		SETTLE(sim);
	}
}
END_TEST

static unsigned
count_listed(const Sim *sim, unsigned node)
{
	const Agent *agent = sim_get_agent(sim, node);

	return agent_count_listed(agent, agent_get_journal(agent));
}

START_TEST(a_folder_from_a_moment_without_a_replica_does_not_go_on_alone)
{
	for (unsigned i = 0; i < 2; i++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = i});

		sim_clog(sim, NODE(0), 20 * SECONDS);
		for (int k = 0; k < 1900 && count_listed(sim, 0) > 1; k++)
			RUN(sim, 10);
		RUN(sim, 200);
		ck_assert_uint_eq(count_listed(sim, 0), 1);
		ck_assert(sim_back_up(sim, 0));
		sim_heal(sim);
		SETTLE(sim);
		sim_cut(sim, NODE(0), THREE, FOREVER);
		sim_fail_store(sim, NODE(0), STORE_AWAY, FOREVER);
		ck_assert(sim_go_back(sim, 0, 100));
		RUN(sim, 20 * SECONDS);
		sim_heal(sim);
		SETTLE(sim);
	}
}
END_TEST

START_TEST(a_writer_that_has_offered_its_journal_does_not_open_its_old_copy)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 2, .is_external = true});

	lose_the_last_units(sim, 0);
	for (int i = 0; i < 5000 && !sim_has_logged(sim, HAS_MORE); i++)
		RUN(sim, 1);
	ck_assert(sim_has_logged(sim, HAS_MORE));
	sim_fail_store(sim, ALL_NODES, STORE_MUTE, 30 * SECONDS);
	sim_cut(sim, NODE(0), NODE(1), 15 * SECONDS);
	RUN(sim, 30 * SECONDS);
	SETTLE(sim);
}
END_TEST

/* The replica answers while the writer does not know yet that the map has it as skipped. */
START_TEST(a_writer_that_has_proposed_to_skip_its_replica_reports_no_loss_if_that_answers)
{
	unsigned n_skipped = 0; /* in some runs the third node changes the map first */

	for (unsigned seed = 0; seed < 16; seed++) {
		g_autoptr(Sim) sim =
			start((SimConfig){.seed = seed, .n_nodes = 3, .is_external = true});
		unsigned replica = find_replica(sim, 0);

		sim_freeze(sim, NODE(replica), 2 * SIM_TAKEOVER_AFTER_MS);
		sim_cut(sim, NODE(0), NODE(replica), 2 * SIM_TAKEOVER_AFTER_MS);
		sim_end(sim, NODE(0), SIM_KILL, 0);
		RUN(sim, SIM_TAKEOVER_AFTER_MS / 2);
		sim_fail_store(sim, THREE, STORE_MUTE, 3 * SIM_TAKEOVER_AFTER_MS);
		RUN(sim, SIM_TAKEOVER_AFTER_MS + SECONDS);
		n_skipped += sim_get_map(sim)->n_skipped;
		RUN(sim, 30 * SECONDS);
		SETTLE(sim);
		ck_assert_uint_eq(sim_get_counts(sim)->n_alarms, 0);
	}
	ck_assert_uint_gt(n_skipped, 0);
}
END_TEST

START_TEST(a_writer_whose_replica_answers_late_does_not_wait_for_the_store)
{
	g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3, .is_external = true});
	unsigned replica = find_replica(sim, 0);

	sim_freeze(sim, NODE(replica), 2 * SIM_TAKEOVER_AFTER_MS);
	sim_cut(sim, NODE(0), NODE(replica), 2 * SIM_TAKEOVER_AFTER_MS);
	sim_end(sim, NODE(0), SIM_KILL, 0);
	RUN(sim, SIM_TAKEOVER_AFTER_MS / 2);
	sim_fail_store(sim, THREE, STORE_AWAY, FOREVER);
	RUN(sim, 3 * SIM_TAKEOVER_AFTER_MS);
	ck_assert_uint_ne(agent_get_journal(sim_get_agent(sim, 0)), 0);
	sim_heal(sim);
	SETTLE(sim);
}
END_TEST

START_TEST(a_damaged_replica_waits_for_its_writer_or_for_the_operator)
{
	for (unsigned i = 0; i < 2 * 2; i++) {
		bool returns = i / 2 == 0;
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3 - i % 2, .is_external = i % 2});
		unsigned replica = find_replica(sim, 0);
		uint64_t journal = agent_get_journal(sim_get_agent(sim, 0));

		sim_flip_bit(sim, replica, journal);
		sim_end(sim, NODE(0), SIM_KILL, FOREVER);
		RUN(sim, 60 * SECONDS);
		ck_assert_uint_eq(map_find_journal(sim_get_map(sim), journal)->in_sync.n, 2);
		if (returns) {
			sim_start(sim, NODE(0));
		} else {
			agent_remove(sim_get_agent(sim, 1), sim_get_name(sim, 0), true);
			sim_destroy(sim, NODE(0));
		}
		SETTLE(sim);
		ck_assert_uint_eq(sim_get_counts(sim)->n_salvaged, !returns);
	}
}
END_TEST

START_TEST(a_damaged_replica_gives_way_to_the_second_one)
{
	for (unsigned node = 1; node < 4; node++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 4, .n_replicas = 2});

		sim_flip_bit(sim, node, agent_get_journal(sim_get_agent(sim, 0)));
		sim_destroy(sim, NODE(0));
		SETTLE(sim);
		ck_assert_uint_eq(sim_get_counts(sim)->n_salvaged, 0);
	}
}
END_TEST

START_TEST(a_whole_copy_is_used_or_set_aside_and_reported_however_late_it_comes)
{
	unsigned n_losses = 0, n_runs = 2 * 30;

	for (unsigned i = 0; i < n_runs; i++) {
		g_autoptr(Sim) sim = start((SimConfig){.n_nodes = 3});
		const SimCounts *counts = sim_get_counts(sim);
		uint64_t         journal = agent_get_journal(sim_get_agent(sim, 0));
		unsigned         replica = find_replica(sim, 0), late = i % 2 == 0 ? replica : 0;

		RUN(sim, 10 * SECONDS);
		sim_end(sim, NODE(late), SIM_POWER, 3 * SECONDS + 15 * (i / 2) * (i / 2));
		sim_end(sim, THREE, SIM_POWER, 100);
		sim_cut_file(sim, replica - late, journal, 100);
		RUN(sim, 20 * SECONDS);
		sim_settle(sim);
		RUN(sim, 0);
		ck_assert_uint_eq(counts->n_alarms, 3 * counts->n_unasked);
		ck_assert_uint_ge(counts->n_longer, counts->n_unasked);
		n_losses += counts->n_unasked > 0;
	}
	ck_assert(n_losses > 0 && n_losses < n_runs);
}
END_TEST

UNIT_MAIN("folders", a_damaged_replica_waits_for_its_writer_or_for_the_operator,
          a_damaged_replica_gives_way_to_the_second_one,
          a_whole_copy_is_used_or_set_aside_and_reported_however_late_it_comes,
          a_folder_is_restored_from_a_backup,
          an_old_replica_does_not_take_over_while_a_whole_one_answers,
          a_restart_is_no_failover_if_the_disk_has_all_that_its_replica_has,
          a_clone_starts_while_its_original_stands_still,
          a_clone_of_a_member_that_answers_gets_no_journal_and_no_replica,
          a_clone_of_one_of_two_nodes_does_not_write_beside_it,
          a_journal_does_not_come_back_from_a_replica_that_has_more_and_gives_way,
          a_replica_that_has_more_stops_or_restarts_while_it_gets_the_journal,
          only_a_disk_that_lags_waits_for_a_killed_replica_and_only_for_takeover_after,
          a_writer_waits_for_a_replica_that_has_more_and_cannot_join_and_says_so,
          a_successor_that_goes_back_confirms_nothing_to_the_deposed_writer,
          a_folder_from_a_moment_without_a_replica_does_not_go_on_alone,
          a_writer_that_has_offered_its_journal_does_not_open_its_old_copy,
          a_writer_that_has_proposed_to_skip_its_replica_reports_no_loss_if_that_answers,
          a_writer_whose_replica_answers_late_does_not_wait_for_the_store,
          a_failover_is_undone_if_the_only_disk_that_knows_of_it_goes_back)

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-moves_restart.c - a session moves between journals of the map, while nodes crash and join
 *
 * At the end all moves must be over, and the session must have each acknowledged message once, and those of
 * each worker in their order unless its own node has crashed. Sessions that were merged must have each at least once.
 *
 * tests/sim/moves.py checks that with whole brokers. tests/sim/README.md lists the races that need this test.
 */
#include "crashing.h"
#include "migration/move.h"
#include "unit.h"

static void
play(Chances chances, unsigned n)
{
	chances.publish = 60;
	chances.move = 60;
	chances.n_sessions = MAX(chances.n_sessions, 1);
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(n); seed != end; seed++) {
		g_autofree char *fault = crashing_play(seed, &chances);

		ck_assert_msg(fault == NULL, "seed %u: %s", seed, fault);
	}
}

START_TEST(messages_of_a_node_that_joins_come_once)
{
	play((Chances){.join = 2}, 1000);
}
END_TEST

START_TEST(so_do_messages_of_nodes_that_crash)
{
	play((Chances){.crash = 8}, 400);
}
END_TEST

START_TEST(also_if_they_return_with_more_or_fewer_workers)
{
	play((Chances){.crash = 8, .changes_workers = true, .join = 3}, 400);
}
END_TEST

START_TEST(moves_wait_for_an_absent_journal_and_end_when_it_has_retired)
{
	play((Chances){.retire = 5}, 100);
}
END_TEST

START_TEST(sessions_that_are_merged_lose_nothing)
{
	play((Chances){.n_sessions = 3, .join = 3}, 200);
}
END_TEST

START_TEST(their_moves_end_although_nodes_crash)
{
	play((Chances){.n_sessions = 3, .crash = 8, .changes_workers = true}, 400);
}
END_TEST

START_TEST(a_clean_start_is_answered_when_the_session_cannot_come_back_or_says_that_it_can)
{
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(100); seed != end; seed++) {
		g_autofree char *fault = crashing_play_clean_start(seed, seed % 4 == 3);

		ck_assert_msg(fault == NULL, "seed %u: %s", seed, fault);
	}
}
END_TEST

static void
ignore(void *data)
{
	(void) data;
}

static void
count_free(void *n_frees)
{
	++*(unsigned *) n_frees;
}

/* A session at a worker other than control is asked to leave, and the broker stops. */
static void
stop_while_leaving(const VmqMoveOps *former_move, VmqLeaveResult expected)
{
	static const MoveEvents events = {
		.on_left = ignore, .on_waiting = ignore, .on_ended = ignore};
	unsigned n_frees = 0;
	Move    *move = move_new(&events, NULL, "node1", "node2", 30000);

	brokers[0] = (Broker){.n_workers = 2,
	                      .sinks = g_ptr_array_new(),
	                      .timers = g_ptr_array_new_with_free_func(g_free)};
	g_ptr_array_set_size(brokers[0].sinks, N_NODES);
	journal_init(&brokers[0].journal);
	host_run_on(&brokers[0], 1);
	sessions_add(1)->move = former_move;

	move->client_id = g_strdup(CLIENT);
	move->name = g_strdup("move");
	move->load = g_atomic_rc_box_new0(SpoolLoad);
	move->load->n_here = expected == VMQ_LEAVE_FULL ? G_MAXINT / 2 : 0;
	move->loans = &n_frees;
	move->free_loans = count_free;
	move_leave(move);
	ck_assert_int_eq(move->result, expected);

	move_stop(move);
	sessions_stop();
	host_drop_all();
	ck_assert_uint_eq(n_frees, 1);
	journal_crash(0);
	journal_clear(&here->journal);
	g_ptr_array_unref(here->sinks);
	g_ptr_array_unref(here->timers);
}

/* Both the session and the report that it has left know the move. */
START_TEST(a_move_is_freed_once_if_the_broker_stops_when_the_session_has_just_left)
{
	stop_while_leaving(NULL, VMQ_LEAVE_DONE);
}
END_TEST

/* Only its timer knows the move. */
START_TEST(a_move_that_waits_is_freed_if_the_broker_stops)
{
	static const VmqMoveOps arriving = {.on_end = ignore};

	stop_while_leaving(&arriving, VMQ_LEAVE_ARRIVING);
	stop_while_leaving(NULL, VMQ_LEAVE_FULL);
}
END_TEST

UNIT_MAIN("moves_restart", a_move_is_freed_once_if_the_broker_stops_when_the_session_has_just_left,
          a_move_that_waits_is_freed_if_the_broker_stops, messages_of_a_node_that_joins_come_once,
          so_do_messages_of_nodes_that_crash, also_if_they_return_with_more_or_fewer_workers,
          moves_wait_for_an_absent_journal_and_end_when_it_has_retired,
          sessions_that_are_merged_lose_nothing, their_moves_end_although_nodes_crash,
          a_clean_start_is_answered_when_the_session_cannot_come_back_or_says_that_it_can)

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-moves.c - clients that roam between nodes, with the real code for claims and moves
 *
 * A node has workers that exchange mail, links to the other nodes, and sessions that only have a queue.
 * The test takes one event after the other at random. Links break, and frames that are not kept for the
 * peer get lost. At the end each client must have got each message once, and those of each worker in
 * their order; and it must always have found its session.
 */
#include "migration/move.h"
#include "moving.h"
#include "unit.h"

#define MAX_STEPS 1000000

static const Chances calm = {.connect = 10, .publish = 20};
static const Chances hasty = {.connect = 60, .publish = 20};
static const Chances broken_links = {.connect = 10, .publish = 20, .cut = 5};
static const Chances everything = {.connect = 40, .publish = 20, .cut = 10, .hand_over = 20};
static const Chances retiring = {.connect = 10, .publish = 20, .cut = 5, .retire = 10};

static bool has_map;

static void
roam(guint32 seed, const Chances *chances, bool has_slow_links)
{
	moving_begin(seed, has_slow_links, has_map);
	if (chances->retire > 0)
		moving_add_absent();
	for (unsigned n = 200u << moving_roll(5); n > 0; n--)
		moving_act(chances);
	moving_heal();
	for (unsigned n = 0; moving_step(); n++)
		ck_assert_msg(n < MAX_STEPS, "seed %u: no end", seed);

	g_autofree char *fault = moving_find_fault();

	ck_assert_msg(fault == NULL, "seed %u: %s", seed, fault);
	moving_end();
}

START_TEST(a_client_that_roams_gets_each_message_once_and_in_order)
{
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(500); seed != end; seed++)
		roam(seed, &calm, false);
}
END_TEST

START_TEST(a_client_that_moves_on_at_once_finds_its_session)
{
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(500); seed != end; seed++)
		roam(seed, &hasty, false);
}
END_TEST

START_TEST(nothing_is_lost_when_links_break)
{
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(500); seed != end; seed++)
		roam(seed, &broken_links, false);
}
END_TEST

START_TEST(nor_when_both_happen)
{
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(500); seed != end; seed++)
		roam(seed, &everything, false);
}
END_TEST

START_TEST(nor_when_links_are_slow)
{
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(500); seed != end; seed++)
		roam(seed, &everything, true);
}
END_TEST

/* Sessions that leave together share their marks, and no peer is given up. */
START_TEST(nor_between_journals_of_a_map)
{
	has_map = true;
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(200); seed != end; seed++)
		roam(seed, seed % 3 == 0 ? &hasty : &everything, seed % 2 == 0);
	has_map = false;
}
END_TEST

START_TEST(nor_when_a_client_returns_without_asking_anybody)
{
	has_map = true;
	n_tacit = 0;
	for (guint32 seed = unit_seed(), end = seed + MAX(unit_rounds(300), 30); seed != end;
	     seed++)
		roam(seed, seed % 2 == 0 ? &calm : &broken_links, false);
	ck_assert_uint_gt(n_tacit, 0);
	has_map = false;
}
END_TEST

START_TEST(moves_wait_for_an_absent_journal_and_end_when_it_has_retired)
{
	has_map = true;
	for (guint32 seed = unit_seed(), end = seed + unit_rounds(30); seed != end; seed++)
		roam(seed, &retiring, seed % 2 == 0);
	has_map = false;
}
END_TEST

/* Seeds that have once found a fault. */
START_TEST(answers_that_were_lost_with_a_link_are_not_taken_for_given)
{
	roam(7000128, &broken_links, false);
	roam(10000183, &everything, false);
	roam(1183, &broken_links, false);
}
END_TEST

static void
ignore(void *data)
{
	(void) data;
}

static const VmqMoveOps arriving = {.on_end = ignore};

/* A session at a worker other than control is asked to leave, and the broker stops. */
static VmqLeaveResult
stop_while_leaving(const VmqMoveOps *former_move, bool is_full)
{
	static const MoveEvents events = {
		.on_left = ignore, .on_waiting = ignore, .on_ended = ignore};
	Move          *move = move_new(&events, NULL, "node1", "node2", CLAIM_TIMEOUT_MS);
	VmqLeaveResult result;

	here = &brokers[0];
	host_begin(here);
	move->load = g_atomic_rc_box_new0(SpoolLoad);
	move->load->n_here = is_full ? G_MAXINT / 2 : 0;
	move->client_id = g_strdup("c1");
	worker_now = vmq_client_worker(move->client_id);
	ck_assert_uint_ne(worker_now, 0);
	host_add_session(1)->move = former_move;
	move_leave(move);
	result = move->result;
	move_stop(move);
	host_stop();
	host_end(here);
	return result;
}

/* Both the session and the report that it has left know the move. */
START_TEST(a_move_is_freed_once_if_the_broker_stops_when_the_session_has_just_left)
{
	ck_assert_int_eq(stop_while_leaving(NULL, false), VMQ_LEAVE_DONE);
}
END_TEST

/* Only its timer knows the move. The address sanitizer finds out whether it is freed. */
START_TEST(a_move_that_waits_is_freed_if_the_broker_stops)
{
	ck_assert_int_eq(stop_while_leaving(&arriving, false), VMQ_LEAVE_ARRIVING);
	ck_assert_int_eq(stop_while_leaving(NULL, true), VMQ_LEAVE_FULL);
}
END_TEST

UNIT_MAIN("moves", a_move_is_freed_once_if_the_broker_stops_when_the_session_has_just_left,
          a_move_that_waits_is_freed_if_the_broker_stops,
          a_client_that_roams_gets_each_message_once_and_in_order,
          a_client_that_moves_on_at_once_finds_its_session, nothing_is_lost_when_links_break,
          nor_when_both_happen, nor_when_links_are_slow, nor_between_journals_of_a_map,
          nor_when_a_client_returns_without_asking_anybody,
          moves_wait_for_an_absent_journal_and_end_when_it_has_retired,
          answers_that_were_lost_with_a_link_are_not_taken_for_given)

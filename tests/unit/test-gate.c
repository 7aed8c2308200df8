/* SPDX-License-Identifier: Apache-2.0 */
#include "core/flow/gate.h"
#include "core/flow/gate_queue.h"
#include "core_fixture.h"
#include "fake/clock.h"
#include "unit.h"

#define N       100
#define PICTURE 200000
#define REPORT  8000

/* ---- the order ---- */

static GateQueue queue;
static GateEntry entries[N + 1], *const last = &entries[N];

static void
queue_crowd(void)
{
	for (unsigned i = 0; i <= N; i++)
		if (entries[i].place != NULL)
			gate_queue_remove(&queue, &entries[i], 0);
	memset(entries, 0, sizeof(entries));
	for (unsigned i = 0; i < N; i++)
		gate_queue_add(&queue, &entries[i], PICTURE);
}

/* Whoever is served has another message at once. */
static GateEntry *
serve(void)
{
	GateEntry *entry = gate_queue_peek(&queue, UINT32_MAX);

	gate_queue_remove(&queue, entry, entry->size);
	gate_queue_add(&queue, entry, entry->size);
	return entry;
}

START_TEST(a_crowd_takes_turns_and_a_newcomer_goes_first)
{
	queue_crowd();
	for (unsigned i = 0; i < 20 * N + N / 2; i++)
		ck_assert_ptr_eq(serve(), &entries[i % N]);
	gate_queue_add(&queue, last, PICTURE);
	ck_assert_ptr_eq(serve(), last);
	ck_assert_ptr_ne(serve(), last);
}
END_TEST

START_TEST(small_messages_get_as_many_bytes_as_a_crowd_of_large_ones)
{
	unsigned n_pictures = 0, n_reports = 0;

	queue_crowd();
	for (unsigned i = 0; i < N; i++)
		serve();
	gate_queue_add(&queue, last, REPORT);
	while (n_pictures < N)
		++*(serve() == last ? &n_reports : &n_pictures);
	ck_assert_uint_ge(n_reports, N * PICTURE / REPORT);
	ck_assert_uint_le(n_reports, (N + 2) * PICTURE / REPORT);
}
END_TEST

START_TEST(newcomers_cannot_keep_a_busy_client_waiting_for_ever)
{
	queue_crowd();
	for (unsigned i = 0; i < N; i++)
		serve();

	GateEntry *next = last;

	for (unsigned i = 0; next == last; i++) {
		ck_assert_uint_lt(i, 10 * N);
		*last = (GateEntry){0};
		gate_queue_add(&queue, last, PICTURE);
		next = gate_queue_peek(&queue, UINT32_MAX);
		gate_queue_remove(&queue, next, PICTURE);
	}
}
END_TEST

/* ---- the gate ---- */

#define AMPLE (INT64_C(1) << 30)

static GateStage   stage;
static GateTicket *tickets[N];
static bool        is_called[N];

static VmqAddr
addr(unsigned i)
{
	return (VmqAddr){.generation = 1, .slot = i};
}

static void
on_turn(void *flag)
{
	*(bool *) flag = true;
}

static void
setup(void)
{
	fixture_start(1);
	stage = (GateStage){0};
	for (unsigned i = 0; i < N; i++) {
		is_called[i] = false;
		tickets[i] = gate_ticket_new(addr(i), on_turn, &is_called[i]);
	}
	gate_set_room(&stage, AMPLE, 0);
}

static void
teardown(void)
{
	for (unsigned i = 0; i < N; i++)
		gate_ticket_free(tickets[i]);
	turn_once();
	gate_remove_stage(&stage);
	fixture_stop();
}

static void
pass(int64_t ms)
{
	turn_once();
	fake_clock_advance(ms);
	turn_once();
}

static unsigned
count_called(void)
{
	unsigned n = 0;

	for (unsigned i = 0; i < N; i++)
		n += is_called[i];
	return n;
}

/* What passes fills the stage. */
static void
on_turn_fill(void *flag)
{
	on_turn(flag);
	gate_set_room(&stage, AMPLE, stage.feeders_room - PICTURE);
}

START_TEST(only_as_many_pass_as_there_is_room_for)
{
	setup();
	for (unsigned i = 0; i < N; i++) {
		gate_ticket_free(tickets[i]);
		tickets[i] = gate_ticket_new(addr(i), on_turn_fill, &is_called[i]);
		ck_assert(!gate_ask(tickets[i], PICTURE, true));
	}
	pass(100);
	ck_assert_uint_eq(count_called(), 0);
	g_clear_pointer(&tickets[0], gate_ticket_free);
	gate_set_room(&stage, AMPLE, (int64_t) PICTURE * 3);
	pass(100);
	pass(100);
	ck_assert_uint_eq(count_called(), 3);
	ck_assert(gate_ask(tickets[3], PICTURE, true));
	ck_assert(!gate_ask(tickets[4], PICTURE, true));
	teardown();
}
END_TEST

START_TEST(clients_that_do_not_send_their_packets_lose_only_their_turn)
{
	setup();
	for (unsigned i = 0; i < N; i++)
		ck_assert(!gate_ask(tickets[i], PICTURE, i == N - 1));
	gate_set_room(&stage, AMPLE, 1);
	pass(5);
	ck_assert_uint_lt(count_called(), N / 5);
	for (unsigned i = 0; i < 10; i++)
		pass(20);
	ck_assert(gate_ask(tickets[N - 1], PICTURE, true));
	gate_set_room(&stage, AMPLE, 0);
	ck_assert(gate_ask(tickets[0], PICTURE, false));
	ck_assert(!gate_ask(tickets[0], PICTURE, true));
	teardown();
}
END_TEST

START_TEST(a_few_reports_trickle_through_a_closed_gate)
{
	setup();
	for (unsigned i = 0; i < N; i++)
		ck_assert(!gate_ask(tickets[i], i == 0 ? PICTURE : REPORT, true));
	pass(5);
	ck_assert(!is_called[0]);
	ck_assert_uint_eq(count_called(), 8);
	pass(500);
	ck_assert_uint_eq(count_called(), 12);
	teardown();
}
END_TEST

START_TEST(a_stream_does_not_wait_for_a_stage_that_it_does_not_feed)
{
	setup();
	gate_set_room(&stage, AMPLE, AMPLE);
	for (unsigned i = 0; i < 4; i++) {
		ck_assert(gate_ask(tickets[i], PICTURE, true));
		gate_finish(tickets[i], true);
	}
	gate_note_feeder(&stage, addr(0));
	gate_set_room(&stage, AMPLE, 0);
	ck_assert(!gate_ask(tickets[0], PICTURE, true));
	ck_assert(gate_ask(tickets[1], PICTURE, true));
	gate_set_room(&stage, 0, 0);
	ck_assert(!gate_ask(tickets[2], PICTURE, true));
	pass(1000);
	gate_set_room(&stage, AMPLE, 0);
	ck_assert(!gate_ask(tickets[3], PICTURE, true));
	teardown();
}
END_TEST

UNIT_MAIN("gate", a_crowd_takes_turns_and_a_newcomer_goes_first,
          small_messages_get_as_many_bytes_as_a_crowd_of_large_ones,
          newcomers_cannot_keep_a_busy_client_waiting_for_ever,
          only_as_many_pass_as_there_is_room_for,
          clients_that_do_not_send_their_packets_lose_only_their_turn,
          a_few_reports_trickle_through_a_closed_gate,
          a_stream_does_not_wait_for_a_stage_that_it_does_not_feed)

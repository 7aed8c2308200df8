/* SPDX-License-Identifier: Apache-2.0 */
/* The plan of an export, with a simulated target and clock. */
#include "unit.h"

#include "plan.h"

#define MOST      3000
#define WINDOW    600
#define MINUTE_MS INT64_C(60000)

typedef enum { KIND_DATABASE, KIND_WEBHOOK, KIND_ARRAYS, N_KINDS } Kind;

typedef struct {
	Batch  *batch;
	int64_t end_ms;
} Call;

static struct {
	Driver     driver;
	Settings   settings;
	Plan      *plan;
	Item      *items[MOST];
	SendResult answers[MOST], outage; /* for each message, and for all */
	uint8_t    keys[MOST];
	unsigned   next_of_key[256];
	Call       calls[8];
	int64_t    now_ms, slow_ms; /* the answer to message 0 takes so much longer */
	unsigned   n, n_added, n_taken, n_dead, n_late, n_batches, most_at_once;
	double     flakiness;
} sim;

static bool
never_called(G_GNUC_UNUSED void **state, G_GNUC_UNUSED Batch *batch)
{
	g_assert_not_reached();
}

static Plan *
make_plan(bool is_halted)
{
	TargetState *target_state = target_state_new(1, sim.settings.max_refusals, is_halted);
	Plan        *plan = plan_new(&sim.settings, target_state, 0);

	target_state_unref(target_state);
	return plan;
}

static void
setup(Kind kind, unsigned n, unsigned n_keys, unsigned seed)
{
	memset(&sim, 0, sizeof(sim));
	g_random_set_seed(seed);
	sim.driver.start = kind != KIND_DATABASE ? never_called : NULL;
	sim.settings = (Settings){.driver = &sim.driver,
	                          .n_threads = 1,
	                          .batch_size = WINDOW / 3,
	                          .n_connections = G_N_ELEMENTS(sim.calls),
	                          .max_refusals = 100,
	                          .retry_for_ms = kind != KIND_DATABASE ? 30000 : 0,
	                          .sends_arrays = kind == KIND_ARRAYS};
	sim.plan = make_plan(false);
	sim.now_ms = 1;
	sim.n = n;
	sim.most_at_once = MOST;
	for (unsigned i = 0; i < n; i++) {
		sim.keys[i] = (uint8_t) (i % n_keys);
		sim.items[i] = g_new(Item, 1);
		*sim.items[i] = (Item){.packet_id = (uint16_t) i, .topic = {&sim.keys[i], 1}};
	}
}

static void
answer(Batch *batch)
{
	batch->result = g_random_double() < sim.flakiness ? SEND_FAILED : sim.outage;
	for (unsigned i = 0; i < batch->n; i++)
		batch->result = MAX(batch->result, sim.answers[batch->items[i]->packet_id]);
	if (batch->n > sim.most_at_once) {
		batch->result = SEND_FAILED;
		batch->attempt.was_too_much = true;
	}
	for (unsigned i = 0; i < batch->n && batch->result == SEND_TAKEN; i++) {
		unsigned number = batch->items[i]->packet_id;

		ck_assert(batch->items[i]->fate == FATE_OPEN);
		batch->items[i]->fate = FATE_TAKEN;
		sim.n_late += number < sim.next_of_key[sim.keys[number]];
		sim.next_of_key[sim.keys[number]] = number + 1;
		sim.n_taken++;
	}
	if (plan_end(sim.plan, batch, sim.now_ms) == OUTCOME_GIVES_UP) {
		item_refuse(batch->items[0], "no");
		sim.n_dead++;
	}
	sim.n_batches++;
	batch_free(batch);
}

/* All messages have arrived at the time 0. */
static void
run_for(int64_t ms)
{
	for (int64_t end_ms = sim.now_ms + ms, next_ms; sim.now_ms < end_ms; sim.now_ms = next_ms) {
		next_ms = end_ms;
		for (Call *call = sim.calls; call < sim.calls + G_N_ELEMENTS(sim.calls); call++) {
			if (call->batch != NULL && call->end_ms <= sim.now_ms)
				answer(g_steal_pointer(&call->batch));
			while (sim.n_added < MIN(sim.n, sim.n_taken + sim.n_dead + WINDOW))
				plan_add(sim.plan, sim.items[sim.n_added++], sim.now_ms,
				         sim.now_ms);
			if (call->batch == NULL) {
				call->batch = plan_begin(sim.plan, sim.now_ms);
				call->end_ms = sim.now_ms + g_random_int_range(1, 10);
				if (call->batch != NULL && call->batch->n > 0 &&
				    call->batch->items[0] == sim.items[0])
					call->end_ms += sim.slow_ms;
			}
			if (call->batch != NULL)
				next_ms = MIN(next_ms, call->end_ms);
		}
		next_ms = CLAMP(plan_get_due_ms(sim.plan), sim.now_ms, next_ms);
	}
}

static void
finish(int64_t ms, unsigned n_dead)
{
	g_autoptr(GPtrArray) rest = g_ptr_array_new();

	sim.outage = SEND_TAKEN;
	run_for(ms);
	ck_assert_uint_eq(sim.n_dead, n_dead);
	ck_assert_uint_eq(sim.n_taken, sim.n - n_dead);
	ck_assert(plan_get_target(sim.plan) == TARGET_WORKS);
	plan_free(sim.plan, rest);
	ck_assert_uint_eq(rest->len, 0);
	for (unsigned i = 0; i < sim.n; i++)
		item_free(sim.items[i]);
}

START_TEST(a_target_that_refuses_all_costs_max_refusals_and_few_requests)
{
	for (unsigned i = 0; i < 2 * N_KINDS; i++) {
		setup(i % N_KINDS, MOST, i < N_KINDS ? 1 : 200, i);
		sim.outage = SEND_REFUSED;
		run_for(60 * MINUTE_MS);
		ck_assert(plan_get_target(sim.plan) == TARGET_REFUSES);
		ck_assert_uint_lt(sim.n_batches, i < N_KINDS ? 3000 : 60000);
		finish(MINUTE_MS, 100);
	}
}
END_TEST

START_TEST(a_long_outage_makes_no_dead_letter)
{
	for (unsigned i = 0; i < 4 * N_KINDS; i++) {
		setup(i % N_KINDS, MOST, i < 2 * N_KINDS ? 1 : 200, i);
		run_for(30);
		sim.outage = i % 2 ? SEND_UNCLEAR : SEND_FAILED;
		run_for(60 * MINUTE_MS);
		ck_assert(plan_get_target(sim.plan) == TARGET_FAILS);
		finish(MINUTE_MS, 0);
		ck_assert_uint_le(sim.n_late, i % 2 ? sim.settings.n_connections : 0);
	}
}
END_TEST

START_TEST(a_run_of_bad_messages_within_the_window_is_passed)
{
	for (unsigned i = 0; i < 2 * N_KINDS; i++) {
		setup(i % N_KINDS, 1000, 1, i);
		for (unsigned k = 10; k < 400; k++)
			sim.answers[k] = i % 2 ? SEND_UNCLEAR : SEND_REFUSED;
		finish(i % 2 ? 5 * MINUTE_MS : MINUTE_MS / 2, 390);
		ck_assert_uint_eq(sim.n_late, 0);
	}
}
END_TEST

START_TEST(a_key_that_fails_for_a_while_keeps_its_messages_and_stops_no_other)
{
	setup(KIND_WEBHOOK, 1000, 10, 1);
	for (unsigned i = 0; i < sim.n; i += 10)
		sim.answers[i] = SEND_UNCLEAR;
	run_for(2000);
	ck_assert_uint_eq(sim.n_taken, 900);
	run_for(25000);
	ck_assert(plan_get_target(sim.plan) == TARGET_FAILS);
	memset(sim.answers, 0, sizeof(sim.answers));
	finish(MINUTE_MS, 0);
	ck_assert_uint_eq(sim.n_late, 0);
}
END_TEST

START_TEST(keys_that_always_fail_do_not_fill_the_window_for_good)
{
	for (unsigned i = 0; i < 4 * N_KINDS; i++) {
		unsigned n_keys = i < 2 * N_KINDS ? 2 : 10, n_bad = 0;

		setup(i % N_KINDS, MOST, n_keys, i);
		for (unsigned k = 0; k < MOST - 100; k++) {
			if (k % n_keys != 0)
				sim.answers[k] = i % 2 ? SEND_UNCLEAR : SEND_REFUSED;
			n_bad += k % n_keys != 0;
		}
		finish(2 * MINUTE_MS, n_bad);
	}
}
END_TEST

START_TEST(scattered_unclear_errors_do_not_each_cost_pauses)
{
	setup(KIND_DATABASE, MOST, 1, 1);
	for (unsigned i = 0; i < MOST; i += 20)
		sim.answers[i] = SEND_UNCLEAR;
	finish(20000, MOST / 20);
}
END_TEST

START_TEST(a_long_run_of_refusals_of_one_client_stops_no_other)
{
	for (Kind kind = 0; kind < N_KINDS; kind++) {
		setup(kind, MOST, 1, 1);
		for (unsigned i = 1; i < MOST - 1; i++) {
			sim.keys[i] = 1;
			sim.answers[i] = SEND_REFUSED;
		}
		finish(MINUTE_MS, MOST - 2);
	}
}
END_TEST

START_TEST(a_new_message_waits_for_no_pause_of_refused_ones)
{
	for (unsigned i = 0; i < 4 * N_KINDS; i++) {
		setup(i % N_KINDS, WINDOW, i < 2 * N_KINDS ? 7 : 70, i);
		for (unsigned k = 0; k < WINDOW - 1; k++)
			sim.answers[k] = SEND_REFUSED;
		sim.keys[WINDOW - 1] = i % 2 ? 0 : 99;
		sim.n--;
		run_for(10 * MINUTE_MS);
		ck_assert_uint_eq(sim.n_dead, 100);
		sim.n++;
		run_for(100);
		ck_assert_uint_eq(sim.n_taken, 1);
		finish(MINUTE_MS, WINDOW - 1);
	}
}
END_TEST

START_TEST(a_success_after_a_halt_settles_all_that_have_waited)
{
	setup(KIND_WEBHOOK, WINDOW, 200, 1);
	plan_free(sim.plan, NULL);
	sim.plan = make_plan(true);
	for (unsigned k = 1; k < WINDOW; k++)
		sim.answers[k] = SEND_REFUSED;
	finish(MINUTE_MS, WINDOW - 1);
}
END_TEST

START_TEST(a_slow_answer_stops_only_its_key)
{
	setup(KIND_WEBHOOK, MOST, 100, 1);
	sim.slow_ms = 20000;
	run_for(10000);
	ck_assert_uint_eq(sim.n_taken, MOST - MOST / 100);
	finish(MINUTE_MS, 0);
}
END_TEST

START_TEST(batches_shrink_until_they_fit_and_grow_again)
{
	setup(KIND_DATABASE, MOST, 1, 1);
	sim.most_at_once = 3;
	while (sim.n_taken < 100 && sim.now_ms < MINUTE_MS)
		run_for(10);
	ck_assert_uint_ge(sim.n_taken, 100);
	sim.most_at_once = MOST;
	sim.n_batches = 0;
	finish(MINUTE_MS, 0);
	ck_assert_uint_lt(sim.n_batches, 60);
}
END_TEST

/* Each key ends with good messages, without which an error would remain unclear. */
START_TEST(exactly_the_bad_messages_are_given_up_and_the_others_keep_their_order)
{
	for (unsigned seed = 0; seed < 90; seed++) {
		unsigned n_bad = 0;

		setup(seed % N_KINDS, 800, 1 + seed % 7 * 9, seed);
		sim.flakiness = seed % 4 * 0.1;
		for (unsigned i = 0; i < sim.n - 100; i++) {
			if (g_random_int() % 10 >= seed % 5)
				continue;
			sim.answers[i] = g_random_boolean() ? SEND_UNCLEAR : SEND_REFUSED;
			n_bad++;
		}
		finish(60 * MINUTE_MS, n_bad);
		ck_assert_uint_eq(sim.n_late, 0);
	}
}
END_TEST

/* ---- two threads ---- */

static Item *
at_place(Item *item, uint64_t place)
{
	static const uint8_t clients[] = "abc";

	*item = (Item){.place = place, .client_id = {&clients[place % 3], 1}};
	return item;
}

START_TEST(another_thread_blames_a_message_only_with_a_later_batch_and_a_later_message)
{
	TargetState *target_state = target_state_new(2, 100, false);
	Item         failing, taken;
	uint64_t     slow = target_state_begin_batch(target_state),
		 failed_at = target_state_begin_batch(target_state);

	at_place(&failing, 50);
	target_state_add_success(target_state, 1, slow, at_place(&taken, 60));
	ck_assert(!target_state_blames(target_state, 0, failed_at, &failing));
	target_state_add_success(target_state, 1, target_state_begin_batch(target_state),
	                         at_place(&taken, 40));
	ck_assert(!target_state_blames(target_state, 0, failed_at, &failing));
	target_state_add_success(target_state, 1, target_state_begin_batch(target_state),
	                         at_place(&taken, 70));
	ck_assert(target_state_blames(target_state, 0, failed_at, &failing));
	target_state_unref(target_state);
}
END_TEST

START_TEST(a_slow_or_lagging_thread_does_not_lift_max_refusals)
{
	TargetState *target_state = target_state_new(3, 10, false);
	Item         item;
	uint64_t     slow = target_state_begin_batch(target_state);
	unsigned     n_dead = 0;

	for (unsigned i = 0; i < 100; i++) {
		target_state_begin_batch(target_state);
		n_dead +=
			target_state_add_refusal(target_state, i % 2, 0, at_place(&item, 1000 + i));
		if (i == 50)
			target_state_add_success(target_state, 2, slow, at_place(&item, 2000));
		else if (i % 5 == 0)
			target_state_add_success(target_state, 2,
			                         target_state_begin_batch(target_state),
			                         at_place(&item, i));
	}
	ck_assert_uint_eq(n_dead, 10);
	target_state_add_success(target_state, 2, target_state_begin_batch(target_state),
	                         at_place(&item, 2001));
	ck_assert(!target_state_has_refusals(target_state, 0) &&
	          !target_state_has_refusals(target_state, 1));
	for (unsigned i = 10; i < 100; i++)
		ck_assert(target_state_add_refusal(target_state, i % 2, 0,
		                                   at_place(&item, 1000 + i)));
	target_state_unref(target_state);
}
END_TEST

UNIT_MAIN("export-plan", a_target_that_refuses_all_costs_max_refusals_and_few_requests,
          another_thread_blames_a_message_only_with_a_later_batch_and_a_later_message,
          a_slow_or_lagging_thread_does_not_lift_max_refusals,
          keys_that_always_fail_do_not_fill_the_window_for_good,
          scattered_unclear_errors_do_not_each_cost_pauses, a_long_outage_makes_no_dead_letter,
          a_run_of_bad_messages_within_the_window_is_passed,
          a_key_that_fails_for_a_while_keeps_its_messages_and_stops_no_other,
          a_long_run_of_refusals_of_one_client_stops_no_other, a_slow_answer_stops_only_its_key,
          a_new_message_waits_for_no_pause_of_refused_ones,
          a_success_after_a_halt_settles_all_that_have_waited,
          batches_shrink_until_they_fit_and_grow_again,
          exactly_the_bad_messages_are_given_up_and_the_others_keep_their_order)

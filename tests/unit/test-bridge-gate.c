/* SPDX-License-Identifier: Apache-2.0 */
/* The messages and subscriptions of a bridge, with a simulated broker and a simulated clock. */
#include "bridge_sim.h"
#include "forward/pace.h"

/* ---- how brokers react ---- */

static Reaction fixed_reaction;

static Reaction
does_what_is_fixed(const MqttPublish *publish)
{
	(void) publish;
	return fixed_reaction;
}

static Reaction
closes_if_large(const MqttPublish *publish)
{
	return publish->payload.size > 2000 ? CLOSE : TAKE;
}

static Reaction
closes_if_forbidden(const MqttPublish *publish)
{
	return publish->topic.data[0] == '!' ? CLOSE : TAKE;
}

static Reaction
closes_if_retained_and_forbidden(const MqttPublish *publish)
{
	return publish->retain ? closes_if_forbidden(publish) : TAKE;
}

static Reaction
ignores_qos_2(const MqttPublish *publish)
{
	return publish->qos == 2 ? IGNORE : TAKE;
}

static Reaction
closes_now_and_then(const MqttPublish *publish)
{
	(void) publish;
	return g_random_int_range(0, 10) == 0 ? CLOSE : TAKE;
}

/* ---- messages ---- */

START_TEST(a_bad_line_loses_and_changes_nothing)
{
	g_random_set_seed(1);
	setup(closes_now_and_then);
	for (unsigned i = 0; i < MAX_JOBS; i++)
		publish("a", 10, (uint8_t) (1 + i % 2), i % 3 == 0);
	run_for(10 * MINUTE);
	ck_assert_uint_gt(sim.n_connections, 50);
	ck_assert_uint_eq(count_taken(), MAX_JOBS);
	for (unsigned i = 1; i < MAX_JOBS; i++) {
		ck_assert_uint_eq(sim.jobs[i].taken_qos, sim.jobs[i].qos);
		ck_assert(sim.jobs[i].taken_retain == sim.jobs[i].retain);
		ck_assert_int_ge(sim.jobs[i].taken_ms, sim.jobs[i - 1].taken_ms);
	}
	teardown();
}
END_TEST

START_TEST(many_refused_messages_of_a_topic_hold_up_the_others_for_seconds_only)
{
	for (unsigned by_size = 0; by_size < 2; by_size++) {
		setup(by_size ? closes_if_large : closes_if_forbidden);
		for (unsigned i = 0; i < 500; i++)
			publish("!a", 3000, 1, false);
		publish(by_size ? "!a" : "b", 10, 1, false);
		run_for(30000);
		ck_assert_int_ne(sim.jobs[500].taken_ms, 0);
		ck_assert_uint_eq(sim.relay->n_own_drops, 500);
		teardown();
	}
}
END_TEST

START_TEST(what_was_refused_is_tried_again_later)
{
	setup(closes_if_forbidden);
	for (unsigned i = 0; i < 5; i++)
		publish("!a", 10, 1, false);
	run_for(MINUTE);
	ck_assert_uint_eq(sim.relay->n_own_drops, 5);
	sim.react = closes_if_large;
	for (unsigned i = 0; i < 5; i++)
		publish("!a", 10, 1, false);
	run_for(1000);
	ck_assert_uint_eq(count_taken(), 5);
	teardown();
}
END_TEST

START_TEST(messages_with_qos_0_do_not_end_every_connection)
{
	setup(closes_if_large);
	for (unsigned i = 0; i < 600; i++) {
		publish("camera", 3000, 0, false);
		run_for(1000);
	}
	ck_assert_uint_lt(sim.n_connections, 40);
	teardown();
}
END_TEST

START_TEST(a_topic_that_may_not_be_retained_does_not_cost_the_others_their_flag)
{
	setup(closes_if_retained_and_forbidden);
	publish("a", 10, 1, true);
	for (unsigned i = 0; i < 10; i++)
		publish("!b", 10, 1, true);
	publish("a", 10, 1, true);
	run_for(MINUTE);
	ck_assert_uint_eq(count_taken(), 12);
	ck_assert(!sim.jobs[10].taken_retain && sim.jobs[11].taken_retain);
	teardown();
}
END_TEST

START_TEST(a_broker_that_refuses_everything_for_a_while_does_not_empty_the_queue)
{
	setup(does_what_is_fixed);
	fixed_reaction = TAKE;
	publish("a", 10, 1, false);
	run_for(1000);
	fixed_reaction = CLOSE;
	for (unsigned i = 0; i < 500; i++)
		publish("a", 10, 1, false);
	run_for(5 * MINUTE);
	fixed_reaction = TAKE;
	run_for(MINUTE);
	ck_assert_uint_le(sim.relay->n_own_drops, 10);
	ck_assert_uint_eq(count_taken() + sim.relay->n_own_drops, 501);
	teardown();
}
END_TEST

/* The broker takes a message of "a" and one of "b", and then closes for each of these. */
static void
suffer_outage(const char *const topics[2], int64_t duration_ms)
{
	setup(does_what_is_fixed);
	fixed_reaction = TAKE;
	publish("a", 10, 2, true);
	publish("b", 10, 2, true);
	run_for(1000);
	fixed_reaction = CLOSE;
	for (unsigned i = 0; i < 500; i++)
		publish(topics[i % 2], 10, 2, true);
	run_for(duration_ms);
}

START_TEST(a_broker_that_refuses_everything_for_seconds_loses_and_changes_nothing)
{
	suffer_outage((const char *[]){"a", "b"}, 25000);
	fixed_reaction = TAKE;
	run_for(MINUTE);
	for (unsigned i = 0; i < sim.n_jobs; i++)
		ck_assert(sim.jobs[i].taken_qos == 2 && sim.jobs[i].taken_retain);
	teardown();
}
END_TEST

START_TEST(a_broker_that_has_recovered_gets_all_that_is_left)
{
	for (unsigned is_new = 0; is_new < 2; is_new++) {
		suffer_outage((const char *[]){"a", is_new ? "c" : "b"}, 10 * MINUTE);

		uint64_t n_drops = sim.relay->n_own_drops;

		fixed_reaction = TAKE;
		run_for(MINUTE);
		ck_assert_uint_le(n_drops, 20);
		ck_assert_uint_le(sim.relay->n_own_drops, n_drops + 1);
		teardown();
	}
}
END_TEST

START_TEST(a_topic_that_becomes_forbidden_does_not_hold_up_the_others_for_ever)
{
	setup(closes_if_large);
	publish("!a", 10, 1, false);
	run_for(1000);
	sim.react = closes_if_forbidden;
	for (unsigned i = 0; i < 300; i++)
		publish(i % 3 == 2 ? "b" : "!a", 10, 1, false);
	run_for(90000);
	ck_assert_uint_eq(count_taken(), 101);
	teardown();
}
END_TEST

START_TEST(a_broker_that_acknowledges_nothing_for_an_hour_loses_nothing)
{
	setup(does_what_is_fixed);
	fixed_reaction = IGNORE;
	for (unsigned i = 0; i < 30; i++)
		publish("a", 10, 1, false);
	run_for(60 * MINUTE);
	fixed_reaction = TAKE;
	run_for(MINUTE);
	ck_assert_uint_eq(count_taken(), 30);
	teardown();
}
END_TEST

START_TEST(a_message_that_is_ignored_among_others_is_dropped)
{
	setup(ignores_if_forbidden);
	publish("!a", 10, 1, false);
	publish("b", 10, 1, false);
	run_for(MINUTE);
	ck_assert_uint_eq(count_taken(), 1);
	ck_assert_uint_eq(sim.relay->n_own_drops, 1);
	ck_assert(sim.jobs[0].is_done);
	teardown();
}
END_TEST

START_TEST(a_broker_that_ignores_qos_2_gets_qos_1)
{
	setup(ignores_qos_2);
	for (unsigned i = 0; i < 100; i++)
		publish("a", 10, 2, false);
	run_for(MINUTE);
	ck_assert_uint_eq(count_taken(), 100);
	teardown();
}
END_TEST

START_TEST(no_second_has_more_messages_than_the_rate)
{
	static const unsigned rates[] = {1, 7, 100};

	for (unsigned k = 0; k < G_N_ELEMENTS(rates); k++) {
		unsigned rate = rates[k], n = 9 * rate;

		setup(closes_if_large);
		sim.relay->sides[SIDE_REMOTE].terms.max_rate = rate;
		for (unsigned i = 0; i < n; i++)
			publish("a", 10, (uint8_t) (i % 3), false);
		run_for(15000);
		ck_assert_uint_eq(count_taken(), n);
		for (unsigned i = rate; i < n; i++)
			ck_assert_int_ge(sim.jobs[i].taken_ms - sim.jobs[i - rate].taken_ms, 1000);
		teardown();
	}
}
END_TEST

START_TEST(waits_for_a_rate_are_counted_once)
{
	Pace pace = {0};

	setup(closes_if_large);
	RelaySide *to = &sim.relay->sides[SIDE_REMOTE];
	int64_t    before = vmq_counter_read(sim.relay->n_delayed);

	to->terms.max_rate = 1;
	run_for(2000); /* so the first one need not wait */
	for (unsigned i = 0; i < 3; i++)
		publish("a", 10, 1, false);
	run_for(15000);

	int64_t after = vmq_counter_read(sim.relay->n_delayed);

	ck_assert_int_eq(after, before + 2);
	to->terms.max_request_rate = 1;
	buf_append(&to->out, "\x82\0\x82\0", 4);
	for (unsigned i = 0; i < 3; i++)
		buf_consume(&to->out, pace_admit_to(&pace, sim.relay, SIDE_REMOTE, 0).size);
	ck_assert_int_eq(vmq_counter_read(sim.relay->n_delayed), after + 1);
	teardown();
}
END_TEST

START_TEST(no_more_are_on_their_way_than_the_receive_maximum)
{
	setup(does_what_is_fixed);
	fixed_reaction = IGNORE;
	sim.relay->sides[SIDE_REMOTE].terms.receive_maximum = 3;
	for (unsigned i = 0; i < 10; i++)
		publish("a", 10, 1, false);
	run_for(3000);
	ck_assert_uint_eq(sim.n_tried, 3);
	teardown();
}
END_TEST

/* ---- subscriptions ---- */

static Reaction
refuses_qos_2(uint8_t qos)
{
	return qos == 2 ? fixed_reaction : TAKE;
}

static Reaction
refuses_all(uint8_t qos)
{
	(void) qos;
	return fixed_reaction;
}

static void
subscribe(Reaction (*react)(uint8_t qos), Reaction reaction)
{
	setup(closes_if_large);
	fixed_reaction = reaction;
	sim.react_to_filter = react;
	sim.subscribes = true;
	subscriptions_renew(sim.subscriptions, sim.now_ms);
}

START_TEST(a_filter_that_gets_no_suback_is_tried_with_qos_1)
{
	for (Reaction reaction = CLOSE; reaction <= IGNORE; reaction++) {
		subscribe(refuses_qos_2, reaction);
		run_for(12000);
		ck_assert_int_eq(sim.granted_qos, 1);
		ck_assert_uint_eq(subscriptions_count_refused(sim.subscriptions), 0);
		teardown();
	}
}
END_TEST

START_TEST(a_filter_that_costs_the_connection_is_asked_for_seldom_but_for_ever)
{
	for (Reaction reaction = CLOSE; reaction <= IGNORE; reaction++) {
		subscribe(refuses_all, reaction);
		run_for(300 * MINUTE);
		ck_assert_uint_eq(subscriptions_count_refused(sim.subscriptions), 1);
		ck_assert_uint_lt(sim.n_subscribes, 30);
		fixed_reaction = TAKE;
		run_for(61 * MINUTE);
		ck_assert_int_eq(sim.granted_qos, 2);
		teardown();
	}
}
END_TEST

START_TEST(a_line_that_stands_still_is_no_refusal)
{
	subscribe(refuses_all, TAKE);
	sim.stalled_until_ms = MINUTE;
	run_for(2 * MINUTE);
	ck_assert(sim.n_subscribes == 1 && sim.granted_qos == 2);
	ck_assert_ptr_null(sim.relay->problem);
	teardown();
}
END_TEST

START_TEST(a_late_suback_grants_the_filter_with_its_qos)
{
	for (uint8_t qos = 1; qos <= 2; qos++) {
		for (int64_t delay_ms = 8000; delay_ms <= 110000; delay_ms += 3000) {
			subscribe(refuses_all, TAKE);
			sim.topic.qos = qos;
			sim.suback_delay_ms = delay_ms;
			run_for(2 * delay_ms + 1000);
			ck_assert_msg(!subscriptions_are_busy(sim.subscriptions) &&
			                      subscriptions_count_refused(sim.subscriptions) == 0,
			              "QoS %d after %d ms", qos, (int) delay_ms);
			run_for(5 * MINUTE);
			ck_assert_int_eq(sim.granted_qos, qos);
			ck_assert_int_eq(subscriptions_find_qos(sim.subscriptions, "#"), qos);
			teardown();
		}
	}
}
END_TEST

/* ---- packets that the codec refuses ---- */

START_TEST(a_broken_publish_is_never_read_beyond_its_end)
{
	static const uint8_t whole[] = {0x32, 7, 0, 2, 'a', 0xFF, 0, 9, 'x'};
	Message              message;
	size_t               used = 0;

	ck_assert_int_eq(message_salvage((VmqBytes){whole, sizeof(whole)}, &message, &used),
	                 MQTT_DECODED);
	ck_assert(message.qos == 1 && message.packet_id == 9 && used == sizeof(whole));
	for (size_t size = 1; size <= sizeof(whole); size++) {
		for (unsigned change = 0; change < size * 256; change++) {
			g_autofree uint8_t *bytes = g_memdup2(whole, size);

			bytes[change / 256] = (uint8_t) change;
			if (message_salvage((VmqBytes){bytes, size}, &message, &used) !=
			    MQTT_DECODED)
				continue;
			ck_assert(message.topic.data + message.topic.size +
			                  (message.qos > 0 ? 2 : 0) <=
			          bytes + MIN(used, size));
		}
	}
}
END_TEST

UNIT_MAIN("bridge-gate", a_bad_line_loses_and_changes_nothing,
          many_refused_messages_of_a_topic_hold_up_the_others_for_seconds_only,
          what_was_refused_is_tried_again_later, messages_with_qos_0_do_not_end_every_connection,
          a_topic_that_may_not_be_retained_does_not_cost_the_others_their_flag,
          a_broker_that_refuses_everything_for_a_while_does_not_empty_the_queue,
          a_broker_that_refuses_everything_for_seconds_loses_and_changes_nothing,
          a_broker_that_has_recovered_gets_all_that_is_left,
          a_topic_that_becomes_forbidden_does_not_hold_up_the_others_for_ever,
          a_broker_that_acknowledges_nothing_for_an_hour_loses_nothing,
          a_message_that_is_ignored_among_others_is_dropped, a_broker_that_ignores_qos_2_gets_qos_1,
          no_second_has_more_messages_than_the_rate, waits_for_a_rate_are_counted_once,
          no_more_are_on_their_way_than_the_receive_maximum,
          a_filter_that_gets_no_suback_is_tried_with_qos_1,
          a_filter_that_costs_the_connection_is_asked_for_seldom_but_for_ever,
          a_line_that_stands_still_is_no_refusal, a_late_suback_grants_the_filter_with_its_qos,
          a_broken_publish_is_never_read_beyond_its_end)

/* SPDX-License-Identifier: Apache-2.0 */
/* The messages and subscriptions of a bridge, with a simulated broker and a simulated clock. */
#include "unit.h"

#include "gate.h"
#include "mqtt/decode.h"
#include "subscriptions.h"

#include <vibemq/message.h>

#define STEP_MS  50
#define MINUTE   INT64_C(60000)
#define WINDOW   20
#define MAX_JOBS 1000

typedef enum { TAKE, CLOSE, IGNORE } Reaction;

/* A message in the session of this broker. Its packet identifier is its index and 1. */
typedef struct {
	char     topic[16];
	size_t   size;
	uint8_t  qos;
	bool     retain;
	bool     is_sent, was_sent, is_done; /* by this broker */
	int64_t  taken_ms;                   /* by the other one; 0: not */
	unsigned taken_qos;
	bool     taken_retain;
} Job;

static struct {
	Topic          topic;
	GPtrArray     *topics;
	Relay         *relay;
	Gate          *gate;
	Subscriptions *subscriptions;
	BrokerTerms    terms;
	int64_t        now_ms;
	Job            jobs[MAX_JOBS];
	unsigned       n_jobs, n_connections, n_subscribes, n_tried;
	int            granted_qos;
	bool           subscribes;
	Reaction (*react)(const MqttPublish *publish);
	Reaction (*react_to_filter)(uint8_t qos);
} sim;

static void
on_taken(void *data, SideName from, const char *key, Digest payload, bool is_retained)
{
	(void) data, (void) from, (void) key, (void) payload, (void) is_retained;
	ck_abort_msg("no message has a key");
}

static void
connect_both(void)
{
	BrokerTerms here = {.protocol = MQTT_V5, .max_qos = 2, .has_session = true};

	sim.terms.has_session = sim.n_connections++ > 0;
	relay_set_terms(sim.relay, SIDE_LOCAL, &here);
	relay_set_terms(sim.relay, SIDE_REMOTE, &sim.terms);
	relay_begin(sim.relay);
	if (sim.subscribes)
		subscriptions_renew(sim.subscriptions, sim.now_ms);
	for (unsigned i = 0; i < sim.n_jobs; i++)
		sim.jobs[i].is_sent = false;
}

static void
reconnect(Blame blame)
{
	gate_end(sim.gate, blame, sim.now_ms);
	subscriptions_end(sim.subscriptions, blame != BLAME_NONE, sim.now_ms);
	sim.now_ms += 1000;
	connect_both();
}

static void
setup(Reaction (*react)(const MqttPublish *publish))
{
	VmqCounter sent[] = {vmq_counter_register("in", ""), vmq_counter_register("out", "")};

	memset(&sim, 0, sizeof(sim));
	sim.topic =
		(Topic){{(char *) "", (char *) ""}, {(char *) "#", (char *) "#"}, {true, true}, 2};
	sim.topics = g_ptr_array_new();
	g_ptr_array_add(sim.topics, &sim.topic);
	sim.relay = relay_new("test", sim.topics, sent, vmq_counter_register("dropped", ""));
	sim.gate = gate_new(sim.relay, SIDE_LOCAL, on_taken, NULL);
	sim.subscriptions = subscriptions_new(sim.relay, SIDE_REMOTE);
	sim.terms = (BrokerTerms){.protocol = MQTT_V3_1_1,
	                          .max_qos = 2,
	                          .may_retain = true,
	                          .receive_maximum = WINDOW,
	                          .max_packet_size = UINT32_MAX};
	sim.now_ms = 1000;
	sim.granted_qos = -1;
	sim.react = react;
	connect_both();
}

static void
teardown(void)
{
	subscriptions_free(sim.subscriptions);
	gate_free(sim.gate);
	relay_free(sim.relay);
	g_ptr_array_unref(sim.topics);
}

static Job *
publish(const char *topic, size_t size, uint8_t qos, bool retain)
{
	Job *job = &sim.jobs[sim.n_jobs++];

	ck_assert_uint_ge(size, sizeof(unsigned));
	*job = (Job){.size = size, .qos = qos, .retain = retain};
	g_strlcpy(job->topic, topic, sizeof(job->topic));
	return job;
}

static void
answer(MqttType type, uint16_t packet_id)
{
	ck_assert_ptr_null(gate_answer(sim.gate,
	                               &(MqttPacket){.type = type, .ack = {.packet_id = packet_id}},
	                               sim.now_ms));
}

/* This broker sends what it has room for, and reads its acknowledgements. */
static void
play_here(void)
{
	Buf       *out = &sim.relay->sides[SIDE_LOCAL].out;
	unsigned   n_open = 0;
	MqttPacket packet;
	size_t     used;
	VmqReason  reason;

	while (mqtt_decode(buf_bytes(out), MQTT_V5, 0, &packet, &used, &reason) == MQTT_DECODED) {
		buf_consume(out, used);
		sim.jobs[packet.ack.packet_id - 1].is_done = true;
		if (packet.type == MQTT_PUBREC)
			answer(MQTT_PUBREL, packet.ack.packet_id);
	}
	for (unsigned i = 0; i < sim.n_jobs && n_open < WINDOW; i++) {
		Job *job = &sim.jobs[i];

		n_open += !job->is_done;
		if (job->is_done || job->is_sent)
			continue;

		g_autofree uint8_t *payload = g_malloc0(job->size);

		memcpy(payload, &i, sizeof(i));
		gate_put(sim.gate,
		         &(Message){.topic = vmq_bytes(job->topic),
		                    .payload = {payload, job->size},
		                    .expiry_s = VMQ_NO_EXPIRY,
		                    .packet_id = job->qos > 0 ? (uint16_t) (i + 1) : 0,
		                    .qos = job->qos,
		                    .retain = job->retain,
		                    .dup = job->was_sent},
		         sim.now_ms);
		job->is_sent = job->was_sent = true;
		job->is_done = job->qos == 0;
	}
}

static Reaction
take_publish(const MqttPublish *publish)
{
	Reaction reaction = sim.react(publish);
	unsigned i;

	sim.n_tried++;
	if (reaction != TAKE)
		return reaction;
	memcpy(&i, publish->payload.data, sizeof(i));
	sim.jobs[i].taken_ms = sim.now_ms;
	sim.jobs[i].taken_qos = publish->qos;
	sim.jobs[i].taken_retain = publish->retain;
	if (publish->qos > 0)
		answer(publish->qos == 1 ? MQTT_PUBACK : MQTT_PUBREC, publish->packet_id);
	return TAKE;
}

static Reaction
take_subscribe(const MqttSubscribe *subscribe)
{
	uint8_t  qos = subscribe->filters.data[subscribe->filters.size - 1];
	Reaction reaction = sim.react_to_filter(qos);

	sim.n_subscribes++;
	if (reaction != TAKE)
		return reaction;
	sim.granted_qos = qos;
	subscriptions_answer(sim.subscriptions,
	                     &(MqttSuback){.packet_id = subscribe->packet_id, .reasons = {&qos, 1}},
	                     sim.now_ms);
	return TAKE;
}

/* False: the other broker closes the connection. */
static bool
play_there(void)
{
	Buf        in = sim.relay->sides[SIDE_REMOTE].out;
	Reaction   reaction = TAKE;
	MqttPacket packet;
	size_t     used;
	VmqReason  reason;

	sim.relay->sides[SIDE_REMOTE].out = (Buf){0};
	for (; reaction != CLOSE && buf_size(&in) > 0; buf_consume(&in, used)) {
		ck_assert_int_eq(
			mqtt_decode(buf_bytes(&in), MQTT_V3_1_1, 0, &packet, &used, &reason),
			MQTT_DECODED);
		if (packet.type == MQTT_PUBLISH)
			reaction = take_publish(&packet.publish);
		else if (packet.type == MQTT_SUBSCRIBE)
			reaction = take_subscribe(&packet.subscribe);
		else if (packet.type == MQTT_PUBREL)
			answer(MQTT_PUBCOMP, packet.ack.packet_id);
		else
			relay_receive(sim.relay, SIDE_REMOTE, &(MqttPacket){.type = MQTT_PINGRESP});
	}
	buf_free(&in);
	return reaction != CLOSE;
}

static void
run_for(int64_t duration_ms)
{
	for (int64_t end_ms = sim.now_ms + duration_ms; sim.now_ms < end_ms;
	     sim.now_ms += STEP_MS) {
		play_here();
		subscriptions_pump(sim.subscriptions, gate_is_answered(sim.gate), sim.now_ms);
		gate_pump(sim.gate, sim.now_ms);

		bool is_open = play_there();

		play_here();
		if (!is_open)
			reconnect(BLAME_CLOSED);
		else if (sim.now_ms % 1000 == 0 && gate_check(sim.gate, sim.now_ms) != NULL)
			reconnect(BLAME_NONE);
	}
}

static unsigned
count_taken(void)
{
	unsigned n = 0;

	for (unsigned i = 0; i < sim.n_jobs; i++)
		n += sim.jobs[i].taken_ms != 0;
	return n;
}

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
ignores_if_forbidden(const MqttPublish *publish)
{
	return publish->topic.data[0] == '!' ? IGNORE : TAKE;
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
			ck_assert(used <= size &&
			          message.topic.data + message.topic.size <= bytes + used);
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
          no_second_has_more_messages_than_the_rate,
          no_more_are_on_their_way_than_the_receive_maximum,
          a_filter_that_gets_no_suback_is_tried_with_qos_1,
          a_filter_that_costs_the_connection_is_asked_for_seldom_but_for_ever,
          a_broken_publish_is_never_read_beyond_its_end)

/* SPDX-License-Identifier: Apache-2.0 */
/* The gate and the subscriptions of a bridge, between simulated brokers and with a simulated clock. */
#pragma once

#include "unit.h"

#include "forward/gate.h"
#include "mqtt/decode.h"
#include "setup/handshake.h"
#include "setup/subscriptions.h"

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

#define MAX_SUBACKS 10

typedef struct {
	int64_t  at_ms;
	uint16_t packet_id;
	uint8_t  qos;
} Suback;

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
	int64_t        suback_delay_ms, stalled_until_ms;
	Suback         subacks[MAX_SUBACKS];
	unsigned       n_subacks, n_subacks_sent;
	Reaction (*react)(const MqttPublish *publish);
	Reaction (*react_to_filter)(uint8_t qos);
} sim;

static void
on_taken(void *data, SideName from, const char *key, Digest payload, bool is_retained)
{
	(void) data, (void) from, (void) key, (void) payload;
	ck_assert(sim.terms.retained.is_spaced && is_retained);
}

static bool
is_current(G_GNUC_UNUSED void *data, const Message *message)
{
	unsigned i;

	memcpy(&i, message->payload.data, sizeof(i));
	while (++i < sim.n_jobs)
		if (g_str_equal(sim.jobs[i].topic, message->key))
			return false;
	return true;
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
	sim.relay->n_adapted = vmq_counter_register("adapted", "");
	sim.relay->n_delayed = vmq_counter_register("delayed", "");
	sim.gate = gate_new(sim.relay, SIDE_LOCAL, on_taken, is_current, NULL);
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
		                    .key = sim.terms.retained.is_spaced && job->retain ? job->topic
		                                                                       : NULL,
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
	ck_assert_uint_lt(sim.n_subacks, MAX_SUBACKS);
	sim.subacks[sim.n_subacks++] =
		(Suback){sim.now_ms + sim.suback_delay_ms, subscribe->packet_id, qos};
	return TAKE;
}

static void
send_subacks(void)
{
	while (sim.n_subacks_sent < sim.n_subacks &&
	       sim.subacks[sim.n_subacks_sent].at_ms <= sim.now_ms) {
		const Suback *suback = &sim.subacks[sim.n_subacks_sent++];

		sim.granted_qos = suback->qos;
		subscriptions_answer(
			sim.subscriptions,
			&(MqttSuback){.packet_id = suback->packet_id, .reasons = {&suback->qos, 1}},
			sim.now_ms);
	}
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
	send_subacks();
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

		bool is_open = sim.now_ms < sim.stalled_until_ms || play_there();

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

static Reaction
ignores_if_forbidden(const MqttPublish *publish)
{
	return publish->topic.data[0] == '!' ? IGNORE : TAKE;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* A probe, and a simulated broker that sends its queue as far as its window allows. */
#include "unit.h"

#include "forward/probe.h"

#include <vibemq/message.h>

#define STEP_MS  1000
#define N_ROUNDS 20

static struct {
	Topic      topic;
	GPtrArray *topics;
	Relay     *relay;
	Gate      *gate;
	Probe      probe;
	int64_t    now_ms;
	uint16_t   n_sent, n_answered; /* they are the packet identifiers, too */
} sim;

static void
on_taken(void *data, SideName from, const char *key, Digest payload, bool is_retained)
{
	(void) data, (void) from, (void) key, (void) payload, (void) is_retained;
	ck_abort_msg("no message has a key");
}

static void
setup(void)
{
	VmqCounter  sent[] = {vmq_counter_register("in", ""), vmq_counter_register("out", "")};
	BrokerTerms terms = {.protocol = MQTT_V5,
	                     .max_qos = 2,
	                     .has_session = true,
	                     .receive_maximum = 100,
	                     .max_packet_size = UINT32_MAX};

	memset(&sim, 0, sizeof(sim));
	sim.topic =
		(Topic){{(char *) "", (char *) ""}, {(char *) "#", (char *) "#"}, {true, true}, 2};
	sim.topics = g_ptr_array_new();
	g_ptr_array_add(sim.topics, &sim.topic);
	sim.relay = relay_new("test", sim.topics, sent, vmq_counter_register("dropped", ""));
	sim.gate = gate_new(sim.relay, SIDE_REMOTE, on_taken, NULL, NULL);
	for (SideName side = 0; side < N_SIDES; side++)
		relay_set_terms(sim.relay, side, &terms);
	relay_begin(sim.relay);
}

static void
teardown(void)
{
	gate_free(sim.gate);
	relay_free(sim.relay);
	g_ptr_array_unref(sim.topics);
}

static Message
make_message(void)
{
	return (Message){.topic = vmq_bytes("t"), .expiry_s = VMQ_NO_EXPIRY, .qos = 1};
}

static Message
receive(uint8_t qos)
{
	Message message = make_message();

	message.qos = qos;
	message.packet_id = ++sim.n_sent;
	relay_open(sim.relay, SIDE_REMOTE, &message);
	probe_count(&sim.probe, sim.relay, SIDE_REMOTE, &message);
	return message;
}

static void
send_next(void)
{
	Message message = receive(1);

	gate_put(sim.gate, &message, sim.now_ms);
}

static void
acknowledge_all(void)
{
	while (sim.n_answered < sim.n_sent) {
		MqttPacket puback = {.type = MQTT_PUBACK, .ack = {.packet_id = ++sim.n_answered}};

		ck_assert_ptr_null(gate_answer(sim.gate, &puback, sim.now_ms));
	}
}

static void
fill_window(int window)
{
	while (sim.n_sent - sim.n_answered < window)
		send_next();
}

static void
answer_ping(void)
{
	ck_assert_ptr_null(
		relay_receive(sim.relay, SIDE_REMOTE, &(MqttPacket){.type = MQTT_PINGRESP}));
}

static bool
is_empty(void)
{
	sim.now_ms += STEP_MS;
	return probe_is_empty(&sim.probe, sim.relay, SIDE_REMOTE, sim.gate, sim.now_ms);
}

/* Whether the probe is misled by a broker that has its window full at each PINGRESP. */
static bool
takes_full_window_for_empty(int window)
{
	for (unsigned i = 0; i < N_ROUNDS; i++) {
		if (is_empty())
			return true;
		fill_window(window);
		answer_ping();
		acknowledge_all();
	}
	return false;
}

START_TEST(a_broker_that_sends_less_than_it_had_room_for_has_an_empty_queue)
{
	setup();
	ck_assert(!takes_full_window_for_empty(3));
	ck_assert(takes_full_window_for_empty(2));
	teardown();
}
END_TEST

START_TEST(a_window_that_narrows_at_qos_2_is_no_empty_queue)
{
	setup();
	sim.relay->sides[SIDE_REMOTE].terms.protocol = MQTT_V3_1_1;
	ck_assert(!takes_full_window_for_empty(32));
	fill_window(31);
	receive(2);
	ck_assert(!is_empty());
	while (!relay_has_passed(sim.relay, SIDE_REMOTE, sim.probe.ping))
		answer_ping();
	acknowledge_all();
	ck_assert(!takes_full_window_for_empty(20));
	ck_assert(takes_full_window_for_empty(19));
	teardown();
}
END_TEST

START_TEST(what_is_read_together_with_pingresp_but_after_it_shows_no_room)
{
	for (int window = 1; window <= 3; window++) {
		setup();
		fill_window(window);
		ck_assert(!is_empty());
		acknowledge_all();
		answer_ping();
		fill_window(window);
		ck_assert(!is_empty());
		ck_assert(!takes_full_window_for_empty(window));
		teardown();
	}
}
END_TEST

START_TEST(the_bridges_own_messages_show_no_room)
{
	Message own = make_message();

	setup();
	own.is_own = true;
	gate_put(sim.gate, &own, sim.now_ms);
	gate_pause(sim.gate, true);
	gate_put(sim.gate, &own, sim.now_ms);
	fill_window(1);
	ck_assert(!is_empty());
	answer_ping();
	ck_assert(!is_empty());
	ck_assert_uint_eq(sim.probe.most, 1);
	teardown();
}
END_TEST

START_TEST(a_skipped_message_with_qos_2_takes_room_until_it_is_released)
{
	setup();

	Message    message = receive(2);
	MqttPacket pubrel = {.type = MQTT_PUBREL, .ack = {.packet_id = message.packet_id}};

	relay_skip(sim.relay, SIDE_REMOTE, &message);
	for (unsigned i = 0; i < N_ROUNDS; i++) {
		ck_assert(!is_empty());
		answer_ping();
	}
	ck_assert_ptr_null(gate_answer(sim.gate, &pubrel, sim.now_ms));
	sim.n_answered++;
	ck_assert(takes_full_window_for_empty(0));
	teardown();
}
END_TEST

UNIT_MAIN("bridge-probe", a_skipped_message_with_qos_2_takes_room_until_it_is_released,
          a_broker_that_sends_less_than_it_had_room_for_has_an_empty_queue,
          a_window_that_narrows_at_qos_2_is_no_empty_queue,
          what_is_read_together_with_pingresp_but_after_it_shows_no_room,
          the_bridges_own_messages_show_no_room)

/* SPDX-License-Identifier: Apache-2.0 */
#include "base/container.h"
#include "fake/clock.h"
#include "fake/listener.h"
#include "core_fixture.h"
#include "mqtt/encode.h"
#include "net/listener/admission.h"
#include "net/conn_priv.h"
#include "net/stream/stream.h"
#include "unit.h"

#include <sys/socket.h>
#include <unistd.h>

/* ---- a plugin that answers at once, or with vmq_ticket_answer() ---- */

static bool      answers_later;
static VmqTicket last_ticket;
static unsigned  n_questions, n_offline;
static VmqReason offline_reason;

static VmqVerdict
on_connect(void *state, VmqConnect *connect, VmqTicket ticket)
{
	(void) state;
	(void) connect;
	last_ticket = ticket;
	n_questions++;
	return answers_later ? VMQ_PENDING : VMQ_NEXT;
}

static void
on_client_offline(void *state, const VmqClient *client, VmqReason reason)
{
	(void) state;
	(void) client;
	offline_reason = reason;
	n_offline++;
}

static VmqHooks hooks = {VMQ_HOOKS_INIT, .on_connect = on_connect,
                         .on_client_offline = on_client_offline};

/* ---- the client ---- */

static VmqStream *stream; /* the broker's side of the connection */
static int        client = -1;
static Buf        packets; /* for send_packets() */

static Limits
conn_limits(void)
{
	Limits limits = fixture_limits();

	limits.max_packet_size = limits.max_connect_size = 256 * 1024;
	limits.max_unsent_bytes = 64 * 1024;
	limits.max_topic_levels = 10;
	limits.connect_timeout_ms = 10000;
	limits.max_qos = 2;
	return limits;
}

static void
setup(const Limits *limits)
{
	Address address;
	int     ends[2];

	fixture_start(1);
	fixture_set_limits(limits);
	admission_start();
	hooks_add("test", &hooks, NULL);
	hooks_open();
	ck_assert(address_parse("192.0.2.1:49152", &address, NULL));
	ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
	client = ends[0];
	stream = stream_new(ends[1], &address);
	stream_arrive(stream);
	conn_accept(stream, &fake_listener);
}

static void
teardown(void)
{
	if (client >= 0)
		close(client);
	conns_close_all(VMQ_REASON_SERVER_SHUTTING_DOWN);
	streams_cut(0);
	turn_once();
	admission_stop();
	fixture_stop();
}

static void
add_connect(uint16_t keep_alive_s)
{
	MqttConnect connect = {.level = MQTT_V5,
	                       .clean_start = true,
	                       .client_id = vmq_bytes("c"),
	                       .keep_alive_s = keep_alive_s};

	mqtt_encode_connect(&packets, &connect);
}

static void
add_pings(unsigned n)
{
	while (n-- > 0)
		mqtt_encode_pingreq(&packets);
}

/* More filters than the broker takes in one turn. */
static void
add_long_subscribe(void)
{
	Buf           filters = {0};
	MqttSubscribe subscribe = {.packet_id = 1};

	for (unsigned i = 0; i < 10000; i++) {
		char filter[8];

		g_snprintf(filter, sizeof(filter), "f/%u", i);
		mqtt_subscribe_append(&filters, MQTT_V5,
		                      &(MqttSubscription){.filter = vmq_bytes(filter)});
	}
	subscribe.filters = buf_bytes(&filters);
	mqtt_encode_subscribe(&packets, MQTT_V5, &subscribe);
	buf_free(&filters);
}

static void
add_publish(uint8_t qos, uint16_t packet_id, size_t size)
{
	g_autofree char *payload = g_strnfill(size, 'x');
	MqttPublishHead  head = {.protocol = MQTT_V5,
	                         .qos = qos,
	                         .packet_id = packet_id,
	                         .topic = vmq_bytes("t"),
	                         .payload = vmq_bytes(payload),
	                         .expiry_s = VMQ_NO_EXPIRY};

	mqtt_encode_publish(&packets, &head);
}

static void
send_packets(void)
{
	VmqBytes all = buf_bytes(&packets);

	ck_assert_int_eq(write(client, all.data, all.size), (ssize_t) all.size);
	buf_free(&packets);
	turn_once();
}

/* Returns how many bytes the broker has sent since the last call. */
static size_t
receive(void)
{
	char    some[4096];
	size_t  all = 0;
	ssize_t size;

	while ((size = read(client, some, sizeof(some))) > 0)
		all += (size_t) size;
	return all;
}

/* ---- tests ---- */

/* The broker reads the end of the stream in the turn in which the client is connected. */
START_TEST(a_client_that_leaves_without_reading_its_answers_is_disconnected)
{
	Limits limits = conn_limits();

	limits.max_packet_size = limits.max_unsent_bytes = 1024;
	answers_later = true;
	setup(&limits);
	add_connect(0);
	add_pings(40000);
	send_packets();
	ck_assert_uint_eq(n_questions, 1);
	vmq_ticket_answer(last_ticket, VMQ_ALLOW, VMQ_REASON_SUCCESS, NULL, NULL);
	close(client);
	client = -1;
	for (unsigned i = 0; i < 10; i++)
		turn_once();
	ck_assert_uint_eq(n_offline, 1);
	ck_assert_uint_eq(fake_listener.n_conns, 0);
	teardown();
}
END_TEST

/* The client's next packet may have come in time, but the broker does not read it yet. */
START_TEST(keep_alive_stands_still_while_a_long_subscribe_is_processed)
{
	Limits limits = conn_limits();

	setup(&limits);
	add_connect(1);
	send_packets();
	ck_assert_uint_gt(receive(), 0);
	add_long_subscribe();
	send_packets();
	ck_assert_uint_eq(receive(), 0);
	for (TurnWait wait = {0}; receive() == 0 && n_offline == 0; TURN_COUNT(&wait)) {
		fake_clock_advance(1600);
		turn_once();
	}
	ck_assert_uint_eq(n_offline, 0);
	fake_clock_advance(1600);
	turn_once();
	ck_assert_uint_eq(n_offline, 1);
	teardown();
}
END_TEST

START_TEST(limits_in_connack_hold_after_a_reload)
{
	Limits limits = conn_limits();

	setup(&limits);
	add_connect(0);
	send_packets();
	limits.max_packet_size = 1024;
	limits.receive_maximum = 1;
	fixture_set_limits(&limits);
	add_publish(2, 1, 5000);
	add_publish(2, 2, 5000);
	send_packets();
	ck_assert_uint_eq(n_offline, 0);
	ck_assert_int_eq(vmq_counter_read(core.counters.publishes_in), 2);
	for (uint16_t id = 3; id <= 33; id++)
		add_publish(2, id, 1);
	send_packets();
	ck_assert_uint_eq(n_offline, 1); /* CONNACK had a Receive Maximum of 32 */
	teardown();
}
END_TEST

START_TEST(few_bytes_are_read_from_a_client_before_it_is_connected)
{
	enum { PINGS = 40000 };
	Limits limits = conn_limits();
	size_t received = 0;

	limits.max_connect_size = 1024;
	answers_later = true;
	setup(&limits);
	add_connect(0);
	add_pings(PINGS);
	send_packets();
	turn_once();
	ck_assert_uint_eq(n_questions, 1);
	ck_assert_uint_gt(stream_get_incomplete(stream), 0);
	ck_assert_uint_le(stream_get_incomplete(stream), 1024);
	vmq_ticket_answer(last_ticket, VMQ_ALLOW, VMQ_REASON_SUCCESS, NULL, NULL);
	for (TurnWait wait = {0}; received < 2 * PINGS; TURN_COUNT(&wait)) { /* and CONNACK */
		turn_once();
		received += receive();
	}
	teardown();
}
END_TEST

/* ---- a claim of another node for a client that has left ---- */

#define CLAIM_TIMEOUT_MS 2000

static Conn *claimed;

static VmqVerdict
on_claim(G_GNUC_UNUSED void *state, VmqClaim *claim, VmqTicket ticket)
{
	claimed = container_of((VmqClient *) claim->client, Conn, client);
	last_ticket = ticket;
	return VMQ_PENDING;
}

/* Returns whether the connection ends within that time. */
static bool
ends_within(unsigned ms)
{
	for (; ms > 0 && n_offline == 0; ms -= FINAL_READ_INTERVAL_MS) {
		fake_clock_advance(FINAL_READ_INTERVAL_MS);
		turn_once();
		turn_once();
	}
	return n_offline > 0;
}

/* The paused client sends 100 KB and DISCONNECT, closes its side, and is taken over. */
static void
leave_paused(PauseReason reason, unsigned flags)
{
	Limits limits = conn_limits();

	limits.has_publish_rate = reason == PAUSE_RATE;
	limits.of_others.max_publish_rate = 5;
	hooks.on_claim = on_claim;
	setup(&limits);
	add_connect(0);
	send_packets();
	TURN_UNTIL(claimed != NULL);
	vmq_ticket_answer(last_ticket, VMQ_ALLOW, VMQ_REASON_SUCCESS, NULL, NULL);
	TURN_UNTIL(claimed->state == CONN_ACTIVE);
	conn_pause(claimed, reason);
	for (unsigned i = 0; i < 100; i++)
		add_publish(0, 0, 1000);
	buf_append(&packets, "\xe0\x00", 2);
	send_packets();
	ck_assert_int_eq(shutdown(client, SHUT_WR), 0);
	vmq_ticket_take_over(last_ticket, flags);
}

START_TEST(a_rate_limit_does_not_delay_the_last_packets)
{
	leave_paused(PAUSE_RATE, 0);
	ck_assert(ends_within(100));
	ck_assert_int_eq(offline_reason, VMQ_REASON_SUCCESS);
	teardown();
}
END_TEST

START_TEST(a_throttle_does_not_outlast_a_short_claim)
{
	leave_paused(PAUSE_THROTTLED, VMQ_TAKEOVER_SOON);
	ck_assert(!ends_within(1000));
	ck_assert(ends_within(CLAIM_TIMEOUT_MS - 1000 - 400));
	ck_assert_int_eq(offline_reason, VMQ_REASON_SESSION_TAKEN_OVER);
	teardown();
}
END_TEST

START_TEST(otherwise_a_throttle_that_ends_within_three_seconds_loses_nothing)
{
	leave_paused(PAUSE_THROTTLED, 0);
	ck_assert(!ends_within(2900));
	conn_resume(claimed, PAUSE_THROTTLED);
	ck_assert(ends_within(100));
	ck_assert_int_eq(offline_reason, VMQ_REASON_SUCCESS);
	teardown();
}
END_TEST

START_TEST(a_packet_that_waits_for_memory_does_not_delay_a_takeover)
{
	leave_paused(PAUSE_MEMORY, 0);
	ck_assert(ends_within(200));
	ck_assert_int_eq(offline_reason, VMQ_REASON_SESSION_TAKEN_OVER);
	teardown();
}
END_TEST

UNIT_MAIN("conn", few_bytes_are_read_from_a_client_before_it_is_connected,
          limits_in_connack_hold_after_a_reload,
          a_client_that_leaves_without_reading_its_answers_is_disconnected,
          keep_alive_stands_still_while_a_long_subscribe_is_processed,
          a_rate_limit_does_not_delay_the_last_packets, a_throttle_does_not_outlast_a_short_claim,
          otherwise_a_throttle_that_ends_within_three_seconds_loses_nothing,
          a_packet_that_waits_for_memory_does_not_delay_a_takeover)

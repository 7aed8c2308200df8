/* SPDX-License-Identifier: Apache-2.0 */
#include "core_fixture.h"
#include "fake/clock.h"
#include "fake/outlet.h"
#include "route/router.h"
#include "session/session_priv.h"
#include "unit.h"

#include <vibemq/sink.h>

static FakeOutlet outlet;
static Session   *session;

static void
connect_client(uint32_t expiry_s, uint16_t receive_maximum, Will *will)
{
	SessionTerms terms = {
		.expiry_s = expiry_s, .receive_maximum = receive_maximum, .will = will};
	bool present;

	session = session_claim(&(SessionOwner){"client"}, false, &present);
	fake_outlet_attach(&outlet, session, &terms);
	session_resume(session);
}

static void
disconnect_client(void)
{
	ck_assert(!fake_outlet_detach(&outlet, WILL_DROPPED));
}

static void
setup(void)
{
	fixture_start(1);
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
}

static void
teardown(void)
{
	if (session != NULL && session->outlet != NULL)
		fake_outlet_detach(&outlet, WILL_DROPPED);
	fixture_stop();
	g_string_free(outlet.sent, TRUE);
}

static VmqReason
subscribe(const char *filter, uint8_t qos)
{
	SubscribeRequest request = {.filter = filter, .qos = qos};
	VmqReason        reason = session_subscribe(session, &request);

	session_pump(session);
	return reason;
}

static VmqReason
publish(const char *topic, const char *payload, uint8_t qos, uint16_t packet_id)
{
	VmqDraft draft = draft_of(topic, payload, qos);

	draft.publisher = session_addr(session);
	return session_recv_publish(session, &draft, packet_id);
}

static void
publish_numbers(unsigned n, uint8_t qos)
{
	for (unsigned i = 1; i <= n; i++) {
		g_autofree char *number = g_strdup_printf("%u", i);

		fixture_publish("a", number, qos);
	}
}

/* ---- to the client ---- */

START_TEST(qos_is_the_lower_of_message_and_subscription)
{
	setup();
	ck_assert_int_eq(subscribe("0", 0), 0);
	ck_assert_int_eq(subscribe("1", 1), 1);
	ck_assert_int_eq(subscribe("2", 2), 2);
	for (const char *topic = "0\0001\0002\0"; *topic != '\0'; topic += 2)
		for (uint8_t qos = 0; qos <= 2; qos++)
			fixture_publish(topic, "x", qos);
	fake_outlet_expect(&outlet, "0=x 0=x 0=x 1=x 1=x@1#1 1=x@1#2 2=x 2=x@1#3 2=x@2#4");
	teardown();
}
END_TEST

START_TEST(a_message_has_the_identifiers_of_all_matching_subscriptions)
{
	SubscribeRequest requests[] = {{.filter = "a/#", .qos = 2, .id = 7},
	                               {.filter = "a/b", .id = 8, .qos = 0},
	                               {.filter = "b", .qos = 0, .id = 9}};

	setup();
	for (unsigned i = 0; i < G_N_ELEMENTS(requests); i++)
		session_subscribe(session, &requests[i]);
	fixture_publish("a/b", "x", 0);
	fixture_publish("a/b", "y", 1);
	fixture_publish("b", "z", 1);
	fake_outlet_expect(&outlet, "a/b=x:7,8 a/b=y@1#1:7,8 b=z:9");
	teardown();
}
END_TEST

START_TEST(qos_1_ends_with_puback)
{
	setup();
	subscribe("a", 1);
	publish_numbers(1, 1);
	fake_outlet_expect(&outlet, "a=1@1#1");
	ck_assert_int_eq(session_recv_puback(session, 2, VMQ_REASON_SUCCESS),
	                 VMQ_REASON_PACKET_ID_NOT_FOUND);
	ck_assert_int_eq(session_recv_pubrec(session, 1, 0), VMQ_REASON_PROTOCOL_ERROR);
	ck_assert_int_eq(session_recv_pubcomp(session, 1), VMQ_REASON_PROTOCOL_ERROR);
	ck_assert_int_eq(session_recv_puback(session, 1, VMQ_REASON_SUCCESS), VMQ_REASON_SUCCESS);
	ck_assert_int_eq(session_recv_puback(session, 1, VMQ_REASON_SUCCESS),
	                 VMQ_REASON_PACKET_ID_NOT_FOUND);
	teardown();
}
END_TEST

START_TEST(qos_2_ends_with_pubcomp)
{
	setup();
	subscribe("a", 2);
	publish_numbers(2, 2);
	fake_outlet_expect(&outlet, "a=1@2#1 a=2@2#2");
	ck_assert_int_eq(session_recv_puback(session, 1, VMQ_REASON_SUCCESS),
	                 VMQ_REASON_PROTOCOL_ERROR);
	ck_assert_int_eq(session_recv_pubcomp(session, 1), VMQ_REASON_PROTOCOL_ERROR);
	ck_assert_int_eq(session_recv_pubrec(session, 3, 0), VMQ_REASON_PACKET_ID_NOT_FOUND);
	ck_assert_int_eq(session_recv_pubrec(session, 1, 0), VMQ_REASON_SUCCESS);
	ck_assert_int_eq(session_recv_pubrec(session, 1, 0), VMQ_REASON_SUCCESS);
	ck_assert_int_eq(session_recv_pubcomp(session, 1), VMQ_REASON_SUCCESS);
	ck_assert_int_eq(session_recv_pubcomp(session, 1), VMQ_REASON_PACKET_ID_NOT_FOUND);

	/* A failure ends it at PUBREC [MQTT-4.3.3-4]. */
	ck_assert_int_eq(session_recv_pubrec(session, 2, VMQ_REASON_QUOTA_EXCEEDED),
	                 VMQ_REASON_QUOTA_EXCEEDED);
	ck_assert_int_eq(session_recv_pubrec(session, 2, 0), VMQ_REASON_PACKET_ID_NOT_FOUND);
	teardown();
}
END_TEST

START_TEST(receive_maximum_limits_all_but_qos_0)
{
	setup();
	disconnect_client();
	connect_client(UINT32_MAX, 2, NULL);
	subscribe("+", 2);
	publish_numbers(4, 1);
	fake_outlet_expect(&outlet, "a=1@1#1 a=2@1#2");
	fixture_publish("a", "last", 0);
	fixture_publish("b", "zero", 0);
	fake_outlet_expect(&outlet, "b=zero");
	session_recv_puback(session, 2, VMQ_REASON_SUCCESS);
	fake_outlet_expect(&outlet, "a=3@1#3");
	session_recv_puback(session, 1, VMQ_REASON_SUCCESS);
	fake_outlet_expect(&outlet, "a=4@1#4 a=last");
	teardown();
}
END_TEST

START_TEST(a_qos_2_message_counts_against_receive_maximum_until_pubcomp)
{
	setup();
	disconnect_client();
	connect_client(UINT32_MAX, 1, NULL);
	subscribe("a", 2);
	publish_numbers(2, 2);
	session_recv_pubrec(session, 1, 0);
	fake_outlet_expect(&outlet, "a=1@2#1");
	session_recv_pubcomp(session, 1);
	fake_outlet_expect(&outlet, "a=2@2#2");
	teardown();
}
END_TEST

START_TEST(a_client_that_does_not_read_loses_qos_0_messages_only)
{
	setup();
	subscribe("a", 1);
	outlet.room = 1;
	publish_numbers(3, 1);
	fixture_publish("a", "lost", 0);
	fake_outlet_expect(&outlet, "a=1@1#1");
	ck_assert_int_eq(vmq_counter_read(core.counters.dropped_unsent), 1);
	outlet.room = 1;
	session_pump(session);
	fake_outlet_expect(&outlet, "a=2@1#2");
	outlet.room = 9;
	session_pump(session);
	fake_outlet_expect(&outlet, "a=3@1#3");
	teardown();
}
END_TEST

START_TEST(a_message_that_is_too_large_for_the_client_counts_as_delivered)
{
	setup();
	subscribe("a", 1);
	outlet.max_size = 3;
	fixture_publish("a", "large", 1);
	fixture_publish("a", "ok", 1);
	fake_outlet_expect(&outlet, "a=ok@1#2");
	ck_assert_int_eq(session_recv_puback(session, 1, VMQ_REASON_SUCCESS),
	                 VMQ_REASON_PACKET_ID_NOT_FOUND);

	/* The same holds when it has to be sent again. */
	disconnect_client();
	fixture_publish("a", "large", 1);
	fixture_publish("a", "b", 1);
	outlet.max_size = 2;
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
	fake_outlet_expect(&outlet, "a=ok@1#2! a=large@1#3 a=b@1#4");
	teardown();
}
END_TEST

/* ---- disconnected clients ---- */

START_TEST(messages_in_flight_are_sent_again_before_queued_ones)
{
	setup();
	subscribe("a", 2);
	publish_numbers(3, 2);
	fixture_publish("a", "4", 1);
	session_recv_pubrec(session, 2, 0);
	session_recv_pubrec(session, 3, 0);
	session_recv_pubcomp(session, 3);
	fake_outlet_expect(&outlet, "a=1@2#1 a=2@2#2 a=3@2#3 a=4@1#4");
	disconnect_client();
	fixture_publish("a", "5", 1);
	fixture_publish("a", "6", 0); /* queue_qos0 is off */
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
	fake_outlet_expect(&outlet, "a=1@2#1! rel#2 a=4@1#4! a=5@1#5");
	teardown();
}
END_TEST

START_TEST(receive_maximum_also_limits_what_is_sent_again)
{
	setup();
	subscribe("a", 1);
	publish_numbers(3, 1);
	fake_outlet_expect(&outlet, "a=1@1#1 a=2@1#2 a=3@1#3");
	disconnect_client();
	fixture_publish("a", "4", 1);
	connect_client(UINT32_MAX, 2, NULL);
	fake_outlet_expect(&outlet, "a=1@1#1! a=2@1#2!");
	session_recv_puback(session, 1, VMQ_REASON_SUCCESS);
	fake_outlet_expect(&outlet, "a=3@1#3!");
	session_recv_puback(session, 3, VMQ_REASON_SUCCESS);
	fake_outlet_expect(&outlet, "a=4@1#4");
	teardown();
}
END_TEST

START_TEST(qos_0_is_queued_for_disconnected_clients_if_queue_qos0_is_set)
{
	Limits limits = fixture_limits();

	setup();
	limits.queue_qos0 = true;
	fixture_set_limits(&limits);
	subscribe("a", 1);
	disconnect_client();
	fixture_publish("a", "0", 0);
	fixture_publish("a", "1", 1);
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
	fake_outlet_expect(&outlet, "a=0 a=1@1#1");
	teardown();
}
END_TEST

START_TEST(a_message_that_expires_in_the_queue_is_not_sent)
{
	VmqDraft draft = draft_of("a", "short", 1);

	setup();
	subscribe("a", 1);
	disconnect_client();
	draft.expiry_s = 10;
	publish_submit(&draft);
	fixture_publish("a", "long", 1);
	fake_clock_advance(10000);
	turn_once();
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
	fake_outlet_expect(&outlet, "a=long@1#1");
	ck_assert_int_eq(vmq_counter_read(core.counters.dropped_expired), 1);
	teardown();
}
END_TEST

START_TEST(a_session_ends_after_its_expiry_interval)
{
	setup();
	disconnect_client();
	connect_client(60, UINT16_MAX, NULL);
	subscribe("a", 1);
	fake_clock_advance(100000); /* while the client is connected, the interval does not run */
	turn_once();
	ck_assert_uint_eq(sessions_count(), 1);
	disconnect_client();
	fake_clock_advance(59999);
	turn_once();
	ck_assert_uint_eq(sessions_count(), 1);
	ck_assert_uint_eq(router_count(core.router), 1);
	fake_clock_advance(1);
	turn_once();
	ck_assert_uint_eq(sessions_count(), 0);
	ck_assert_uint_eq(router_count(core.router), 0);
	ck_assert_int_eq(vmq_counter_read(core.counters.sessions_expired), 1);
	session = NULL;
	teardown();
}
END_TEST

START_TEST(a_session_without_expiry_interval_ends_with_its_connection)
{
	setup();
	disconnect_client();
	connect_client(0, UINT16_MAX, NULL);
	subscribe("a", 1);
	ck_assert(fake_outlet_detach(&outlet, WILL_DROPPED));
	ck_assert_uint_eq(sessions_count(), 0);
	ck_assert_uint_eq(router_count(core.router), 0);
	session = NULL;
	teardown();
}
END_TEST

START_TEST(the_expiry_interval_has_a_limit)
{
	Limits limits = fixture_limits();

	setup();
	limits.session_expiry_max_s = 100;
	fixture_set_limits(&limits);
	session_set_expiry(session, UINT32_MAX);
	ck_assert_uint_eq(session_get_expiry(session), 100);
	session_set_expiry(session, 99);
	ck_assert_uint_eq(session_get_expiry(session), 99);
	teardown();
}
END_TEST

/* ---- a full queue ---- */

static void
fill_queue(DropPolicy policy, uint16_t receive_maximum)
{
	Limits limits = fixture_limits();

	limits.max_queued_messages = 2;
	limits.drop_policy = policy;
	fixture_set_limits(&limits);
	subscribe("a", 1);
	disconnect_client();
	if (receive_maximum > 0)
		connect_client(UINT32_MAX, receive_maximum, NULL);
	publish_numbers(receive_maximum + 4u, 1);
}

START_TEST(a_full_queue_drops_the_newest)
{
	setup();
	fill_queue(DROP_NEWEST, 0);
	ck_assert_int_eq(vmq_counter_read(core.counters.dropped_queue_full), 2);
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
	fake_outlet_expect(&outlet, "a=1@1#1 a=2@1#2");
	teardown();
}
END_TEST

START_TEST(a_full_queue_drops_the_oldest)
{
	setup();
	fill_queue(DROP_OLDEST, 0);
	ck_assert_int_eq(vmq_counter_read(core.counters.dropped_queue_full), 2);
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
	fake_outlet_expect(&outlet, "a=3@1#1 a=4@1#2");
	teardown();
}
END_TEST

START_TEST(a_full_queue_disconnects)
{
	setup();
	fill_queue(DROP_DISCONNECT, 1);
	fake_outlet_expect(&outlet, "a=1@1#1 close:97 close:97");
	teardown();
}
END_TEST

START_TEST(a_queue_also_has_a_limit_in_bytes)
{
	Limits limits = fixture_limits();
	g_autoptr(VmqMsg) msg = message_of("a", "1", 1);

	setup();
	limits.max_queued_bytes = 2 * msg_bytes(msg);
	fixture_set_limits(&limits);
	subscribe("a", 1);
	disconnect_client();
	publish_numbers(4, 1);
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
	fake_outlet_expect(&outlet, "a=1@1#1 a=2@1#2");
	teardown();
}
END_TEST

/* ---- from the client ---- */

START_TEST(with_no_local_a_client_does_not_get_its_own_messages)
{
	SubscribeRequest request = {.filter = "a", .qos = 1, .flags = VMQ_GRANT_NO_LOCAL};

	setup();
	session_subscribe(session, &request);
	ck_assert_int_eq(publish("a", "mine", 0, 0), VMQ_REASON_SUCCESS);
	fixture_publish("a", "theirs", 0);
	fake_outlet_expect(&outlet, "a=theirs");
	teardown();
}
END_TEST

START_TEST(a_qos_2_message_is_published_once_until_it_is_released)
{
	setup();
	subscribe("a", 0);
	ck_assert_int_eq(publish("a", "x", 2, 7), VMQ_REASON_SUCCESS);
	ck_assert_int_eq(publish("a", "x", 2, 7), VMQ_REASON_SUCCESS);
	fake_outlet_expect(&outlet, "a=x");
	ck_assert_int_eq(session_recv_pubrel(session, 7), VMQ_REASON_SUCCESS);
	ck_assert_int_eq(session_recv_pubrel(session, 7), VMQ_REASON_PACKET_ID_NOT_FOUND);
	ck_assert_int_eq(publish("a", "y", 2, 7), VMQ_REASON_SUCCESS);
	fake_outlet_expect(&outlet, "a=y");

	/* The identifier is also remembered on a new connection [MQTT-4.3.3-10]. */
	disconnect_client();
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
	ck_assert_int_eq(publish("a", "y", 2, 7), VMQ_REASON_SUCCESS);
	fake_outlet_expect(&outlet, "");
	teardown();
}
END_TEST

START_TEST(exceeding_the_receive_maximum_of_the_server_is_an_error)
{
	Limits limits = fixture_limits();

	setup();
	limits.receive_maximum = 2;
	fixture_set_limits(&limits);
	disconnect_client();
	connect_client(UINT32_MAX, UINT16_MAX, NULL); /* a new limit applies to new connections */
	ck_assert_int_eq(publish("a", "x", 2, 1), VMQ_REASON_NO_MATCHING_SUBSCRIBERS);
	ck_assert_int_eq(publish("a", "x", 2, 2), VMQ_REASON_NO_MATCHING_SUBSCRIBERS);
	ck_assert_int_eq(publish("a", "x", 2, 3), VMQ_REASON_RECEIVE_MAXIMUM_EXCEEDED);
	ck_assert_int_eq(publish("a", "x", 2, 2), VMQ_REASON_SUCCESS);
	session_recv_pubrel(session, 1);
	ck_assert_int_eq(publish("a", "x", 2, 3), VMQ_REASON_NO_MATCHING_SUBSCRIBERS);
	teardown();
}
END_TEST

static VmqVerdict
on_authorize(void *state, VmqAccess *access)
{
	(void) state;
	return strstr(access->topic, "secret") != NULL ? VMQ_DENY : VMQ_NEXT;
}

static const VmqHooks deny_secret = {VMQ_HOOKS_INIT, .on_authorize = on_authorize};

START_TEST(publishing_and_subscribing_need_the_permission_of_plugins)
{
	g_autofree char *level = g_strnfill(300, 'x');
	g_autofree char *deep = g_strconcat(level, "/secret", NULL);

	setup();
	hooks_add("deny_secret", &deny_secret, NULL);
	hooks_open();
	ck_assert_int_eq(subscribe("secret", 1), VMQ_REASON_NOT_AUTHORIZED);
	ck_assert_int_eq(subscribe("$share/secret/#", 1),
	                 1); /* the plugin is asked about the plain filter */
	ck_assert_int_eq(publish("secret", "x", 1, 1), VMQ_REASON_NOT_AUTHORIZED);
	ck_assert_int_eq(publish(deep, "x", 2, 1), VMQ_REASON_NOT_AUTHORIZED);
	ck_assert_int_eq(session_recv_pubrel(session, 1), VMQ_REASON_PACKET_ID_NOT_FOUND);
	ck_assert_int_eq(publish("open", "x", 0, 0), VMQ_REASON_SUCCESS);
	teardown();
}
END_TEST

/* ---- subscriptions ---- */

START_TEST(the_number_of_subscriptions_has_a_limit_but_existing_ones_can_be_changed)
{
	Limits limits = fixture_limits();

	setup();
	limits.max_subscriptions = 2;
	fixture_set_limits(&limits);
	ck_assert_int_eq(subscribe("a", 1), 1);
	ck_assert_int_eq(subscribe("b", 1), 1);
	ck_assert_int_eq(subscribe("c", 1), VMQ_REASON_QUOTA_EXCEEDED);
	ck_assert_int_eq(subscribe("a", 2), 2);
	ck_assert_int_eq(session_unsubscribe(session, "b"), VMQ_REASON_SUCCESS);
	ck_assert_int_eq(session_unsubscribe(session, "b"), VMQ_REASON_NO_SUBSCRIPTION_EXISTED);
	ck_assert_int_eq(subscribe("c", 1), 1);
	ck_assert_int_eq(vmq_counter_read(core.counters.subscriptions), 2);
	teardown();
}
END_TEST

START_TEST(a_new_subscription_gets_retained_messages)
{
	SubscribeRequest request = {.filter = "a/+", .qos = 1, .id = 5};

	setup();
	fixture_retain("a/b", "old", 2);
	fixture_retain("b", "other", 0);
	session_subscribe(session, &request);
	fake_outlet_expect(&outlet, ""); /* SUBACK is sent first */
	session_pump(session);
	fake_outlet_expect(&outlet, "a/b=old@1#1^:5");
	fixture_retain("a/b", "new", 0); /* an established subscription: no RETAIN [MQTT-3.3.1-9] */
	fake_outlet_expect(&outlet, "a/b=new:5");
	teardown();
}
END_TEST

START_TEST(retain_as_published_keeps_the_flag)
{
	SubscribeRequest request = {
		.filter = "a", .qos = 1, .flags = VMQ_GRANT_RETAIN_AS_PUBLISHED};

	setup();
	session_subscribe(session, &request);
	fixture_retain("a", "x", 0);
	fixture_publish("a", "y", 0);
	fake_outlet_expect(&outlet, "a=x^ a=y");
	teardown();
}
END_TEST

START_TEST(retain_handling_determines_when_retained_messages_are_sent)
{
	SubscribeRequest request = {.filter = "a"};

	setup();
	fixture_retain("a", "x", 0);
	request.retain_handling = 2;
	session_subscribe(session, &request);
	session_pump(session);
	fake_outlet_expect(&outlet, "");
	request.retain_handling = 1;
	session_subscribe(session, &request);
	session_pump(session);
	fake_outlet_expect(&outlet, "");
	session_unsubscribe(session, "a");
	session_subscribe(session, &request);
	session_pump(session);
	fake_outlet_expect(&outlet, "a=x^");
	request.retain_handling = 0;
	session_subscribe(session, &request);
	session_pump(session);
	fake_outlet_expect(&outlet, "a=x^");
	ck_assert_int_eq(subscribe("$share/g/a", 1), 1);
	fake_outlet_expect(&outlet, "");
	teardown();
}
END_TEST

START_TEST(retained_messages_are_sent_as_fast_as_the_client_reads)
{
	setup();
	fixture_retain("a", "1", 0);
	fixture_retain("b", "2", 0);
	outlet.room = 1;
	subscribe("#", 0);

	g_autofree char *first = fake_outlet_take(&outlet);

	ck_assert_uint_eq(strlen(first), strlen("a=1^"));
	/*
	 * The message that is not sent yet is replaced, so the newer one comes as a live message.
	 */
	outlet.room = 9;
	fixture_retain(first[0] == 'a' ? "b" : "a", "3", 0);
	session_pump(session);
	fake_outlet_expect(&outlet, first[0] == 'a' ? "b=3" : "a=3");
	teardown();
}
END_TEST

START_TEST(retained_messages_are_sent_in_the_order_of_subscriptions_and_before_live_ones)
{
	setup();
	fixture_retain("a/1", "old", 0);
	fixture_retain("b/1", "old", 0);
	outlet.room = 0;
	subscribe("a/+", 0);
	subscribe("b/+", 0);
	subscribe("c/+", 0); /* has no retained messages */
	fixture_retain("b/2", "live", 0);
	fixture_retain("c/1", "live", 0);
	outlet.room = 9;
	session_pump(session);
	fake_outlet_expect(&outlet, "a/1=old^ b/1=old^ b/2=live c/1=live");
	fixture_publish("a/1", "direct", 0);
	fake_outlet_expect(&outlet, "a/1=direct");
	teardown();
}
END_TEST

START_TEST(subscribing_again_restarts_the_retained_scan)
{
	setup();
	fixture_retain("a", "1", 0);
	fixture_retain("b", "2", 0);
	outlet.room = 0;
	for (unsigned i = 0; i < 1000; i++) {
		subscribe("a", 0);
		subscribe("b", 0);
	}
	outlet.room = 9;
	session_pump(session);
	fake_outlet_expect(&outlet, "a=1^ b=2^");
	teardown();
}
END_TEST

START_TEST(a_complete_retained_scan_does_not_delay_live_messages)
{
	setup();
	disconnect_client();
	connect_client(UINT32_MAX, 1, NULL);
	fixture_retain("a", "1", 1);
	outlet.room = 0;
	subscribe("a", 1);
	subscribe("b", 1);
	outlet.room = 9;
	session_pump(session);
	fake_outlet_expect(&outlet, "a=1@1#1^");
	fixture_publish("b", "zero", 0); /* Receive Maximum is reached, but does not limit QoS 0 */
	fake_outlet_expect(&outlet, "b=zero");
	teardown();
}
END_TEST

/* The client gets one message on each connection, and acknowledges all on the last one. */
START_TEST(a_client_that_reconnects_gets_the_remaining_retained_messages_once)
{
	enum { N = 10 };
	bool has_arrived[N] = {false};

	setup();
	for (unsigned i = 0; i < N; i++)
		fixture_retain((char[]){(char) ('a' + i), '\0'}, "x", 1);
	outlet.room = 0;
	subscribe("+", 1);
	for (unsigned i = 0; i < N; i++) {
		disconnect_client();
		connect_client(UINT32_MAX, (uint16_t) (i + 1), NULL);

		g_autofree char *said = fake_outlet_take(&outlet);
		const char *newest = strrchr(said, ' ') != NULL ? strrchr(said, ' ') + 1 : said;

		ck_assert_ptr_null(strchr(newest, '!'));
		ck_assert(!has_arrived[newest[0] - 'a']);
		has_arrived[newest[0] - 'a'] = true;
	}
	for (uint16_t id = 1; id <= N; id++)
		session_recv_puback(session, id, VMQ_REASON_SUCCESS);
	fixture_publish("a", "live", 0);
	fake_outlet_expect(&outlet, "a=live");
	teardown();
}
END_TEST

START_TEST(a_disconnected_member_of_a_shared_group_gets_no_messages)
{
	FakeOutlet   other = {0};
	SessionTerms terms = {.expiry_s = UINT32_MAX, .receive_maximum = UINT16_MAX};
	bool         present;

	setup();
	subscribe("$share/g/a", 1);
	Session *second = session_claim(&(SessionOwner){"other"}, false, &present);

	fake_outlet_attach(&other, second, &terms);
	session_subscribe(second, &(SubscribeRequest){.filter = "$share/g/a", .qos = 1});
	disconnect_client();
	publish_numbers(3, 0);
	fake_outlet_expect(&other, "a=1 a=2 a=3");
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
	publish_numbers(4, 0);

	g_autofree char *a = fake_outlet_take(&outlet), *b = fake_outlet_take(&other);

	ck_assert_uint_eq(strlen(a), strlen("a=1 a=3"));
	ck_assert_uint_eq(strlen(b), strlen("a=1 a=3"));
	fake_outlet_detach(&other, WILL_DROPPED);
	g_string_free(other.sent, TRUE);
	teardown();
}
END_TEST

START_TEST(a_client_that_was_throttled_twice_must_be_resumed_twice)
{
	setup();
	disconnect_client();
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
	session_set_throttled(session_addr(session), true);
	session_set_throttled(session_addr(session), true);
	session_set_throttled(session_addr(session), false);
	fake_outlet_expect(&outlet, "throttle");

	/* A new connection is throttled, too. */
	disconnect_client();
	connect_client(UINT32_MAX, UINT16_MAX, NULL);
	fake_outlet_expect(&outlet, "throttle");
	session_set_throttled(session_addr(session), false);
	fake_outlet_expect(&outlet, "resume");
	teardown();
}
END_TEST

UNIT_MAIN("session", qos_is_the_lower_of_message_and_subscription,
          a_message_has_the_identifiers_of_all_matching_subscriptions, qos_1_ends_with_puback,
          qos_2_ends_with_pubcomp, receive_maximum_limits_all_but_qos_0,
          a_qos_2_message_counts_against_receive_maximum_until_pubcomp,
          a_client_that_does_not_read_loses_qos_0_messages_only,
          a_message_that_is_too_large_for_the_client_counts_as_delivered,
          messages_in_flight_are_sent_again_before_queued_ones,
          receive_maximum_also_limits_what_is_sent_again,
          qos_0_is_queued_for_disconnected_clients_if_queue_qos0_is_set,
          a_message_that_expires_in_the_queue_is_not_sent, a_session_ends_after_its_expiry_interval,
          a_session_without_expiry_interval_ends_with_its_connection,
          the_expiry_interval_has_a_limit, a_full_queue_drops_the_newest,
          a_full_queue_drops_the_oldest, a_full_queue_disconnects,
          a_queue_also_has_a_limit_in_bytes, with_no_local_a_client_does_not_get_its_own_messages,
          a_qos_2_message_is_published_once_until_it_is_released,
          exceeding_the_receive_maximum_of_the_server_is_an_error,
          publishing_and_subscribing_need_the_permission_of_plugins,
          the_number_of_subscriptions_has_a_limit_but_existing_ones_can_be_changed,
          a_new_subscription_gets_retained_messages, retain_as_published_keeps_the_flag,
          retain_handling_determines_when_retained_messages_are_sent,
          retained_messages_are_sent_as_fast_as_the_client_reads,
          retained_messages_are_sent_in_the_order_of_subscriptions_and_before_live_ones,
          subscribing_again_restarts_the_retained_scan,
          a_complete_retained_scan_does_not_delay_live_messages,
          a_client_that_reconnects_gets_the_remaining_retained_messages_once,
          a_disconnected_member_of_a_shared_group_gets_no_messages,
          a_client_that_was_throttled_twice_must_be_resumed_twice)

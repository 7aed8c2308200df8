/* SPDX-License-Identifier: Apache-2.0 */
/* What a bridge sends to each of two brokers. The identifiers of packets are 0001 and 0002. */
#include "mqtt_text.h"
#include "unit.h"

#include "forward/relay.h"
#include "mqtt/decode.h"

#define HERE  SIDE_LOCAL
#define THERE SIDE_REMOTE

static GPtrArray *topics;
static Relay     *relay;

/* All topics, in both directions, which begin with "x/" there. */
static Topic topic = {.prefixes = {(char *) "", (char *) "x/"},
                      .filters = {(char *) "#", (char *) "x/#"},
                      .is_from = {true, true},
                      .qos = 2};

/* CONNACK of both brokers. */
static void
connect_both(bool has_session_here, bool has_session_there)
{
	BrokerTerms terms = {.protocol = MQTT_V5,
	                     .max_qos = 2,
	                     .may_retain = true,
	                     .max_packet_size = UINT32_MAX};

	terms.has_session = has_session_here;
	relay_set_terms(relay, HERE, &terms);
	terms.has_session = has_session_there;
	relay_set_terms(relay, THERE, &terms);
}

static void
begin(bool has_session_here, bool has_session_there)
{
	connect_both(has_session_here, has_session_there);
	relay_begin(relay);
}

static void
setup(bool has_session_here, bool has_session_there)
{
	VmqCounter sent[] = {vmq_counter_register("in", ""), vmq_counter_register("out", "")};

	topics = g_ptr_array_new();
	g_ptr_array_add(topics, &topic);
	relay = relay_new("test", topics, sent, vmq_counter_register("dropped", ""));
	begin(has_session_here, has_session_there);
}

static void
teardown(void)
{
	relay_free(relay);
	g_ptr_array_unref(topics);
}

static const char *
receive(SideName from, const char *text)
{
	VmqBytes   bytes = mqtt_text_exact(text);
	MqttPacket packet;
	size_t     used;
	VmqReason  reason;

	ck_assert_int_eq(mqtt_decode_from_server(bytes, MQTT_V5, 0, &packet, &used, &reason),
	                 MQTT_DECODED);

	const char *why = relay_receive(relay, from, &packet);

	mqtt_text_free(bytes);
	return why;
}

/* Everything that was sent to this broker since the last call. */
static void
expect(SideName to, const char *text)
{
	Buf *out = &relay->sides[to].out, wanted = mqtt_text(text);

	ck_assert_msg(buf_size(out) == buf_size(&wanted), "not %s", text);
	if (buf_size(out) > 0)
		ck_assert_mem_eq(out->data, wanted.data, buf_size(out));
	buf_clear(out);
	buf_free(&wanted);
}

/* A packet from one broker makes the bridge send another one to one of the two. */
static void
check(SideName from, const char *text, SideName to, const char *answer)
{
	ck_assert_ptr_null(receive(from, text));
	expect(to, answer);
	expect(1 - to, "");
}

START_TEST(packets_are_forwarded_with_their_identifiers)
{
	setup(false, false);
	check(HERE, "30 { 'a' [ ] \"0\" }", THERE, "30 { 'x/a' [ ] \"0\" }");
	check(THERE, "33 { 'x/a' 0001 [ ] \"1\" }", HERE, "33 { 'a' 0001 [ ] \"1\" }");
	check(HERE, "40 { 0001 }", THERE, "40 { 0001 }");
	check(HERE, "34 { 'a' 0001 [ ] \"2\" }", THERE, "34 { 'x/a' 0001 [ ] \"2\" }");
	check(THERE, "50 { 0001 }", HERE, "50 { 0001 }");
	check(HERE, "62 { 0001 }", THERE, "62 { 0001 }");
	check(THERE, "70 { 0001 }", HERE, "70 { 0001 }");
	teardown();
}
END_TEST

START_TEST(an_identifier_of_a_lost_session_is_released_before_its_next_use)
{
	setup(false, true);
	check(HERE, "34 { 'a' 0001 [ ] \"1\" }", THERE, "62 { 0001 }");
	check(THERE, "70 { 0001 92 }", THERE, "34 { 'x/a' 0001 [ ] \"1\" }");

	/* From then on it can only be that of this session. */
	begin(true, true);
	check(HERE, "3C { 'a' 0001 [ ] \"1\" }", THERE, "3C { 'x/a' 0001 [ ] \"1\" }");

	/* A message that was held is still to be sent, although it comes as a repetition. */
	check(HERE, "34 { 'a' 0002 [ ] \"2\" }", THERE, "62 { 0002 }");
	begin(true, true);
	check(HERE, "3C { 'a' 0002 [ ] \"2\" }", THERE, "62 { 0002 }");
	check(THERE, "70 { 0002 92 }", THERE, "3C { 'x/a' 0002 [ ] \"2\" }");
	teardown();
}
END_TEST

START_TEST(no_message_with_qos_2_passes_one_that_is_held)
{
	setup(false, true);
	check(HERE, "62 { 0002 }", THERE, "62 { 0002 }");
	check(THERE, "70 { 0002 }", HERE, "70 { 0002 }");
	check(HERE, "34 { 'a' 0001 [ ] \"1\" }", THERE, "62 { 0001 }");
	check(HERE, "34 { 'a' 0002 [ ] \"2\" }", THERE, "");
	check(HERE, "34 { 'a' 0003 [ ] \"3\" }", THERE, "62 { 0003 }");
	check(HERE, "34 { 'a' 0004 [ ] \"4\" }", THERE, "62 { 0004 }");
	check(THERE, "70 { 0001 92 }", THERE,
	      "34 { 'x/a' 0001 [ ] \"1\" } 34 { 'x/a' 0002 [ ] \"2\" }");
	check(THERE, "70 { 0004 92 }", THERE, "");
	check(THERE, "70 { 0003 92 }", THERE,
	      "34 { 'x/a' 0003 [ ] \"3\" } 34 { 'x/a' 0004 [ ] \"4\" }");
	teardown();
}
END_TEST

START_TEST(a_session_can_be_lost_before_an_attempt_that_fails)
{
	setup(true, true);
	connect_both(false, true);
	begin(true, true);
	check(HERE, "3C { 'a' 0001 [ ] \"1\" }", THERE, "62 { 0001 }");
	teardown();
}
END_TEST

START_TEST(after_a_restart_only_a_repeated_message_may_be_known_already)
{
	setup(true, true);
	check(HERE, "3C { 'a' 0001 [ ] \"1\" }", THERE, "3C { 'x/a' 0001 [ ] \"1\" }");
	check(HERE, "34 { 'a' 0002 [ ] \"2\" }", THERE, "62 { 0002 }");
	check(HERE, "62 { 0001 }", THERE, "62 { 0001 }");
	teardown();
}
END_TEST

START_TEST(after_another_node_has_run_the_bridge_any_identifier_may_be_in_use)
{
	setup(false, false);
	relay_forget(relay);
	begin(true, true);
	check(HERE, "62 { 0001 }", THERE, "62 { 0001 }");
	check(HERE, "3C { 'a' 0002 [ ] \"2\" }", THERE, "3C { 'x/a' 0002 [ ] \"2\" }");
	teardown();
}
END_TEST

START_TEST(a_broker_gets_no_higher_quality_than_it_accepts)
{
	setup(false, false);
	relay->sides[THERE].terms.max_qos = 1;
	check(HERE, "34 { 'a' 0001 [ ] \"2\" }", THERE, "32 { 'x/a' 0001 [ ] \"2\" }");
	check(THERE, "40 { 0001 }", HERE, "50 { 0001 }");
	check(HERE, "62 { 0001 }", HERE, "70 { 0001 }");
	check(HERE, "32 { 'a' 0001 [ ] \"1\" }", THERE, "32 { 'x/a' 0001 [ ] \"1\" }");
	check(THERE, "40 { 0001 }", HERE, "40 { 0001 }");

	relay->sides[THERE].terms.max_qos = 0;
	ck_assert_ptr_null(receive(HERE, "3A { 'a' 0002 [ ] \"1\" }"));
	expect(THERE, "30 { 'x/a' [ ] \"1\" }");
	expect(HERE, "40 { 0002 }");
	teardown();
}
END_TEST

START_TEST(what_a_broker_will_never_take_is_dropped)
{
	setup(false, false);
	check(HERE, "34 { 'a' 0001 [ ] \"2\" }", THERE, "34 { 'x/a' 0001 [ ] \"2\" }");
	check(THERE, "50 { 0001 87 }", HERE, "50 { 0001 83 }");
	check(HERE, "62 { 0001 }", HERE, "70 { 0001 }"); /* from a broker that ignores the code */

	relay->sides[THERE].terms.max_packet_size = 10;
	check(HERE, "32 { 'a' 0002 [ ] \"too long\" }", HERE, "40 { 0002 83 }");

	/* A subscription of an earlier configuration. */
	check(THERE, "32 { 'y/a' 0002 [ ] }", THERE, "40 { 0002 }");
	check(THERE, "32 { 'x' 0002 [ ] }", THERE, "40 { 0002 83 }");
	teardown();
}
END_TEST

START_TEST(the_longest_expiry_is_forwarded)
{
	setup(false, false);
	check(HERE, "30 { 'a' [ 02 FFFFFFFF ] }", THERE, "30 { 'x/a' [ 02 FFFFFFFF ] }");
	check(HERE, "30 { 'a' [ 02 FFFFFFFE ] }", THERE, "30 { 'x/a' [ 02 FFFFFFFE ] }");
	teardown();
}
END_TEST

START_TEST(the_first_topic_that_matches_gives_the_name)
{
	Topic one = {.prefixes = {(char *) "a/b", (char *) "c"},
	             .filters = {(char *) "a/b", (char *) "c"},
	             .is_from = {true, false}};

	setup(false, false);
	g_ptr_array_insert(topics, 0, &one);
	check(HERE, "30 { 'a/b' [ ] }", THERE, "30 { 'c' [ ] }");
	check(HERE, "30 { 'a/b/c' [ ] }", THERE, "30 { 'x/a/b/c' [ ] }");
	check(THERE, "30 { 'c' [ ] }", HERE, "");
	teardown();
}
END_TEST

START_TEST(what_a_broker_has_no_room_for_stays_with_the_other_one)
{
	setup(false, false);
	check(HERE, "32 { 'a' 0001 [ ] \"1\" }", THERE, "32 { 'x/a' 0001 [ ] \"1\" }");
	ck_assert_ptr_nonnull(receive(THERE, "40 { 0001 97 }"));
	expect(HERE, "");
	teardown();
}
END_TEST

UNIT_MAIN("bridge-relay", packets_are_forwarded_with_their_identifiers,
          an_identifier_of_a_lost_session_is_released_before_its_next_use,
          no_message_with_qos_2_passes_one_that_is_held,
          a_session_can_be_lost_before_an_attempt_that_fails,
          after_a_restart_only_a_repeated_message_may_be_known_already,
          after_another_node_has_run_the_bridge_any_identifier_may_be_in_use,
          a_broker_gets_no_higher_quality_than_it_accepts, what_a_broker_will_never_take_is_dropped,
          the_longest_expiry_is_forwarded, the_first_topic_that_matches_gives_the_name,
          what_a_broker_has_no_room_for_stays_with_the_other_one)

/* SPDX-License-Identifier: Apache-2.0 */
/* test-conn_held.c - which answers hurry the journal, and which may wait for a group commit */
#include "fake/clock.h"
#include "machine_client.h"
#include "run/group_commit.h"

/* Packets of MQTT 3.1.1 with the topic "t". */
#define PUBLISH_1 "\x32\5\0\1t\0\1"
#define PUBLISH_2 "\x34\5\0\1t\0\2"
#define PUBACK    "\x40\2\0\1"
#define SUBSCRIBE "\x82\6\0\3\0\1t\2"

static int device, recorder;

/* Returns the haste that the packet has caused. */
static Haste
send_packet(int client, const char *packet)
{
	Buf bytes = {0};

	buf_append(&bytes, packet, 2 + (size_t) packet[1]);
	fake_commits_take_haste();
	send_packets(client, &bytes);
	return fake_commits_take_haste();
}

static void
setup(int64_t pause_ms)
{
	start_broker();
	recorder = connect_client("recorder", 4);
	send_packet(recorder, SUBSCRIBE);
	device = connect_client("device", 4);
	ck_assert_int_eq(receive_type(recorder), MQTT_SUBACK);
	fake_clock_advance(pause_ms);
}

static void
teardown(void)
{
	close(device);
	close(recorder);
	stop_broker();
}

START_TEST(only_the_puback_of_an_occasional_client_waits)
{
	setup(GROUP_COMMIT_PAUSE_MS);
	ck_assert_int_eq(send_packet(device, PUBLISH_1), HASTE_GROUP);
	ck_assert_int_eq(receive_type(recorder), MQTT_PUBLISH);
	ck_assert_int_eq(send_packet(device, PUBLISH_1), HASTE_GROUP);
	ck_assert_int_eq(receive_type(device), 0);
	sync_all();
	ck_assert_int_eq(receive_type(device), MQTT_PUBACK);
	teardown();
}
END_TEST

START_TEST(a_client_that_sends_soon_after_an_answer_does_not_wait)
{
	setup(GROUP_COMMIT_PAUSE_MS - 1);
	ck_assert_int_eq(send_packet(device, PUBLISH_1), HASTE_NOW);
	fake_clock_advance(1000); /* The time of a slow disk is no pause of the client. */
	sync_all();
	ck_assert_int_eq(send_packet(device, PUBLISH_1), HASTE_NOW);
	teardown();
}
END_TEST

START_TEST(other_answers_do_not_wait_behind_a_puback)
{
	setup(GROUP_COMMIT_PAUSE_MS);
	ck_assert_int_eq(send_packet(device, PUBLISH_1), HASTE_GROUP);
	ck_assert_int_eq(send_packet(device, SUBSCRIBE), HASTE_NOW);
	ck_assert_int_eq(send_packet(device, PUBLISH_2), HASTE_NOW);
	close(connect_client("new", 4));
	ck_assert_int_eq(fake_commits_take_haste(), HASTE_NOW);
	teardown();
}
END_TEST

START_TEST(the_end_of_an_earlier_commit_does_not_end_the_wait)
{
	setup(GROUP_COMMIT_PAUSE_MS);
	send_packet(recorder, SUBSCRIBE);
	send_packet(device, PUBLISH_1);
	ck_assert(fake_commits_sync(1));
	machine_turn();
	ck_assert_int_lt(fake_commits_take_haste(), HASTE_NOW);
	ck_assert_int_eq(receive_type(device), 0);
	teardown();
}
END_TEST

START_TEST(the_puback_of_a_subscriber_is_written_lazily)
{
	setup(0);
	send_packet(device, PUBLISH_1);
	sync_all();
	ck_assert_int_eq(send_packet(recorder, PUBACK), HASTE_SOON);
	teardown();
}
END_TEST

UNIT_MAIN("conn_held", only_the_puback_of_an_occasional_client_waits,
          a_client_that_sends_soon_after_an_answer_does_not_wait,
          other_answers_do_not_wait_behind_a_puback,
          the_end_of_an_earlier_commit_does_not_end_the_wait,
          the_puback_of_a_subscriber_is_written_lazily)

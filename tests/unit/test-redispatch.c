/* SPDX-License-Identifier: Apache-2.0 */
#include "fake/clock.h"
#include "fake/outlet.h"
#include "core_fixture.h"
#include "session/session.h"
#include "unit.h"

#include <internal/dead_letters.h>

#define FILTER "$share/g/a"

static FakeOutlet leaving, other;
static Session   *session;

static Session *
connect_client(FakeOutlet *outlet, const char *id, uint16_t receive_maximum)
{
	SessionTerms terms = {.receive_maximum = receive_maximum};
	bool         present;
	Session     *claimed = session_claim(&(SessionOwner){id}, false, &present);

	fake_outlet_attach(outlet, claimed, &terms);
	return claimed;
}

/* Connects the first member of the group. Up to `receive_maximum` messages are sent to it. */
static void
setup(uint16_t receive_maximum)
{
	fixture_start(1);
	session = connect_client(&leaving, "leaving", receive_maximum);
	session_subscribe(session, &(SubscribeRequest){.filter = FILTER, .qos = 2});
}

static void
connect_other(uint8_t qos)
{
	session_subscribe(connect_client(&other, "other", UINT16_MAX),
	                  &(SubscribeRequest){.filter = FILTER, .qos = qos});
}

/* Its session has no expiry interval, so it ends with the connection. */
static void
end_session(void)
{
	ck_assert(fake_outlet_detach(&leaving, WILL_DROPPED));
	fixture_process_mail();
}

static int64_t
lost(void)
{
	return vmq_counter_read(core.counters.dropped_with_member);
}

static void
teardown(void)
{
	if (other.sent != NULL) {
		fake_outlet_detach(&other, WILL_DROPPED);
		g_string_free(other.sent, TRUE);
	}
	fixture_stop();
	g_string_free(leaving.sent, TRUE);
}

START_TEST(another_member_gets_unacknowledged_and_queued_messages_in_order)
{
	setup(3);
	for (char number[] = "1"; number[0] <= '6'; number[0]++)
		fixture_publish("a", number, 1);
	fixture_publish("a", "7", 2);
	fake_outlet_expect(&leaving, "a=1@1#1 a=2@1#2 a=3@1#3");
	session_recv_puback(session, 2, VMQ_REASON_SUCCESS);
	fixture_process_mail();
	fake_outlet_expect(&leaving, "a=4@1#4");
	connect_other(2);
	end_session();
	fake_outlet_expect(&other, "a=1@1#1 a=3@1#2 a=4@1#3 a=5@1#4 a=6@1#5 a=7@2#6");
	ck_assert_int_eq(lost(), 0);
	teardown();
}
END_TEST

START_TEST(another_member_gets_them_with_its_own_qos)
{
	setup(1);
	fixture_publish("a", "1", 1);
	fixture_publish("a", "2", 2);
	connect_other(0);
	end_session();
	fake_outlet_expect(&other, "a=1 a=2");
	teardown();
}
END_TEST

/* [MQTT-4.8.2-5] */
START_TEST(qos_2_messages_that_were_sent_are_lost_and_counted)
{
	setup(UINT16_MAX);
	fixture_publish("a", "1", 2);
	fixture_publish("a", "2", 2);
	fixture_publish("a", "3", 1);
	session_recv_pubrec(session, 1, VMQ_REASON_SUCCESS);
	connect_other(2);
	end_session();
	fake_outlet_expect(&other, "a=3@1#1");
	ck_assert_int_eq(lost(), 1);
	teardown();
}
END_TEST

START_TEST(messages_of_the_last_member_become_dead_letters_unless_sent_with_qos_2)
{
	setup(2);
	fixture_publish("a", "1", 1);
	fixture_publish("a", "2", 2);
	fixture_publish("a", "3", 1);
	fixture_publish("a", "4", 2);
	end_session();
	TURN_UNTIL(vmq_dead_letters_count(FILTER) == 3);
	ck_assert_int_eq(lost(), 1);
	connect_other(2);
	fake_outlet_expect(&other, "");
	teardown();
}
END_TEST

START_TEST(messages_of_plain_subscriptions_are_not_redispatched)
{
	setup(1);
	session_unsubscribe(session, FILTER);
	session_subscribe(session, &(SubscribeRequest){.filter = "a", .qos = 2});
	fixture_publish("a", "1", 2);
	fixture_publish("a", "2", 1);
	connect_other(2);
	end_session();
	fake_outlet_expect(&other, "");
	ck_assert_int_eq(lost(), 0);
	teardown();
}
END_TEST

START_TEST(expired_messages_are_not_redispatched)
{
	VmqDraft draft = draft_of("a", "short", 1);

	setup(2);
	draft.expiry_s = 1;
	publish_submit(&draft); /* this one is sent */
	fixture_publish("a", "sent", 1);
	publish_submit(&draft); /* this one is queued */
	fixture_publish("a", "waits", 1);
	fake_clock_advance(1000);
	turn_once();
	connect_other(2);
	end_session();
	fake_outlet_expect(&other, "a=sent@1#1 a=waits@1#2");
	ck_assert_int_eq(lost(), 0);
	teardown();
}
END_TEST

UNIT_MAIN("redispatch", another_member_gets_unacknowledged_and_queued_messages_in_order,
          another_member_gets_them_with_its_own_qos,
          qos_2_messages_that_were_sent_are_lost_and_counted,
          messages_of_the_last_member_become_dead_letters_unless_sent_with_qos_2,
          messages_of_plain_subscriptions_are_not_redispatched,
          expired_messages_are_not_redispatched)

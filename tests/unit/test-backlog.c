/* SPDX-License-Identifier: Apache-2.0 */
#include "core/deliver.h"
#include "core/flow/backlog.h"
#include "core_fixture.h"
#include "fake/outlet.h"
#include "unit.h"

#include <vibemq/sink.h>

#define MOST 10000
#define MESSAGE_BYTES 3000

static FakeOutlet outlet;
static Session   *publisher;
static VmqAddr    sink; /* on worker 1 */
static unsigned   n_delivered;
static GMutex     gate; /* worker 1 delivers while it is open */

static void
on_deliver(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	(void) data, (void) msg, (void) grant;
	g_mutex_lock(&gate);
	n_delivered++;
	g_mutex_unlock(&gate);
}

static const VmqSinkOps ops = {on_deliver};

static void
open_there(void *unused)
{
	(void) unused;
	sink = vmq_sink_open(&ops, NULL);
}

static void
close_there(void *unused)
{
	(void) unused;
	vmq_sink_close(sink);
}

static void
setup(void)
{
	Limits       limits = fixture_limits();
	SessionTerms terms = {.expiry_s = UINT32_MAX, .receive_maximum = UINT16_MAX};
	bool         present;

	fixture_start(2);
	limits.max_handover_bytes = MOST;
	fixture_set_limits(&limits);
	n_delivered = 0;
	turn_on(1, open_there, NULL);
	publisher = session_claim(&(SessionOwner){"publisher"}, false, &present);
	fake_outlet_attach(&outlet, publisher, &terms);
}

static void
teardown(void)
{
	turn_on(1, close_there, NULL);
	fake_outlet_detach(&outlet, WILL_DROPPED);
	fixture_stop();
	g_string_free(outlet.sent, TRUE);
}

static void
send(unsigned n, VmqAddr from)
{
	g_autofree char *payload = g_strnfill(MESSAGE_BYTES, 'x');
	VmqDraft         draft = draft_of("a", payload, 0);
	Matches          matches = {0};

	draft.publisher = from;
	*matches_extend(&matches, 1) = (Match){.addr = sink};
	for (unsigned i = 0; i < n; i++) {
		g_autoptr(VmqMsg) msg = msg_freeze(&draft, 0);

		deliver_send(msg, &matches);
	}
	matches_free(&matches);
}

START_TEST(a_small_backlog_throttles_nobody)
{
	setup();
	send(3, session_addr(publisher));
	fixture_process_mail();
	send(3, session_addr(publisher));
	fixture_process_mail();
	ck_assert_uint_eq(n_delivered, 6);
	ck_assert_uint_eq(backlog_bytes(1), 0);
	fake_outlet_expect(&outlet, "");
	teardown();
}
END_TEST

START_TEST(a_publisher_is_throttled_until_the_other_worker_has_processed_its_backlog)
{
	setup();
	g_mutex_lock(&gate);
	send(3, session_addr(publisher));
	turn_once();
	fake_outlet_expect(&outlet, "");
	send(2, session_addr(publisher)); /* with what is not opened yet it is too much */
	turn_once();
	turn_once();
	fake_outlet_expect(&outlet, "throttle");
	ck_assert_uint_gt(backlog_bytes(1), MOST);
	g_mutex_unlock(&gate);
	fixture_process_mail();
	fake_outlet_expect(&outlet, "resume");
	ck_assert_uint_eq(n_delivered, 5);
	ck_assert_uint_eq(backlog_bytes(1), 0);
	teardown();
}
END_TEST

START_TEST(a_publisher_can_be_throttled_again)
{
	setup();
	for (unsigned i = 0; i < 3; i++) {
		send(5, session_addr(publisher));
		fixture_process_mail();
		fake_outlet_expect(&outlet, "throttle resume");
	}
	teardown();
}
END_TEST

START_TEST(messages_without_a_local_publisher_throttle_nobody)
{
	setup();
	send(5, VMQ_ADDR_NONE);
	fixture_process_mail();
	ck_assert_uint_eq(n_delivered, 5);
	fake_outlet_expect(&outlet, "");
	teardown();
}
END_TEST

START_TEST(a_throttled_publisher_may_disconnect)
{
	setup();
	g_mutex_lock(&gate);
	send(5, session_addr(publisher));
	turn_once();
	fake_outlet_detach(&outlet, WILL_DROPPED);
	sessions_end_all();
	g_mutex_unlock(&gate);
	fixture_process_mail();
	ck_assert_uint_eq(n_delivered, 5);

	SessionTerms terms = {.expiry_s = 0};
	bool         present;

	publisher = session_claim(&(SessionOwner){"another"}, false, &present);
	fake_outlet_attach(&outlet, publisher, &terms);
	fixture_process_mail();
	fake_outlet_expect(&outlet, "throttle"); /* him, and nobody else */
	teardown();
}
END_TEST

START_TEST(a_publisher_of_few_messages_is_not_throttled_with_the_others)
{
	FakeOutlet   other = {0};
	SessionTerms terms = {.receive_maximum = UINT16_MAX};
	Limits       limits = fixture_limits();
	bool         present;

	setup();
	limits.max_handover_bytes = 1 << 20;
	fixture_set_limits(&limits);

	Session *little = session_claim(&(SessionOwner){"little"}, false, &present);

	fake_outlet_attach(&other, little, &terms);
	g_mutex_lock(&gate);
	send(400, session_addr(publisher));
	for (unsigned i = 0; i < 3; i++) {
		send(1, session_addr(little));
		turn_once();
	}
	fake_outlet_expect(&outlet, "throttle");
	fake_outlet_expect(&other, "");
	g_mutex_unlock(&gate);
	fixture_process_mail();
	fake_outlet_detach(&other, WILL_DROPPED);
	g_string_free(other.sent, TRUE);
	teardown();
}
END_TEST

UNIT_MAIN("backlog", a_small_backlog_throttles_nobody,
          a_publisher_is_throttled_until_the_other_worker_has_processed_its_backlog,
          a_publisher_can_be_throttled_again, messages_without_a_local_publisher_throttle_nobody,
          a_throttled_publisher_may_disconnect,
          a_publisher_of_few_messages_is_not_throttled_with_the_others)

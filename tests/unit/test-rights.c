/* SPDX-License-Identifier: Apache-2.0 */
#include "core_fixture.h"
#include "fake/clock.h"
#include "fake/outlet.h"
#include "session/rights/rights.h"
#include "session/session_priv.h"
#include "unit.h"

#define N_SESSIONS 10000u

static const SessionTerms long_lived = {.expiry_s = 100, .receive_maximum = UINT16_MAX};

static struct {
	const char *denied;  /* topics and filters that begin so; NULL: none */
	const char *allowed; /* a topic that is an exception; NULL: none */
	unsigned    n_reviews, n_deliveries;
	unsigned    steps_left, n_in_turn;
} plugin;

/* A turn has begun when the worker has more steps than before. */
static void
count_review(void)
{
	unsigned left = worker_steps_left(worker_here());

	plugin.n_in_turn = left > plugin.steps_left ? 1 : plugin.n_in_turn + 1;
	plugin.steps_left = left;
	plugin.n_reviews++;
	ck_assert_uint_le(plugin.n_in_turn, WORKER_STEPS);
}

static VmqVerdict
on_authorize(G_GNUC_UNUSED void *state, VmqAccess *access)
{
	if (access->is_review && !access->is_delivery)
		count_review();
	plugin.n_deliveries += access->is_delivery;
	if (g_strcmp0(access->topic, plugin.allowed) == 0)
		return VMQ_NEXT;
	access->is_partial = plugin.denied != NULL && g_str_equal(access->topic, "#");
	if (access->is_partial)
		return VMQ_DENY;
	return plugin.denied != NULL && g_str_has_prefix(access->topic, plugin.denied) ? VMQ_DENY
	                                                                               : VMQ_NEXT;
}

static VmqVerdict
on_review(G_GNUC_UNUSED void *state, G_GNUC_UNUSED const VmqReview *review)
{
	count_review();
	return VMQ_ALLOW;
}

static void
renew(const char *denied)
{
	plugin.denied = denied;
	plugin.n_reviews = plugin.n_deliveries = 0;
	rights_renew(g_array_new(FALSE, FALSE, sizeof(RightsListener)));
}

static void
setup(bool reviews)
{
	VmqHooks hooks = {VMQ_HOOKS_INIT, .on_authorize = on_authorize,
	                  .on_review = reviews ? on_review : NULL};

	plugin.allowed = NULL;
	hooks_add("test", &hooks, NULL);
	hooks_open();
	fixture_start(1);
	renew(NULL);
	fixture_process_mail();
}

static void
teardown(FakeOutlet *outlet)
{
	fake_outlet_detach(outlet, WILL_DROPPED);
	g_string_free(outlet->sent, TRUE);
	fixture_process_mail();
	fixture_stop();
	rights_stop();
}

static Session *
connect_client(FakeOutlet *outlet, const char *filter)
{
	bool     is_present;
	Session *session = session_claim(&(SessionOwner){"c"}, false, &is_present);

	fake_outlet_attach(outlet, session, &long_lived);
	ck_assert_int_eq(session_subscribe(session, &(SubscribeRequest){.filter = filter}), 0);
	return session;
}

START_TEST(only_a_session_that_may_not_read_everything_is_asked_about_messages)
{
	FakeOutlet outlet = {0};

	setup(true);
	Session *session = connect_client(&outlet, "a/#");

	session_subscribe(session, &(SubscribeRequest){.filter = "b"});
	renew("c");
	TURN_UNTIL(session_is_trusted(session));
	fixture_publish("a/1", "x", 0);
	fake_outlet_expect(&outlet, "a/1=x");
	ck_assert_uint_eq(plugin.n_deliveries, 0);

	renew("a");
	fixture_publish("a/2", "x", 0); /* before its review */
	TURN_UNTIL(session->rights.state == RIGHTS_PARTIAL);
	fixture_publish("a/3", "x", 0);
	fixture_publish("b", "x", 0);
	fake_outlet_expect(&outlet, "b=x");
	ck_assert_uint_eq(plugin.n_deliveries, 3);

	session_unsubscribe(session, "a/#");
	renew("a");
	TURN_UNTIL(session_is_trusted(session));
	fixture_publish("b", "x", 0);
	fake_outlet_expect(&outlet, "b=x");
	ck_assert_uint_eq(plugin.n_deliveries, 0);
	teardown(&outlet);
}
END_TEST

START_TEST(many_sessions_and_many_subscriptions_are_reviewed_in_steps)
{
	FakeOutlet outlet = {0};

	setup(true);
	Session *large = connect_client(&outlet, "a");

	for (unsigned i = 0; i < N_SESSIONS; i++) {
		g_autofree char *name = g_strdup_printf("%u", i);

		session_add_filter(large, &(SubscribeRequest){.filter = name});
		session_add_filter(session_add(&(SessionOwner){name}),
		                   &(SubscribeRequest){.filter = "b"});
	}
	renew(NULL);
	TURN_UNTIL(plugin.n_reviews >= 2 * N_SESSIONS + 2); /* each filter, and one user */
	TURN_UNTIL(session_is_trusted(large));
	teardown(&outlet);
}
END_TEST

START_TEST(a_plugin_without_on_review_is_not_asked_again)
{
	FakeOutlet outlet = {0};

	setup(false);
	connect_client(&outlet, "a");
	renew("a");
	fixture_process_mail();
	fixture_publish("a", "x", 0);
	fake_outlet_expect(&outlet, "a=x");
	ck_assert_uint_eq(plugin.n_reviews + plugin.n_deliveries, 0);
	teardown(&outlet);
}
END_TEST

START_TEST(a_queue_waits_even_before_the_epoch_of_the_new_rules_but_holds_up_no_allowed_message)
{
	FakeOutlet outlet = {0};

	setup(true);
	Session *session = connect_client(&outlet, "a/+");

	session_subscribe(session, &(SubscribeRequest){.filter = "a/+", .qos = 1});
	outlet.room = 0;
	fixture_publish("a/1", "x", 1);
	renew(NULL);
	TURN_UNTIL(session_is_trusted(session));
	plugin.denied = "a";
	outlet.room = 10;
	session_pump(session);
	ck_assert_uint_eq(queue_size(&session->queue).n, 1);

	plugin.allowed = "a/2";
	renew("a");
	TURN_UNTIL(session->rights.state == RIGHTS_PARTIAL && session->rare->last_denied != NULL);
	fixture_publish("a/2", "x", 1);
	TURN_UNTIL(queue_is_empty(&session->queue));
	fake_outlet_expect(&outlet, "a/2=x@1#1");
	teardown(&outlet);
}
END_TEST

START_TEST(a_packet_that_has_lost_its_right_in_the_connection_is_sent_when_that_returns)
{
	FakeOutlet outlet = {0};

	setup(true);
	Session *session = connect_client(&outlet, "a");
	uint16_t applied = rights_get_applied(session);

	session_subscribe(session, &(SubscribeRequest){.filter = "a", .qos = 2});
	fixture_publish("a", "x", 2);
	fake_outlet_expect(&outlet, "a=x@2#1");
	renew("a");
	ck_assert(!rights_may_release(session, applied, 1, true));
	renew(NULL);
	TURN_UNTIL(outlet.sent->len > 0);
	fake_outlet_expect(&outlet, "a=x@2#1");
	teardown(&outlet);
}
END_TEST

static void
pass_time(int64_t ms)
{
	fake_clock_advance(ms);
	for (unsigned i = 0; i < 3; i++)
		fixture_process_mail();
}

START_TEST(jobs_that_no_member_may_read_any_more_are_dropped_after_a_minute)
{
	FakeOutlet outlet = {0};

	setup(true);
	Session *session = connect_client(&outlet, "x");

	outlet.room = 0;
	session_subscribe(session, &(SubscribeRequest){.filter = "$share/g/#", .qos = 1});
	fixture_publish("a", "1", 1);
	fixture_publish("b", "2", 1);
	fixture_publish("a", "3", 1);
	renew("a");
	pass_time(0);
	outlet.room = 10;
	session_pump(session);
	pass_time(59000);
	fake_outlet_expect(&outlet, "b=2@1#1");
	ck_assert_int_eq(vmq_counter_read(core.counters.dropped_with_member), 0);
	pass_time(2000);
	ck_assert_int_eq(vmq_counter_read(core.counters.dropped_with_member), 2);
	teardown(&outlet);
}
END_TEST

START_TEST(a_merged_session_takes_messages_for_its_filters_with_no_local)
{
	FakeOutlet outlet = {0};

	setup(false);
	Session *session = connect_client(&outlet, "x");
	g_autoptr(VmqMsg) msg = message_of("a/1", "x", 1);
	Delivery delivery = delivery_new(msg, &(VmqGrant){0}, 1, false);

	session_subscribe(session, &(SubscribeRequest){"a/#", 1, VMQ_GRANT_NO_LOCAL});
	ck_assert(session_fit_delivery(session, &delivery));
	session_unsubscribe(session, "a/#");
	ck_assert(!session_fit_delivery(session, &delivery));
	teardown(&outlet);
}
END_TEST

UNIT_MAIN("rights", a_merged_session_takes_messages_for_its_filters_with_no_local,
          a_queue_waits_even_before_the_epoch_of_the_new_rules_but_holds_up_no_allowed_message,
          a_packet_that_has_lost_its_right_in_the_connection_is_sent_when_that_returns,
          jobs_that_no_member_may_read_any_more_are_dropped_after_a_minute,
          only_a_session_that_may_not_read_everything_is_asked_about_messages,
          many_sessions_and_many_subscriptions_are_reviewed_in_steps,
          a_plugin_without_on_review_is_not_asked_again)

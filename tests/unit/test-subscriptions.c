/* SPDX-License-Identifier: Apache-2.0 */
#include "core_fixture.h"
#include "fake/clock.h"
#include "fake/outlet.h"
#include "route/dispatch.h"
#include "session/session_priv.h"
#include "unit.h"

#define NO_LOCAL     VMQ_GRANT_NO_LOCAL
#define AS_PUBLISHED VMQ_GRANT_RETAIN_AS_PUBLISHED

static FakeOutlet outlet;
static Session   *session;

static void
setup(void)
{
	SessionTerms terms = {.expiry_s = UINT32_MAX, .receive_maximum = UINT16_MAX};
	bool         present;

	fixture_start(1);
	session = session_claim(&(SessionOwner){"client"}, false, &present);
	fake_outlet_attach(&outlet, session, &terms);
}

static void
teardown(void)
{
	fake_outlet_detach(&outlet, WILL_DROPPED);
	fixture_stop();
	g_string_free(outlet.sent, TRUE);
}

static void
subscribe(const char *filter, uint8_t qos, uint8_t flags, uint32_t id)
{
	SubscribeRequest request = {.filter = filter, .qos = qos, .flags = flags, .id = id};

	ck_assert_int_eq(session_subscribe(session, &request), qos);
}

/*
 * Checks on what terms the client gets its own message: "qos/flags:ids", or "-" if it does not get
 * it.
 */
#define expect_own(topic_, expected_)                          \
	do {                                                   \
		g_autofree char *terms_ = own_terms(topic_);   \
		ck_assert_str_eq(terms_, expected_);           \
	} while (0)

static char *
own_terms(const char *topic)
{
	Matches  own = {0};
	uint32_t sum = 0; /* of the identifiers, whose order is not defined */

	router_match_own(core.router, vmq_bytes(topic), session->addr, &own);
	if (own.n == 0) {
		matches_free(&own);
		return g_strdup("-");
	}

	VmqGrant grant = match_grant(&own.items[0], own.ids);

	ck_assert_uint_eq(own.n, 1);
	ck_assert_uint_eq(grant.group, 0);
	for (unsigned i = 0; i < grant.n_ids; i++)
		sum += grant.ids[i];
	matches_free(&own);
	return g_strdup_printf("%u/%u:%u", grant.qos, grant.flags, sum);
}

START_TEST(a_client_gets_its_own_messages_by_filters_without_no_local)
{
	setup();
	subscribe("a/+", 2, NO_LOCAL, 1);
	expect_own("a/b", "-");
	subscribe("a/#", 0, 0, 20);
	expect_own("a/b", "0/0:20"); /* without QoS and identifier of the first filter */
	subscribe("#", 1, AS_PUBLISHED, 300);
	expect_own("a/b", "1/2:320");
	expect_own("b", "1/2:300");
	expect_own("$x", "-");
	subscribe("$share/g/#", 2, 0, 4000); /* shared subscriptions are chosen separately */
	expect_own("b", "1/2:300");
	expect_own("$share/g/b", "-"); /* it is no plain filter */
	teardown();
}
END_TEST

START_TEST(the_largest_identifier_and_all_options_are_remembered)
{
	setup();
	subscribe("a", 2, AS_PUBLISHED, 268435455);
	expect_own("a", "2/2:268435455");
	subscribe("a", 1, 0, 0);
	expect_own("a", "1/0:0");
	teardown();
}
END_TEST

START_TEST(filters_with_no_local_are_counted)
{
	setup();
	subscribe("a", 0, NO_LOCAL, 0);
	subscribe("b", 0, NO_LOCAL, 0);
	subscribe("c", 0, 0, 0);
	ck_assert_uint_eq(session->n_no_local, 2);
	subscribe("a", 0, NO_LOCAL, 0);
	ck_assert_uint_eq(session->n_no_local, 2);
	subscribe("a", 0, 0, 0);
	subscribe("c", 0, NO_LOCAL, 0);
	ck_assert_uint_eq(session->n_no_local, 2);
	session_unsubscribe(session, "c");
	session_unsubscribe(session, "a");
	ck_assert_uint_eq(session->n_no_local, 1);
	session_unsubscribe_all(session);
	ck_assert_uint_eq(session->n_no_local, 0);
	teardown();
}
END_TEST

START_TEST(unsubscribing_from_all_filters_removes_all_grants)
{
	setup();
	subscribe("a", 0, 0, 0);
	subscribe("a/#", 1, NO_LOCAL, 7);
	subscribe("$share/g/a", 2, 0, 0);
	ck_assert_int_eq(vmq_counter_read(core.counters.subscriptions), 3);
	ck_assert_int_eq(vmq_counter_read(core.counters.shared_subscriptions), 1);
	session_unsubscribe_all(session);
	session_unsubscribe_all(session);
	ck_assert_uint_eq(router_count(core.router), 0);
	ck_assert_int_eq(vmq_counter_read(core.counters.subscriptions), 0);
	ck_assert_int_eq(vmq_counter_read(core.counters.shared_subscriptions), 0);
	ck_assert_int_eq(session_unsubscribe(session, "a"), VMQ_REASON_NO_SUBSCRIPTION_EXISTED);
	subscribe("a", 1, 0, 0); /* it can subscribe again */
	fixture_publish("a", "x", 0);
	fake_outlet_expect(&outlet, "a=x");
	teardown();
}
END_TEST

/* The number of shared groups that choose the client for a message on "t". */
static unsigned
count_chosen(void)
{
	Matches  matches = {0};
	unsigned n = 0;

	router_match(core.router, vmq_bytes("t"), 0, &matches);
	dispatch_assign(core.router, 0, NULL, &matches);
	for (unsigned i = 0; i < matches.n; i++)
		n += vmq_addr_equal(matches.items[i].addr, session->addr);
	matches_free(&matches);
	return n;
}

START_TEST(many_shared_groups_are_updated_in_several_turns)
{
	enum { N_GROUPS = 1000 };
	SessionTerms terms = {.expiry_s = UINT32_MAX, .receive_maximum = UINT16_MAX};
	VmqAddr      other = {.generation = 1, .slot = 1000000};
	VmqGrant     grant = {0};

	setup();
	for (unsigned i = 0; i < N_GROUPS; i++) {
		g_autofree char *filter = g_strdup_printf("$share/%u/t", i);

		subscribe(filter, 0, 0, 0);
		router_add(core.router, filter, other, &grant);
	}
	turn_once();
	fake_outlet_detach(&outlet, WILL_DROPPED);
	TURN_UNTIL(count_chosen() == 0);

	/* It reconnects and disconnects again before all groups are updated. */
	fake_outlet_attach(&outlet, session, &terms);
	ck_assert_uint_lt(count_chosen(), N_GROUPS);
	fake_outlet_detach(&outlet, WILL_DROPPED);
	TURN_UNTIL(session->rare->groups_to_update == NULL);
	ck_assert_uint_eq(count_chosen(), 0);
	ck_assert_uint_eq(count_chosen(), 0);

	fake_outlet_attach(&outlet, session, &terms);
	TURN_UNTIL(session->rare->groups_to_update == NULL);
	ck_assert_uint_eq(count_chosen() + count_chosen(), N_GROUPS);
	for (unsigned i = 0; i < N_GROUPS; i++) {
		g_autofree char *filter = g_strdup_printf("$share/%u/t", i);

		router_remove(core.router, filter, other);
	}
	teardown();
}
END_TEST

static GString *changed;

static void
on_filter_changed(void *state, const char *filter)
{
	(void) state;
	g_string_append_printf(changed, "%s;", filter);
}

static const VmqHooks observer = {VMQ_HOOKS_INIT, .on_filter_changed = on_filter_changed};

START_TEST(plugins_are_notified_when_interest_begins_and_ends)
{
	setup();
	changed = g_string_new(NULL);
	hooks_add("observer", &observer, NULL);
	hooks_open();
	subscribe("a", 0, 0, 0);
	subscribe("a", 1, NO_LOCAL, 9); /* a changed grant does not change the interest */
	subscribe("$share/g/b", 0, 0, 0);
	turn_once();
	ck_assert_str_eq(changed->str, "a;b;");
	session_unsubscribe(session, "a");
	session_unsubscribe_all(session);
	turn_once();
	ck_assert_str_eq(changed->str, "a;b;a;b;");
	g_string_free(changed, TRUE);
	teardown();
}
END_TEST

/* Each message is small, but four filters match it, each with an identifier. */
START_TEST(subscription_identifiers_count_as_bytes_of_the_queue)
{
	Limits limits = fixture_limits();
	g_autoptr(VmqMsg) msg = message_of("a", "x", 1);

	setup();
	limits.max_queued_bytes = 3 * msg_bytes(msg);
	fixture_set_limits(&limits);
	subscribe("a", 1, 0, 1);
	subscribe("+", 1, 0, 2);
	subscribe("#", 1, 0, 3);
	subscribe("a/#", 1, 0, 4);
	fake_outlet_detach(&outlet, WILL_DROPPED);
	for (unsigned i = 0; i < 3; i++)
		fixture_publish("a", "x", 1);
	ck_assert_uint_eq(queue_size(&session->queue).n, 2);
	ck_assert_int_eq(vmq_counter_read(core.counters.dropped_queue_full), 1);
	fake_outlet_attach(&outlet, session, NULL);
	teardown();
}
END_TEST

START_TEST(a_disconnected_client_holds_no_retained_messages)
{
	setup();
	for (char topic[] = "a"; topic[0] <= 'j'; topic[0]++)
		fixture_retain(topic, "x", 1);
	outlet.room = 1;
	subscribe("+", 1, 0, 0);
	session_pump(session);
	fake_outlet_detach(&outlet, WILL_DROPPED);
	for (char topic[] = "a"; topic[0] <= 'j'; topic[0]++)
		fixture_retain(topic, "", 0);
	ck_assert_int_eq(vmq_counter_read(core.counters.messages), 1); /* in flight */
	fake_outlet_attach(&outlet, session, NULL);
	teardown();
}
END_TEST

START_TEST(what_is_left_of_a_session_that_has_moved_ends_in_several_turns)
{
	bool present;

	setup();
	for (unsigned i = 0; i < 10000; i++) {
		g_autofree char *filter = g_strdup_printf("%u", i);

		subscribe(filter, 1, 0, 0);
	}
	fake_outlet_detach(&outlet, WILL_DROPPED);
	session_hollow(session, "move");
	session_forget(session);
	turn_once();
	ck_assert_int_gt(vmq_counter_read(core.counters.subscriptions), 0);
	TURN_UNTIL(vmq_counter_read(core.counters.sessions) == 0);
	ck_assert_int_eq(vmq_counter_read(core.counters.subscriptions), 0);
	session = session_claim(&(SessionOwner){"client"}, false, &present);
	fake_outlet_attach(&outlet, session, NULL);
	teardown();
}
END_TEST

UNIT_MAIN("subscriptions", what_is_left_of_a_session_that_has_moved_ends_in_several_turns,
          a_client_gets_its_own_messages_by_filters_without_no_local,
          the_largest_identifier_and_all_options_are_remembered, filters_with_no_local_are_counted,
          unsubscribing_from_all_filters_removes_all_grants,
          many_shared_groups_are_updated_in_several_turns,
          plugins_are_notified_when_interest_begins_and_ends,
          subscription_identifiers_count_as_bytes_of_the_queue,
          a_disconnected_client_holds_no_retained_messages)

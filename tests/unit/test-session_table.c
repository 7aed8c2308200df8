/* SPDX-License-Identifier: Apache-2.0 */
#include "core_fixture.h"
#include "fake/clock.h"
#include "fake/outlet.h"
#include "route/router.h"
#include "session/session_priv.h"
#include "unit.h"

#include <internal/workers.h>
#include <vibemq/move.h>

static const SessionTerms long_lived = {.expiry_s = 100, .receive_maximum = UINT16_MAX};

START_TEST(a_client_gets_its_session_again)
{
	FakeOutlet outlet = {0};
	bool       present;

	fixture_start(1);
	Session *session = session_claim(&(SessionOwner){"c"}, false, &present);

	ck_assert(!present);
	fake_outlet_attach(&outlet, session, &long_lived);
	ck_assert(!fake_outlet_detach(&outlet, WILL_DROPPED));
	ck_assert_ptr_eq(session_claim(&(SessionOwner){"c"}, false, &present), session);
	ck_assert(present);
	session_claim(&(SessionOwner){"d"}, false, &present);
	ck_assert(!present);
	ck_assert_uint_eq(sessions_count(), 2);
	fixture_stop();
	ck_assert_uint_eq(sessions_count(), 0);
	g_string_free(outlet.sent, TRUE);
}
END_TEST

START_TEST(a_clean_start_ends_the_older_session)
{
	FakeOutlet outlet = {0};
	bool       present;

	fixture_start(1);
	Session *session = session_claim(&(SessionOwner){"c"}, false, &present);
	VmqAddr  older = session_addr(session);

	fake_outlet_attach(&outlet, session, &long_lived);
	session_subscribe(session, &(SubscribeRequest){.filter = "a"});
	fake_outlet_detach(&outlet, WILL_DROPPED);
	session = session_claim(&(SessionOwner){"c"}, true, &present);
	ck_assert(!present);
	ck_assert(!vmq_addr_equal(session_addr(session), older));
	ck_assert_uint_eq(router_count(core.router), 0);
	ck_assert_uint_eq(sessions_count(), 1);
	fixture_stop();
	g_string_free(outlet.sent, TRUE);
}
END_TEST

START_TEST(an_older_connection_is_closed_and_its_session_is_taken_over)
{
	FakeOutlet outlet = {.fate = WILL_DUE};
	bool       present;

	fixture_start(1);
	Session *session = session_claim(&(SessionOwner){"c"}, false, &present);

	fake_outlet_attach(&outlet, session, &long_lived);
	ck_assert_ptr_eq(session_claim(&(SessionOwner){"c"}, false, &present), session);
	ck_assert(present);
	fake_outlet_expect(&outlet, "evict");
	ck_assert(!outlet.freed);
	ck_assert_int_eq(vmq_counter_read(core.counters.takeovers), 1);
	fixture_stop();
	g_string_free(outlet.sent, TRUE);
}
END_TEST

START_TEST(a_session_that_ends_with_its_connection_is_not_taken_over)
{
	FakeOutlet outlet = {0};
	bool       present;

	fixture_start(1);
	fake_outlet_attach(&outlet, session_claim(&(SessionOwner){"c"}, false, &present), NULL);
	session_claim(&(SessionOwner){"c"}, false, &present);
	ck_assert(!present);
	ck_assert(outlet.freed);
	fake_outlet_expect(&outlet, "evict");
	ck_assert_uint_eq(sessions_count(), 1);
	fixture_stop();
	g_string_free(outlet.sent, TRUE);
}
END_TEST

START_TEST(another_user_name_or_mount_point_does_not_get_the_session)
{
	SessionOwner ann = {"c", NULL, "ann"}, nobody = {"c", NULL, NULL}, eve = {"c", NULL, "eve"};
	SessionOwner elsewhere = {"c", g_intern_string("mount/"), "eve"};
	FakeOutlet   outlet = {0};
	bool         present;

	fixture_start(1);
	Session *session = session_claim(&ann, false, &present);

	fake_outlet_attach(&outlet, session, &long_lived);
	ck_assert_ptr_null(session_claim(&eve, false, &present));
	ck_assert_ptr_null(session_claim(&nobody, true, &present));
	fake_outlet_expect(&outlet, "");
	ck_assert_ptr_ne(session_claim(&elsewhere, true, &present), session);
	ck_assert(!present);
	ck_assert_uint_eq(sessions_count(), 2);
	fake_outlet_detach(&outlet, WILL_DROPPED);
	ck_assert_ptr_eq(session_claim(&ann, false, &present), session);
	ck_assert(present);
	fixture_stop();
	g_string_free(outlet.sent, TRUE);
}
END_TEST

START_TEST(the_client_id_determines_the_worker)
{
	unsigned counts[3] = {0};

	fixture_start(3);
	for (unsigned i = 0; i < 300; i++) {
		g_autofree char *id = g_strdup_printf("client-%u", i);
		unsigned         worker = session_worker_for(id);

		ck_assert_uint_lt(worker, 3);
		ck_assert_uint_eq(session_worker_for(id), worker);
		counts[worker]++;
	}
	for (unsigned i = 0; i < 3; i++)
		ck_assert_uint_gt(counts[i], 0);
	fixture_stop();
}
END_TEST

START_TEST(numbered_devices_are_spread_over_many_workers)
{
	unsigned counts[32] = {0};

	fixture_start(32);
	for (unsigned i = 0; i < 10000; i++) {
		g_autofree char *id = g_strdup_printf("device-%07u", i);

		counts[session_worker_for(id)]++;
	}
	for (unsigned i = 0; i < 32; i++)
		ck_assert_uint_lt(counts[i], 10000 / 28);
	fixture_stop();
}
END_TEST

/* Adds a client with a will of `size` bytes. It stays connected if `outlet` is not NULL. */
START_TEST(a_client_is_known_until_a_turn_after_the_end_of_its_session)
{
	bool present;

	fixture_start(1);
	ck_assert(vmq_known_clients_may_have("c"));
	vmq_known_clients_start();
	ck_assert(!vmq_known_clients_may_have("c"));
	session_claim(&(SessionOwner){"c"}, false, &present);

	Session *second = session_claim(&(SessionOwner){"c"}, true, &present);

	turn_once();
	turn_once();
	ck_assert(vmq_known_clients_may_have("c"));
	session_end_because(second, VMQ_SESSION_EXPIRED);
	ck_assert(vmq_known_clients_may_have("c"));
	TURN_UNTIL(!vmq_known_clients_may_have("c"));
	fixture_stop();
}
END_TEST

START_TEST(a_client_stays_known_if_its_counter_overflows)
{
	vmq_known_clients_start();
	for (unsigned i = 0; i < 599; i++) {
		vmq_known_clients_count("c", i < 300 ? 1 : -1);
		ck_assert(vmq_known_clients_may_have("c"));
	}
}
END_TEST

START_TEST(a_clean_start_at_another_node_ends_only_the_session_of_its_user)
{
	VmqSessionOwner ann = {"c", NULL, "ann"}, eve = {"c", NULL, "eve"};
	FakeOutlet      outlet = {0};
	VmqStamp        newer = 0;
	bool            present;

	fixture_start(1);
	Session *session = session_claim(&(SessionOwner){"c", NULL, "ann"}, false, &present);

	fake_outlet_attach(&outlet, session, &long_lived);
	fake_outlet_detach(&outlet, WILL_DROPPED);
	ck_assert_int_eq(vmq_session_end(&eve), VMQ_LEAVE_OTHER_USER);
	ck_assert_int_eq(vmq_session_end_before(&eve, UINT64_MAX, &newer), VMQ_LEAVE_OTHER_USER);
	ck_assert_int_eq(vmq_session_end_before(&ann, UINT64_MAX, &newer), VMQ_LEAVE_DONE);
	fixture_stop();
	g_string_free(outlet.sent, TRUE);
}
END_TEST

UNIT_MAIN("session_table", a_client_gets_its_session_again, a_clean_start_ends_the_older_session,
          an_older_connection_is_closed_and_its_session_is_taken_over,
          a_session_that_ends_with_its_connection_is_not_taken_over,
          another_user_name_or_mount_point_does_not_get_the_session,
          the_client_id_determines_the_worker, numbered_devices_are_spread_over_many_workers,
          a_client_is_known_until_a_turn_after_the_end_of_its_session,
          a_client_stays_known_if_its_counter_overflows,
          a_clean_start_at_another_node_ends_only_the_session_of_its_user)

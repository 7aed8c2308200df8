/* SPDX-License-Identifier: Apache-2.0 */
#include "fake/clock.h"
#include "fake/outlet.h"
#include "core_fixture.h"
#include "unit.h"

#include <internal/sink.h>

#define N        12
#define KIB      1024u
#define MIB      (1024u * KIB)
#define MOST     (16 * MIB)
#define STUCK_MS 500

/* Publishers, and a receiver whose backlog the test sets. */
static FakeOutlet   outlets[N];
static Session     *publishers[N];
static VmqBacklog   backlog;
static VmqThrottle *throttle;

static VmqBacklog
look(void *data)
{
	(void) data;
	return backlog;
}

static void
setup(void)
{
	SessionTerms terms = {.receive_maximum = UINT16_MAX};

	fixture_start(1);
	for (unsigned i = 0; i < N; i++) {
		g_autofree char *name = g_strdup_printf("c%u", i);
		bool             present;

		publishers[i] = session_claim(&(SessionOwner){name}, false, &present);
		outlets[i] = (FakeOutlet){0};
		fake_outlet_attach(&outlets[i], publishers[i], &terms);
	}
	backlog = (VmqBacklog){.threshold = MIB};
	throttle = vmq_throttle_new(look, NULL, STUCK_MS);
}

static void
teardown(void)
{
	vmq_throttle_free(throttle);
	turn_once();
	for (unsigned i = 0; i < N; i++) {
		fake_outlet_detach(&outlets[i], WILL_DROPPED);
		g_string_free(outlets[i].sent, TRUE);
	}
	fixture_stop();
}

static void
publish(unsigned i, size_t size)
{
	backlog.unsent += size;
	vmq_throttle_added(throttle, session_addr(publishers[i]), size);
}

static void
leave(size_t size)
{
	backlog.unsent -= size;
	backlog.sent += size;
}

static bool
is_excused(unsigned i)
{
	return vmq_throttle_may_exceed(throttle, session_addr(publishers[i]), MOST);
}

static void
pass(int64_t ms)
{
	fake_clock_advance(ms);
	turn_once();
	turn_once();
}

/* One character for each publisher: 't' throttled and 'r' resumed since the last call, '.' neither. */
static void
expect(const char *done)
{
	g_autoptr(GString) text = g_string_new(NULL);

	turn_once();
	for (unsigned i = 0; i < strlen(done); i++) {
		const char *said = outlets[i].sent->str;

		g_string_append_c(text, *said == '\0' ? '.' : *said);
		g_string_truncate(outlets[i].sent, 0);
	}
	ck_assert_str_eq(text->str, done);
}

START_TEST(a_small_backlog_throttles_no_publisher)
{
	setup();
	publish(0, MIB - 1);
	publish(1, 0);
	expect("..");
	teardown();
}
END_TEST

START_TEST(a_publisher_that_adds_more_than_its_share_is_throttled)
{
	setup();
	publish(0, MIB);
	for (unsigned i = 0; i < 100; i++)
		publish(1, 100);
	expect("t.");
	ck_assert(is_excused(0) && is_excused(1));
	teardown();
}
END_TEST

START_TEST(a_publisher_is_released_when_its_shares_cover_what_it_added)
{
	setup();
	publish(0, 4 * MIB);
	publish(1, 5 * KIB); /* a share is 4 KiB now */
	publish(2, 13 * KIB);
	expect("ttt");
	for (unsigned i = 0; i < 2; i++) {
		leave(MIB);
		publish(3, MIB - 1); /* new clients keep the link busy */
		pass(10);
	}
	expect(".r.");
	leave(MIB);
	publish(4, MIB);
	pass(10);
	expect("..r");
	teardown();
}
END_TEST

START_TEST(at_a_low_backlog_the_longest_throttled_publisher_is_released_first)
{
	setup();
	for (unsigned i = 0; i < 10; i++)
		publish(9 - i, MIB);
	expect("tttttttttt");
	leave(9 * MIB + 600 * KIB);
	pass(10);
	expect("......rrrr");
	pass(10); /* those have nothing to say */
	expect("..rrrr....");
	leave(backlog.unsent);
	vmq_throttle_update(throttle);
	expect("rr........");
	teardown();
}
END_TEST

START_TEST(a_stuck_receiver_throttles_nobody_after_a_timeout)
{
	setup();
	publish(0, 2 * MIB);
	for (unsigned ms = 0; ms < STUCK_MS - 10; ms += 10)
		pass(10);
	expect("t");
	pass(10);
	expect("r");
	ck_assert(!is_excused(0));
	publish(0, MIB);
	expect(".");
	leave(1); /* it takes something again */
	pass(STUCK_MS);
	publish(0, MIB);
	expect("t");
	teardown();
}
END_TEST

START_TEST(the_exception_for_throttled_publishers_has_a_limit)
{
	setup();
	publish(0, MOST + 64 * MIB - 1);
	ck_assert(is_excused(0));
	publish(0, 1);
	ck_assert(!is_excused(0) && is_excused(1));
	publish(0, MOST / 4);
	ck_assert(!is_excused(1));
	teardown();
}
END_TEST

START_TEST(a_receiver_that_is_gone_releases_all_publishers)
{
	setup();
	publish(0, MIB);
	publish(1, MIB);
	expect("tt");
	backlog = (VmqBacklog){.threshold = MIB};
	vmq_throttle_release(throttle);
	expect("rr");
	publish(0, MIB);
	expect("t");
	teardown();
}
END_TEST

START_TEST(a_publisher_is_resumed_when_no_receiver_throttles_it)
{
	VmqThrottle *other;

	setup();
	other = vmq_throttle_new(look, NULL, 0);
	publish(0, MIB);
	ck_assert(vmq_throttle_added(other, session_addr(publishers[0]), MIB));
	ck_assert(!vmq_throttle_added(other, session_addr(publishers[0]), MIB)); /* it is already */
	expect("t");
	vmq_throttle_release(throttle);
	expect(".");
	ck_assert(vmq_throttle_is_idle(throttle) && !vmq_throttle_is_idle(other));
	vmq_throttle_free(other);
	expect("r");
	teardown();
}
END_TEST

START_TEST(the_oldest_throttle_that_still_stops_a_publisher_is_named)
{
	VmqThrottle *other;

	setup();
	other = vmq_throttle_new(look, NULL, 0);
	vmq_throttle_set_name(throttle, "link");
	publish(0, MIB);
	ck_assert(vmq_throttle_added(other, session_addr(publishers[0]), MIB));
	ck_assert_str_eq(throttle_find_name(session_addr(publishers[0])), "link");
	vmq_throttle_release(throttle);
	publish(0, MIB);
	ck_assert_str_eq(throttle_find_name(session_addr(publishers[0])), "plugin");
	vmq_throttle_free(other);
	ck_assert_str_eq(throttle_find_name(session_addr(publishers[0])), "link");
	teardown();
}
END_TEST

/* ---- a publisher on another worker ---- */

static VmqAddr there;

static void
come(void *unused)
{
	SessionTerms terms = {.receive_maximum = UINT16_MAX};
	bool         present;

	(void) unused;
	publishers[0] = session_claim(&(SessionOwner){"there"}, false, &present);
	there = session_addr(publishers[0]);
	fake_outlet_attach(&outlets[0], publishers[0], &terms);
}

static void
go(void *unused)
{
	(void) unused;
	fake_outlet_detach(&outlets[0], WILL_DROPPED);
}

START_TEST(a_throttled_publisher_may_be_on_another_worker_or_be_gone)
{
	fixture_start(2);
	backlog = (VmqBacklog){.threshold = MIB, .unsent = MIB};
	throttle = vmq_throttle_new(look, NULL, 0);
	turn_on(1, come, NULL);
	ck_assert(vmq_throttle_added(throttle, there, MIB));
	vmq_throttle_release(throttle);
	turn_on(1, fixture_do_nothing, NULL); /* letters keep their order */
	fake_outlet_expect(&outlets[0], "throttle resume");

	ck_assert(vmq_throttle_added(throttle, there, MIB));
	turn_on(1, go, NULL);
	vmq_throttle_release(throttle);
	ck_assert(vmq_throttle_added(throttle, there,
	                             MIB)); /* its session is gone: nothing happens */
	ck_assert(!vmq_throttle_added(throttle, VMQ_ADDR_NONE, MIB));
	vmq_throttle_free(throttle);
	turn_on(1, fixture_do_nothing, NULL);
	fake_outlet_expect(&outlets[0], "throttle");
	g_string_free(outlets[0].sent, TRUE);
	fixture_stop();
}
END_TEST

START_TEST(a_bound_in_time_throttles_early_but_no_quiet_publisher)
{
	setup();
	backlog.threshold = MOST;
	vmq_throttle_set_bound(throttle, VMQ_BOUND_TIME);
	for (unsigned i = 0; i < 1000; i++)
		publish(0, KIB);
	expect("t.");
	for (unsigned i = 0; i < STUCK_MS / 10 - 1; i++) {
		publish(1, 2 * KIB);
		pass(10);
	}
	expect("..");
	leave(backlog.unsent);
	pass(10);
	expect("r.");
	teardown();
}
END_TEST

UNIT_MAIN("throttle", a_small_backlog_throttles_no_publisher,
          a_publisher_that_adds_more_than_its_share_is_throttled,
          a_publisher_is_released_when_its_shares_cover_what_it_added,
          at_a_low_backlog_the_longest_throttled_publisher_is_released_first,
          a_stuck_receiver_throttles_nobody_after_a_timeout,
          the_exception_for_throttled_publishers_has_a_limit,
          a_receiver_that_is_gone_releases_all_publishers,
          a_bound_in_time_throttles_early_but_no_quiet_publisher,
          a_publisher_is_resumed_when_no_receiver_throttles_it,
          the_oldest_throttle_that_still_stops_a_publisher_is_named,
          a_throttled_publisher_may_be_on_another_worker_or_be_gone)

/* SPDX-License-Identifier: Apache-2.0 */
#include "core_fixture.h"
#include "fake/clock.h"
#include "journal/journal.h"
#include "session/retained/retained_scan.h"
#include "unit.h"

static const VmqGrant grant = {.qos = 1, .n_ids = 1, .ids = (const uint32_t[]){9}};

static RetainedScans *
scan(const char *filter)
{
	RetainedScans *scans = retained_scans_new("reader");

	retained_scans_add(scans, filter, &grant);
	return scans;
}

static VmqMsg *
take_next(RetainedScans *scans, const char **filter, VmqGrant *given)
{
	return retained_scans_peek(scans) != NULL ? retained_scans_take(scans, filter, given)
	                                          : NULL;
}

/* Checks the topic of the next message; NULL: there is none. */
static void
expect_next(RetainedScans *scans, const char *topic)
{
	const char *filter;
	VmqGrant    given;
	VmqMsg     *msg = take_next(scans, &filter, &given);

	if (topic == NULL) {
		ck_assert_ptr_null(msg);
		return;
	}
	ck_assert_ptr_nonnull(msg);
	ck_assert_uint_eq(msg_topic(msg).size, strlen(topic));
	ck_assert_mem_eq(msg_topic(msg).data, topic, strlen(topic));
	ck_assert_uint_eq(given.qos, 1);
	ck_assert_uint_eq(given.n_ids, 1);
	ck_assert_uint_eq(given.ids[0], 9);
}

START_TEST(a_scan_without_matches_is_complete_at_once)
{
	fixture_start(1);
	fixture_retain("a", "x", 0);

	RetainedScans *scans = scan("b");

	ck_assert_int_eq(retained_scans_continue(scans), SCAN_COMPLETE);
	expect_next(scans, NULL);
	retained_scans_free(scans);
	retained_scans_free(scan("a")); /* one that never begins */
	retained_scans_free(NULL);
	fixture_stop();
}
END_TEST

START_TEST(a_scan_that_begins_late_finds_what_was_stored_when_it_was_added)
{
	fixture_start(1);
	fixture_retain("cleared", "x", 0);
	fixture_retain("replaced", "x", 0);
	fixture_retain("unchanged", "x", 0);

	RetainedScans *scans = scan("#");

	fixture_retain("cleared", "", 0);
	fixture_retain("replaced", "y", 0);
	fixture_retain("new", "x", 0);
	ck_assert_int_eq(retained_scans_continue(scans), SCAN_FOUND);
	expect_next(scans, "unchanged");
	expect_next(scans, NULL);
	retained_scans_free(scans);
	fixture_stop();
}
END_TEST

START_TEST(a_scan_finds_each_message_once)
{
	const char *filter;
	VmqGrant    given;

	fixture_start(1);
	fixture_retain("a", "x", 0);
	fixture_retain("b", "y", 0);

	RetainedScans *scans = scan("+");

	ck_assert_int_eq(retained_scans_continue(scans), SCAN_FOUND);

	const VmqMsg *first = take_next(scans, &filter, &given);
	const VmqMsg *second = take_next(scans, &filter, &given);

	ck_assert_ptr_nonnull(first);
	ck_assert_ptr_nonnull(second);
	ck_assert_ptr_ne(first, second);
	ck_assert_int_eq(retained_scans_continue(scans), SCAN_COMPLETE);
	expect_next(scans, NULL);
	expect_next(scans, NULL);
	retained_scans_free(scans);
	fixture_stop();
}
END_TEST

START_TEST(scans_run_in_the_order_of_their_subscriptions)
{
	fixture_start(1);
	fixture_retain("a", "x", 0);
	fixture_retain("b", "x", 0);
	fixture_retain("c", "x", 0);

	RetainedScans *scans = scan("a");

	retained_scans_add(scans, "b", &grant);
	retained_scans_add(scans, "c", &grant);
	retained_scans_add(scans, "a", &grant); /* replaces the first */
	retained_scans_remove(scans, "c");
	retained_scans_remove(scans, "d");
	expect_next(scans, "b");
	expect_next(scans, "a");
	expect_next(scans, NULL);
	retained_scans_free(scans);
	fixture_stop();
}
END_TEST

START_TEST(messages_that_were_replaced_cleared_or_have_expired_are_left_out)
{
	VmqDraft draft = draft_of("expired", "x", 0);

	fixture_start(1);
	draft.retain = true;
	draft.expiry_s = 1;
	publish_submit(&draft);
	fixture_retain("cleared", "x", 0);
	fixture_retain("replaced", "x", 0);
	fixture_retain("unchanged", "x", 0);

	RetainedScans *scans = scan("#");

	ck_assert_int_eq(retained_scans_continue(scans), SCAN_FOUND);
	fixture_retain("cleared", "", 0);
	fixture_retain("replaced", "y", 0);
	fixture_retain("new", "x", 0);
	fake_clock_advance(1000);
	turn_once();
	expect_next(scans, "unchanged");
	expect_next(scans, NULL);
	retained_scans_free(scans);
	fixture_stop();
}
END_TEST

/* Returns the number of messages that were found, `most` or fewer. */
static unsigned
take(RetainedScans *scans, unsigned most, GHashTable *found)
{
	const char *filter;
	VmqGrant    given;
	VmqMsg     *msg;
	unsigned    n = 0;

	journal_open_ = true; /* otherwise nothing is noted */
	for (; n < most && (msg = take_next(scans, &filter, &given)) != NULL; n++)
		ck_assert(g_hash_table_add(found, msg));
	journal_open_ = false;
	return n;
}

/* In each round another scan continues where the last one was. */
START_TEST(a_scan_leaves_out_what_was_sent_before_a_restart)
{
	enum { N = 60 };
	g_autoptr(GHashTable) found = g_hash_table_new(NULL, NULL);

	fixture_start(1);
	for (unsigned i = 0; i < N; i++) {
		g_autofree char *topic = g_strdup_printf(i % 3 == 0 ? "%u" : "%u/%u", i / 3, i);

		fixture_retain(topic, "x", 0);
	}

	RetainedScans *scans = scan("#");

	for (unsigned n = 0; n < N; n += 10) {
		ck_assert_uint_eq(take(scans, 10, found), 10);
		if (n + 10 == N)
			break;

		RetainedScans *next = scan("#");
		ScanProgress   progress = retained_scans_progress(scans, "#");

		/* This process needs one place, however often the session has been here. */
		ck_assert_uint_le(progress.places.size, 2 * sizeof(uint64_t) + 2 + strlen("19/59"));
		retained_scans_set_progress(next, "#", &progress);
		retained_scans_free(scans);
		scans = next;
	}
	ck_assert_uint_eq(take(scans, N, found), 0);
	retained_scans_free(scans);
	fixture_stop();
}
END_TEST

UNIT_MAIN("retained_scan", a_scan_without_matches_is_complete_at_once,
          a_scan_that_begins_late_finds_what_was_stored_when_it_was_added,
          a_scan_finds_each_message_once, scans_run_in_the_order_of_their_subscriptions,
          messages_that_were_replaced_cleared_or_have_expired_are_left_out,
          a_scan_leaves_out_what_was_sent_before_a_restart)

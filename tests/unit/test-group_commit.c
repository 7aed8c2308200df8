/* SPDX-License-Identifier: Apache-2.0 */
#include "run/group_commit.h"
#include "unit.h"

static GroupCommit group;
static int64_t     now_us;

static void
setup(void)
{
	group = (GroupCommit){0};
	now_us = G_USEC_PER_SEC;
}

/* Returns how many of `n` requests wait. */
static unsigned
count_waits(unsigned n, int64_t gap_us)
{
	unsigned n_waits = 0;

	for (unsigned i = 0; i < n; i++) {
		now_us += gap_us;
		n_waits += group_commit_add(&group, now_us / 1000);
	}
	return n_waits;
}

START_TEST(nobody_waits_when_nobody_would_join)
{
	setup();
	ck_assert_uint_eq(count_waits(100, 200000), 0);
	ck_assert_uint_eq(count_waits(100, 20000), 0);
	ck_assert_uint_eq(count_waits(100, 5000), 0);
}
END_TEST

START_TEST(frequent_requests_wait)
{
	setup();
	ck_assert_uint_gt(count_waits(100, 2000), 80);
	ck_assert_uint_eq(count_waits(1000, 500), 1000);
}
END_TEST

START_TEST(the_first_request_after_a_busy_time_does_not_wait)
{
	setup();
	count_waits(1000, 10);
	ck_assert_uint_eq(count_waits(1, 100000), 0);
}
END_TEST

START_TEST(a_burst_after_quiet_hours_shares_syncs)
{
	setup();
	count_waits(100, INT64_C(3600) * G_USEC_PER_SEC);
	ck_assert_uint_gt(count_waits(100, 100), 75);
}
END_TEST

START_TEST(an_old_reading_of_the_clock_is_no_gap)
{
	setup();
	count_waits(100, 500);
	ck_assert(group_commit_add(&group, now_us / 1000 - 500));
	ck_assert_uint_eq(count_waits(1, 500), 1);
}
END_TEST

UNIT_MAIN("group_commit", nobody_waits_when_nobody_would_join, frequent_requests_wait,
          the_first_request_after_a_busy_time_does_not_wait, a_burst_after_quiet_hours_shares_syncs,
          an_old_reading_of_the_clock_is_no_gap)

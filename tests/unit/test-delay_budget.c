/* SPDX-License-Identifier: Apache-2.0 */
#include "run/delay_budget.h"
#include "unit.h"

#define TARGET_MS 150
#define MOST      (UINT64_C(64) << 20)

static DelayBudget budget;
static uint64_t    done;
static int64_t     now_ms;

typedef struct {
	int64_t sync_ms, bytes_per_ms;
} Disk;

static const Disk fast = {1, 1000000}, slow = {1, 10000}, far = {400, 1000000};

static void
setup(void)
{
	budget = (DelayBudget){.least_ms = TARGET_MS, .n_bases = 2, DELAY_BUDGET_FIRST_BYTES};
	done = 0;
	now_ms = 1000;
}

/* Returns the time that it took. */
static int64_t
commit(Disk disk, uint64_t bytes)
{
	int64_t took_ms = disk.sync_ms + (int64_t) bytes / disk.bytes_per_ms;

	delay_budget_begin(&budget, done + bytes, now_ms);
	now_ms += took_ms;
	done += bytes;
	delay_budget_note(&budget, done, bytes, now_ms);
	return took_ms;
}

typedef struct {
	int64_t longest_ms, bytes_per_ms;
} Result;

/* Publishers always fill the budget. */
static Result
flood(Disk disk, int64_t ms)
{
	uint64_t first = done;
	int64_t  began_ms = now_ms, longest_ms = 0;

	while (now_ms < began_ms + ms) {
		int64_t took_ms = commit(disk, MIN(delay_budget_get(&budget), MOST));

		longest_ms = MAX(longest_ms, took_ms);
	}
	return (Result){longest_ms, (int64_t) (done - first) / (now_ms - began_ms)};
}

START_TEST(a_fast_disk_is_soon_fully_used)
{
	setup();
	ck_assert_int_gt(flood(fast, 200).bytes_per_ms, fast.bytes_per_ms * 9 / 10);
}
END_TEST

START_TEST(a_slow_disk_is_fully_used_and_its_delay_does_not_creep_up)
{
	setup();

	Result result = flood(slow, 600000);

	ck_assert_int_le(result.longest_ms, TARGET_MS + 10);
	ck_assert_int_gt(result.bytes_per_ms, slow.bytes_per_ms * 9 / 10);
}
END_TEST

START_TEST(the_budget_follows_a_disk_that_becomes_slow)
{
	setup();
	flood(fast, 1000);
	flood(slow, 15000);
	ck_assert_int_le(flood(slow, 60000).longest_ms, TARGET_MS + 10);
}
END_TEST

START_TEST(slow_syncs_get_a_large_budget_and_lose_it_when_the_rate_is_what_lacks)
{
	setup();
	flood(fast, 1000);
	flood(far, 20000);
	ck_assert_int_gt(flood(far, 60000).bytes_per_ms, MOST / 1000);
	flood(slow, 40000);
	ck_assert_int_le(flood(slow, 60000).longest_ms, TARGET_MS + 10);
}
END_TEST

START_TEST(one_hiccup_changes_nothing)
{
	setup();
	flood(fast, 100);

	uint64_t before = delay_budget_get(&budget);

	commit(far, before);
	ck_assert_uint_eq(delay_budget_get(&budget), before);
}
END_TEST

START_TEST(an_unused_budget_is_forgotten)
{
	setup();
	flood(fast, 1000);
	for (unsigned i = 0; i < 10; i++) {
		now_ms += 1000;
		commit(fast, 100);
	}
	ck_assert_uint_eq(delay_budget_get(&budget), DELAY_BUDGET_FIRST_BYTES);
}
END_TEST

UNIT_MAIN("delay_budget", a_fast_disk_is_soon_fully_used,
          a_slow_disk_is_fully_used_and_its_delay_does_not_creep_up,
          the_budget_follows_a_disk_that_becomes_slow,
          slow_syncs_get_a_large_budget_and_lose_it_when_the_rate_is_what_lacks,
          one_hiccup_changes_nothing, an_unused_budget_is_forgotten)

/* SPDX-License-Identifier: Apache-2.0 */
#include "core/memory/memory.h"
#include "core_fixture.h"
#include "fake/clock.h"
#include "run/offload.h"
#include "unit.h"

#include <sys/wait.h>
#include <unistd.h>

static void
teardown(void)
{
	memory_unwatch();
	offload_stop();
	fixture_stop();
}

static void
limit_to(uint64_t bytes)
{
	Limits limits = fixture_limits();

	limits.memory_limit = bytes;
	fixture_set_limits(&limits);
	memory_watch();
}

START_TEST(the_maximum_is_at_least_the_present_size)
{
	uint64_t now = memory_now();

	ck_assert_uint_gt(now, 100000);
	ck_assert_uint_lt(now, UINT64_C(1) << 46);
	ck_assert_uint_ge(memory_most(), now);
}
END_TEST

#define TAKEN (64u * 1024 * 1024)

/* Allocates memory and writes to it, so that it is resident. The caller frees it. */
static char *
take(void)
{
	char *block = g_malloc(TAKEN);

	for (size_t i = 0; i < TAKEN; i += 1024)
		((volatile char *) block)[i] = 1;
	return block;
}

START_TEST(allocated_memory_is_measured)
{
	uint64_t         before = memory_now();
	g_autofree char *block = take();

	ck_assert_uint_ge(memory_now(), before + TAKEN / 2);
	g_clear_pointer(&block, g_free);
	ck_assert_uint_ge(memory_most(), before + TAKEN / 2);
}
END_TEST

START_TEST(memory_is_short_above_the_limit_only)
{
	fixture_start(1);
	limit_to(0);
	ck_assert(!memory_is_short());
	limit_to(1024);
	ck_assert(memory_is_short());
	memory_watch(); /* it is counted once for as long as it lasts */
	ck_assert_int_eq(vmq_counter_read(core.counters.memory_reached), 1);
	limit_to(UINT64_C(1) << 50);
	ck_assert(!memory_is_short());
	limit_to(1024);
	ck_assert_int_eq(vmq_counter_read(core.counters.memory_reached), 2);
	limit_to(0);
	ck_assert(!memory_is_short());
	limit_to(1024);
	memory_unwatch();
	ck_assert(!memory_is_short());
	teardown();
}
END_TEST

START_TEST(memory_is_short_until_5_percent_are_free)
{
	/* So much that a fortieth of it, by which the limit is above, is more than tests move. */
	g_autofree char *block = take();

	fixture_start(1);
	limit_to(memory_now() / 40 * 41);
	ck_assert(!memory_is_short());
	limit_to(1024);
	ck_assert(memory_is_short());
	limit_to(memory_now() / 40 * 41);
	ck_assert(memory_is_short());
	limit_to(memory_now() / 10 * 12);
	ck_assert(!memory_is_short());
	teardown();
}
END_TEST

START_TEST(memory_is_measured_every_100_ms_while_there_is_a_limit)
{
	Limits limits = fixture_limits();

	fixture_start(1);
	limit_to(UINT64_C(1) << 50);
	limits.memory_limit = 1024;
	fixture_set_limits(&limits);
	fake_clock_advance(99);
	turn_once();
	ck_assert(!memory_is_short());
	fake_clock_advance(1);
	turn_once();
	ck_assert(memory_is_short());
	teardown();
}
END_TEST

START_TEST(a_large_allocation_causes_a_measurement)
{
	Limits limits = fixture_limits();

	fixture_start(1);
	limits.memory_limit = 1024;
	fixture_set_limits(&limits);
	memory_until_look = 1000;
	ck_assert_uint_eq(memory_bound(0), 0);
	memory_allocated(1000);
	ck_assert(!memory_is_short());
	memory_allocated(1);
	ck_assert(memory_is_short());
	ck_assert_uint_eq(memory_bound(0), MEMORY_SHORT_BYTES);
	ck_assert_uint_eq(memory_bound(1 << 20), MEMORY_SHORT_BYTES);
	ck_assert_uint_eq(memory_bound(100), 100);
	limit_to(UINT64_C(1) << 50);
	ck_assert(!memory_is_short()); /* control finds that it is over */
	teardown();
}
END_TEST

START_TEST(a_child_process_makes_memory_short_but_not_exhausted)
{
	g_autofree char *block = take();
	int              fds[2];
	char             byte;

	ck_assert_int_eq(pipe(fds), 0);

	uint64_t alone = memory_now();
	pid_t    child = fork();

	ck_assert_int_ge(child, 0);
	if (child == 0) { /* it has the block, too */
		close(fds[1]);
		_exit((int) read(fds[0], &byte, 1));
	}
	fixture_start(1);
	limit_to(alone + TAKEN / 4 * 3);
	ck_assert(memory_is_short() && !memory_is_exhausted());
	limit_to(1024);
	ck_assert(memory_is_exhausted());
	close(fds[0]);
	close(fds[1]);
	ck_assert_int_eq(waitpid(child, NULL, 0), child);
	limit_to(alone + TAKEN / 4 * 3);
	ck_assert(!memory_is_short() && !memory_is_exhausted());
	teardown();
}
END_TEST

START_TEST(bursts_give_way_before_memory_is_pressed)
{
	g_autofree char *block = take();

	fixture_start(1);
	memory_count_burst((int64_t) memory_now() / 2);
	limit_to(memory_now() / 70 * 100);
	ck_assert(memory_get_burst_level() == MEMORY_BURSTS_GROW);
	limit_to(memory_now() / 90 * 100);
	ck_assert(memory_get_burst_level() == MEMORY_BURSTS_SHRINK && !memory_is_pressed());
	limit_to(memory_now() / 98 * 100);
	ck_assert(memory_get_burst_level() == MEMORY_BURSTS_END && !memory_is_pressed());
	ck_assert_int_eq(block[0], 1);
	teardown();
}
END_TEST

UNIT_MAIN("memory", the_maximum_is_at_least_the_present_size, allocated_memory_is_measured,
          memory_is_short_above_the_limit_only, memory_is_short_until_5_percent_are_free,
          memory_is_measured_every_100_ms_while_there_is_a_limit,
          a_large_allocation_causes_a_measurement,
          a_child_process_makes_memory_short_but_not_exhausted,
          bursts_give_way_before_memory_is_pressed)

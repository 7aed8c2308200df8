/* SPDX-License-Identifier: Apache-2.0 */
#include "run/commit.h"
#include "turn.h"
#include "unit.h"

#include <stdatomic.h>

static GString         *written; /* units, with a dot behind each commit */
static _Atomic bool     may_write;
static _Atomic uint     n_begun, n_maintained;
static _Atomic size_t   space;     /* for so many units in a commit */
static _Atomic uint64_t n_safe[2]; /* as each worker was told */

static bool
on_write(void *data, const VmqBytes *units, size_t *n)
{
	ck_assert_ptr_eq(data, &may_write);
	n_begun++;
	while (!may_write)
		g_thread_yield();
	*n = MIN(*n, space);
	if (*n == 0)
		return true;
	for (size_t i = 0; i < *n; i++)
		g_string_append_len(written, (const char *) units[i].data, (gssize) units[i].size);
	g_string_append_c(written, '.');
	return true;
}

static unsigned
on_maintain(void *data)
{
	(void) data;
	return ++n_maintained % 10 != 0 ? n_maintained % 2 : COMMIT_IDLE;
}

static void
on_safe(uint64_t n)
{
	n_safe[vmq_worker_here()] = n;
}

static void
append(const char *text)
{
	Buf unit = {0};

	buf_append(&unit, text, strlen(text));
	commit_append(&unit);
	ck_assert_uint_eq(buf_size(&unit), 0);
}

static void
append_c(void *unused)
{
	(void) unused;
	append("c");
}

static _Atomic uint64_t copied_end;
static GString         *copied;

static void
on_copy(const VmqBytes *units, size_t n, uint64_t end)
{
	for (size_t i = 0; i < n; i++)
		g_string_append_len(copied, (const char *) units[i].data, (gssize) units[i].size);
	copied_end = end;
}

static void
keep_the_last(Buf *units, size_t n)
{
	for (size_t i = 0; i + 1 < n; i++)
		buf_free(&units[i]);
}

#define ROOM 40000

static uint64_t
get_room(void)
{
	return ROOM;
}

static void
setup_with_interval(bool writes, unsigned interval_ms)
{
	written = g_string_new(NULL);
	copied = g_string_new(NULL);
	n_safe[0] = n_safe[1] = copied_end = 0;
	may_write = writes;
	space = SIZE_MAX;
	workers_start(2);
	commit_start(&(CommitOps){.write = on_write,
	                          .data = &may_write,
	                          .copy = on_copy,
	                          .thin_out = keep_the_last,
	                          .get_room = get_room,
	                          .maintain = on_maintain,
	                          .on_safe = on_safe,
	                          .interval_ms = interval_ms});
}

static void
setup(bool writes)
{
	setup_with_interval(writes, 0);
}

static void
teardown(void)
{
	workers_stop();
	g_string_free(written, TRUE);
	g_string_free(copied, TRUE);
}

START_TEST(what_is_appended_during_a_commit_is_the_next_one)
{
	setup(false);
	append("a");
	TURN_UNTIL(n_begun == 1);
	append("b");
	turn_on(1, append_c, NULL);
	append("d");
	ck_assert_uint_eq(n_safe[0], 0);
	may_write = true;
	TURN_UNTIL(n_safe[0] == 3 && n_safe[1] == 1);
	commit_stop();
	ck_assert_str_eq(written->str, "a.bcd.");
	teardown();
}
END_TEST

START_TEST(stopping_writes_what_was_appended)
{
	setup(false);
	append("a");
	TURN_UNTIL(n_begun == 1);
	append("b");
	may_write = true;
	commit_stop();
	ck_assert_str_eq(written->str, "a.b.");
	teardown();
}
END_TEST

START_TEST(what_finds_no_space_is_written_when_there_is_some)
{
	setup(true);
	space = 0;
	append("a");
	TURN_UNTIL(n_begun >= 1); /* it tries again each second */
	append("b");
	append("c");
	ck_assert_uint_eq(n_safe[0], 0);
	space = 1;
	TURN_UNTIL(n_safe[0] == 3);
	commit_stop();
	ck_assert_str_eq(written->str, "a.b.c.");
	teardown();
}
END_TEST

START_TEST(maintenance_goes_on_while_there_is_work)
{
	setup(true);
	append("a");
	TURN_UNTIL(n_maintained == 10);
	append("b");
	TURN_UNTIL(n_maintained == 20);
	commit_stop();
	ck_assert_str_eq(written->str, "a.b.");
	teardown();
}
END_TEST

START_TEST(units_are_safe_when_they_are_written_and_copied)
{
	setup(false);
	commit_set_copied(0);
	append("ab");
	TURN_UNTIL(n_begun == 1);
	ck_assert_str_eq(copied->str, "ab"); /* before it is written */
	ck_assert_uint_eq(copied_end, 2);
	commit_set_copied(2);
	append("cd");
	may_write = true;
	TURN_UNTIL(n_safe[0] == 1 && copied_end == 4);
	TURN_UNTIL(n_maintained == 10); /* the second one is written, too */
	ck_assert_uint_eq(n_safe[0], 1);
	ck_assert_uint_eq(commit_unsafe_bytes(), 2);
	commit_set_copied(3);
	ck_assert_uint_eq(commit_unsafe_bytes(), 2);
	commit_set_copied(COMMIT_NO_COPY);
	TURN_UNTIL(n_safe[0] == 2);
	ck_assert_uint_eq(commit_unsafe_bytes(), 0);
	commit_stop();
	teardown();
}
END_TEST

static void
append_lazily(const char *text)
{
	Buf unit = {0};

	buf_append(&unit, text, strlen(text));
	commit_append_with(&unit, HASTE_SOON);
}

START_TEST(lazy_units_keep_their_place_and_wait_a_second_for_others)
{
	int64_t began_us;

	setup(true);
	append_lazily("a");
	append("b");
	append_lazily("c");
	commit_hurry();
	TURN_UNTIL(n_safe[0] == 3);
	began_us = g_get_monotonic_time();
	append_lazily("d");
	TURN_UNTIL(n_safe[0] == 4);
	ck_assert_int_ge(g_get_monotonic_time() - began_us, 999000);
	append_lazily("e");
	commit_stop();
	ck_assert_str_eq(copied->str, "abcde");
	ck_assert(g_str_has_suffix(written->str, "c.d.e."));
	teardown();
}
END_TEST

static void
append_sparingly(const char *text)
{
	Buf unit = {0};

	buf_append(&unit, text, strlen(text));
	commit_append_with(&unit, HASTE_SPARING);
}

START_TEST(only_lazy_units_before_the_first_urgent_one_are_thinned_out)
{
	setup(false);
	append("a");
	TURN_UNTIL(n_begun == 1);
	append_lazily("b");
	append_sparingly("c");
	append_sparingly("d");
	append("e");
	append_sparingly("f");
	may_write = true;
	TURN_UNTIL(n_safe[0] == 6);
	ck_assert_str_eq(written->str, "a.def.");
	ck_assert_uint_eq(commit_unsafe_bytes(), 0);
	commit_stop();
	teardown();
}
END_TEST

START_TEST(a_sparing_unit_waits_a_second_for_each_lazy_block_of_the_last_commit)
{
	g_autofree char *two_blocks = g_strnfill(4097, 'a');
	int64_t          began_us = g_get_monotonic_time();

	setup(true);
	append_lazily(two_blocks);
	commit_hurry();
	TURN_UNTIL(n_safe[0] == 1);
	append_sparingly("b");
	TURN_UNTIL(n_safe[0] == 2);
	ck_assert_int_ge(g_get_monotonic_time() - began_us, 1999000);
	commit_stop();
	teardown();
}
END_TEST

START_TEST(a_sparing_unit_also_waits_for_the_lazy_bytes_of_earlier_commits)
{
	g_autofree char *block = g_strnfill(4096, 'a');
	int64_t          began_us = g_get_monotonic_time();

	setup(true);
	for (unsigned i = 1; i <= 2; i++) {
		append_lazily(block);
		commit_hurry();
		TURN_UNTIL(n_safe[0] == i);
	}
	append_sparingly("b");
	TURN_UNTIL(n_safe[0] == 3);
	ck_assert_int_ge(g_get_monotonic_time() - began_us, 1999000);
	commit_stop();
	teardown();
}
END_TEST

/* Afterwards sparing units wait for a minute. */
static void
setup_without_budget(void)
{
	g_autofree char *blocks = g_strnfill((size_t) 60 * 4096, 'a');

	setup(true);
	append_lazily(blocks);
	TURN_UNTIL(n_safe[0] == 1);
	g_string_truncate(written, 0);
}

START_TEST(replaced_units_take_no_room_while_they_wait)
{
	g_autofree char *unit = g_strnfill(ROOM / 4, 'b');

	setup_without_budget();
	for (unsigned i = 0; i < 100; i++) {
		append_sparingly(unit);
		TURN_UNTIL(commit_unsafe_bytes() <= ROOM);
	}
	append_sparingly("c");
	append("d");
	TURN_UNTIL(n_safe[0] == 103);
	ck_assert_str_eq(written->str, "cd.");
	ck_assert_uint_eq(commit_unsafe_bytes(), 0);
	commit_stop();
	teardown();
}
END_TEST

START_TEST(sparing_units_that_may_not_fit_later_are_written)
{
	g_autofree char *unit = g_strnfill(ROOM + 1, 'b');

	setup_without_budget();
	append_sparingly(unit);
	TURN_UNTIL(n_safe[0] == 2);
	ck_assert_uint_eq(written->len, ROOM + 2);
	commit_stop();
	teardown();
}
END_TEST

static void
expect_flushes(bool skips_disk)
{
	setup_with_interval(true, 3600 * 1000);
	commit_set_copied(0);
	if (skips_disk)
		commit_skip_disk();
	append("a");
	TURN_UNTIL(commit_is_on_disk(1));
	append("b");
	append_lazily("c");
	if (skips_disk)
		TURN_UNTIL(copied_end >= 2);
	ck_assert(!commit_is_on_disk(2));
	ck_assert_uint_eq(commit_flush(), 3);
	TURN_UNTIL(commit_is_on_disk(3));
	ck_assert_uint_eq(commit_safe_bytes(), 0);
	commit_stop();
	teardown();
}

START_TEST(a_flush_waits_neither_for_the_interval_nor_for_the_copy)
{
	expect_flushes(false);
	expect_flushes(true);
}
END_TEST

UNIT_MAIN("commit", what_is_appended_during_a_commit_is_the_next_one,
          stopping_writes_what_was_appended, what_finds_no_space_is_written_when_there_is_some,
          maintenance_goes_on_while_there_is_work, units_are_safe_when_they_are_written_and_copied,
          lazy_units_keep_their_place_and_wait_a_second_for_others,
          only_lazy_units_before_the_first_urgent_one_are_thinned_out,
          a_sparing_unit_waits_a_second_for_each_lazy_block_of_the_last_commit,
          a_sparing_unit_also_waits_for_the_lazy_bytes_of_earlier_commits,
          replaced_units_take_no_room_while_they_wait,
          sparing_units_that_may_not_fit_later_are_written,
          a_flush_waits_neither_for_the_interval_nor_for_the_copy)

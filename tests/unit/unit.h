/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unit.h - a test program in one line
 *
 *     START_TEST(plus_matches_exactly_one_level) { … } END_TEST
 *     UNIT_MAIN("topic", plus_matches_exactly_one_level)
 */
#pragma once

#include "base/numbers.h"

#include <check.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>

#if __has_include(<sys/single_threaded.h>)
#include <sys/single_threaded.h>
#define UNIT_HAS_ONE_THREAD() (__libc_single_threaded != 0)
#else
#define UNIT_HAS_ONE_THREAD() false
#endif

/*
 * For each assertion that holds, Check writes its place to a file, so that it can say where a test
 * has crashed. In loops that takes most of the time, so only some of the later ones are written.
 */
static inline void
unit_mark_point(const char *file, int line)
{
	static unsigned n;

	if (!UNIT_HAS_ONE_THREAD() || ++n < 1000 || n % 1009 == 0)
		_mark_point(file, line);
}

#define _mark_point(file, line) unit_mark_point(file, line)

/*
 * The tests that have started no thread and no copy of their process; the processes of all tests
 * share this number. If these are all, the thread sanitizer has nothing to find, and
 * tests/runner/choice.py leaves the program out there.
 */
static unsigned *unit_n_alone;
static bool      unit_has_forked;

static inline void
unit_on_fork(void)
{
	unit_has_forked = true;
}

static inline void
unit_before_test(void)
{
	pthread_atfork(unit_on_fork, NULL, NULL);
}

static inline void
unit_after_test(void)
{
	*unit_n_alone += UNIT_HAS_ONE_THREAD() && !unit_has_forked;
}

static inline int
unit_run(const char *noun, const TTest *const *tests)
{
	Suite *suite = suite_create(noun);
	TCase *tcase = tcase_create(noun);

	numbers_prepare_for_threads();
	/* Under sanitizers and valgrind everything is slower; a hang is what this is against. */
	tcase_set_timeout(tcase, 900);
	for (; *tests != NULL; tests++)
		tcase_add_test(tcase, *tests);
	unit_n_alone = mmap(NULL, sizeof(*unit_n_alone), PROT_READ | PROT_WRITE,
	                    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (unit_n_alone == MAP_FAILED)
		abort();
	tcase_add_checked_fixture(tcase, unit_before_test, unit_after_test);
	suite_add_tcase(suite, tcase);

	SRunner *runner = srunner_create(suite);

	srunner_run_all(runner, CK_ENV);

	int failed = srunner_ntests_failed(runner);

	if (*unit_n_alone == (unsigned) srunner_ntests_run(runner))
		printf("# no test has started a thread\n");
	srunner_free(runner);
	return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* How often a repeated test runs; VMQ_ROUNDS can make it fewer, for slow builds. */
static inline unsigned
unit_rounds(unsigned n)
{
	const char *fewer = getenv("VMQ_ROUNDS");
	unsigned    most = fewer != NULL ? (unsigned) atoi(fewer) : n;

	return n < most ? n : most;
}

/* The first seed of a test that repeats a simulation; `./dev simulate` sets VMQ_SEED for new ones. */
static inline unsigned
unit_seed(void)
{
	const char *first = getenv("VMQ_SEED");

	return first != NULL ? (unsigned) strtoul(first, NULL, 10) : 0;
}

/* For what a test noted down, a letter for each thing that came about. */
static inline unsigned
unit_count(const char *notes, char letter)
{
	unsigned n = 0;

	for (; *notes != '\0'; notes++)
		n += *notes == letter;
	return n;
}

#define UNIT_MAIN(noun, ...)                                    \
	int main(void)                                          \
	{                                                       \
		const TTest *tests[] = {__VA_ARGS__, NULL};     \
		return unit_run(noun, tests);                   \
	}

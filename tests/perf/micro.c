/* SPDX-License-Identifier: Apache-2.0 */
/*
 * micro.c - runs the scenarios of micro.h
 *
 *     micro               tests the result of each scenario with a few operations; prints TAP
 *     micro NAME N        runs one scenario with N operations, to count its instructions
 *     micro --list        prints name, number of operations and description of each scenario
 *     micro --built       prints the versions of the compiler and libraries
 */
#include "micro.h"

#include "base/hash.h"

#include <gnu/libc-version.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

/* More than one, since the first operations may differ from those that follow. */
#define TEST_OPERATIONS 20

#ifdef __clang__
#	define COMPILER "clang " __clang_version__
#else
#	define COMPILER "gcc " __VERSION__
#endif

const uint8_t micro_payload[MICRO_PAYLOAD_BYTES] = "a payload of 64 bytes, mostly zeros";

static const Micro *const tables[] = {micro_mqtt, micro_core, micro_relay, micro_cluster,
                                      micro_tls};

/* Calls `each` for every scenario. */
static void foreach (void (*each)(const Micro *micro))
{
	for (size_t i = 0; i < G_N_ELEMENTS(tables); i++)
		for (const Micro *micro = tables[i]; micro->name != NULL; micro++)
			each(micro);
}

static const Micro *
find(const char *name)
{
	for (size_t i = 0; i < G_N_ELEMENTS(tables); i++)
		for (const Micro *micro = tables[i]; micro->name != NULL; micro++)
			if (g_str_equal(micro->name, name))
				return micro;
	return NULL;
}

/* ---- test ---- */

static unsigned n_tests, n_failed;

static void
count(const Micro *micro)
{
	(void) micro;
	n_tests++;
}

static int
check(const Micro *micro)
{
	unsigned n = MIN(micro->n_operations, TEST_OPERATIONS);
	uint64_t expected = (uint64_t) n * micro->results, results = micro->run(n);

	if (results != expected)
		printf("# %" G_GUINT64_FORMAT " results of %u operations, not %" G_GUINT64_FORMAT
		       "\n",
		       results, n, expected);
	return results == expected ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* Each scenario has its own process, as when it is counted: control_start() is made for one call. */
static void
test(const Micro *micro)
{
	static unsigned number;
	int             status = -1;

	fflush(stdout);

	pid_t child = fork();

	if (child == 0)
		exit(check(micro));

	bool is_good = child > 0 && waitpid(child, &status, 0) == child && status == 0;

	n_failed += !is_good;
	printf("%s %u - %s\n", is_good ? "ok" : "not ok", ++number, micro->name);
}

static int
test_all(void)
{
	foreach (count)
		;
	printf("1..%u\n", n_tests);
	foreach (test)
		;
	return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* ---- a scenario whose instructions are counted ---- */

static void
list(const Micro *micro)
{
	printf("%s\t%u\t%s\n", micro->name, micro->n_operations, micro->description);
}

static int
run(const char *name, const char *number)
{
	const Micro *micro = find(name);
	unsigned     n = (unsigned) strtoul(number, NULL, 10);

	if (micro == NULL || n == 0) {
		fprintf(stderr, "micro: unknown scenario or invalid number: %s %s\n", name, number);
		return EXIT_FAILURE;
	}
	if (micro->run(n) != (uint64_t) n * micro->results) {
		fprintf(stderr, "micro: %s returned a wrong result\n", name);
		return EXIT_FAILURE;
	}
	return EXIT_SUCCESS;
}

int
main(int argc, char **argv)
{
	/* With the usual random keys of hash tables, the counts would differ from run to run. */
	hash_key[0] = UINT64_C(0x9e3779b97f4a7c15);
	hash_key[1] = UINT64_C(0xbf58476d1ce4e5b9);

	if (argc == 1)
		return test_all();
	if (argc == 3)
		return run(argv[1], argv[2]);
	if (g_str_equal(argv[1], "--list"))
		foreach (list)
			;
	else if (g_str_equal(argv[1], "--built"))
		printf("%s, glibc %s, GLib %u.%u.%u\n", COMPILER, gnu_get_libc_version(),
		       glib_major_version, glib_minor_version, glib_micro_version);
	else
		return run(argv[1], "");
	return EXIT_SUCCESS;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cost.c - runs the operations of cost.h
 *
 *     cost                runs all operations with n and 4 n; callgrind writes a file for each
 *     cost NAME [N]       runs one operation
 *     cost --each         reads names, runs each in a copy of this process, and prints its status
 *     cost --list         prints name, n, scope and description of each operation
 *     cost --can-count    succeeds if instructions can be counted in this build
 */
#include "cost/cost.h"

#include "base/log.h"
#include "core/common/core.h"
#include "core/common/registry.h"
#include "core/flow/throttle.h"
#include "net/listener/admission.h"
#include "net/stream/stream.h"
#include "route/cache.h"
#include "session/session_priv.h"
#include "turn.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#if __has_include(<valgrind/callgrind.h>) && !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
#	include <valgrind/callgrind.h>
#	define CAN_COUNT true
#else
#	define CAN_COUNT false
#	define CALLGRIND_START_INSTRUMENTATION
#	define CALLGRIND_STOP_INSTRUMENTATION
#	define CALLGRIND_DUMP_STATS_AT(name_) (void) (name_)
#endif

#define FACTOR 4

static const Cost *const tables[] = {cost_commands, cost_filters, cost_gossip,
                                     cost_journal,  cost_map,     cost_messages,
                                     cost_nodes,    cost_peers,   cost_sessions};

/* ---- counting ---- */

static const Cost *running;
static unsigned    running_n;
static bool        is_counting;

static void
write_dump(void)
{
	g_autofree char *name = g_strdup_printf("%s %u", running->name, running_n);

	CALLGRIND_DUMP_STATS_AT(name);
}

void
cost_start(void)
{
	is_counting = true;
	CALLGRIND_START_INSTRUMENTATION;
}

void
cost_stop(void)
{
	CALLGRIND_STOP_INSTRUMENTATION;
	is_counting = false;
	write_dump();
}

void
cost_turn(void)
{
	turn_once();
	if (is_counting && running->scope == COST_TURN)
		write_dump();
}

/* ---- names ---- */

GPtrArray *
cost_names(const char *before, unsigned n, const char *after)
{
	GPtrArray *names = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < n; i++)
		g_ptr_array_add(names, g_strdup_printf("%s%u%s", before, i, after));
	return names;
}

GPtrArray *
cost_equal_hashes(const char *before, unsigned n)
{
	GPtrArray *names = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < n; i++) {
		GString *name = g_string_new(before);

		for (unsigned bit = 0; bit < 16; bit++)
			g_string_append(name, i >> bit & 1 ? "Ab" : "BA");
		g_ptr_array_add(names, g_string_free(name, FALSE));
	}
	g_assert(g_str_hash(names->pdata[0]) == g_str_hash(names->pdata[n - 1]));
	return names;
}

/* ---- what the broker has ---- */

static void
publish_to(GPtrArray *topics, unsigned options)
{
	Buf    packets = {0};
	Client client;

	client_login(&client, &(Login){.client_id = "publisher"});
	for (unsigned i = 0; i < topics->len; i++)
		packet_publish(&packets, topics->pdata[i], options, (uint16_t) (i % UINT16_MAX + 1),
		               0);
	client_send(&client, &packets);
	client_close(&client);
	g_ptr_array_unref(topics);
}

void
cost_leave_sessions(unsigned n)
{
	GPtrArray *ids = cost_names("device", n, "");

	for (unsigned i = 0; i < n; i++) {
		Session *session = session_add(&(SessionOwner){.client_id = ids->pdata[i]});

		session_set_expiry(session, UINT32_MAX);
		session_add_filter(session, &(SubscribeRequest){.filter = ids->pdata[i], .qos = 1});
	}
	publish_to(ids, 1);
}

void
cost_retain(unsigned n)
{
	publish_to(cost_names("state/", n, ""), RETAIN);
}

void
cost_add_users(unsigned n)
{
	g_autoptr(GPtrArray) users = cost_names("user/", n, "");
	g_autofree char *value = g_strdup_printf("hash=$6$salt$%086d\n", 0);
	g_autoptr(GError) error = NULL;

	registry_open();
	for (unsigned i = 0; i < n; i++)
		if (!vmq_registry_add(users->pdata[i], value, 0, &error))
			g_error("%s", error->message);
}

/* ---- the broker ---- */

/* As high as possible, so that only the operation determines what is done. */
static const Limits limits = {
	.max_packet_size = 256 << 20,
	.max_connect_size = 256 << 20,
	.max_inflight = UINT16_MAX,
	.receive_maximum = UINT16_MAX,
	.max_handover_bytes = 1 << 30,
	.max_unsent_bytes = 1 << 30,
	.max_journal_bytes = 1 << 30,
	.max_traffic_bytes = 1 << 30,
	.max_topic_levels = UINT16_MAX,
	.topic_alias_maximum = UINT16_MAX,
	.session_expiry_max_s = UINT32_MAX,
	.connect_timeout_ms = 3600 * 1000,
	.retained_available = true,
	.wildcard_available = true,
	.shared_available = true,
	.subscription_id_available = true,
	.max_qos = 2,
};

static void
start_broker(void)
{
	core_start(1, &limits, 0);
	admission_start();
	throttle_client = session_set_throttled;
	workers_start(1);
}

static void
stop_broker(void)
{
	sessions_end_all();
	turn_once();
	route_cache_clear();
	streams_cut(0);
	workers_stop();
	admission_stop();
	core_stop();
}

void
cost_restart(void)
{
	stop_broker();
	start_broker();
}

static void
run(const Cost *cost, unsigned n)
{
	running = cost;
	running_n = n;
	start_broker();
	cost->run(n);
	stop_broker();
}

/* ---- the command ---- */

static void
list(const Cost *cost)
{
	printf("%s\t%u\t%s\t%s\n", cost->name, cost->n, cost->scope == COST_TURN ? "turn" : "all",
	       cost->description);
}

static void
run_twice(const Cost *cost)
{
	run(cost, cost->n);
	run(cost, cost->n * FACTOR);
}

static void foreach (void (*each)(const Cost *cost))
{
	for (size_t i = 0; i < G_N_ELEMENTS(tables); i++)
		for (const Cost *cost = tables[i]; cost->name != NULL; cost++)
			each(cost);
}

static int
run_one(const char *name, unsigned n)
{
	for (size_t i = 0; i < G_N_ELEMENTS(tables); i++)
		for (const Cost *cost = tables[i]; cost->name != NULL; cost++)
			if (g_str_equal(cost->name, name)) {
				if (n != 0)
					run(cost, n);
				else
					run_twice(cost);
				return EXIT_SUCCESS;
			}
	fprintf(stderr, "cost: unknown operation: %s\n", name);
	return EXIT_FAILURE;
}

/* valgrind takes longer to start than to count most operations. */
static int
run_each(void)
{
	char name[100];
	int  status;

	while (fgets(name, sizeof(name), stdin) != NULL) {
		pid_t child = fork();

		if (child == 0)
			_exit(run_one(g_strchomp(name), 0));
		if (child < 0 || waitpid(child, &status, 0) != child)
			return EXIT_FAILURE;
		printf("%d\n", status);
		fflush(stdout);
	}
	return EXIT_SUCCESS;
}

int
main(int argc, char **argv)
{
	struct rlimit files;

	/* Each client needs two files. */
	getrlimit(RLIMIT_NOFILE, &files);
	files.rlim_cur = files.rlim_max;
	setrlimit(RLIMIT_NOFILE, &files);
	log_set_level(VMQ_LOG_ERROR);

	if (argc > 1 && g_str_equal(argv[1], "--can-count"))
		return CAN_COUNT ? EXIT_SUCCESS : EXIT_FAILURE;
	if (argc > 1 && g_str_equal(argv[1], "--each"))
		return run_each();
	if (argc > 1 && g_str_equal(argv[1], "--list"))
		foreach (list)
			;
	else if (argc > 1)
		return run_one(argv[1], argc > 2 ? (unsigned) strtoul(argv[2], NULL, 10) : 0);
	else
		foreach (run_twice)
			;
	return EXIT_SUCCESS;
}

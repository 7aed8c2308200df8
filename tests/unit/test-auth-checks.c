/* SPDX-License-Identifier: Apache-2.0 */
/* Storms of logins on a simulated clock: ten times as many clients come as can be checked. */
#include "common/checks.h"
#include "fake/plugin-host.h"
#include "unit.h"

#include <sched.h>
#include <unistd.h>

enum { THREADS = 4, CHECK_MS = 200, STEP_MS = 5, STEPS = 12000, TIMEOUT_MS = 10000 };

typedef struct {
	VmqConnect connect;
	Check     *check;
	int64_t    ends_ms;
} Login;

typedef struct {
	unsigned n_admitted, n_wasted, n_refused_at_once;
} Outcome;

static GQueue running; /* of Login */

static void
start(Check *check)
{
	Login *login = check->data;

	login->check = check;
	login->ends_ms = vmq_now_ms() + CHECK_MS;
	g_queue_push_tail(&running, login);
}

static void
keep(G_GNUC_UNUSED void *login)
{
}

/* Returns whether it waits. */
static bool
arrive(Checks *checks, Login *login, unsigned number)
{
	g_autofree char *address = g_strdup_printf("10.0.%u.%u:1", number / 256, number % 256);
	const VmqClient  client = {"c", "user", address, .connect_size = 10240};
	const Check      check = {.start = start, .data = login, .free_data = keep};
	unsigned         n_answers = fake_host.n_answers;

	login->connect = (VmqConnect){
		.client = &client, .password = vmq_bytes("x"), .due_ms = vmq_now_ms() + TIMEOUT_MS};
	return checks_add(checks, &check, &login->connect, (VmqTicket){0}) == VMQ_PENDING &&
	       fake_host.n_answers == n_answers;
}

static void
leave(Login *login)
{
	if (login->connect.plugin_data != NULL)
		login->connect.free_plugin_data(g_steal_pointer(&login->connect.plugin_data));
}

static Outcome
play(unsigned n_clients, unsigned patience_ms)
{
	Checks           *checks = checks_new(THREADS, &(CheckLimits){1000, 100, 64 << 20});
	g_autofree Login *logins = g_new0(Login, n_clients);
	unsigned          stay = patience_ms / STEP_MS;
	Outcome           outcome = {0};

	checks_start();
	fake_host_forget();
	for (unsigned step = 0; step < n_clients + stay || running.length > 0; step++) {
		Login *first;

		fake_host.now_us += STEP_MS * 1000l;
		if (step >= stay && step - stay < n_clients)
			leave(&logins[step - stay]);
		while ((first = g_queue_peek_head(&running)) != NULL &&
		       first->ends_ms <= vmq_now_ms()) {
			g_queue_pop_head(&running);
			outcome.n_admitted += first->connect.plugin_data != NULL;
			outcome.n_wasted += first->connect.plugin_data == NULL;
			check_finish(first->check, VMQ_REASON_SUCCESS, NULL);
		}
		if (step < n_clients)
			outcome.n_refused_at_once += !arrive(checks, &logins[step], step);
	}
	checks_free(checks);
	return outcome;
}

START_TEST(no_check_begins_that_would_end_after_the_timeout)
{
	Outcome outcome = play(STEPS, TIMEOUT_MS);

	ck_assert_uint_eq(outcome.n_wasted, 0);
	ck_assert_uint_ge(outcome.n_admitted, STEPS / 10);
	ck_assert_uint_ge(outcome.n_refused_at_once, (STEPS - outcome.n_admitted) * 9 / 10);
	ck_assert_int_eq(fake_host_counter("vibemq_auth_late_total"), STEPS - outcome.n_admitted);
}
END_TEST

START_TEST(few_checks_are_wasted_on_clients_that_give_up_earlier)
{
	for (unsigned patience_ms = 1000; patience_ms < TIMEOUT_MS; patience_ms *= 3) {
		Outcome outcome = play(STEPS, patience_ms);

		ck_assert_uint_ge(outcome.n_admitted, STEPS / 10 * 95 / 100);
	}
}
END_TEST

START_TEST(nobody_is_refused_while_the_queue_ends_in_time)
{
	Outcome outcome = play(180, TIMEOUT_MS);

	ck_assert_uint_eq(outcome.n_admitted, 180);
}
END_TEST

START_TEST(clients_that_give_up_get_no_patient_client_refused)
{
	Checks *checks = checks_new(1, &(CheckLimits){1000, 100, 64 << 20});
	Login   logins[20];

	checks_start();
	fake_host_forget();
	for (unsigned i = 0; i < G_N_ELEMENTS(logins); i++)
		ck_assert(arrive(checks, &logins[i], i));
	for (Login *login; (login = g_queue_pop_head(&running)) != NULL; leave(login)) {
		bool gives_up = login < &logins[10];

		if (gives_up)
			leave(login);
		fake_host.now_us += CHECK_MS * 1000l;
		check_finish(login->check, VMQ_REASON_SUCCESS, NULL);
	}
	ck_assert_int_eq(fake_host_counter("vibemq_auth_late_total"), 0);
	ck_assert_uint_eq(fake_host.n_answers, G_N_ELEMENTS(logins));
	checks_free(checks);
}
END_TEST

START_TEST(one_address_leaves_half_of_the_bytes_to_others)
{
	Checks *checks = checks_new(THREADS, &(CheckLimits){1000, 100, 64 << 20});
	Login   logins[40];

	checks_start();
	fake_host_forget();
	fake_host.memory_limit = 8 << 20; /* an eighth of it holds 32 logins */
	for (unsigned i = 0; i < 39; i++)
		ck_assert(arrive(checks, &logins[i], 0) == (i < THREADS + (32 - THREADS) / 2));
	ck_assert(arrive(checks, &logins[39], 1));
	ck_assert_ptr_nonnull(strstr(fake_host.log->str, "(max_pending_bytes)"));
	for (Login *login; (login = g_queue_pop_head(&running)) != NULL;)
		check_finish(login->check, VMQ_REASON_SUCCESS, NULL);
	for (unsigned i = 0; i < G_N_ELEMENTS(logins); i++)
		leave(&logins[i]);
	checks_free(checks);
}
END_TEST

static size_t n_allowed_cores;

/* It replaces that of libc, so that the affinity of the test does not matter. */
int
sched_getaffinity(G_GNUC_UNUSED pid_t pid, size_t cpusetsize, cpu_set_t *cpuset)
{
	CPU_ZERO_S(cpusetsize, cpuset);
	for (size_t i = 0; i < n_allowed_cores; i++)
		CPU_SET_S(i, cpusetsize, cpuset);
	return 0;
}

static GQueue begun; /* of Check */

static void
note_begun(Check *check)
{
	g_queue_push_tail(&begun, check);
}

static unsigned
count_parallel_hashes(unsigned n_cores, size_t n_allowed, uint64_t n_in_memory)
{
	static const VmqClient client = {"c", "alice", "192.0.2.1:1"};
	CheckLimits            limits = {CHECKS_NO_LIMIT, CHECKS_NO_LIMIT, CHECKS_NO_LIMIT};
	Check      hash = {.start = note_begun, .work_bytes = 1 << 24, .free_data = g_free};
	VmqConnect connects[20];

	fake_host_forget();
	fake_host.n_cores = n_cores;
	fake_host.free_memory = n_in_memory * hash.work_bytes;
	n_allowed_cores = n_allowed;

	Checks *checks = checks_new_for_passwords(&limits);

	for (size_t i = 0; i < G_N_ELEMENTS(connects); i++) {
		connects[i] = (VmqConnect){.client = &client, .due_ms = vmq_now_ms() + 10000};
		checks_add(checks, &hash, &connects[i], (VmqTicket){0});
	}

	unsigned n_parallel = begun.length;

	while (begun.length > 0)
		check_finish(g_queue_pop_head(&begun), VMQ_REASON_SUCCESS, NULL);
	for (size_t i = 0; i < G_N_ELEMENTS(connects); i++)
		connects[i].free_plugin_data(connects[i].plugin_data);
	checks_free(checks);
	return n_parallel;
}

START_TEST(passwords_use_three_quarters_of_a_large_machine)
{
	static const unsigned cores[] = {1, 4, 5, 7, 16}, hashes[] = {1, 4, 4, 5, 12};

	for (size_t i = 0; i < G_N_ELEMENTS(cores); i++)
		ck_assert_uint_eq(count_parallel_hashes(cores[i], CPU_SETSIZE, 100), hashes[i]);
	ck_assert_uint_eq(count_parallel_hashes(16, CPU_SETSIZE, 6), 6);
	if (sysconf(_SC_NPROCESSORS_ONLN) > 1)
		ck_assert_uint_eq(count_parallel_hashes(16, 1, 100), 4);
}
END_TEST

UNIT_MAIN("auth-checks", one_address_leaves_half_of_the_bytes_to_others,
          clients_that_give_up_get_no_patient_client_refused,
          no_check_begins_that_would_end_after_the_timeout,
          few_checks_are_wasted_on_clients_that_give_up_earlier,
          nobody_is_refused_while_the_queue_ends_in_time,
          passwords_use_three_quarters_of_a_large_machine)

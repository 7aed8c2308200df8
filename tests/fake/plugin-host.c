/* SPDX-License-Identifier: Apache-2.0 */
#include "fake/plugin-host.h"

#include <internal/logins.h>
#include <internal/operators.h>
#include <internal/start_check.h>
#include <internal/threads.h>
#include <stdarg.h>
#include <string.h>

#define MAX_COUNTERS 32u
#define MAX_JOBS 64u

typedef struct {
	VmqInvokeFunc work, done;
	void         *data;
} Job;

FakeHost fake_host;

static struct {
	const char *name;
	int64_t     value;
} counters[MAX_COUNTERS];
static unsigned n_counters;

static Job      jobs[MAX_JOBS];
static unsigned n_jobs;

void
vmq_offload(VmqInvokeFunc work, VmqInvokeFunc done, void *data)
{
	g_assert(n_jobs < MAX_JOBS);
	jobs[n_jobs++] = (Job){work, done, data};
}

/* At once: a test need not wait for the next turn. */
void
vmq_invoke(G_GNUC_UNUSED unsigned worker, VmqInvokeFunc func, void *data,
           G_GNUC_UNUSED VmqInvokeFunc drop)
{
	func(data);
}

void
vmq_retire(void *data, GDestroyNotify destroy)
{
	vmq_offload(NULL, destroy, data);
}

unsigned
fake_host_turn(void)
{
	unsigned n = 0;

	for (unsigned i = 0; i < n_jobs; i++) {
		if (jobs[i].work != NULL) {
			jobs[i].work(jobs[i].data);
			n++;
		}
		jobs[i].done(jobs[i].data);
	}
	n_jobs = 0;
	return n;
}

void
fake_host_forget(void)
{
	if (fake_host.log != NULL)
		g_string_free(fake_host.log, TRUE);
	fake_host = (FakeHost){.log = g_string_new(NULL), .free_memory = UINT64_MAX, .n_cores = 4};
	for (unsigned i = 0; i < n_counters; i++)
		counters[i].value = 0;
}

void
vmq_ticket_answer(VmqTicket ticket, VmqVerdict verdict, VmqReason reason,
                  G_GNUC_UNUSED const char *why, G_GNUC_UNUSED GBytes *reply)
{
	fake_host.n_answers++;
	fake_host.ticket = ticket;
	fake_host.verdict = verdict;
	if (verdict == VMQ_PENDING && fake_host.ask_again != NULL)
		fake_host.verdict = fake_host.ask_again(ticket);
	fake_host.reason = reason;
}

/* ---- there is no event loop: no test may need these ---- */

VmqWatch *
vmq_watch_new(G_GNUC_UNUSED int fd, G_GNUC_UNUSED VmqIo wanted, G_GNUC_UNUSED VmqWatchFunc func,
              G_GNUC_UNUSED void *data)
{
	g_assert_not_reached();
}

void
vmq_watch_set(G_GNUC_UNUSED VmqWatch *watch, G_GNUC_UNUSED VmqIo wanted)
{
}

void
vmq_watch_free(G_GNUC_UNUSED VmqWatch *watch)
{
}

VmqTimer *
vmq_timer_new(G_GNUC_UNUSED VmqTimerFunc func, G_GNUC_UNUSED void *data)
{
	g_assert_not_reached();
}

void
vmq_timer_set(G_GNUC_UNUSED VmqTimer *timer, G_GNUC_UNUSED unsigned in_ms)
{
}

void
vmq_timer_stop(G_GNUC_UNUSED VmqTimer *timer)
{
}

void
vmq_timer_free(G_GNUC_UNUSED VmqTimer *timer)
{
}

int64_t
vmq_now_ms(void)
{
	return fake_host.now_us / 1000;
}

/* ---- log and counters ---- */

static void G_GNUC_PRINTF(3, 0)
write_line(VmqLogLevel level, const char *area, const char *format, va_list args)
{
	static const char *const names[] = {"error", "warn", "info", "debug"};

	if (fake_host.log == NULL)
		fake_host.log = g_string_new(NULL);
	g_string_append_printf(fake_host.log, "%s %s: ", names[level], area);
	g_string_append_vprintf(fake_host.log, format, args);
	g_string_append_c(fake_host.log, '\n');
}

void
vmq_log(VmqLogLevel level, const char *area, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	write_line(level, area, format, args);
	va_end(args);
}

bool
vmq_log_wants_debug(G_GNUC_UNUSED const char *area)
{
	return true;
}

bool
vmq_log_limit_allows(VmqLogLimit *limit, unsigned interval_ms, unsigned *n_suppressed)
{
	if (fake_host.now_us < limit->next_us) {
		limit->n_suppressed++;
		return false;
	}
	limit->next_us = fake_host.now_us + (int64_t) interval_ms * 1000;
	*n_suppressed = limit->n_suppressed;
	limit->n_suppressed = 0;
	return true;
}

void
vmq_log_limited(VmqLogLimit *limit, unsigned interval_ms, VmqLogLevel level, const char *area,
                const char *format, ...)
{
	unsigned n_suppressed;
	va_list  args;

	if (!vmq_log_limit_allows(limit, interval_ms, &n_suppressed))
		return;
	va_start(args, format);
	write_line(level, area, format, args);
	va_end(args);
}

VmqCounter
vmq_counter_register(const char *name, G_GNUC_UNUSED const char *help)
{
	for (unsigned i = 0; i < n_counters; i++) {
		if (strcmp(counters[i].name, name) == 0)
			return i;
	}
	g_assert(n_counters < MAX_COUNTERS);
	counters[n_counters].name = name;
	return n_counters++;
}

void
vmq_counter_add(VmqCounter counter, int64_t amount)
{
	counters[counter].value += amount;
}

int64_t
fake_host_counter(const char *name)
{
	for (unsigned i = 0; i < n_counters; i++) {
		if (strcmp(counters[i].name, name) == 0)
			return counters[i].value;
	}
	return 0;
}

const char *
vmq_client_get_id(const VmqClient *client)
{
	return client->id;
}

const char *
vmq_client_get_username(const VmqClient *client)
{
	return client->username;
}

bool
vmq_client_is_certified(const VmqClient *client)
{
	return client->is_certified;
}

const char *
vmq_client_get_listener(const VmqClient *client)
{
	return client->listener;
}

bool
vmq_has_listener(const char *address)
{
	return g_strcmp0(fake_host.listener, address) == 0;
}

bool
vmq_checks_all(void)
{
	return false;
}

const char *
vmq_client_get_address(const VmqClient *client)
{
	return client->address;
}

/* [MQTT-4.7.1-1], [MQTT-4.7.1-2]: # is a whole level and the last one, + is a whole level. */
bool
vmq_filter_is_valid(const char *filter)
{
	for (const char *at = filter; *at != '\0'; at++) {
		if (*at != '#' && *at != '+')
			continue;
		if (at > filter && at[-1] != '/')
			return false;
		if (at[1] != '\0' && (*at == '#' || at[1] != '/'))
			return false;
	}
	return *filter != '\0';
}

/* The list of refusals is the broker's; tests/plugins/http_guessing.py looks at it. */
void
vmq_operators_note_refusal(const char *user, const char *address, const char *why)
{
	(void) user;
	(void) address;
	(void) why;
}

/* The clients of unit tests are constants; tests/wire/password_change.py tests the digests. */
void
vmq_client_set_hash_digest(G_GNUC_UNUSED VmqConnect *connect, G_GNUC_UNUSED uint32_t digest)
{
}

uint32_t
vmq_client_get_hash_digest(G_GNUC_UNUSED const VmqClient *client)
{
	return 0;
}

void
vmq_client_keep_login(G_GNUC_UNUSED VmqConnect *connect, VmqKeptLogin *login)
{
	login->free(login);
}

VmqKeptLogin *
vmq_client_get_kept_login(G_GNUC_UNUSED const VmqClient *client)
{
	g_assert_not_reached();
}

const void *
vmq_client_get_data(G_GNUC_UNUSED const VmqClient *client)
{
	return NULL;
}

void
vmq_client_keep_will(G_GNUC_UNUSED const VmqClient *client)
{
	g_assert_not_reached();
}

void
vmq_client_review(G_GNUC_UNUSED const VmqClient *client)
{
	g_assert_not_reached();
}

void
vmq_start_add_check(G_GNUC_UNUSED VmqStartCheck check, G_GNUC_UNUSED void *data)
{
}

uint32_t
vmq_client_get_connect_size(const VmqClient *client)
{
	return client->connect_size;
}

uint64_t
vmq_memory_measure_free(void)
{
	return fake_host.free_memory;
}

void
vmq_memory_set_scratch(G_GNUC_UNUSED uint64_t bytes)
{
}

uint64_t
vmq_memory_get_limit(void)
{
	return fake_host.memory_limit;
}

void
vmq_offload_reserve(G_GNUC_UNUSED unsigned n_hashes)
{
}

unsigned
vmq_count_usable_cores(void)
{
	return fake_host.n_cores;
}

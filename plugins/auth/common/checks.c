/* SPDX-License-Identifier: Apache-2.0 */
#include "common/checks.h"

#include "common/denials.h"
#include "common/fair_queue.h"
#include "common/pace.h"
#include "common/source.h"
#include "common/wipe.h"

#include <internal/logins.h>
#include <internal/threads.h>
#include <vibemq/plugin.h>

#include <arpa/inet.h>
#include <sched.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#define TOO_MANY "too many passwords wait for their check (max_pending)"
#define TOO_LARGE "the logins that wait for their check take too much memory (max_pending_bytes)"

/* The memory of a waiting login is estimated: its structures, and copies of the parts of its CONNECT. */
#define PENDING_BYTES  2048u
#define CONNECT_COPIES 3u

/* Waiting logins take at most this part of limits.memory_limit. */
#define MEMORY_DIVISOR 8

/* With up to so many cores, each of them may check a password. */
#define FEW_CORES 4u

/* So many checks may overtake one in the background, which a flood of logins would otherwise stop for ever. */
#define MOST_OVERTAKING 32u

/* A login at the console is refused as busy if its check would end later. */
#define LOGIN_LIMIT_MS 20000

/* Reference-counted: its creator holds one reference, and every check holds one. */
struct Checks {
	CheckLimits limits;
	atomic_uint n_added; /* checks that have not ended, or are on their way to worker 0 */
	atomic_size_t added_bytes; /* of these */

	/* Worker 0 only. */
	FairQueue *waiting;   /* of Pending, by address */
	unsigned   n_pending; /* checks that wait or run */
	size_t     pending_bytes; /* of these */
	unsigned   n_running, max_running;
	unsigned   n_places;   /* how many may run with the memory that is free */
	uint64_t   work_bytes; /* the most that a check has asked for since the queue was idle */
	Pace       pace;
	FairQueue *guests;     /* of Guest */
	FairQueue *background; /* the same, with is_background */
	unsigned   n_guests;   /* among n_running */
	bool       was_guests; /* the last place that was given */
	unsigned   n_overtaking; /* since a guest in the background last started */
};

/*
 * Worker 0 owns it, and frees it when the check is done and the broker has forgotten the client's
 * CONNECT.
 */
typedef struct {
	Check     check; /* the first member, so that a Check can be converted back */
	FairItem  item;
	Checks   *checks;
	VmqTicket ticket;
	int64_t   added_ms, began_ms, forgotten_ms;
	int64_t   limit_ms; /* from added_ms until the broker closes the connection */
	bool      is_done, was_deferred;
	bool      is_forgotten; /* no client waits for the answer */

	/* In place of the ticket, for a login at the console. */
	void (*on_verdict)(void *data, VmqReason reason);
	void *verdict_data; /* NULL: nobody waits any more */
} Pending;

static struct {
	VmqCounter busy, late, abandoned;
} counters;

void
checks_start(void)
{
	counters.busy =
		vmq_counter_register("vibemq_auth_busy_total",
	                             "Connections refused because max_pending, "
	                             "max_pending_per_address or max_pending_bytes was reached");
	counters.late = vmq_counter_register("vibemq_auth_late_total",
	                                     "Connections refused because the check of their "
	                                     "password could not have ended in time");
	counters.abandoned =
		vmq_counter_register("vibemq_auth_abandoned_total",
	                             "Passwords not checked because their client had left");
}

Checks *
checks_new(unsigned max_running, const CheckLimits *limits)
{
	Checks *checks = g_atomic_rc_box_new0(Checks);

	checks_set_limits(checks, limits);
	checks->max_running = checks->n_places = max_running;
	checks->waiting = fair_queue_new();
	checks->guests = fair_queue_new();
	checks->background = fair_queue_new();
	return checks;
}

/* GLib 2.74 also counts the cores from which a cpuset or taskset(1) excludes the process. */
static unsigned
limit_to_affinity(unsigned n_cores)
{
	cpu_set_t allowed;

	if (sched_getaffinity(0, sizeof(allowed), &allowed) != 0 ||
	    CPU_COUNT(&allowed) >= sysconf(_SC_NPROCESSORS_ONLN))
		return n_cores;
	return MIN(n_cores, (unsigned) CPU_COUNT(&allowed));
}

/* A larger machine keeps a quarter of its cores for connected clients and for the cluster. */
Checks *
checks_new_for_passwords(const CheckLimits *limits)
{
	unsigned n_cores = vmq_count_usable_cores();
	unsigned max_running = MAX(MIN(n_cores, FEW_CORES), limit_to_affinity(n_cores) * 3 / 4);

	vmq_offload_reserve(max_running);
	return checks_new(max_running, limits);
}

static void
clear_checks(void *data)
{
	Checks *checks = data;

	fair_queue_free(checks->waiting);
	fair_queue_free(checks->guests);
	fair_queue_free(checks->background);
}

Checks *
checks_ref(Checks *checks)
{
	return g_atomic_rc_box_acquire(checks);
}

void
checks_free(void *checks)
{
	g_atomic_rc_box_release_full(checks, clear_checks);
}

const CheckLimits *
checks_limits(const Checks *checks)
{
	return &checks->limits;
}

void
checks_set_limits(Checks *checks, const CheckLimits *limits)
{
	checks->limits.max_pending = limits->max_pending;
	checks->limits.max_pending_per_address = limits->max_pending_per_address;
	checks->limits.max_pending_bytes = limits->max_pending_bytes;
}

static size_t
get_max_bytes(const Checks *checks)
{
	uint64_t most = checks->limits.max_pending_bytes, memory = vmq_memory_get_limit();

	return (size_t) (memory != 0 ? MIN(most, memory / MEMORY_DIVISOR) : most);
}

/* A running check may not have taken its memory yet, so it needs a part of the free memory, too. */
static void
count_places(Checks *checks)
{
	uint64_t n = checks->work_bytes != 0 ? vmq_memory_measure_free() / checks->work_bytes
	                                     : UINT64_MAX;

	checks->n_places = (unsigned) CLAMP(n, 1, checks->max_running);
}

static void
note_work_bytes(Checks *checks, uint64_t bytes)
{
	checks->work_bytes = checks->n_running > 0 ? MAX(checks->work_bytes, bytes) : bytes;
}

static void
set_running(Checks *checks, unsigned n)
{
	checks->n_overtaking += n > checks->n_running && !fair_queue_is_empty(checks->background);
	checks->n_running = n;
	if (checks->work_bytes != 0)
		vmq_memory_set_scratch(n > 0 ? checks->work_bytes : 0);
}

static void
pending_free(Pending *pending)
{
	Check *check = &pending->check;

	check->free_data(check->data);
	if (check->client_data != NULL)
		check->free_client_data(check->client_data);
	wipe_free(check->password);
	g_free(check->client_id);
	g_free(check->username);
	g_free(check->address);
	checks_free(pending->checks);
	g_free(pending);
}

static void
pending_end(Pending *pending)
{
	if (--pending->checks->n_pending == 0)
		pace_note_idle(&pending->checks->pace);
	atomic_fetch_sub(&pending->checks->n_added, 1);
	atomic_fetch_sub(&pending->checks->added_bytes, pending->item.bytes);
	pending->checks->pending_bytes -= pending->item.bytes;
	pending->is_done = true;
	if (pending->is_forgotten)
		pending_free(pending);
}

/* ---- a client that has passed its check ---- */

typedef struct {
	VmqAddr        conn;
	int64_t        valid_ms;
	void          *client_data;
	GDestroyNotify free_client_data;
} Permit;

/* Only worker 0 sends these, and mail keeps its order. So each worker needs one at a time. */
static _Thread_local Permit *permit;

static void
permit_free(void *data)
{
	Permit *old = data;

	if (old != NULL && old->client_data != NULL)
		old->free_client_data(old->client_data);
	g_free(old);
}

/* Takes a Permit, or NULL. */
static void
set_permit(void *data)
{
	permit_free(permit);
	permit = data;
}

static void
send_permit(Pending *pending)
{
	Check    *check = &pending->check;
	VmqTicket ticket = pending->ticket;
	Permit   *given = g_new(Permit, 1);

	*given = (Permit){ticket.conn, check->valid_ms, g_steal_pointer(&check->client_data),
	                  check->free_client_data};
	vmq_invoke(ticket.conn.worker, set_permit, given, permit_free);
	vmq_ticket_answer(ticket, VMQ_PENDING, VMQ_REASON_SUCCESS, NULL, NULL);
	vmq_invoke(ticket.conn.worker, set_permit, NULL, NULL);
}

VmqVerdict
checks_use_permit(VmqConnect *connect, VmqTicket ticket)
{
	if (permit == NULL || !vmq_addr_equal(permit->conn, ticket.conn))
		return VMQ_NEXT;
	connect->valid_ms = permit->valid_ms;
	connect->client_data = g_steal_pointer(&permit->client_data);
	connect->free_client_data = permit->free_client_data;
	set_permit(NULL);
	return VMQ_ALLOW;
}

/* ---- the end of a check ---- */

static void
answer(Pending *pending, VmqReason reason, const char *why)
{
	const Check *check = &pending->check;

	if (why != NULL)
		denials_log_connection(check->client_id, check->username, check->address, why);
	if (why != NULL && pending->on_verdict != NULL)
		vmq_operators_note_refusal(check->username, check->address, why);
	if (pending->on_verdict == NULL && why == NULL)
		send_permit(pending);
	else if (pending->on_verdict == NULL)
		vmq_ticket_answer(pending->ticket, VMQ_DENY, reason, why, NULL);
	else if (pending->verdict_data != NULL)
		pending->on_verdict(pending->verdict_data, reason);
}

/* Lets a client in that needs no check. */
static bool
skip_check(Pending *pending)
{
	Check *check = &pending->check;

	if (check->is_approved == NULL || !check->is_approved(check))
		return false;
	answer(pending, VMQ_REASON_SUCCESS, NULL);
	pending_end(pending);
	return true;
}

static void
refuse_busy(Pending *pending, VmqCounter counter, const char *why)
{
	vmq_counter_add(counter, 1);
	answer(pending, VMQ_REASON_SERVER_BUSY, why);
	pending_end(pending);
}

/* `n_before`: the checks that wait in front of it. */
static bool
refuse_if_late(Pending *pending, unsigned n_before)
{
	const Checks *checks = pending->checks;

	if (pace_is_in_time(&checks->pace, pending->limit_ms, vmq_now_ms() - pending->added_ms,
	                    n_before / checks->n_places))
		return false;
	refuse_busy(pending, counters.late,
	            "so many passwords wait that its check would end after limits.connect_timeout");
	return true;
}

/* A client that may be about to give up goes to the end of the queue, once. If it stays, it gets its check. */
static bool
defer_if_leaving(Pending *pending)
{
	Checks *checks = pending->checks;

	if (pending->was_deferred ||
	    !pace_expects_to_leave(&checks->pace, vmq_now_ms() - pending->added_ms))
		return false;

	g_autofree char *key = checks_get_network(pending->check.address);

	pending->was_deferred = true;
	return fair_queue_push(checks->waiting, key, CHECKS_NO_LIMIT, &pending->item, pending);
}

static void
start_check(Pending *pending)
{
	set_running(pending->checks, pending->checks->n_running + 1);
	pending->began_ms = vmq_now_ms();
	pending->check.start(&pending->check);
}

static bool
is_guests_turn(const Checks *checks)
{
	unsigned n_others = checks->n_running - checks->n_guests;

	if (fair_queue_is_empty(checks->guests) || checks->n_guests >= MAX(checks->n_places - 1, 1))
		return false;
	return fair_queue_is_empty(checks->waiting) || checks->n_guests < n_others ||
	       (checks->n_guests == n_others && !checks->was_guests);
}

/* The caller holds a reference. */
static void
start_checks(Checks *checks)
{
	count_places(checks);
	while (checks->n_running < checks->n_places) {
		bool is_overdue = checks->n_overtaking >= MOST_OVERTAKING &&
		                  !fair_queue_is_empty(checks->background);
		bool  is_guest = is_guests_turn(checks);
		void *next = is_overdue
		                     ? NULL
		                     : fair_queue_pop(is_guest ? checks->guests : checks->waiting);

		if (next == NULL && (is_overdue || 2 * checks->n_running < checks->n_places)) {
			next = fair_queue_pop(checks->background);
			is_guest = true;
			checks->n_overtaking = 0;
		}
		if (next == NULL)
			return;
		checks->was_guests = is_guest;
		if (is_guest && ((Guest *) next)->start(next)) {
			set_running(checks, checks->n_running + 1);
			checks->n_guests++;
		} else if (!is_guest && !skip_check(next) && !refuse_if_late(next, 0) &&
		           !defer_if_leaving(next)) {
			start_check(next);
		}
	}
}

static FairQueue *
get_queue(const Checks *checks, const Guest *guest)
{
	return guest->is_background ? checks->background : checks->guests;
}

void
checks_add_guest(Checks *checks, const char *key, Guest *guest)
{
	note_work_bytes(checks, guest->work_bytes);
	fair_queue_push(get_queue(checks_ref(checks), guest), key, UINT_MAX, &guest->item, guest);
	start_checks(checks);
	checks_free(checks);
}

void
checks_remove_guest(Checks *checks, Guest *guest)
{
	fair_queue_remove(get_queue(checks, guest), &guest->item);
}

void
checks_end_guest(Checks *checks)
{
	set_running(checks, checks->n_running - 1);
	checks->n_guests--;
	start_checks(checks);
}

/* Ends a check that was running. */
static void
leave_running(Pending *pending)
{
	Checks *checks = g_atomic_rc_box_acquire(pending->checks);

	if (!pending->is_forgotten)
		pace_note_answer(&checks->pace, pending->check.took_us != 0
		                                        ? pending->check.took_us / 1000
		                                        : vmq_now_ms() - pending->began_ms);
	pending_end(pending);
	set_running(checks, checks->n_running - 1);
	start_checks(checks);
	checks_free(checks);
}

static void
note_waste(Pending *pending)
{
	pace_note_waste(&pending->checks->pace, pending->forgotten_ms - pending->added_ms);
}

void
check_finish(Check *check, VmqReason reason, const char *why)
{
	Pending *pending = (Pending *) check;

	if (pending->is_forgotten)
		note_waste(pending);
	answer(pending, reason, why);
	leave_running(pending);
}

/* ---- the queue ---- */

char *
checks_get_network(const char *address)
{
	const char      *host = address + (address[0] == '[');
	g_autofree char *key = g_strndup(host, strcspn(host, address[0] == '[' ? "]" : ":"));
	struct in6_addr  ip;

	if (inet_pton(AF_INET6, key, &ip) != 1 || IN6_IS_ADDR_V4MAPPED(&ip))
		return g_steal_pointer(&key);
	return g_base64_encode(ip.s6_addr, 8);
}

/* An address may take only as many bytes as it leaves free, so other addresses still find room. */
static void
enqueue(Pending *pending)
{
	Checks          *checks = pending->checks;
	g_autofree char *key = checks_get_network(pending->check.address);

	if (checks->pending_bytes + fair_queue_get_bytes(checks->waiting, key) >
	    get_max_bytes(checks))
		refuse_busy(pending, counters.busy, TOO_LARGE);
	else if (!refuse_if_late(pending, fair_queue_count_before(checks->waiting, key)) &&
	         !fair_queue_push(checks->waiting, key, checks->limits.max_pending_per_address,
	                          &pending->item, pending))
		refuse_busy(pending, counters.busy,
		            "too many passwords from its address wait for their check "
		            "(max_pending_per_address)");
}

static void
on_new(void *data)
{
	Pending *pending = data;
	Checks  *checks = pending->checks;

	checks->n_pending++;
	checks->pending_bytes += pending->item.bytes;
	if (skip_check(pending))
		return;
	note_work_bytes(checks, pending->check.work_bytes);
	if (fair_queue_is_empty(checks->waiting))
		count_places(checks);
	if (checks->n_pending > checks->limits.max_pending)
		refuse_busy(pending, counters.busy, TOO_MANY);
	else if (checks->n_running < checks->n_places) /* then nobody waits */
		start_check(pending);
	else
		enqueue(pending);
}

/* The broker has answered the client, or the client has left: then its check is not needed. */
static void
on_forgotten(void *data)
{
	Pending *pending = data;

	pending->is_forgotten = true;
	pending->forgotten_ms = vmq_now_ms();
	if (pending->is_done) {
		pending_free(pending);
	} else if (fair_queue_remove(pending->checks->waiting, &pending->item)) {
		vmq_counter_add(counters.abandoned, 1);
		pending_end(pending);
	} else if (pending->check.cancel != NULL && pending->check.cancel(&pending->check)) {
		note_waste(pending);
		vmq_counter_add(counters.abandoned, 1);
		leave_running(pending);
	}
}

/* On the client's worker, which has sent on_new() to worker 0 before. */
static void
forget(void *pending)
{
	vmq_invoke(0, on_forgotten, pending, NULL);
}

/*
 * Each client that waits keeps its will in memory, and worker 0 may be late. So clients above the limit are
 * refused before they wait for it. Those that may be approved are not: only worker 0 knows whether they are.
 * Returns why the client is refused, or NULL.
 */
static const char *
count_new(Checks *checks, const Check *check, size_t bytes)
{
	bool has_place = atomic_fetch_add(&checks->n_added, 1) < checks->limits.max_pending;
	bool has_room = atomic_fetch_add(&checks->added_bytes, bytes) < get_max_bytes(checks);

	if ((has_place && has_room) || (check->is_approved != NULL && !check->is_known_unapproved))
		return NULL;
	atomic_fetch_sub(&checks->n_added, 1);
	atomic_fetch_sub(&checks->added_bytes, bytes);
	return has_place ? TOO_LARGE : TOO_MANY;
}

VmqVerdict
checks_add(Checks *checks, const Check *check, VmqConnect *connect, VmqTicket ticket)
{
	const VmqBytes *password = &connect->password;
	size_t          bytes = PENDING_BYTES +
	               (size_t) CONNECT_COPIES * vmq_client_get_connect_size(connect->client);
	const char     *why_not = count_new(checks, check, bytes);
	Pending        *pending;

	if (why_not != NULL) {
		vmq_counter_add(counters.busy, 1);
		check->free_data(check->data);
		return source_deny(connect, VMQ_REASON_SERVER_BUSY, why_not);
	}
	pending = g_new0(Pending, 1);
	pending->checks = g_atomic_rc_box_acquire(checks);
	pending->item.bytes = bytes;
	pending->ticket = ticket;
	pending->added_ms = vmq_now_ms();
	pending->limit_ms = connect->due_ms - pending->added_ms;
	pending->check = *check;
	pending->check.client_id = g_strdup(vmq_client_get_id(connect->client));
	pending->check.username = g_strdup(vmq_client_get_username(connect->client));
	pending->check.address = g_strdup(vmq_client_get_address(connect->client));
	pending->check.password = g_strndup((const char *) password->data, password->size);
	connect->plugin_data = pending;
	connect->free_plugin_data = forget;
	vmq_invoke(0, on_new, pending, NULL);
	return VMQ_PENDING;
}

void *
checks_add_login(Checks *checks, const Check *check, const VmqLoginAttempt *attempt)
{
	Pending *pending = g_new(Pending, 1);

	g_assert(attempt->on_verdict != NULL && attempt->data != NULL);
	*pending = (Pending){.check = *check,
	                     .checks = g_atomic_rc_box_acquire(checks),
	                     .added_ms = vmq_now_ms(),
	                     .limit_ms = LOGIN_LIMIT_MS,
	                     .on_verdict = attempt->on_verdict,
	                     .verdict_data = attempt->data};
	pending->check.client_id = g_strdup("(console)");
	pending->check.username = g_strdup(attempt->user);
	pending->check.address = g_strdup(attempt->address);
	pending->check.password = g_strdup(attempt->password);
	atomic_fetch_add(&checks->n_added, 1);
	vmq_invoke(0, on_new, pending, NULL);
	return pending;
}

void
checks_forget_login(void *added)
{
	((Pending *) added)->verdict_data = NULL;
	vmq_invoke(0, on_forgotten, added, on_forgotten); /* also while the broker stops */
}

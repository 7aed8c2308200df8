/* SPDX-License-Identifier: Apache-2.0 */
/* throttle.c - back-pressure on publishers: functions of <vibemq/sink.h> */
#include "core/throttle.h"

#include "base/container.h"
#include "base/hash.h"
#include "core/core.h"
#include "run/worker.h"

#include <stdatomic.h>

#include <internal/sink.h>
#include <vibemq/loop.h>

/* The interval in which the backlog is checked while a publisher is throttled. */
#define CHECK_MS 10

/* Numbers of bytes, as parts of VmqBacklog.threshold. */
#define LOW_MARK(threshold_)  ((threshold_) / 2)    /* below: release the longest throttled */
#define ROUND(threshold_)     ((threshold_) / 16)   /* give shares when this much was sent */
#define SHARE(threshold_)     ((threshold_) / 64)   /* a publisher's share at the threshold */
#define MIN_SHARE(threshold_) ((threshold_) / 1024) /* its share at a very large backlog */

/*
 * The most publishers that are released at a time when the backlog is low. Each of them may have
 * almost 1 MiB in its socket, which is then read at once.
 */
#define RELEASES 4

/* The most bytes that may already have been read from publishers when they are throttled. */
#define ALREADY_READ_BYTES (64 * 1024 * 1024)

#define LEAST_CEILING (UINT64_C(8) << 20)

/* A publisher that has added messages to a backlog above the threshold. */
typedef struct {
	VmqAddr  publisher;
	uint64_t owed; /* bytes that it has added beyond its shares */
	GList    link; /* in `throttled`; data NULL: it is not throttled */
} Account;

struct VmqThrottle {
	VmqBacklogFunc get_backlog;
	void          *data;
	GHashTable    *accounts;    /* a set of Account, by their first member */
	GQueue         throttled;   /* of Account, the longest throttled first */
	Timer          timer;       /* set while a publisher is throttled or the sink is stuck */
	uint64_t       round_sent;  /* VmqBacklog.sent when shares were given last */
	uint64_t       last_sent;   /* VmqBacklog.sent when the timer ran last */
	int64_t        progress_ms; /* when last_sent changed last */
	unsigned       stuck_timeout_ms;
	bool           is_stuck;
	uint64_t       ceiling;    /* 0: none */
	bool           is_overrun; /* only while a publisher is throttled, so that the timer runs */
};

void (*throttle_client)(VmqAddr publisher, bool is_throttled);

static int n_holding_commands; /* throttles */

bool
throttle_holds_commands(void)
{
	return n_holding_commands > 0;
}

static atomic_int n_overrun; /* throttles */

bool
throttle_is_any_overrun(void)
{
	return atomic_load_explicit(&n_overrun, memory_order_relaxed) > 0;
}

static void
check_ceiling(VmqThrottle *throttle, uint64_t unsent)
{
	bool is_overrun = throttle->ceiling != 0 && unsent >= throttle->ceiling &&
	                  throttle->throttled.length > 0;

	if (is_overrun != throttle->is_overrun)
		n_overrun += is_overrun ? 1 : -1;
	throttle->is_overrun = is_overrun;
}

void
vmq_throttle_set_ceiling(VmqThrottle *throttle, uint64_t n_bytes)
{
	throttle->ceiling = MAX(n_bytes, LEAST_CEILING);
}

static void
apply(VmqAddr publisher, bool is_throttled)
{
	if (vmq_addr_equal(publisher, THROTTLE_COMMANDS))
		n_holding_commands += is_throttled ? 1 : -1;
	else
		throttle_client(publisher, is_throttled);
}

static void
on_throttled(void *data)
{
	g_autofree VmqAddr *publisher = data;

	apply(*publisher, true);
}

static void
on_released(void *data)
{
	g_autofree VmqAddr *publisher = data;

	apply(*publisher, false);
}

/* On this worker at once, as the client could otherwise still be read from in this turn. */
static void
set_throttled(VmqAddr publisher, bool is_throttled)
{
	if (publisher.worker == vmq_worker_here())
		apply(publisher, is_throttled);
	else
		vmq_invoke(publisher.worker, is_throttled ? on_throttled : on_released,
		           g_memdup2(&publisher, sizeof(publisher)), g_free);
}

static void
release(VmqThrottle *throttle, Account *account)
{
	if (account->link.data == NULL)
		return;
	account->link.data = NULL;
	g_queue_unlink(&throttle->throttled, &account->link);
	if (throttle->throttled.length == 0)
		worker_count_throttling(worker_here(), -1);
	set_throttled(account->publisher, false);
}

static void
release_longest(VmqThrottle *throttle, unsigned n)
{
	for (; n > 0 && throttle->throttled.length > 0; n--) {
		Account *account = throttle->throttled.head->data;

		release(throttle, account);
		g_hash_table_remove(throttle->accounts, account);
	}
}

static void
release_all(VmqThrottle *throttle)
{
	release_longest(throttle, throttle->throttled.length);
	g_hash_table_remove_all(throttle->accounts);
}

/* ---- shares ---- */

/* Above the threshold, all shares together must stay below what the sink sends. */
static uint64_t
share_at(const VmqThrottle *throttle, const VmqBacklog *backlog)
{
	uint64_t threshold = backlog->threshold;
	uint64_t most = threshold / (4 * (uint64_t) g_hash_table_size(throttle->accounts) + 1);

	if (backlog->unsent <= threshold)
		return SHARE(threshold);
	return MAX((uint64_t) ((double) MIN(SHARE(threshold), most) * (double) threshold /
	                       (double) backlog->unsent),
	           MIN(MIN_SHARE(threshold), most));
}

/*
 * Gives each publisher a part of its share for the bytes that were sent since the last time: a
 * whole share if these were VmqBacklog.threshold bytes. A throttled publisher is released when it
 * owes no more than half a share.
 */
static void
give_shares(VmqThrottle *throttle, const VmqBacklog *backlog)
{
	uint64_t       sent = MIN(backlog->sent - throttle->round_sent, backlog->threshold);
	uint64_t       share = share_at(throttle, backlog);
	uint64_t       part = share * sent / backlog->threshold + 1;
	GHashTableIter iter;
	gpointer       data;

	throttle->round_sent = backlog->sent;
	g_hash_table_iter_init(&iter, throttle->accounts);
	while (g_hash_table_iter_next(&iter, &data, NULL)) {
		Account *account = data;

		account->owed -= MIN(account->owed, part);
		if (account->owed <= share / 2)
			release(throttle, account);
		if (account->owed == 0)
			g_hash_table_iter_remove(&iter);
	}
}

static void
on_progress(VmqThrottle *throttle, const VmqBacklog *backlog)
{
	if (backlog->sent - throttle->round_sent >= ROUND(backlog->threshold))
		give_shares(throttle, backlog);
	if (backlog->unsent <= LOW_MARK(backlog->threshold))
		release_longest(throttle, RELEASES);
	check_ceiling(throttle, backlog->unsent);
}

static void
set_timer(VmqThrottle *throttle, unsigned in_ms)
{
	worker_set_timer(worker_here(), &throttle->timer, vmq_now_ms() + in_ms);
}

static void
on_timer(Timer *timer)
{
	VmqThrottle *throttle = container_of(timer, VmqThrottle, timer);
	VmqBacklog   backlog = throttle->get_backlog(throttle->data);

	if (backlog.sent != throttle->last_sent || backlog.unsent == 0) {
		throttle->last_sent = backlog.sent;
		throttle->progress_ms = vmq_now_ms();
		throttle->is_stuck = false;
	} else if (throttle->stuck_timeout_ms != 0 &&
	           vmq_now_ms() - throttle->progress_ms >= throttle->stuck_timeout_ms) {
		throttle->is_stuck = true;
		release_all(throttle);
	}
	on_progress(throttle, &backlog);
	if (throttle->is_stuck)
		set_timer(throttle, throttle->stuck_timeout_ms);
	else if (throttle->throttled.length > 0)
		set_timer(throttle, CHECK_MS);
}

/* ---- functions for sinks ---- */

/* Addresses have no padding. g_int64_hash() may use only half of their bytes. */
G_STATIC_ASSERT(sizeof(VmqAddr) == sizeof(gint64));

static guint
hash_addr(gconstpointer addr)
{
	return (guint) hash_bytes((VmqBytes){addr, sizeof(VmqAddr)});
}

static gboolean
is_same_addr(gconstpointer a, gconstpointer b)
{
	return memcmp(a, b, sizeof(VmqAddr)) == 0;
}

bool
vmq_throttle_added(VmqThrottle *throttle, VmqAddr publisher, size_t size)
{
	VmqBacklog backlog = throttle->get_backlog(throttle->data);
	bool       is_high = backlog.unsent >= backlog.threshold || throttle->throttled.length > 0;

	if (!is_high || throttle->is_stuck || vmq_addr_is_none(publisher))
		return false;

	Account *account = g_hash_table_lookup(throttle->accounts, &publisher);

	if (account == NULL) {
		account = g_new0(Account, 1);
		account->publisher = publisher;
		g_hash_table_add(throttle->accounts, account);
	}
	account->owed += size;
	if (account->owed < share_at(throttle, &backlog) || account->link.data != NULL)
		return false;
	if (throttle->throttled.length == 0) {
		worker_count_throttling(worker_here(), 1);
		throttle->last_sent = backlog.sent;
		throttle->progress_ms = vmq_now_ms();
		set_timer(throttle, CHECK_MS);
	}
	account->link.data = account;
	vmq_counter_add(core.counters.publishers_throttled, 1);
	g_queue_push_tail_link(&throttle->throttled, &account->link);
	check_ceiling(throttle, backlog.unsent);
	set_throttled(publisher, true);
	return true;
}

bool
vmq_throttle_may_exceed(const VmqThrottle *throttle, VmqAddr publisher, uint64_t most)
{
	const Account *account = g_hash_table_lookup(throttle->accounts, &publisher);
	VmqBacklog     backlog = throttle->get_backlog(throttle->data);

	if (vmq_addr_is_none(publisher) || throttle->is_stuck)
		return false;
	if (account == NULL || account->owed < share_at(throttle, &backlog))
		return backlog.unsent < most + ALREADY_READ_BYTES + most / 4;
	return account->link.data != NULL && backlog.unsent < most + ALREADY_READ_BYTES;
}

void
vmq_throttle_update(VmqThrottle *throttle)
{
	VmqBacklog backlog = throttle->get_backlog(throttle->data);

	throttle->is_stuck = false;
	on_progress(throttle, &backlog);
}

bool
vmq_throttle_is_idle(const VmqThrottle *throttle)
{
	return throttle->throttled.length == 0;
}

void
vmq_throttle_release(VmqThrottle *throttle)
{
	worker_stop_timer(worker_here(), &throttle->timer);
	throttle->is_stuck = false;
	throttle->round_sent = 0;
	release_all(throttle);
	check_ceiling(throttle, 0);
}

VmqThrottle *
vmq_throttle_new(VmqBacklogFunc get_backlog, void *data, unsigned stuck_timeout_ms)
{
	VmqThrottle *throttle = g_new0(VmqThrottle, 1);

	throttle->get_backlog = get_backlog;
	throttle->data = data;
	throttle->stuck_timeout_ms = stuck_timeout_ms;
	throttle->accounts = g_hash_table_new_full(hash_addr, is_same_addr, g_free, NULL);
	throttle->timer.func = on_timer;
	return throttle;
}

void
vmq_throttle_free(VmqThrottle *throttle)
{
	if (throttle == NULL)
		return;
	if (worker_self != NULL) /* otherwise the workers have ended, and all clients are gone */
		vmq_throttle_release(throttle);
	g_hash_table_unref(throttle->accounts);
	g_free(throttle);
}

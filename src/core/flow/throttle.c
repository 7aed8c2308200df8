/* SPDX-License-Identifier: Apache-2.0 */
/* throttle.c - back-pressure on publishers: functions of <vibemq/sink.h> */
#include "core/flow/throttle.h"

#include "base/container.h"
#include "base/hash.h"
#include "core/common/core.h"
#include "core/flow/gate.h"
#include "run/delay_budget.h"
#include "run/worker.h"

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

/* What is sent waits for the commit that its receiver has begun, and then for its own. */
#define FIRST_BUDGET ((DelayBudget){.least_ms = 200, .n_bases = 3, DELAY_BUDGET_FIRST_BYTES})

/* With a budget, a publisher is quiet if it stays below this rate, and adds less than a burst at once. */
#define QUIET_BYTES_PER_MS      256
#define QUIET_BURST(threshold_) MIN((threshold_) / 8, UINT64_C(64) << 10)

#define DEFAULT_NAME "plugin"

/* A publisher that has added messages to a backlog above the threshold. */
typedef struct {
	VmqAddr  publisher;
	uint64_t owed; /* bytes that it has added beyond its shares */
	GList    link; /* in `throttled`; data NULL: it is not throttled */
	bool     is_large; /* its last message was */
} Account;

struct VmqThrottle {
	VmqBacklogFunc get_backlog;
	void          *data;
	const char    *name;        /* never freed */
	GHashTable    *accounts;    /* a set of Account, by their first member */
	GQueue         throttled;   /* of Account, the longest throttled first */
	Timer          timer;       /* set while something has to be watched: see on_timer() */
	uint64_t       round_sent;  /* VmqBacklog.sent when shares were given last */
	uint64_t       last_sent;   /* VmqBacklog.sent when the timer ran last */
	int64_t        progress_ms; /* when last_sent changed last */
	unsigned       stuck_timeout_ms;
	bool           is_stuck;

	VmqBound    bound;
	GateStage   stage;
	uint64_t    large;     /* the bytes of large messages in the backlog, */
	uint64_t    told_sent; /* at this VmqBacklog.sent */
	DelayBudget delays;    /* VMQ_BOUND_TIME */
	uint64_t    budget;    /* 0: none */
	uint64_t    burst;   /* what a quiet publisher may owe; 0: it is treated like the others */
	int64_t     paid_ms; /* when pay_for_time() ran last */
};

void (*throttle_client)(VmqAddr publisher, bool is_throttled);

static int n_holding_commands; /* throttles */

bool
throttle_holds_commands(void)
{
	return n_holding_commands > 0;
}

static _Thread_local int n_holding_outcomes; /* throttles */

bool
throttle_holds_outcomes(void)
{
	return n_holding_outcomes > 0;
}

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

/*
 * For each worker, maps the address of a throttled publisher to a GQueue with the names of its
 * throttles, the oldest first. NULL: no publisher of that worker is throttled.
 */
static GHashTable *names_by_publisher[WORKER_MAX];

static GQueue *
find_names(VmqAddr publisher)
{
	GHashTable *table = names_by_publisher[publisher.worker];

	return table != NULL ? g_hash_table_lookup(table, &publisher) : NULL;
}

static void
add_name(VmqAddr publisher, const char *name)
{
	GHashTable **table = &names_by_publisher[publisher.worker];
	GQueue      *names = find_names(publisher);

	if (*table == NULL)
		*table = g_hash_table_new_full(hash_addr, is_same_addr, g_free,
		                               (GDestroyNotify) g_queue_free);
	if (names == NULL) {
		names = g_queue_new();
		g_hash_table_insert(*table, g_memdup2(&publisher, sizeof(publisher)), names);
	}
	g_queue_push_tail(names, (void *) name);
}

static void
remove_name(VmqAddr publisher, const char *name)
{
	GHashTable **table = &names_by_publisher[publisher.worker];
	GQueue      *names = find_names(publisher);

	g_queue_remove(names, name);
	if (g_queue_is_empty(names))
		g_hash_table_remove(*table, &publisher);
	if (g_hash_table_size(*table) == 0)
		g_clear_pointer(table, g_hash_table_unref);
}

const char *
throttle_find_name(VmqAddr publisher)
{
	GQueue *names = find_names(publisher);

	return names != NULL ? g_queue_peek_head(names) : DEFAULT_NAME;
}

typedef struct {
	VmqAddr     publisher;
	const char *name;
	bool        is_throttled;
} Change;

static void
apply(const Change *change)
{
	if (vmq_addr_equal(change->publisher, THROTTLE_COMMANDS)) {
		n_holding_commands += change->is_throttled ? 1 : -1;
	} else if (throttle_is_of_outcomes(change->publisher)) {
		n_holding_outcomes += change->is_throttled ? 1 : -1;
	} else if (change->is_throttled) {
		add_name(change->publisher, change->name);
		throttle_client(change->publisher, true);
	} else {
		throttle_client(change->publisher, false);
		remove_name(change->publisher, change->name);
	}
}

static void
on_change(void *change)
{
	apply(change);
	g_free(change);
}

/* On this worker at once, as the client could otherwise still be read from in this turn. */
static void
set_throttled(const VmqThrottle *throttle, VmqAddr publisher, bool is_throttled)
{
	Change change = {publisher, throttle->name, is_throttled};

	if (publisher.worker == vmq_worker_here())
		apply(&change);
	else
		vmq_invoke(publisher.worker, on_change, g_memdup2(&change, sizeof(change)), g_free);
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
	set_throttled(throttle, account->publisher, false);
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

/* ---- the budget, and the gate ---- */

static void
set_timer(VmqThrottle *throttle, unsigned in_ms)
{
	worker_set_timer(worker_here(), &throttle->timer, vmq_now_ms() + in_ms);
}

static void
watch(VmqThrottle *throttle)
{
	if (throttle->timer.place != 0)
		return;
	throttle->paid_ms = vmq_now_ms();
	set_timer(throttle, CHECK_MS);
}

/* Large messages do not wait for a backlog that has none of them, and only they count against a budget. */
static void
tell_gate(VmqThrottle *throttle, const VmqBacklog *backlog, size_t added)
{
	uint64_t sent = backlog->sent - MIN(backlog->sent, throttle->told_sent);
	uint64_t older = backlog->unsent - MIN(backlog->unsent, added);

	if (sent > 0) /* they are taken to be spread evenly */
		throttle->large = (uint64_t) ((double) throttle->large * (double) older /
		                              (double) (older + sent));
	throttle->large = MIN(throttle->large, older) + (added >= GATE_LARGE_BYTES ? added : 0);
	throttle->told_sent = backlog->sent;

	uint64_t used = throttle->large > 0 ? backlog->unsent : 0;
	uint64_t limit = gate_get_limit(backlog->threshold, 0);
	uint64_t feeders_limit = gate_get_limit(backlog->threshold, throttle->budget);

	gate_set_room(&throttle->stage, (int64_t) (limit - used),
	              (int64_t) (feeders_limit - throttle->large));
	if (used > feeders_limit / 4)
		watch(throttle);
}

/* After `added` more bytes. Returns the backlog, with the threshold for busy publishers. */
static VmqBacklog
look(VmqThrottle *throttle, size_t added)
{
	VmqBacklog backlog = throttle->get_backlog(throttle->data);

	if (throttle->bound == VMQ_BOUND_TIME) {
		delay_budget_note(&throttle->delays, backlog.sent, backlog.unsent, vmq_now_ms());
		if (added > 0 && backlog.unsent > 0)
			delay_budget_begin(&throttle->delays, backlog.sent + backlog.unsent,
			                   vmq_now_ms());
		throttle->budget = delay_budget_get(&throttle->delays);
	}
	if (throttle->bound != VMQ_BOUND_NONE)
		tell_gate(throttle, &backlog, added);
	throttle->burst = throttle->budget != 0 && backlog.unsent < backlog.threshold / 2 * 3
	                          ? QUIET_BURST(backlog.threshold)
	                          : 0;
	if (throttle->budget != 0)
		backlog.threshold = MIN(backlog.threshold, throttle->budget);
	return backlog;
}

void
throttle_set_budget(VmqThrottle *throttle, uint64_t n_bytes)
{
	throttle->budget = n_bytes;
}

void
vmq_throttle_set_bound(VmqThrottle *throttle, VmqBound bound)
{
	if (bound == throttle->bound)
		return;
	throttle->bound = bound;
	throttle->delays = FIRST_BUDGET;
	throttle->budget = 0;
}

uint64_t
vmq_throttle_get_budget(const VmqThrottle *throttle)
{
	return throttle->budget;
}

bool
vmq_throttle_closes_gate(const VmqThrottle *throttle)
{
	return throttle->large > 0 && throttle->stage.feeders_room <= 0;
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

/*
 * Time pays for a quiet rate. Publishers of small messages that have exceeded it get it once for all of them.
 * Those of large messages need not share it, as the gate limits their sum.
 */
static void
pay_for_time(VmqThrottle *throttle, int64_t ms)
{
	uint64_t       part = QUIET_BYTES_PER_MS * (uint64_t) ms;
	unsigned       n_sharing = 0;
	GHashTableIter iter;
	gpointer       data;

	for (const GList *link = throttle->throttled.head; link != NULL; link = link->next)
		n_sharing += !((const Account *) link->data)->is_large;
	g_hash_table_iter_init(&iter, throttle->accounts);
	while (g_hash_table_iter_next(&iter, &data, NULL)) {
		Account *account = data;
		bool     shares = account->link.data != NULL && !account->is_large;

		account->owed -= MIN(account->owed, shares ? part / MAX(n_sharing, 1) : part);
		if (account->owed <= throttle->burst / 2)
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
}

static void
on_timer(Timer *timer)
{
	VmqThrottle *throttle = container_of(timer, VmqThrottle, timer);
	int64_t      paid_ms = throttle->paid_ms;
	VmqBacklog   backlog = look(throttle, 0);

	if (throttle->burst != 0)
		pay_for_time(throttle, vmq_now_ms() - paid_ms);
	throttle->paid_ms = vmq_now_ms();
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
	else if (throttle->throttled.length > 0 ||
	         (throttle->burst != 0 && g_hash_table_size(throttle->accounts) > 0))
		set_timer(throttle, CHECK_MS);
}

/* ---- functions for sinks ---- */

bool
vmq_throttle_added(VmqThrottle *throttle, VmqAddr publisher, size_t size)
{
	VmqBacklog backlog = look(throttle, size);
	bool       is_high = backlog.unsent >= backlog.threshold || throttle->throttled.length > 0;

	if (size >= GATE_LARGE_BYTES && !vmq_addr_is_none(publisher))
		gate_note_feeder(&throttle->stage, publisher);
	if (!is_high || throttle->is_stuck || vmq_addr_is_none(publisher))
		return false;

	Account *account = g_hash_table_lookup(throttle->accounts, &publisher);

	if (account == NULL) {
		account = g_new0(Account, 1);
		account->publisher = publisher;
		g_hash_table_add(throttle->accounts, account);
	}
	account->owed += size;
	account->is_large = size >= GATE_LARGE_BYTES;
	if (throttle->burst != 0)
		watch(throttle);
	if (account->owed < MAX(share_at(throttle, &backlog), throttle->burst) ||
	    account->link.data != NULL)
		return false;
	if (throttle->throttled.length == 0) {
		worker_count_throttling(worker_here(), 1);
		throttle->last_sent = backlog.sent;
		throttle->progress_ms = vmq_now_ms();
		if (throttle->burst == 0)
			set_timer(throttle, CHECK_MS);
	}
	account->link.data = account;
	vmq_counter_add(core.counters.publishers_throttled, 1);
	g_queue_push_tail_link(&throttle->throttled, &account->link);
	set_throttled(throttle, publisher, true);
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
	VmqBacklog backlog = look(throttle, 0);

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
	gate_remove_stage(&throttle->stage);
}

VmqThrottle *
vmq_throttle_new(VmqBacklogFunc get_backlog, void *data, unsigned stuck_timeout_ms)
{
	VmqThrottle *throttle = g_new0(VmqThrottle, 1);

	throttle->get_backlog = get_backlog;
	throttle->data = data;
	throttle->name = DEFAULT_NAME;
	throttle->stuck_timeout_ms = stuck_timeout_ms;
	throttle->accounts = g_hash_table_new_full(hash_addr, is_same_addr, g_free, NULL);
	throttle->timer.func = on_timer;
	return throttle;
}

void
vmq_throttle_set_name(VmqThrottle *throttle, const char *name)
{
	g_assert(vmq_throttle_is_idle(throttle));
	throttle->name = g_intern_string(name);
}

void
vmq_throttle_free(VmqThrottle *throttle)
{
	if (throttle == NULL)
		return;
	if (worker_self != NULL) /* otherwise the workers have ended, and all clients are gone */
		vmq_throttle_release(throttle);
	gate_remove_stage(&throttle->stage);
	g_hash_table_unref(throttle->accounts);
	g_free(throttle);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* budget.c - what all queues of a node share */
#include "session/limits/budget.h"

#include "core/memory/reserve.h"
#include "journal/journal.h"
#include "queue/cache.h"
#include "queue/totals.h"
#include "run/worker.h"
#include "segment/store.h"
#include "session/burst/burst_memory.h"
#include "session/limits/closing.h"

#define N_BUDGETS BUDGET_NONE

/*
 * What an eviction pass has found is valid for so long. The excess on the disk needs longer to
 * amount to a segment.
 */
#define VALID_MS      2000
#define DISK_VALID_MS 600000

/* The pause after a pass grows with its work. */
#define LEAST_PAUSE_MS 10
#define STEPS_PER_MS   500

/* Queues matter for memory from this part of its limit on. From the second one on they are its main use. */
#define MATTER_DIVISOR 16
#define MAIN_DIVISOR   4

/* While memory is scarce there is no excess yet, so a pass takes at least this part of an ended group's letters. */
#define LETTERS_DIVISOR 8

/* A disk has this node's broadcasts, and copies of the same ones from other nodes: so many in all, at most. */
#define BROADCAST_COPIES 3

typedef struct {
	atomic_bool      is_wanted; /* by the next pass */
	_Atomic uint64_t excess;    /* since the last one */
	_Atomic uint64_t largest;
	_Atomic int64_t  weighed_ms; /* 0: never */

	/* Control. */
	uint64_t ceiling; /* the sum of all queues up to which nothing is cut */
	uint64_t unpaid;  /* less than a message, or than a segment */
} Account;

/* What one queue has of a budget. Only the disk tells broadcasts apart. */
typedef struct {
	uint64_t own, broadcast;
	uint64_t written; /* the part of their sum that is on the disk already */
} Load;

/* One budget in a pass. */
typedef struct {
	GArray  *loads; /* NULL: this pass is not about it */
	uint64_t excess, level, due;
} Bill;

typedef struct {
	Bill     bills[N_BUDGETS];
	uint64_t n_steps;
	uint64_t reclaimed;
	uint64_t broadcast_bytes; /* for the disk, with each file counted once */
	bool     is_cutting;
} EvictionPass;

static Account accounts[N_BUDGETS];

/* What one byte of a queue's broadcasts counts for, as the last pass of the disk has found. */
static struct {
	_Atomic float
		weight; /* beside other queues: the largest load of broadcasts weighs as all do */
	_Atomic float price; /* in the excess: the loads of all queues add up to what is stored */
} broadcasts = {1, 0};

static struct {
	atomic_bool is_on; /* one is under way, or the pause after it */
	Timer       pause;
	uint64_t    reclaimed; /* see budget_reclaim() */
} passes;

DropReason
budget_get_limit(Budget budget)
{
	if (budget == BUDGET_NONE)
		return (DropReason){0};
	if (budget == BUDGET_MEMORY)
		return (DropReason){memory_is_pressed() || reserve_level != RESERVE_OVER
		                            ? "limits.memory_limit"
		                            : RESERVE_NAME,
		                    core.counters.dropped_memory};
	if (budget == BUDGET_INODES)
		return (DropReason){"the inodes of the disk of the plugin persist",
		                    core.counters.dropped_all_queues_full};
	if (budget == BUDGET_DISK && !segments_are_tight())
		return (DropReason){"limits.queue_memory, as no segment can be written",
		                    core.counters.dropped_all_queues_full};
	return (DropReason){budget == BUDGET_DISK
	                            ? "max_segment_bytes of the plugin persist"
	                            : "limits.max_queued_messages_total or max_queued_bytes_total",
	                    core.counters.dropped_all_queues_full};
}

/* ---- who pays ---- */

static bool
is_of_disk(Budget budget)
{
	return budget == BUDGET_DISK || budget == BUDGET_INODES;
}

static bool
uses_disk(const Session *session)
{
	return queue_has_segments(&session->queue) || queue_can_seal(&session->queue);
}

static bool
is_recent(const Account *account, int64_t valid_ms)
{
	return account->weighed_ms != 0 && vmq_now_ms() - account->weighed_ms < valid_ms;
}

/* While queues with small segments are cut, a write that fails for lack of inodes soon succeeds. */
static bool
are_inodes_being_freed(void)
{
	return is_recent(&accounts[BUDGET_INODES], VALID_MS) && accounts[BUDGET_INODES].largest > 0;
}

/* Copies of other nodes may fill the shelf. Then this node's segments go to disks that have room. */
static bool
is_disk_used_up(void)
{
	return (cache_has_failed() && cache_overflows() && !are_inodes_being_freed()) ||
	       (segments_are_tight() &&
	        queue_get_totals().bytes >= segments_get_used_bytes() / MAIN_DIVISOR);
}

static Load
get_load(const Session *session, Budget budget)
{
	const Queue *queue = &session->queue;

	if (session_rules(session)->is_errand)
		return (Load){0};
	if (budget == BUDGET_MEMORY)
		return (Load){queue_size_in_memory(queue).bytes};
	if (budget == BUDGET_MESSAGES)
		return (Load){queue_size(queue).n};
	if (budget == BUDGET_INODES)
		return (Load){queue_count_small_files(queue),
		              .written = queue_count_small_files(queue)};
	if (budget == BUDGET_DISK && !uses_disk(session))
		return (Load){0};

	uint64_t broadcast = budget == BUDGET_DISK ? queue_get_broadcast_bytes(queue) : 0;
	uint64_t bytes = queue_size(queue).bytes;

	return (Load){bytes - broadcast, broadcast,
	              budget == BUDGET_DISK ? bytes - queue_size_in_memory(queue).bytes : 0};
}

static uint64_t
get_weight(Load load)
{
	return load.own + (uint64_t) ((double) load.broadcast * broadcasts.weight);
}

static uint64_t
get_price(Load load)
{
	return load.own + (uint64_t) ((double) load.broadcast * broadcasts.price);
}

static uint64_t
weigh(const Session *session, Budget budget)
{
	return get_weight(get_load(session, budget));
}

/* The price of a part of the load, which has `all` in the same unit. */
static uint64_t
get_price_of_part(Load load, uint64_t part, uint64_t all)
{
	if (load.broadcast == 0)
		return part;
	return (uint64_t) ((double) get_price(load) * (double) part / (double) MAX(all, 1));
}

static bool
do_queues_use(unsigned divisor)
{
	return burst_memory_get_other_queued().memory_bytes > core_limits()->memory_limit / divisor;
}

static bool
goes_to_disk(const Session *session)
{
	return queue_can_seal(&session->queue) && !cache_has_failed();
}

/* Whether the session does not pay, however large it is. */
static bool
is_spared(const Session *session, Budget budget)
{
	if (budget != BUDGET_MEMORY)
		return false;
	if (closing_is_short(session)) /* its publishers are refused instead */
		return true;
	if (!do_queues_use(MATTER_DIVISOR))
		return session->outlet != NULL || session->rare->scheduler != NULL ||
		       queue_can_seal(&session->queue);
	/* Plugins and VibeMQ nodes cannot be throttled. */
	return goes_to_disk(session) && !(memory_is_overdrawn() && cache_overflows());
}

/* 0: it has no limit of this kind. */
static uint64_t
get_total_limit(Budget budget)
{
	if (budget == BUDGET_MESSAGES)
		return core_limits()->max_queued_messages_total;
	return budget == BUDGET_BYTES ? core_limits()->max_queued_bytes_total : 0;
}

static bool
is_used_up(const Session *session, Budget budget, size_t size)
{
	if (budget == BUDGET_MEMORY)
		return memory_is_exhausted();
	if (budget == BUDGET_DISK)
		return is_disk_used_up() && uses_disk(session);
	if (budget == BUDGET_INODES)
		return segments_lack_inodes() && uses_disk(session);

	uint64_t    most = get_total_limit(budget);
	QueueTotals used = burst_memory_get_other_queued(); /* bursts give way by themselves */

	return most != 0 && (budget == BUDGET_MESSAGES ? used.n + 1 : used.bytes + size) > most;
}

/* The largest queue stops growing before memory is short: otherwise not even its own client could connect. */
static bool
is_memory_scarce(void)
{
	return (memory_is_pressed() && do_queues_use(MAIN_DIVISOR)) ||
	       (reserve_level == RESERVE_OVER && do_queues_use(MATTER_DIVISOR));
}

/* A connected client gets the benefit of the doubt: if its queue stays, the next pass cuts it. */
static bool
is_largest(const Session *session, Budget budget)
{
	uint64_t largest = accounts[budget].largest, weight = weigh(session, budget);
	uint64_t all = budget == BUDGET_MESSAGES ? queue_get_totals().n : queue_get_totals().bytes;
	Load     load = get_load(session, budget);
	bool     has_half =
		weight > 0 && 2 * (load.own + load.broadcast) >= all; /* that needs no pass */

	if (budget == BUDGET_INODES && weight == 0)
		return false;
	return (has_half ||
	        (is_recent(&accounts[budget], VALID_MS) && weight >= largest - largest / 8)) &&
	       (session->outlet == NULL || session->n_dropped > 0 || is_of_disk(budget) ||
	        (budget == BUDGET_MEMORY && weight > MEMORY_SHORT_BYTES));
}

static _Atomic int64_t n_ended_jobs;

void
budget_count_ended_jobs(int64_t change)
{
	n_ended_jobs += change;
}

/* Nobody waits for the dead letters of ended groups, so they pay first. With a disk, they take little memory. */
static bool
can_letters_pay(Budget budget)
{
	return n_ended_jobs > 0 && budget != BUDGET_INODES &&
	       (budget != BUDGET_MEMORY || !journal_outlives_broker());
}

/* ---- an eviction pass ---- */

static void
pass_free(void *data)
{
	EvictionPass *pass = data;

	for (Budget budget = 0; budget < N_BUDGETS; budget++)
		g_clear_pointer(&pass->bills[budget].loads, g_array_unref);
	g_free(pass);
}

static void
weigh_for(EvictionPass *pass, Session *session)
{
	queue_drop_expired(&session->queue);
	if ((pass->bills[BUDGET_DISK].loads != NULL || pass->bills[BUDGET_INODES].loads != NULL) &&
	    uses_disk(session))
		pass->broadcast_bytes += queue_measure_broadcasts(&session->queue, &pass->n_steps);
	for (Budget budget = 0; budget < N_BUDGETS; budget++) {
		Load load = get_load(session, budget);

		if (pass->bills[budget].loads != NULL && load.own + load.broadcast > 0)
			g_array_append_val(pass->bills[budget].loads, load);
	}
	if (pass->bills[BUDGET_MEMORY].loads != NULL && queue_can_seal(&session->queue)) {
		queue_seal_if_due(&session->queue);
		pass->n_steps += queue_size_in_memory(&session->queue).n;
	}
}

/* The price of what the session would lose next, roughly. Its own weight is not 0. */
static uint64_t
get_price_of_piece(const Session *session, Budget budget)
{
	const Queue *queue = &session->queue;
	Load         load = get_load(session, budget);

	if (budget == BUDGET_INODES)
		return 1;
	if (budget == BUDGET_DISK && queue_has_segments(queue))
		return get_price_of_part(load, queue_inspect_segments(queue).first_bytes,
		                         queue_size(queue).bytes);
	return get_price(load) /
	       (budget == BUDGET_MEMORY ? queue_size_in_memory(queue) : queue_size(queue)).n;
}

static void
cut(Session *session, Budget budget, Bill *bill)
{
	bool is_oldest = drops_take_oldest(session);

	while (weigh(session, budget) > bill->level && !is_spared(session, budget) &&
	       bill->due >= MAX(get_price_of_piece(session, budget), 1)) {
		QueueVictim victim = is_oldest ? QUEUE_OLDEST : QUEUE_NEWEST;
		uint64_t    price = get_price(get_load(session, budget));

		if (is_of_disk(budget) && queue_has_segments(&session->queue))
			victim = is_oldest ? QUEUE_OLDEST_SEGMENT : QUEUE_NEWEST_SEGMENT;
		else if (budget == BUDGET_MEMORY && queue_has_segments(&session->queue))
			victim = QUEUE_NEWEST_IN_MEMORY;
		drops_evict(session, victim, budget_get_limit(budget));
		bill->due -=
			MIN(bill->due, price - MIN(price, get_price(get_load(session, budget))));
	}
}

static void
cut_for(EvictionPass *pass, Session *session)
{
	uint32_t n_dropped = session->n_dropped;

	for (Budget budget = 0; budget < N_BUDGETS; budget++)
		if (pass->bills[budget].due > 0)
			cut(session, budget, &pass->bills[budget]);
	if (session->n_dropped != n_dropped)
		drops_disconnect(session);
}

/* Precedes the weighing. Other queues pay only what these letters leave. */
static void
pay_with_letters(EvictionPass *pass, Session *session, Budget budget)
{
	Bill    *bill = &pass->bills[budget];
	uint64_t before = get_price(get_load(session, budget));

	if (bill->loads == NULL || before == 0 || !can_letters_pay(budget) ||
	    session->move != NULL || session->note != NULL)
		return;

	uint64_t reclaimed = budget == BUDGET_MEMORY ? pass->reclaimed : 0;
	uint64_t due = MAX(bill->excess + reclaimed,
	                   budget == BUDGET_MEMORY ? before / LETTERS_DIVISOR : 0);

	cut(session, budget, &(Bill){.due = due + get_price_of_piece(session, budget)});

	uint64_t paid = before - MIN(before, get_price(get_load(session, budget)));

	bill->excess -= MIN(bill->excess, paid);
	pass->reclaimed -= MIN(reclaimed, paid);
}

static void on_visited(void *data);

static void
visit(void *data)
{
	EvictionPass *pass = data;
	Session      *session;
	unsigned      next = vmq_worker_here() + 1;

	pass->n_steps += worker_slots(worker_here())->n_slots;
	for (uint64_t i = 0; (session = sessions_next_with_groups(&i)) != NULL;) {
		if (queue_is_empty(&session->queue))
			continue;
		if (!pass->is_cutting && session->rare->has_ended_jobs)
			for (Budget budget = 0; budget < N_BUDGETS; budget++)
				pay_with_letters(pass, session, budget);
		if (pass->is_cutting)
			cut_for(pass, session);
		else
			weigh_for(pass, session);
	}
	vmq_invoke(next % vmq_workers(), next < vmq_workers() ? visit : on_visited, pass,
	           pass_free);
}

/* The price of what the loads weigh above the level. */
static uint64_t
sum_above(const GArray *loads, uint64_t level)
{
	uint64_t sum = 0;

	for (guint i = 0; i < loads->len; i++) {
		Load     load = g_array_index(loads, Load, i);
		uint64_t weight = get_weight(load);

		sum += get_price_of_part(load, MAX(weight, level) - level, weight);
	}
	return sum;
}

static uint64_t
sum_written(const GArray *loads)
{
	uint64_t sum = 0;

	for (guint i = 0; i < loads->len; i++) {
		Load load = g_array_index(loads, Load, i);

		sum += get_price_of_part(load, load.written, load.own + load.broadcast);
	}
	return sum;
}

/* The highest level above which the queues have `due`. If that is 0, the weight of the largest. */
static uint64_t
find_level(const GArray *loads, uint64_t due)
{
	uint64_t low = 0, high = 0;

	for (guint i = 0; i < loads->len; i++)
		high = MAX(high, get_weight(g_array_index(loads, Load, i)));
	while (due > 0 && low < high) {
		uint64_t middle = high - (high - low) / 2;

		if (sum_above(loads, middle) >= due)
			low = middle;
		else
			high = middle - 1;
	}
	return high;
}

static void
rate_broadcasts(const GArray *loads, uint64_t stored)
{
	uint64_t own = 0, all = 0, largest = 0, used = segments_get_used_bytes();

	for (guint i = 0; i < loads->len; i++) {
		Load load = g_array_index(loads, Load, i);

		own += load.own;
		all += load.broadcast;
		largest = MAX(largest, load.broadcast);
	}

	uint64_t with_copies = CLAMP(used - MIN(used, own), stored, BROADCAST_COPIES * stored);

	broadcasts.weight = largest > 0 ? (float) MAX(with_copies, largest) / (float) largest : 1;
	broadcasts.price = (float) stored / (float) MAX(all, 1);
}

static void
plan_eviction(Budget budget, Bill *bill, uint64_t reclaimed)
{
	Account *account = &accounts[budget];
	uint64_t sum = sum_above(bill->loads, 0);

	/*
	 * The excess is an estimate, and during a slow pass it can exceed all that the queues have.
	 * But what is on the disk has found room there.
	 */
	if (!is_recent(account, is_of_disk(budget) ? DISK_VALID_MS : VALID_MS)) {
		account->ceiling = sum_written(bill->loads);
		account->unpaid = 0;
	}

	/* The weights may include excess that arose during this pass. The next one evicts that. */
	uint64_t excess = bill->excess + account->unpaid, all_excess = excess + account->excess;

	account->ceiling = MAX(account->ceiling, get_total_limit(budget));
	account->ceiling = MAX(account->ceiling, sum - MIN(sum, all_excess));
	if (reclaimed > 0)
		account->ceiling = sum - MIN(sum, reclaimed);
	bill->due = MIN(excess + reclaimed, sum - MIN(sum, account->ceiling));
	bill->level = find_level(bill->loads, bill->due);
	account->largest = bill->level;
	account->weighed_ms = vmq_now_ms();
}

static void on_pause(Timer *timer);

static void
on_visited(void *data)
{
	EvictionPass *pass = data;
	bool          is_due = false;

	for (Budget budget = 0; budget < N_BUDGETS; budget++) {
		Bill *bill = &pass->bills[budget];

		if (bill->loads == NULL)
			continue;
		if (!pass->is_cutting && budget == BUDGET_DISK)
			rate_broadcasts(bill->loads, pass->broadcast_bytes);
		if (!pass->is_cutting)
			plan_eviction(budget, bill, budget == BUDGET_MEMORY ? pass->reclaimed : 0);
		accounts[budget].unpaid = bill->due;
		is_due |= bill->due > 0;
	}
	if (is_due && !pass->is_cutting) {
		pass->is_cutting = true;
		vmq_invoke(0, visit, pass, pass_free);
		return;
	}
	passes.pause.func = on_pause;
	worker_set_timer(worker_here(), &passes.pause,
	                 vmq_now_ms() + LEAST_PAUSE_MS +
	                         (int64_t) MIN(pass->n_steps / STEPS_PER_MS, VALID_MS / 2));
	pass_free(pass);
}

static void
begin_pass(void *unused)
{
	EvictionPass *pass = g_new0(EvictionPass, 1);

	(void) unused;
	for (Budget budget = 0; budget < N_BUDGETS; budget++)
		if (atomic_exchange(&accounts[budget].is_wanted, false))
			pass->bills[budget] =
				(Bill){g_array_new(FALSE, FALSE, sizeof(Load)),
			               .excess = atomic_exchange(&accounts[budget].excess, 0)};
	pass->reclaimed = passes.reclaimed;
	passes.reclaimed = 0;
	if (!memory_is_exhausted()) /* the excess no longer matters */
		pass->bills[BUDGET_MEMORY].excess = accounts[BUDGET_MEMORY].unpaid = 0;
	visit(pass);
}

static void
want_pass(Budget budget)
{
	if (!accounts[budget].is_wanted)
		accounts[budget].is_wanted = true;
	if (!passes.is_on && !atomic_exchange(&passes.is_on, true))
		vmq_invoke(0, begin_pass, NULL, NULL);
}

static void
on_pause(Timer *timer)
{
	(void) timer;
	passes.is_on = false;
	for (Budget budget = 0; budget < N_BUDGETS; budget++)
		if (accounts[budget].is_wanted)
			want_pass(budget);
}

/* ---- new messages ---- */

static inline bool
is_all_free(size_t size)
{
	return reserve_level == RESERVE_FREE && !memory_is_pressed() &&
	       !queue_is_total_exceeded(core_limits(), size) && !segments_are_tight() &&
	       !segments_lack_inodes() && !cache_has_failed();
}

Budget
budget_find_exceeded(const Session *session, size_t size)
{
	if (G_LIKELY(is_all_free(size)))
		return BUDGET_NONE;
	for (Budget budget = 0; budget < N_BUDGETS; budget++) {
		if (!is_used_up(session, budget, size) &&
		    !(budget == BUDGET_MEMORY && is_memory_scarce()))
			continue;
		want_pass(budget);
		if (is_largest(session, budget) && !is_spared(session, budget) &&
		    !can_letters_pay(budget))
			return budget;
	}
	return BUDGET_NONE;
}

/* A message comes to all queues of a worker in a row. The first one pays for it, and the others for their share. */
static uint64_t
get_excess(const Delivery *delivery, Budget budget)
{
	static _Thread_local const void *last;
	bool is_repeated = delivery->msg == last && delivery_is_broadcast(delivery);

	if (budget != BUDGET_DISK)
		return budget == BUDGET_MESSAGES || budget == BUDGET_INODES
		               ? 1
		               : delivery_bytes(delivery);
	last = delivery->msg;
	return is_repeated ? get_price((Load){0, delivery_bytes(delivery)})
	                   : delivery_bytes(delivery);
}

void
budget_charge(const Session *session, const Delivery *delivery)
{
	size_t size = delivery_bytes(delivery);

	if (G_LIKELY(is_all_free(size)))
		return;
	for (Budget budget = 0; budget < N_BUDGETS; budget++) {
		if (!is_used_up(session, budget, size) ||
		    (budget == BUDGET_MEMORY && is_spared(session, budget)))
			continue;
		accounts[budget].excess += get_excess(delivery, budget);
		want_pass(budget);
	}
	if (memory_is_pressed() && goes_to_disk(session))
		want_pass(BUDGET_MEMORY);
}

void
budget_seal_all(void)
{
	want_pass(BUDGET_MEMORY);
}

void
budget_reclaim(uint64_t bytes)
{
	if (!do_queues_use(MATTER_DIVISOR) || queue_get_totals().memory_bytes < bytes)
		return;
	passes.reclaimed = bytes;
	want_pass(BUDGET_MEMORY);
}

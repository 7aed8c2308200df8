/* SPDX-License-Identifier: Apache-2.0 */
/* burst.c - extra room for a subscriber whose messages come faster than it reads them */
#include "session/burst/burst.h"

#include "base/container.h"
#include "core/memory/reserve.h"
#include "journal/journal.h"
#include "route/dispatch.h"
#include "run/worker.h"
#include "session/burst/blocked.h"
#include "session/burst/burst_account.h"
#include "session/burst/burst_memory.h"
#include "session/burst/burst_wait.h"
#include "session/inspect.h"
#include "session/limits/budget.h"
#include "session/limits/drops.h"
#include "session/outcomes/report.h"

#include <vibemq/log.h>

/* How often a subscriber's progress is measured. */
#define TICK_MS 250

/*
 * After so long without progress, a subscriber is *idle*, and can lose its room to others. After the second time, the
 * log says that it does not read. TCP shows a slow reader's progress only in large steps, so it gets more time.
 */
static const struct {
	int64_t idle_ms, not_reading_ms;
} patience[2] = {[false] = {600, 7000}, [true] = {5000, 30000}}; /* by Burst.has_read */

/* The oldest deferred message is *due* when so many times its size has passed it. */
#define PASSING_FACTOR       2
#define TIGHT_PASSING_FACTOR 16 /* see room_is_tight() */

#define LOG_MS 10000

static const char too_far_behind[] = "QoS 0, and the client was too far behind";

typedef struct {
	GList    link;
	Delivery delivery;
} Entry;

typedef struct Burst {
	Session *session;
	Account  of_deferred, of_covered;
	Deferred deferred;
	Blocked  blocked;
	GQueue   covered;          /* of Entry; the oldest comes first */
	uint64_t uncovered_bytes;  /* the size of the queue before its first covered message */
	uint64_t passed_bytes;     /* that the oldest deferred messages may send in return */
	bool     has_unsubscribed; /* so a message that waits may be unwanted */
	TurnTask drop_unwanted;

	BurstWait wait;

	Timer          tick;
	bool           has_read;         /* it has made progress since its first tick */
	int64_t        read_ms;          /* of its last progress */
	int64_t        warned_ms;        /* the value of read_ms of which the log has told */
	uint64_t       n_sent, n_unread; /* messages and bytes of its connection at the last tick */
	GSequenceIter *place;            /* in `by_idle`; NULL: it holds no messages */
} Burst;

/* The bursts of each worker that hold messages. */
static struct {
	GSequence      *by_idle; /* in the order of get_idle_ms(); NULL: there is none */
	_Atomic int64_t idle_ms; /* of the first one, for other workers; 0: there is none */
} holders[WORKER_MAX];

static atomic_bool is_reclaiming;

/* ---- the messages that a subscriber holds ---- */

static uint64_t
get_held(const Burst *burst)
{
	return burst->of_deferred.bytes + burst->of_covered.bytes;
}

/* The time from which it is idle. */
static int64_t
get_idle_ms(const Burst *burst)
{
	return burst->read_ms + patience[burst->has_read].idle_ms;
}

static bool
is_not_reading(const Burst *burst)
{
	return vmq_now_ms() - burst->read_ms >= patience[burst->has_read].not_reading_ms;
}

static int
compare_idle(gconstpointer a, gconstpointer b, G_GNUC_UNUSED gpointer unused)
{
	return (get_idle_ms(a) > get_idle_ms(b)) - (get_idle_ms(a) < get_idle_ms(b));
}

static Burst *
get_first_holder(void)
{
	return g_sequence_get(g_sequence_get_begin_iter(holders[vmq_worker_here()].by_idle));
}

/* Sorts the burst into `by_idle`, or removes it if it holds nothing. */
static void
list_holder(Burst *burst)
{
	GSequence **list = &holders[vmq_worker_here()].by_idle;

	if (*list == NULL)
		*list = g_sequence_new(NULL);
	g_clear_pointer(&burst->place, g_sequence_remove);
	if (get_held(burst) > 0)
		burst->place = g_sequence_insert_sorted(*list, burst, compare_idle, NULL);
	if (g_sequence_is_empty(*list))
		g_clear_pointer(list, g_sequence_free);
	holders[vmq_worker_here()].idle_ms = *list != NULL ? get_idle_ms(get_first_holder()) : 0;
}

static void
note_progress(Burst *burst)
{
	if (burst->read_ms == vmq_now_ms())
		return;
	burst->read_ms = vmq_now_ms();
	burst->has_read = true;
	list_holder(burst);
}

static const Delivery *
get_delivery(const GList *link)
{
	return &((const Entry *) link->data)->delivery;
}

static bool
lacks_memory(void)
{
	return memory_get_burst_level() != MEMORY_BURSTS_GROW;
}

/* The delivery has left one of the two lists. */
static void
release(Burst *burst, Account *account, const Delivery *delivery)
{
	burst_memory_give_back(delivery);
	burst_account_release(account, burst_memory_weigh(delivery), lacks_memory());
	if (get_held(burst) == 0)
		list_holder(burst);
}

static Delivery
take_deferred(Burst *burst, DeferredEntry *entry)
{
	Delivery delivery = deferred_remove(&burst->deferred, entry);

	burst->session->has_deferred = burst->deferred.bytes > 0;
	if (!burst->session->has_deferred) {
		blocked_clear(&burst->blocked);
		burst->passed_bytes = 0;
	}
	release(burst, &burst->of_deferred, &delivery);
	return delivery;
}

/* Gives back the room of as many covered messages as the queue has lost, at the end where it has lost them. */
static void
uncover(Burst *burst)
{
	const Queue *queue = &burst->session->queue;
	GQueue      *covered = &burst->covered;

	while (covered->length > 0) {
		uint32_t        n = (uint32_t) queue_size_in_memory(queue).n;
		const Delivery *last = n > 0 ? queue_peek_in_memory(queue, n - 1) : NULL;
		GList          *link = last != NULL && last->msg == get_delivery(covered->tail)->msg
		                               ? covered->head
		                               : covered->tail;
		uint64_t        n_others = covered->length - 1;
		uint64_t other_bytes = burst->of_covered.bytes - n_others * BURST_ENTRY_BYTES -
		                       burst_memory_weigh(get_delivery(link));

		if (queue_size_in_memory(queue).bytes > burst->uncovered_bytes + other_bytes)
			return;

		g_autofree Entry *entry = link->data;

		g_queue_unlink(covered, link);
		burst_memory_count_queued(-1, &entry->delivery);
		release(burst, &burst->of_covered, &entry->delivery);
		delivery_clear(&entry->delivery);
	}
}

/* ---- taking room back ---- */

static DropReason
get_reason(VmqCounter counter)
{
	return lacks_memory() ? (DropReason){"limits.memory_limit", core.counters.dropped_memory}
	                      : (DropReason){"limits.max_burst_bytes", counter};
}

static void
drop_deferred(Burst *burst, DeferredEntry *entry, DropReason reason)
{
	queue_refuse(&burst->session->queue, take_deferred(burst, entry), reason);
}

static void
drop_covered(Burst *burst, DropReason reason)
{
	Session *session = burst->session;

	drops_evict(session, drops_take_oldest(session) ? QUEUE_OLDEST : QUEUE_NEWEST, reason);
	drops_disconnect(session);
	uncover(burst);
}

/*
 * It takes a moment until another worker has given room back. Meanwhile readers use the last eighth of the room,
 * which otherwise stays free.
 */
static uint64_t
get_usual_limit(void)
{
	return burst_memory_get_limit() / 8 * 7;
}

static bool
is_room_short(void)
{
	return burst_memory_get_used() > get_usual_limit() || lacks_memory();
}

/* Drops messages, first those with QoS 0: all of them, or while room is short. `limit` is NULL for the usual name. */
static void
take_back(Burst *burst, bool takes_all, const char *limit)
{
	Session   *session = burst->session;
	DropReason unsent = get_reason(core.counters.dropped_unsent);
	DropReason full = get_reason(core.counters.dropped_queue_full);

	if (limit != NULL)
		unsent.name = full.name = limit;
	vmq_warn_limited(
		LOG_MS, "session",
		"client=%s loses messages that wait beyond its limits; it has taken none for "
		"%" G_GINT64_FORMAT " ms (%s)",
		session->owner.client_id, vmq_now_ms() - burst->read_ms, full.name);
	while (burst->deferred.bytes > 0 && (takes_all || is_room_short()))
		drop_deferred(burst, deferred_get_newest(&burst->deferred), unsent);
	queue_drop_expired(&session->queue);
	uncover(burst);
	while (burst->covered.length > 0 && (takes_all || is_room_short()))
		drop_covered(burst, full);
}

/* Returns the worker of the subscriber that became idle first, or WORKER_MAX if none did before `before_ms`. */
static unsigned
find_idlest(int64_t before_ms)
{
	unsigned found = WORKER_MAX;

	for (unsigned i = 0; i < vmq_workers(); i++) {
		int64_t idle_ms = holders[i].idle_ms;

		if (idle_ms != 0 && idle_ms < before_ms) {
			before_ms = idle_ms;
			found = i;
		}
	}
	return found;
}

static void on_reclaim(void *unused);

static void
reclaim_if_short(void)
{
	unsigned worker =
		is_room_short() && !is_reclaiming ? find_idlest(vmq_now_ms()) : WORKER_MAX;

	if (worker != WORKER_MAX && !atomic_exchange(&is_reclaiming, true))
		vmq_invoke(worker, on_reclaim, NULL, NULL);
}

static void
on_reclaim(G_GNUC_UNUSED void *unused)
{
	while (is_room_short() && find_idlest(vmq_now_ms()) == vmq_worker_here())
		take_back(get_first_holder(), false, NULL);
	is_reclaiming = false;
	reclaim_if_short();
}

/* ---- watching a subscriber ---- */

/*
 * A message is sent only when there is room for it, so that is progress, too. Until the first tick, the buffers of
 * the kernels may still be filling.
 */
static void
measure_progress(Burst *burst)
{
	const Session *session = burst->session;
	uint64_t       n_unread = session->outlet->get_unread(session->conn);
	int64_t        silent_ms = vmq_now_ms() - burst->read_ms;

	if (burst->n_sent != UINT64_MAX &&
	    (session->client->n_sent != burst->n_sent || n_unread < burst->n_unread)) {
		note_progress(burst);
	} else if (n_unread > 0 && is_not_reading(burst) && burst->warned_ms != burst->read_ms) {
		burst->warned_ms = burst->read_ms;
		vmq_warn_limited(
			1000, "session",
			"client=%s at %s does not read: it has taken nothing for %d s, and "
			"%" G_GUINT64_FORMAT " KiB wait for it",
			session->owner.client_id, session->client->address,
			(int) (silent_ms / 1000), (n_unread + get_held(burst)) / 1024);
	}
	burst->n_sent = session->client->n_sent;
	burst->n_unread = n_unread;
}

/* `has_caught_up`: without its messages, the subscriber is well within the limit. Returns whether the account has ended. */
static bool
update_account(const Burst *burst, Account *account, bool has_caught_up)
{
	uint32_t most_ms = core_limits()->max_burst_time_ms;

	if (account->bytes == 0 && has_caught_up) {
		*account = (Account){0};
		return true;
	}
	if (account->bytes > 0 && account->state == ACCOUNT_OPEN &&
	    MIN(account->since_ms, burst->read_ms) <= vmq_now_ms() - most_ms) {
		account->state = ACCOUNT_CLOSED;
		account->allowance = core_limits()->max_unsent_bytes;
		vmq_warn_limited(
			LOG_MS, "session",
			"client=%s has been behind for %d s, and gets no more room beyond its "
			"limits until it has caught up (limits.max_burst_time)",
			burst->session->owner.client_id, (int) (most_ms / 1000));
	}
	if (lacks_memory())
		account->allowance = MIN(account->allowance, core_limits()->max_unsent_bytes);
	return false;
}

/* Returns whether the subscriber has caught up. */
static bool
update_accounts(Burst *burst)
{
	const Session *session = burst->session;
	uint64_t       most = core_limits()->max_unsent_bytes;
	bool           is_away = session->outlet == NULL && session->rare->scheduler == NULL;
	bool is_short = queue_size_in_memory(&session->queue).bytes <= burst->uncovered_bytes / 2;

	/* A long list slows the queue, so that time does not count against it. */
	if (burst->deferred.bytes > most)
		burst->of_covered = (Account){ACCOUNT_OPEN, burst->of_covered.bytes, vmq_now_ms()};

	bool has_output_ended = update_account(
		burst, &burst->of_deferred, session->outlet == NULL || burst->n_unread < most / 2);

	return update_account(burst, &burst->of_covered, is_away || is_short) && has_output_ended;
}

/* The connected members of a shared subscription may be reading other messages. */
static bool
has_stopped_reading(const Burst *burst)
{
	uint32_t group = session_get_group(burst->session);

	return vmq_now_ms() - burst->read_ms >= core_limits()->max_burst_time_ms &&
	       is_not_reading(burst) &&
	       (group == 0 || !dispatch_take_census(core.router, group).has_connected);
}

static void
on_tick(Timer *timer)
{
	Burst *burst = container_of(timer, Burst, tick);

	uncover(burst);
	if (burst->session->outlet != NULL)
		measure_progress(burst);

	bool is_over = update_accounts(burst);

	while (burst->covered.length > 0 && queue_is_total_exceeded(core_limits(), 0))
		drop_covered(burst, budget_get_limit(BUDGET_BYTES));
	if (get_held(burst) > 0 && memory_get_burst_level() == MEMORY_BURSTS_END)
		take_back(burst, true, "limits.memory_limit");
	else if (get_held(burst) > 0 && has_stopped_reading(burst))
		take_back(burst, true, "limits.max_burst_time");
	reclaim_if_short();
	if (burst->session->is_member)
		dispatch_set_behind(core.router, burst->session->rare->capacity,
		                    burst->session->has_deferred);

	/* Nothing else reports that the kernel has fewer bytes, or that a member may offer more room. */
	if (burst->session->has_deferred || is_over)
		worker_at_turn_end(worker_here(), TURN_WORK,
		                   &session_change_rare(burst->session)->continue_scans);
	if (is_over)
		burst_end(burst->session);
	else
		worker_set_timer(worker_here(), timer, vmq_now_ms() + TICK_MS);
}

static Burst *
watch(Session *session)
{
	if (session->rare->burst == NULL) {
		Burst *burst = session_change_rare(session)->burst = g_new(Burst, 1);

		*burst = (Burst){session, .tick.func = on_tick, .read_ms = vmq_now_ms(),
		                 .n_sent = UINT64_MAX};
		worker_set_timer(worker_here(), &burst->tick, vmq_now_ms() + TICK_MS);
	}
	return session->rare->burst;
}

void
burst_end(Session *session)
{
	g_autofree Burst *burst = session->rare->burst;

	if (burst == NULL)
		return;
	burst->uncovered_bytes = UINT64_MAX / 2;
	uncover(burst);
	g_assert(get_held(burst) == 0);
	worker_stop_timer(worker_here(), &burst->tick);
	burst_wait_clear(&burst->wait);
	worker_cancel(worker_here(), &burst->drop_unwanted);
	session_change_rare(session)->burst = NULL;
}

/* ---- giving room ---- */

/* A reader that stays too slow keeps a short list, or other messages could shut out QoS 0. */
static bool
may_grow(const Burst *burst, const Account *account)
{
	return !lacks_memory() &&
	       (account->state == ACCOUNT_OPEN ||
	        (account == &burst->of_deferred && !is_not_reading(burst) &&
	         account->bytes < core_limits()->max_unsent_bytes / NEARLY_EMPTY_DIVISOR));
}

static bool
is_allowed(const Burst *burst, const Account *account, uint64_t bytes)
{
	return may_grow(burst, account) ||
	       burst_account_allows(account, bytes, !is_not_reading(burst));
}

/* One subscriber gets at most half of the option, so that two bursts fit. */
static bool
may_hold(const Burst *burst, const Account *account, uint64_t bytes)
{
	return is_allowed(burst, account, bytes) && memory_get_burst_level() != MEMORY_BURSTS_END &&
	       get_held(burst) + bytes <= core_limits()->max_burst_bytes / 2;
}

/* The most that all subscribers may hold when this one has got more. */
static uint64_t
get_limit_for(const Burst *burst)
{
	int64_t before_ms = burst->read_ms != 0 ? get_idle_ms(burst) : INT64_MAX;

	return find_idlest(MIN(before_ms, vmq_now_ms())) != WORKER_MAX ? burst_memory_get_limit()
	                                                               : get_usual_limit();
}

static bool
has_room(const Session *session, bool is_queued, size_t size)
{
	static const Burst fresh;
	const Burst       *burst = session->rare->burst != NULL ? session->rare->burst : &fresh;

	size += BURST_ENTRY_BYTES;
	return may_hold(burst, is_queued ? &burst->of_covered : &burst->of_deferred, size) &&
	       burst_memory_get_used() + size <= get_limit_for(burst);
}

bool
session_can_defer(const Session *session)
{
	return core_limits()->is_unsent_default && has_room(session, false, 0);
}

/* Takes room for a delivery that is then added to a list. With `is_owed`, no limit applies. */
static bool
hold(Burst *burst, Account *account, const Delivery *delivery, bool is_owed)
{
	uint64_t bytes = burst_memory_weigh(delivery);
	bool     is_taken = (is_owed || may_hold(burst, account, bytes)) &&
	                burst_memory_take(delivery, is_owed ? UINT64_MAX : get_limit_for(burst));

	reclaim_if_short();
	if (is_taken) {
		if (account->bytes == 0)
			account->since_ms = vmq_now_ms();
		burst_account_charge(account, bytes, may_grow(burst, account));
		if (burst->place == NULL)
			list_holder(burst);
		memory_allocated(bytes);
	} else if (account->state != ACCOUNT_OPEN) {
		account->state = ACCOUNT_SHRINKING;
	} else if (core_limits()->max_burst_bytes > 0) {
		vmq_warn_limited(LOG_MS, "session",
		                 "client=%s gets no more room beyond its limits: it has "
		                 "%" G_GUINT64_FORMAT " KiB, and all subscribers have "
		                 "%" G_GUINT64_FORMAT " of %" G_GUINT64_FORMAT " KiB (%s)",
		                 burst->session->owner.client_id, get_held(burst) / 1024,
		                 burst_memory_get_used() / 1024, get_usual_limit() / 1024,
		                 get_reason(0).name);
	}
	return is_taken;
}

/* ---- deferred messages ---- */

static void
defer(Burst *burst, const Delivery *delivery, int64_t position, bool is_owed)
{
	Session  *session = burst->session;
	Deferred *list = &burst->deferred;

	/* One stays, as the subscriber has not caught up. */
	while (deferred_count(list) > 1 &&
	       msg_is_expired(deferred_get_oldest(list)->delivery.msg, vmq_now_ms()))
		drop_deferred(burst, deferred_get_oldest(list), DROP_EXPIRED);

	/* The member has offered room for such a job, which would otherwise have stayed with its group. */
	bool is_urgent = delivery->is_shared && delivery->msg->qos > 0;

	is_owed |= is_urgent && session->has_deferred &&
	           list->urgent_bytes < core_limits()->max_unsent_bytes;
	if (core_limits()->is_unsent_default &&
	    hold(burst, &burst->of_deferred, delivery, is_owed)) {
		deferred_add(list, delivery_copy(delivery), position, is_urgent);
		session->has_deferred = true;
		return;
	}

	bool        is_short = memory_is_short();
	const char *why = is_short ? "limits.memory_limit was reached" : too_far_behind;
	const char *limit =
		burst->of_deferred.state != ACCOUNT_OPEN ? "max_burst_time" : "max_burst_bytes";

	if (!core_limits()->is_unsent_default || core_limits()->max_burst_bytes == 0)
		limit = "max_unsent_bytes";
	vmq_counter_add(is_short ? core.counters.dropped_memory : core.counters.dropped_unsent, 1);
	drops_note(session, 1, delivery->msg, why, true);
	outcome_report_drop(session, delivery, why);
	vmq_warn_limited(LOG_MS, "session",
	                 "QoS 0 messages dropped: client=%s at %s is too far behind (limits.%s)",
	                 session->owner.client_id, session->client->address,
	                 lacks_memory() ? "memory_limit" : limit);
}

void
burst_defer(Session *session, const Delivery *delivery)
{
	Burst *burst = watch(session);

	defer(burst, delivery, burst->blocked.position, false);
}

/* A scan cannot go back, so it may use all room of the node. */
void
burst_defer_retained(Session *session, const Delivery *delivery)
{
	Burst *burst = session->rare->burst;

	defer(burst, delivery, blocked_get_next_position(&burst->blocked, &session->queue),
	      burst_memory_get_used() < burst_memory_get_limit());
}

/*
 * New messages with QoS 0 are queued as long as one is, so a stream would never leave the queue. With
 * limits.queue_qos0, only a queued message outlasts the connection. If limits.max_unsent_bytes is set,
 * leaving means being dropped; that is only right for a member, which takes no jobs while it has a backlog.
 */
bool
burst_wants_queued(const Session *session, const Delivery *next)
{
	if (session->has_deferred || core_limits()->queue_qos0)
		return session->has_deferred;
	if (!core_limits()->is_unsent_default)
		return session->is_member && !next->is_shared;
	return session->rare->burst->covered.length > 0 ||
	       has_room(session, false, delivery_bytes(next));
}

void
burst_defer_queued(Session *session, const Delivery *delivery)
{
	Burst *burst = watch(session);

	uncover(burst);
	/* The message had room in the queue, so limits.max_burst_time does not refuse it. */
	if (burst->of_deferred.state != ACCOUNT_OPEN && !lacks_memory())
		burst->of_deferred.allowance += burst_memory_weigh(delivery);
	defer(burst, delivery, blocked_get_next_position(&burst->blocked, &session->queue), false);
}

static void
displace(Burst *burst, DeferredEntry *entry)
{
	vmq_warn_limited(LOG_MS, "session",
	                 "QoS 0 messages dropped: client=%s at %s is too far behind, and messages "
	                 "with QoS 1 or 2 that wait for them have filled its queue",
	                 burst->session->owner.client_id, burst->session->client->address);
	drop_deferred(burst, entry, (DropReason){too_far_behind, core.counters.dropped_unsent});
}

uint64_t
burst_find_free(Session *session, bool is_tight)
{
	Burst   *burst = session->rare->burst;
	uint64_t place = blocked_find_free(&burst->blocked, &session->queue, &burst->deferred);
	DeferredEntry *blocker;

	if (place != QUEUE_NOWHERE || !is_tight)
		return place;
	while ((blocker = blocked_find_blocker(&burst->blocked, &burst->deferred)) != NULL) {
		displace(burst, blocker);
		place = 0;
	}
	return place;
}

void
burst_note_taken(Session *session, uint64_t place)
{
	blocked_note_taken(&session->rare->burst->blocked, place);
}

bool
burst_blocks_whole_queue(const Session *session)
{
	return blocked_is_whole_queue(&session->rare->burst->blocked, &session->queue);
}

bool
burst_take_blocker(Session *session, VmqMsg *msg, bool is_tight, Delivery *delivery)
{
	Burst         *burst = session->rare->burst;
	DeferredEntry *entry = deferred_find_blocker(&burst->deferred, msg, INT64_MAX);

	if (!deferred_is_topic_short(entry, core_limits()->max_unsent_bytes / 8))
		return false;
	burst_note_passed(session, &entry->delivery, is_tight);
	*delivery = take_deferred(burst, entry);
	return true;
}

bool
burst_blocks(const Session *session, VmqMsg *msg)
{
	return deferred_find_blocker(&session->rare->burst->deferred, msg, INT64_MAX) != NULL;
}

/* The queue sends one window in the time that the client needs for all unread bytes, also those in the kernel. */
static bool
yields_to_queue(const Session *session)
{
	return session->outlet->get_unread(session->conn) >=
	       session->window.bytes + core_limits()->max_unsent_bytes / NEARLY_EMPTY_DIVISOR;
}

/* Returns false if the oldest message may not wait any longer for room in the window. */
static bool
await_window(Burst *burst)
{
	int64_t burst_ms = vmq_now_ms() - burst->of_deferred.since_ms;

	if (!burst_wait_is_allowed(&burst->wait, burst_ms) || journal_is_stalled())
		return false;
	burst_wait_begin(&burst->wait, burst->session, burst_ms);
	return true;
}

static DeferredEntry *
get_first_of_topic(const Deferred *list, const DeferredEntry *entry)
{
	return deferred_find_blocker(list, entry->delivery.msg, INT64_MAX);
}

/* An output that is nearly empty gets first what other messages wait for. NULL: the list has to wait. */
static DeferredEntry *
choose_for_idle_output(Burst *burst, bool awaits_window, bool is_tight)
{
	Deferred      *list = &burst->deferred;
	DeferredEntry *entry = blocked_find_blocker(&burst->blocked, list);

	if (entry == NULL)
		entry = g_queue_peek_head(&list->urgent);
	if (entry != NULL)
		return entry;
	if ((is_tight && yields_to_queue(burst->session)) || (awaits_window && await_window(burst)))
		return NULL;
	return deferred_get_oldest(list);
}

bool
burst_take_deferred(Session *session, bool only_due, bool is_window_full, bool is_tight,
                    Delivery *delivery)
{
	Burst         *burst = session->rare->burst;
	Deferred      *list = &burst->deferred;
	DeferredEntry *oldest = deferred_get_oldest(list), *entry = NULL;
	DeferredEntry *urgent = g_queue_peek_head(&list->urgent);
	bool           would_pass = blocked_may_precede(&burst->blocked, &session->queue, oldest);

	burst_wait_end(&burst->wait);
	if (!session->outlet->has_room(session->conn))
		return false;
	if (delivery_bytes(&oldest->delivery) <= burst->passed_bytes && !would_pass)
		entry = oldest;
	else if (urgent != NULL && get_first_of_topic(list, urgent) == urgent)
		entry = urgent;
	else if (!only_due && session->outlet->is_nearly_empty(session->conn))
		entry = choose_for_idle_output(burst, would_pass && is_window_full, is_tight);
	if (entry == NULL)
		return false;
	entry = get_first_of_topic(list, entry);
	if (entry == oldest)
		burst->passed_bytes -= MIN(burst->passed_bytes, delivery_bytes(&entry->delivery));
	else
		burst_note_passed(session, &entry->delivery, is_tight);
	*delivery = take_deferred(burst, entry);
	return true;
}

void
burst_note_passed(Session *session, const Delivery *delivery, bool is_tight)
{
	session->rare->burst->passed_bytes +=
		delivery_bytes(delivery) / (is_tight ? TIGHT_PASSING_FACTOR : PASSING_FACTOR);
}

bool
burst_has_urgent(const Session *session)
{
	return session->rare->burst->deferred.urgent.length > 0;
}

QueueSize
burst_get_deferred(const Session *session)
{
	if (!session->has_deferred)
		return (QueueSize){0};

	const Deferred *list = &session->rare->burst->deferred;

	return (QueueSize){deferred_count(list), list->bytes};
}

void
burst_purge(Session *session, DropReason reason)
{
	Burst *burst = session->rare->burst;

	while (session->has_deferred)
		drop_deferred(burst, deferred_get_oldest(&burst->deferred), reason);
}

uint64_t
burst_drop_matching(Session *session, const char *filter, const DropReason *reason)
{
	Burst *burst = session->rare->burst;
	g_autoptr(GPtrArray) found = deferred_find_matching(&burst->deferred, filter);

	for (guint i = 0; reason != NULL && i < found->len; i++)
		drop_deferred(burst, found->pdata[i], *reason);
	return found->len;
}

void
burst_drop_deferred(Session *session)
{
	Burst *burst = session->rare->burst;

	if (!session->has_deferred)
		return;
	vmq_warn_limited(LOG_MS, "session",
	                 "QoS 0 messages dropped: client=%s has disconnected before it got %u",
	                 session->owner.client_id, (unsigned) deferred_count(&burst->deferred));
	burst_purge(session,
	            (DropReason){"QoS 0, and the connection ended", core.counters.dropped_unsent});
}

/* ---- subscriptions ---- */

/* A job stays, as no other member can get it any more. So does a direct message of a plugin. */
static bool
is_wanted(const Session *session, const Delivery *delivery)
{
	Matches own = {0};

	router_match_own(core.router, msg_topic(delivery->msg), session->addr, &own);

	bool has_match = delivery->is_shared || delivery->msg->marks & MSG_DIRECT || own.n > 0;

	matches_free(&own);
	worker_take_steps(worker_here(), has_match || session->n_no_local == 0
	                                         ? 1
	                                         : session_count_filters(session));
	return has_match || session_has_no_local_match(session, msg_topic(delivery->msg));
}

/* The client has asked for that, so it is no failure for the health status. */
static void
drop_unwanted(Session *session, Delivery delivery)
{
	const char *why = "QoS 0, and the client has unsubscribed";

	vmq_counter_add(core.counters.dropped_unsent, 1);
	drops_note(session, 1, delivery.msg, why, false);
	outcome_report_drop(session, &delivery, why);
	delivery_clear(&delivery);
}

static void
on_drop_unwanted(TurnTask *task)
{
	Burst *burst = container_of(task, Burst, drop_unwanted);

	while (worker_steps_left(worker_here()) > 0) {
		DeferredEntry *entry = deferred_visit(&burst->deferred);

		if (entry == NULL)
			return;
		if (!is_wanted(burst->session, &entry->delivery))
			drop_unwanted(burst->session, take_deferred(burst, entry));
	}
	worker_at_turn_end(worker_here(), TURN_WORK, task);
}

void
burst_note_unsubscribed(Session *session)
{
	Burst *burst = session->rare->burst;

	if (burst == NULL || get_held(burst) == 0)
		return;
	burst->has_unsubscribed = true;
	burst->drop_unwanted.run = on_drop_unwanted;
	deferred_begin_visit(&burst->deferred);
	/* A SUBSCRIBE that has come with it may still want them. */
	worker_at_turn_end(worker_here(), TURN_WORK, &burst->drop_unwanted);
}

bool
burst_drop_if_unwanted(Session *session, Delivery *delivery)
{
	if (!session->rare->burst->has_unsubscribed || is_wanted(session, delivery))
		return false;
	drop_unwanted(session, *delivery);
	return true;
}

/* ---- the queue ---- */

/* Unlike a deferred message, a queued one counts for the limits of all queues, and may have a replica. */
static bool
may_queue_more(const Session *session, size_t size)
{
	return !queue_is_total_exceeded(core_limits(), size) &&
	       !(session->is_durable && reserve_stops_bursts);
}

bool
burst_may_grow_queue(const Session *session)
{
	const Account *account = &session->rare->burst->of_covered;

	return may_grow(session->rare->burst, account) ||
	       (account->state == ACCOUNT_CLOSED &&
	        account->allowance >= core_limits()->max_unsent_bytes / 2);
}

bool
burst_can_cover(const Session *session, size_t size)
{
	return may_queue_more(session, size) && has_room(session, true, size);
}

bool
burst_cover(Session *session, const Delivery *delivery)
{
	Burst *burst = watch(session);

	uncover(burst);
	if (!may_queue_more(session, delivery_bytes(delivery)))
		return false;

	/* Messages with QoS 0 give way, unless they are too few to make room. */
	while (delivery->qos > 0 && burst->of_deferred.bytes >= burst_memory_weigh(delivery) &&
	       is_allowed(burst, &burst->of_covered, burst_memory_weigh(delivery)) &&
	       !has_room(session, true, delivery_bytes(delivery)))
		displace(burst, deferred_get_newest(&burst->deferred));
	if (burst->covered.length == 0)
		burst->uncovered_bytes = queue_size_in_memory(&session->queue).bytes;
	if (!hold(burst, &burst->of_covered, delivery, false))
		return false;

	Entry *entry = g_new(Entry, 1);

	*entry = (Entry){{.data = entry}, delivery_copy(delivery)};
	g_queue_push_tail_link(&burst->covered, &entry->link);
	burst_memory_count_queued(1, delivery);
	return true;
}

void
burst_note_queued(Session *session, const VmqMsg *msg)
{
	if (session->rare->burst != NULL)
		blocked_note_queued(&session->rare->burst->blocked, &session->queue, msg);
}

/* The positions are lost, so all deferred messages now count as earlier than the queued ones. */
void
burst_note_reordered(Session *session)
{
	Burst *burst = session->rare->burst;

	if (burst == NULL)
		return;
	blocked_clear(&burst->blocked);
	burst->blocked.position += (int64_t) queue_size(&session->queue).n;
}

void
burst_note_shorter(Session *session)
{
	Burst *burst = session->rare->burst;

	uncover(burst);
	if (session->rare->scheduler != NULL) /* a client's progress is measured */
		note_progress(burst);
}

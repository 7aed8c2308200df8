/* SPDX-License-Identifier: Apache-2.0 */
/* burst.c - extra room for a subscriber whose messages come faster than it reads them */
#include "session/burst.h"

#include "base/container.h"
#include "run/worker.h"
#include "session/burst_memory.h"
#include "session/drops.h"
#include "session/inspect.h"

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

#define LOG_MS 10000

typedef struct {
	GList    link;
	Delivery delivery;
} Entry;

typedef struct {
	GQueue   entries; /* the oldest comes first */
	uint64_t bytes;   /* by burst_memory_weigh() */
} Backlog;

/* BURST_OPEN ends after limits.max_burst_time. The other states last until the subscriber has caught up. */
typedef enum {
	BURST_OPEN,
	BURST_SHRINKING, /* it was gaining on its backlog, so new messages get most of the room that it frees */
	BURST_CLOSED,
} BurstState;

typedef struct Burst {
	Session   *session;
	BurstState state;
	Backlog    deferred, covered;
	uint64_t   uncovered_bytes; /* the size of the queue before its first covered message */
	int64_t    since_ms;        /* since then it has held messages without a break */
	uint64_t   peak;            /* the most that it has held in that time */

	/* After BURST_OPEN: what may still join the backlog, so that an old burst does not shut out all new messages. */
	uint64_t allowance;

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
	return burst->deferred.bytes + burst->covered.bytes;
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

static Delivery
take(Burst *burst, Backlog *backlog, GList *link)
{
	g_autofree Entry *entry = link->data;

	g_queue_unlink(&backlog->entries, link);
	backlog->bytes -= burst_memory_weigh(&entry->delivery);
	burst_memory_give_back(&entry->delivery);
	if (burst->state == BURST_SHRINKING)
		burst->allowance += burst_memory_weigh(&entry->delivery) / 4 * 3;
	burst->session->has_deferred = burst->deferred.bytes > 0;
	if (get_held(burst) == 0)
		list_holder(burst);
	return entry->delivery;
}

/* Gives back the room of as many covered messages as the queue has lost, at the end where it has lost them. */
static void
uncover(Burst *burst)
{
	const Queue *queue = &burst->session->queue;
	Backlog     *covered = &burst->covered;

	while (covered->entries.length > 0) {
		uint32_t        n = (uint32_t) queue_size_in_memory(queue).n;
		const Delivery *last = n > 0 ? queue_peek_in_memory(queue, n - 1) : NULL;
		GList *link = last != NULL && last->msg == get_delivery(covered->entries.tail)->msg
		                      ? covered->entries.head
		                      : covered->entries.tail;
		uint64_t n_others = covered->entries.length - 1;
		uint64_t other_bytes = covered->bytes - burst_memory_weigh(get_delivery(link)) -
		                       n_others * BURST_ENTRY_BYTES;

		if (queue_size_in_memory(queue).bytes > burst->uncovered_bytes + other_bytes)
			return;

		Delivery copy = take(burst, covered, link);

		delivery_clear(&copy);
	}
}

/* ---- taking room back ---- */

static DropReason
get_reason(VmqCounter counter)
{
	return memory_is_pressed()
	               ? (DropReason){"limits.memory_limit", core.counters.dropped_memory}
	               : (DropReason){"limits.max_burst_bytes", counter};
}

static void
drop_deferred(Burst *burst, GList *link, DropReason reason)
{
	queue_refuse(&burst->session->queue, take(burst, &burst->deferred, link), reason);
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
	return burst_memory_get_used() > get_usual_limit() || memory_is_pressed();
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
		drop_deferred(burst, burst->deferred.entries.tail, unsent);
	queue_drop_expired(&session->queue);
	for (uncover(burst); burst->covered.bytes > 0 && (takes_all || is_room_short());
	     uncover(burst)) {
		drops_evict(session, drops_take_oldest(session) ? QUEUE_OLDEST : QUEUE_NEWEST,
		            full);
		drops_disconnect(session);
	}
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

static bool
has_caught_up(const Burst *burst)
{
	const Session *session = burst->session;

	if (get_held(burst) > 0)
		return false;
	if (session->outlet == NULL && session->rare->scheduler == NULL)
		return true;
	return (session->outlet == NULL || burst->n_unread < core_limits()->max_unsent_bytes / 2) &&
	       queue_size_in_memory(&session->queue).bytes <= burst->uncovered_bytes / 2;
}

static void
close_burst(Burst *burst)
{
	g_assert(burst->state == BURST_OPEN);
	burst->state = get_held(burst) < burst->peak / 8 * 7 ? BURST_SHRINKING : BURST_CLOSED;
	burst->allowance = core_limits()->max_unsent_bytes;
	vmq_warn_limited(
		LOG_MS, "session",
		"client=%s has been behind for %d s, and gets no more room beyond its limits "
		"until it has caught up (limits.max_burst_time)",
		burst->session->owner.client_id, (int) (core_limits()->max_burst_time_ms / 1000));
}

static void
on_tick(Timer *timer)
{
	Burst  *burst = container_of(timer, Burst, tick);
	int64_t overdue_ms = vmq_now_ms() - core_limits()->max_burst_time_ms;

	uncover(burst);
	if (burst->session->outlet != NULL)
		measure_progress(burst);
	if (get_held(burst) > 0 && burst->state == BURST_OPEN &&
	    MIN(burst->since_ms, burst->read_ms) <= overdue_ms)
		close_burst(burst);
	if (get_held(burst) > 0 && memory_is_tight())
		take_back(burst, true, "limits.memory_limit");
	else if (get_held(burst) > 0 && burst->read_ms <= overdue_ms && is_not_reading(burst))
		take_back(burst, true, "limits.max_burst_time");
	reclaim_if_short();
	if (has_caught_up(burst))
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
	session_change_rare(session)->burst = NULL;
}

/* ---- giving room ---- */

/* One subscriber gets at most half of the option, so that two bursts fit. */
static bool
may_hold(const Burst *burst, uint64_t bytes)
{
	return !memory_is_pressed() &&
	       (burst->state == BURST_OPEN || (get_held(burst) > 0 && bytes <= burst->allowance)) &&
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

bool
burst_has_room(const Session *session, size_t size)
{
	static const Burst fresh;
	const Burst       *burst = session->rare->burst != NULL ? session->rare->burst : &fresh;

	size += BURST_ENTRY_BYTES;
	return may_hold(burst, size) && burst_memory_get_used() + size <= get_limit_for(burst);
}

bool
session_can_defer(const Session *session)
{
	return core_limits()->is_unsent_default && burst_has_room(session, 0);
}

static bool
hold(Burst *burst, Backlog *backlog, const Delivery *delivery)
{
	uint64_t bytes = burst_memory_weigh(delivery);
	bool is_taken = may_hold(burst, bytes) && burst_memory_take(delivery, get_limit_for(burst));

	reclaim_if_short();
	if (!is_taken) {
		if (burst->state == BURST_OPEN && core_limits()->max_burst_bytes > 0)
			vmq_warn_limited(LOG_MS, "session",
			                 "client=%s gets no more room beyond its limits: it has "
			                 "%" G_GUINT64_FORMAT " KiB, and all subscribers have "
			                 "%" G_GUINT64_FORMAT " of %" G_GUINT64_FORMAT " KiB (%s)",
			                 burst->session->owner.client_id, get_held(burst) / 1024,
			                 burst_memory_get_used() / 1024, get_usual_limit() / 1024,
			                 get_reason(0).name);
		return false;
	}

	Entry *entry = g_new(Entry, 1);

	*entry = (Entry){{.data = entry}, delivery_copy(delivery)};
	g_queue_push_tail_link(&backlog->entries, &entry->link);
	backlog->bytes += bytes;
	burst->allowance -= MIN(burst->allowance, bytes);
	memory_allocated(bytes);
	if (get_held(burst) == bytes) {
		burst->since_ms = vmq_now_ms();
		burst->peak = 0;
		list_holder(burst);
	}
	burst->peak = MAX(burst->peak, get_held(burst));
	return true;
}

void
burst_defer(Session *session, const Delivery *delivery)
{
	Burst  *burst = watch(session);
	GQueue *waiting = &burst->deferred.entries;

	/* One stays, as the subscriber has not caught up. */
	while (waiting->length > 1 &&
	       msg_is_expired(get_delivery(waiting->head)->msg, vmq_now_ms()))
		drop_deferred(burst, waiting->head, DROP_EXPIRED);
	if (core_limits()->is_unsent_default && hold(burst, &burst->deferred, delivery)) {
		session->has_deferred = true;
		return;
	}

	bool        is_short = memory_is_short();
	const char *limit = burst->state != BURST_OPEN ? "max_burst_time" : "max_burst_bytes";

	if (!core_limits()->is_unsent_default || core_limits()->max_burst_bytes == 0)
		limit = "max_unsent_bytes";
	vmq_counter_add(is_short ? core.counters.dropped_memory : core.counters.dropped_unsent, 1);
	drops_note(session, 1, delivery->msg,
	           is_short ? "limits.memory_limit was reached"
	                    : "QoS 0, and the client was too far behind",
	           true);
	vmq_warn_limited(LOG_MS, "session",
	                 "QoS 0 messages dropped: client=%s at %s is too far behind (limits.%s)",
	                 session->owner.client_id, session->client->address,
	                 memory_is_pressed() ? "memory_limit" : limit);
}

Delivery
burst_take_deferred(Session *session)
{
	Burst *burst = session->rare->burst;

	return take(burst, &burst->deferred, burst->deferred.entries.head);
}

QueueSize
burst_get_deferred(const Session *session)
{
	if (!session->has_deferred)
		return (QueueSize){0};

	const Backlog *deferred = &session->rare->burst->deferred;
	uint64_t       n = deferred->entries.length;

	return (QueueSize){n, deferred->bytes - n * BURST_ENTRY_BYTES};
}

void
burst_purge(Session *session, DropReason reason)
{
	Burst *burst = session->rare->burst;

	while (session->has_deferred)
		drop_deferred(burst, burst->deferred.entries.head, reason);
}

void
burst_drop_deferred(Session *session)
{
	Burst *burst = session->rare->burst;

	if (!session->has_deferred)
		return;
	vmq_warn_limited(LOG_MS, "session",
	                 "QoS 0 messages dropped: client=%s has disconnected before it got %u",
	                 session->owner.client_id, burst->deferred.entries.length);
	burst_purge(session,
	            (DropReason){"QoS 0, and the connection ended", core.counters.dropped_unsent});
}

bool
burst_cover(Session *session, const Delivery *delivery)
{
	Burst *burst = watch(session);

	uncover(burst);
	if (burst->covered.bytes == 0)
		burst->uncovered_bytes = queue_size_in_memory(&session->queue).bytes;
	return hold(burst, &burst->covered, delivery);
}

void
burst_note_shorter(Session *session)
{
	Burst *burst = session->rare->burst;

	uncover(burst);
	if (session->rare->scheduler != NULL) /* a client's progress is measured */
		note_progress(burst);
}

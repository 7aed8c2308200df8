/* SPDX-License-Identifier: Apache-2.0 */
/* gate.c - admits the large messages of all clients against one budget of bytes */
#include "core/flow/gate.h"

#include "base/container.h"
#include "core/common/core.h"
#include "core/flow/gate_queue.h"
#include "core/memory/memory.h"
#include "journal/journal.h"
#include "run/commit.h"
#include "run/lock.h"
#include "run/worker.h"

#include <internal/bucket.h>
#include <vibemq/log.h>

#define TICK_MS 5 /* while clients wait, their worker looks for room so often */

/* The gate ignores a backlog that has not reported its free room for this time. */
#define STAGE_MS 1000

/* For this time after a large message, the client's next one is expected to have the same receivers. */
#define KNOWN_MS 1000

/* A client counts as a publisher to a backlog for this time after it has added a large message. */
#define FEEDER_MS 60000

#define SLOT_OF(addr_) (((addr_).slot * vmq_workers() + (addr_).worker) % GATE_FEEDER_SLOTS)

/* A backlog without a budget does not close the gate below this size, however low its threshold is. */
#define LEAST_LIMIT (UINT64_C(8) << 20)

/* A threshold caps the budget in gate_get_limit(), but not below this size. */
#define LEAST_BUDGET_LIMIT (UINT64_C(2) << 20)

/* The gate closes when so many bytes have passed it that no backlog has counted yet. */
#define MOST_UNSEEN_BYTES (INT64_C(32) << 20)

/* A packet up to this size is read without asking: one read takes as much anyway. */
#define ONE_READ_BYTES (16 * 1024)

/*
 * The clients that read at a time have packets of READING_BYTES together. Each counts with at most
 * READER_BYTES, and only for READER_MS, because it may be slow.
 */
#define READING_BYTES (INT64_C(2) << 20)
#define READER_BYTES  (256 * 1024)
#define READER_MS     20

/* So many bytes pass a closed gate in each second, in messages below that size. */
#define TRICKLE_BYTES (64 * 1024)
#define TRICKLE_MS    1000

typedef enum {
	TICKET_IDLE,
	TICKET_WAITING,
	TICKET_CALLED, /* its turn has come, and its worker has been sent word */
	TICKET_READING,
	TICKET_PASSED,
} TicketState;

struct GateTicket {
	GateEntry     entry;
	GList         link;  /* in `called` */
	Timer         timer; /* gives `reading_bytes` back after READER_MS */
	VmqInvokeFunc on_turn;
	void         *data;
	TicketState   state;     /* changed with the lock held while `is_paused` */
	bool          is_paused; /* it is WAITING or CALLED; only its worker uses this */
	unsigned      worker;
	uint32_t      reading_bytes; /* its part of gate.reading */
	bool          is_whole;
	unsigned      slot;           /* in GateStage.fed_ms */
	bool          feeds_journal;  /* the client's last large message went to the journal */
	int64_t       known_until_ms; /* its next message probably goes the way of the last one */
};

static Lock lock = LOCK_INIT; /* protects `gate` and `unseen_bytes` */

static struct {
	GateQueue queue;
	GQueue    called[WORKER_MAX]; /* of GateTicket */
	GQueue    stages;
	int64_t   reading;     /* bytes */
	uint64_t  journal_end; /* the journal's position after all messages that have passed */

	TokenBucket trickle; /* limits what passes a closed gate */
} gate;

static int64_t         unseen_bytes;    /* that have passed, but are in no backlog yet */
static _Atomic int64_t stages_until_ms; /* when the last report of any backlog expires */

static _Thread_local struct {
	size_t   passed; /* bytes in this turn */
	TurnTask report;
	int      n_paused;
	Timer    tick;
} here;

/* ---- room; with the lock held ---- */

uint64_t
gate_get_limit(uint64_t threshold, uint64_t budget)
{
	return budget == 0 ? MAX(2 * threshold, LEAST_LIMIT)
	                   : MIN(budget, MAX(threshold, LEAST_BUDGET_LIMIT)) / 2 * 3;
}

/*
 * Returns how many bytes may pass, which is the least room of the journal and all backlogs. With a
 * ticket, only the budgets of that client's recent receivers count; with NULL, all do.
 *
 * However full the journal is, it has room for one message when all that passed before is safe.
 * Otherwise the traffic of other nodes could shut clients out.
 */
static int64_t
get_room(const GateTicket *known)
{
	int64_t room = MOST_UNSEEN_BYTES;

	for (const GList *link = gate.stages.head; link != NULL; link = link->next) {
		const GateStage *stage = link->data;
		bool             feeds = known == NULL || vmq_now_ms() < stage->fed_ms[known->slot];

		if (vmq_now_ms() < stage->until_ms)
			room = MIN(room, feeds ? stage->feeders_room : stage->room);
	}
	if ((known == NULL || known->feeds_journal) && journal_is_open() && !journal_is_stalled()) {
		uint64_t limit = gate_get_limit(memory_get_max_unsafe_bytes(), commit_get_budget());
		int64_t  least = commit_safe_bytes() >= gate.journal_end ? 1 : 0;

		room = MIN(room, MAX((int64_t) (limit - commit_unsafe_bytes()), least));
	}
	return room;
}

static void
take_room(const GateTicket *ticket, uint32_t size)
{
	unseen_bytes += size;
	if (ticket->feeds_journal)
		gate.journal_end = commit_safe_bytes() + commit_unsafe_bytes() + size;
}

static int64_t
get_trickle_cost_ms(uint32_t size)
{
	return (int64_t) size * TRICKLE_MS / TRICKLE_BYTES;
}

/* ---- turns ---- */

static void
set_state(GateTicket *ticket, TicketState next)
{
	static const unsigned may_follow[] = {
		[TICKET_IDLE] = 1U << TICKET_WAITING | 1U << TICKET_PASSED,
		[TICKET_WAITING] = 1U << TICKET_CALLED,
		[TICKET_CALLED] = 1U << TICKET_READING | 1U << TICKET_PASSED,
		[TICKET_READING] = 1U << TICKET_WAITING | 1U << TICKET_PASSED,
		[TICKET_PASSED] = 0,
	};

	g_assert(next == TICKET_IDLE || may_follow[ticket->state] & 1U << next);
	ticket->state = next;
}

/* NULL: nobody may go on now. */
static GateTicket *
choose_next(bool is_open)
{
	GateEntry *entry = gate_queue_peek(&gate.queue, is_open ? UINT32_MAX : TRICKLE_BYTES);

	if (entry == NULL)
		return NULL;
	if (!is_open &&
	    !bucket_has(&gate.trickle, vmq_now_ms(), get_trickle_cost_ms(entry->size), TRICKLE_MS))
		return NULL;

	GateTicket *ticket = container_of(entry, GateTicket, entry);

	return ticket->is_whole || gate.reading < READING_BYTES ? ticket : NULL;
}

static void on_called(void *unused);

/* Calls the clients for which there is room, and releases the lock. */
static void
call_and_unlock(void)
{
	int64_t     room = gate.queue.length > 0 ? get_room(NULL) : 0;
	uint64_t    workers = 0;
	GateTicket *ticket;

	while (gate.queue.length > 0 && (ticket = choose_next(unseen_bytes < room)) != NULL) {
		uint32_t size = ticket->entry.size;

		if (ticket->is_whole && unseen_bytes >= room)
			bucket_charge(&gate.trickle, vmq_now_ms(), get_trickle_cost_ms(size));
		ticket->reading_bytes = ticket->is_whole ? 0 : MIN(size, READER_BYTES);
		gate.reading += ticket->reading_bytes;
		if (ticket->is_whole)
			take_room(ticket, size);
		gate_queue_remove(&gate.queue, &ticket->entry,
		                  ticket->is_whole ? size : ticket->reading_bytes);
		set_state(ticket, TICKET_CALLED);
		g_queue_push_tail_link(&gate.called[ticket->worker], &ticket->link);
		workers |= UINT64_C(1) << ticket->worker;
	}
	lock_release(&lock);
	for (unsigned i = 0; workers != 0; i++, workers >>= 1)
		if (workers & 1)
			vmq_invoke(i, on_called, NULL, NULL);
}

static void
on_tick(Timer *timer)
{
	worker_set_timer(worker_here(), timer, vmq_now_ms() + TICK_MS);
	lock_take(&lock);
	call_and_unlock();
}

/*
 * Runs on worker 0 after the messages that a worker has let pass in one turn. The journal and the
 * spools have counted these messages by now, so the gate stops counting them.
 */
static void
on_seen(void *n_bytes)
{
	lock_take(&lock);
	unseen_bytes -= (int64_t) GPOINTER_TO_SIZE(n_bytes);
	call_and_unlock();
}

static void
on_report(G_GNUC_UNUSED TurnTask *task)
{
	vmq_invoke(0, on_seen, GSIZE_TO_POINTER(here.passed), NULL);
	here.passed = 0;
}

/* Lets a message pass for which take_room() was called, and plans on_seen() for its bytes. */
static void
let_pass(GateTicket *ticket, uint32_t size)
{
	set_state(ticket, TICKET_PASSED);
	here.passed += size;
	here.report.run = on_report;
	worker_at_turn_end(worker_here(), TURN_FREE, &here.report);
}

/*
 * Counts a client of this worker as waiting, or no longer. While any waits, the worker looks for room
 * every TICK_MS, and reads in small pieces, so that other large packets stay mostly unread, too.
 */
static void
set_paused(GateTicket *ticket, bool is_paused)
{
	ticket->is_paused = is_paused;
	worker_count_throttling(worker_here(), is_paused ? 1 : -1);
	here.n_paused += is_paused ? 1 : -1;
	here.tick.func = on_tick;
	if (here.n_paused == 0)
		worker_stop_timer(worker_here(), &here.tick);
	else if (here.tick.place == 0)
		worker_set_timer(worker_here(), &here.tick, vmq_now_ms() + TICK_MS);
}

static void
on_called(G_GNUC_UNUSED void *unused)
{
	for (;;) {
		lock_take(&lock);

		GList *link = g_queue_pop_head_link(&gate.called[vmq_worker_here()]);

		lock_release(&lock);
		if (link == NULL)
			return;

		GateTicket *ticket = link->data;

		set_paused(ticket, false);
		if (ticket->is_whole) {
			let_pass(ticket, ticket->entry.size);
		} else {
			set_state(ticket, TICKET_READING);
			worker_set_timer(worker_here(), &ticket->timer, vmq_now_ms() + READER_MS);
		}
		ticket->on_turn(ticket->data);
	}
}

/* ---- for clients ---- */

/* With the lock held. */
static void
end_reading(GateTicket *ticket)
{
	worker_stop_timer(worker_here(), &ticket->timer);
	gate.reading -= ticket->reading_bytes;
	ticket->reading_bytes = 0;
}

static void
on_reader_slow(Timer *timer)
{
	lock_take(&lock);
	end_reading(container_of(timer, GateTicket, timer));
	call_and_unlock();
}

static void
wait_and_unlock(GateTicket *ticket, uint32_t size, bool is_full)
{
	bool is_new = ticket->state == TICKET_IDLE;

	if (is_new)
		gate_queue_add(&gate.queue, &ticket->entry, size);
	else
		gate_queue_put_back(&gate.queue, &ticket->entry);
	set_state(ticket, TICKET_WAITING);
	set_paused(ticket, true);
	call_and_unlock();
	if (!is_new || !is_full)
		return;
	vmq_counter_add(core.counters.publishers_throttled, 1);
	vmq_info_limited(10000, "conn",
	                 "large messages of all clients are read later, because many publishers "
	                 "are faster than a disk, a worker or another node");
}

bool
gate_is_needed(bool may_feed_journal)
{
	return (may_feed_journal && journal_is_open()) || vmq_now_ms() < stages_until_ms;
}

bool
gate_ask(GateTicket *ticket, uint32_t size, bool is_whole)
{
	bool is_known = vmq_now_ms() < ticket->known_until_ms;

	if (ticket->is_paused)
		return false;
	if (ticket->state == TICKET_PASSED ||
	    (!is_whole && (ticket->state == TICKET_READING || size <= ONE_READ_BYTES)))
		return true;
	if (ticket->state == TICKET_IDLE && !gate_is_needed(!is_known || ticket->feeds_journal)) {
		set_state(ticket, is_whole ? TICKET_PASSED : TICKET_IDLE);
		return true;
	}
	lock_take(&lock);
	end_reading(ticket);
	ticket->is_whole = is_whole;

	int64_t room = get_room(NULL);

	/* Those that wait go first, unless they wait for what does not concern this client. */
	if (unseen_bytes < room ? gate.queue.length > 0
	                        : !is_known || unseen_bytes >= get_room(ticket)) {
		wait_and_unlock(ticket, size, room <= 0);
		return false;
	}
	if (is_whole)
		take_room(ticket, size);
	lock_release(&lock);
	if (is_whole)
		let_pass(ticket, size);
	return true;
}

void
gate_finish(GateTicket *ticket, bool is_in_journal)
{
	if (!ticket->is_paused &&
	    ticket->state == TICKET_IDLE) /* a small one tells nothing about large ones */
		return;
	if (ticket->is_paused || ticket->state == TICKET_READING) {
		lock_take(&lock);
		if (ticket->state == TICKET_WAITING) {
			gate_queue_remove(&gate.queue, &ticket->entry, 0);
		} else if (ticket->state == TICKET_CALLED) {
			g_queue_unlink(&gate.called[ticket->worker], &ticket->link);
			unseen_bytes -= ticket->is_whole ? ticket->entry.size : 0;
		}
		end_reading(ticket);
		lock_release(&lock);
	}
	if (ticket->is_paused)
		set_paused(ticket, false);
	set_state(ticket, TICKET_IDLE);
	ticket->feeds_journal = is_in_journal;
	ticket->known_until_ms = vmq_now_ms() + KNOWN_MS;
}

GateTicket *
gate_ticket_new(VmqAddr publisher, VmqInvokeFunc on_turn, void *data)
{
	GateTicket *ticket = g_new(GateTicket, 1);

	*ticket = (GateTicket){.link.data = ticket,
	                       .timer.func = on_reader_slow,
	                       .on_turn = on_turn,
	                       .data = data,
	                       .worker = vmq_worker_here(),
	                       .slot = SLOT_OF(publisher),
	                       .feeds_journal = true};
	return ticket;
}

void
gate_ticket_free(GateTicket *ticket)
{
	if (ticket != NULL)
		gate_finish(ticket, false);
	g_free(ticket);
}

/* ---- for backlogs ---- */

void
gate_set_room(GateStage *stage, int64_t room, int64_t feeders_room)
{
	int64_t until_ms = vmq_now_ms() + STAGE_MS;

	atomic_store_explicit(&stage->room, room, memory_order_relaxed);
	atomic_store_explicit(&stage->feeders_room, MIN(room, feeders_room), memory_order_relaxed);
	if (atomic_load_explicit(&stage->until_ms, memory_order_relaxed) == until_ms)
		return;
	stage->until_ms = stages_until_ms = until_ms;
	if (stage->link.data != NULL)
		return;
	lock_take(&lock);
	stage->link.data = stage;
	g_queue_push_tail_link(&gate.stages, &stage->link);
	lock_release(&lock);
}

void
gate_note_feeder(GateStage *stage, VmqAddr publisher)
{
	stage->fed_ms[SLOT_OF(publisher)] = vmq_now_ms() + FEEDER_MS;
}

void
gate_remove_stage(GateStage *stage)
{
	if (stage->link.data == NULL)
		return;
	lock_take(&lock);
	g_queue_unlink(&gate.stages, &stage->link);
	stage->link.data = NULL;
	stage->until_ms = 0;
	lock_release(&lock);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* round.c - writes everything again that the journal still has to know */
#include "session/storage/round.h"

#include "session/session_priv.h"

#include "core/common/registry.h"
#include "core/memory/memory.h"
#include "core/sink.h"
#include "core/storage/durable.h"
#include "core/storage/retained.h"
#include "journal/follow.h"
#include "run/commit.h"
#include "run/worker.h"

#include <stdatomic.h>

#include <vibemq/log.h>

/* About as much is written in a turn. It takes some ten microseconds. */
#define BYTES_PER_TURN (64 * 1024)

/* While the disk or the follower is slow, it is looked at so often whether the round can go on. */
#define PAUSE_MS 5

/* The most steps of a search for retained messages at a time. */
#define STEPS_AT_ONCE 500

/* Runs a task in turn after turn, as fast as the disk and the follower take what it writes. */
typedef struct {
	Timer    pause; /* first, so that it leads to the others */
	TurnTask task;
	uint64_t n_bytes; /* that it has written, and that the disk may lack */
	uint64_t end;     /* it waits until the disk has got so far; 0: it has not asked yet */
} Pace;

/* The part of a worker. */
static _Thread_local struct {
	Pace     pace;
	TurnTask report_done;
	uint32_t slot;     /* the next one to look at */
	uint32_t n_bodies; /* messages there whose content has been written */
} part;

static struct {
	atomic_uint     n_left; /* parts that are not done */
	Pace            pace;
	TurnTask        report_retained;
	RetainedCursor *cursor;
	char           *last_key; /* of the registry: the last one that was written; NULL: none */
	bool            has_entries; /* all of them are written */
} whole;

static bool
has_written_enough(uint64_t first)
{
	return journal_bytes() - first >= BYTES_PER_TURN;
}

/*
 * Clients wait behind what a round writes. So it takes half of the budget, unless they wait for its end, or may
 * soon need the room that it frees. Even then it goes no faster than the link to its follower. 0: no budget.
 */
static uint64_t
get_budget(void)
{
	uint64_t half = commit_get_budget() / 2;

	if (half != 0 && follow_is_round_routine() &&
	    journal_has_room(memory_get_max_unsafe_bytes(), true))
		return half;
	return follow_get_budget();
}

/* Each part counts only its own bytes, so that busy publishers cannot hold it up for ever. */
static bool
has_used_its_share(const Pace *pace)
{
	uint64_t share = memory_get_max_unsafe_bytes() / (vmq_workers() + 1);
	uint64_t budget = get_budget();

	return pace->n_bytes > (budget != 0 ? MIN(share, budget / MAX(whole.n_left, 1)) : share);
}

static void
pause_pace(Pace *pace, int64_t ms)
{
	worker_set_timer(worker_here(), &pace->pause, worker_now_ms(worker_here()) + ms);
}

/* The turn in which the task has written is over, so its unit is appended. */
static void
on_pause(Timer *timer)
{
	Pace *pace = (Pace *) timer;

	if (has_used_its_share(pace)) {
		if (pace->end == 0)
			pace->end = commit_flush();
		if (!commit_is_on_disk(pace->end) ||
		    (get_budget() != 0 && !follow_has_reached(pace->end))) {
			pause_pace(pace, PAUSE_MS);
			return;
		}
		pace->n_bytes = 0;
	}
	pace->end = 0;
	worker_at_turn_end(worker_here(), TURN_WORK, &pace->task);
}

static void
begin_pace(Pace *pace, void (*run)(TurnTask *task))
{
	pace->n_bytes = pace->end = 0;
	pace->task.run = run;
	pace->pause.func = on_pause;
	if (journal_is_open())
		worker_at_turn_end(worker_here(), TURN_WORK, &pace->task);
}

static void
end_pace(Pace *pace)
{
	worker_stop_timer(worker_here(), &pace->pause);
	worker_cancel(worker_here(), &pace->task);
}

/* The task has written `n_bytes`. Runs it again: in the next turn, or after a pause. */
static void
go_on_later(Pace *pace, uint64_t n_bytes)
{
	pace->n_bytes += n_bytes;
	if (follow_is_slow()) /* a large message must not make the round faster */
		pause_pace(pace, PAUSE_MS * (int64_t) MAX(n_bytes / BYTES_PER_TURN, 1));
	else if (has_used_its_share(pace))
		pause_pace(pace, PAUSE_MS);
	else
		worker_at_turn_end(worker_here(), TURN_WORK, &pace->task);
}

/* ---- the end ---- */

static void
end_round(void *unused)
{
	(void) unused;
	journal_end_round();
	vmq_debug("journal", "everything was written again");
}

/*
 * On control. A message may have been written by a worker that publishes it, and is not repeated then.
 * The round ends when that worker has handed it over, too.
 */
static void
on_part_done(void *unused)
{
	(void) unused;
	if (--whole.n_left == 0)
		vmq_retire(NULL, end_round);
}

/* Runs after what this worker has written was handed over. */
static void
on_report(TurnTask *task)
{
	(void) task;
	vmq_invoke(0, on_part_done, NULL, NULL);
}

static void
finish_part(TurnTask *report)
{
	report->run = on_report;
	worker_at_turn_end(worker_here(), TURN_POST, report);
}

/* ---- sessions ---- */

/*
 * The next message that the journal has, from number *i on; NULL: there is none. Numbers begin with
 * 0.
 */
static VmqMsg *
next_message(const Session *session, uint32_t *i)
{
	const Window *window = &session->window;
	const Queue  *queue = &session->queue;

	for (; *i < window->n + queue_size_in_memory(queue).n; ++*i) {
		const Delivery *delivery =
			*i < window->n
				? &window->ring[(window->head + *i) & (window->room - 1)].delivery
				: queue_peek_in_memory(queue, *i - window->n);

		if (delivery->is_written)
			return delivery->msg;
	}
	return NULL;
}

/*
 * A queue can be large, so the contents of its messages are written first, in as many turns as that
 * takes. If the queue changes meanwhile, the session writes what is missing. Returns whether all
 * are written.
 */
static bool
copy_bodies(const Slot *slot, uint64_t first)
{
	const Session *session = session_in_slot(slot);

	for (;; part.n_bodies++) {
		VmqMsg *msg = session != NULL ? next_message(session, &part.n_bodies)
		                              : sink_message(slot, part.n_bodies);

		if (msg == NULL)
			break;
		if (has_written_enough(first))
			return false;

		uint64_t before = journal_bytes();

		if (msg->qos > 0)
			durable_copy(msg);
		journal_count_copied(before);
	}
	part.n_bodies = 0;
	return true;
}

/* The journal has something of these sessions, and of some sinks of plugins. */
static bool
is_kept(const Slot *slot)
{
	const Session *session = slot->owner;

	if (slot->owner == NULL)
		return false;
	return slot->kind == &session_sink_ops
	               ? session->is_durable || session->is_known || session->has_kept_will
	               : sink_is_kept(slot);
}

/*
 * Sessions that begin during the round are written anyway, so it does not matter where they are.
 * Returns whether all are written.
 */
static bool
copy_some_sessions(uint64_t first)
{
	const Slots *slots = worker_slots(worker_here());

	for (; part.slot < slots->n_slots; part.slot++) {
		const Slot *slot = &slots->slots[part.slot];

		if (has_written_enough(first) || worker_steps_left(worker_here()) == 0)
			return false;
		worker_take_steps(worker_here(), 1);
		if (!is_kept(slot))
			continue;
		if (!copy_bodies(slot, first))
			return false;

		uint64_t before = journal_bytes();

		if (slot->kind == &session_sink_ops)
			session_write_copy(slot->owner);
		else
			sink_write_copy(slot);
		journal_count_copied(before);
	}
	return true;
}

static void
on_copy(TurnTask *task)
{
	uint64_t first = journal_bytes();
	bool     is_done = copy_some_sessions(first);

	(void) task;
	if (is_done)
		finish_part(&part.report_done);
	else
		go_on_later(&part.pace, journal_bytes() - first);
}

static void
copy_sessions(void *unused)
{
	(void) unused;
	part.slot = part.n_bodies = 0;
	begin_pace(&part.pace, on_copy);
}

/* ---- retained messages, and the registry ---- */

static void
unref_msg(void *msg)
{
	vmq_msg_unref(msg);
}

/* Returns whether all are written. */
static bool
copy_some_retained(uint64_t first)
{
	unsigned n;

	do {
		g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func(unref_msg);
		unsigned most = MIN(worker_steps_left(worker_here()), STEPS_AT_ONCE);

		if (most == 0 || has_written_enough(first))
			return false;
		n = retained_cursor_go_on(core.retained, whole.cursor, most, found);
		worker_take_steps(worker_here(), n);
		for (guint i = 0; i < found->len; i++) {
			uint64_t before = journal_bytes();

			if (!topic_is_sys(msg_topic(found->pdata[i])))
				durable_copy_retained(found->pdata[i]);
			journal_count_copied(before);
		}
	} while (n > 0);
	return true;
}

/* Returns whether all are written. Those that are added meanwhile are written anyway. */
static bool
copy_some_entries(uint64_t first)
{
	while (!whole.has_entries && !has_written_enough(first)) {
		const VmqEntry *entry = vmq_registry_next("", whole.last_key);
		uint64_t        before = journal_bytes();

		g_free(whole.last_key);
		whole.last_key = entry != NULL ? g_strdup(entry->key) : NULL;
		whole.has_entries = entry == NULL;
		if (entry != NULL)
			registry_write(entry);
		journal_count_copied(before);
	}
	return whole.has_entries;
}

static void
on_copy_retained(TurnTask *task)
{
	uint64_t first = journal_bytes();
	bool     is_done = copy_some_entries(first) && copy_some_retained(first);

	(void) task;
	if (!is_done) {
		go_on_later(&whole.pace, journal_bytes() - first);
		return;
	}
	g_clear_pointer(&whole.cursor, retained_cursor_free);
	finish_part(&whole.report_retained);
}

/* ---- the beginning ---- */

/* Each worker has handed over what it wrote before the round. */
static void
on_begun(void *unused)
{
	(void) unused;
	follow_reset_budget();
	whole.n_left = vmq_workers() + 1;
	for (unsigned i = 0; i < vmq_workers(); i++)
		vmq_invoke(i, copy_sessions, NULL, NULL);
	whole.cursor = retained_cursor_new(NULL, RETAINED_ALL);
	whole.has_entries = false;
	begin_pace(&whole.pace, on_copy_retained);
}

void
round_begin(void)
{
	vmq_retire(NULL, on_begun);
}

/* The timer and the task end with the thread, so its worker must not know them any longer. */
static void
abandon_part(void *unused)
{
	(void) unused;
	end_pace(&part.pace);
}

void
round_abandon(void)
{
	g_assert(!journal_is_open());
	end_pace(&whole.pace);
	abandon_part(NULL);
	for (unsigned i = 1; i < vmq_workers(); i++)
		vmq_invoke(i, abandon_part, NULL, NULL);
}

void
round_stop(void)
{
	g_clear_pointer(&whole.last_key, g_free);
	g_clear_pointer(&whole.cursor, retained_cursor_free);
}

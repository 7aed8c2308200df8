/* SPDX-License-Identifier: Apache-2.0 */
/* journal.c - writes records, and tells when they are safe */
#include "journal/journal.h"

#include "base/clock.h"
#include "base/container.h"
#include "journal/copy.h"
#include "journal/follow.h"
#include "journal/records.h"
#include "run/commit.h"
#include "run/worker.h"

#include <stdatomic.h>

#include <vibemq/log.h>

_Thread_local bool journal_open_;

static struct {
	const VmqJournalOps *ops;
	void                *store;
	bool                 answers_wait;
	Image               *image; /* of the units that were replayed; NULL: none */
	void (*begin_round)(
		void); /* NULL: the broker is still restoring what a round would write */
	bool             round_is_due;
	uint64_t         version;    /* see vmq_journal_copy_get_version() */
	void (*go_on)(void);         /* with the start of the broker */
	_Atomic uint32_t n_rounds;
	_Atomic bool     is_full;
	_Atomic uint64_t n_copied;    /* bytes that rounds have written */
	bool             is_in_round; /* the thread of the commits uses it */
	bool             is_resumed;  /* the broker was started during the first round */
	Record           start;       /* the first record of this start */
	bool             is_settling; /* it is written when all is restored, and a round follows */
} journal;

/* What this worker writes. */
static _Thread_local struct {
	TurnTask    append;
	Buf         unit; /* of this turn */
	uint64_t    n;    /* units that were appended */
	uint64_t    n_safe;
	uint64_t    bytes;
	JournalWait first; /* a ring of those that wait, without this one */
	Buf        *copy;  /* journal_copy_to(); NULL: records go to the journal */
	uint64_t    n_copies;
	bool        has_stopped; /* nothing more is written */
} mine;

/* ---- writing ---- */

static void
append(TurnTask *task)
{
	(void) task;
	mine.n++;
	commit_append(&mine.unit);
}

void
journal_copy_to(Buf *unit)
{
	mine.copy = unit;
	mine.n_copies++;
	if (unit != NULL)
		buf_append_u8(unit, RECORD_VERSION);
}

bool
journal_is_copying(void)
{
	return mine.copy != NULL;
}

void
journal_write(const Record *record)
{
	size_t before = buf_size(&mine.unit);

	if (mine.copy != NULL) {
		record_encode(mine.copy, record);
		return;
	}
	if (!journal_open_)
		return;
	if (before == 0) {
		buf_append_u8(&mine.unit, RECORD_VERSION);
		mine.append.run = append;
		worker_at_turn_end(worker_here(), TURN_LOG, &mine.append);
	}
	record_encode(&mine.unit, record);
	mine.bytes += buf_size(&mine.unit) - before;
}

uint64_t
journal_unit(void)
{
	if (mine.copy != NULL)
		return UINT64_MAX - mine.n_copies; /* no other unit has this number */
	return journal_open_ ? mine.n + 1 : 0;
}

bool
journal_is_writing(void)
{
	return buf_size(&mine.unit) > 0;
}

uint64_t
journal_bytes(void)
{
	return mine.bytes;
}

/* ---- waiting ---- */

bool
journal_is_safe(uint64_t unit)
{
	return unit <= mine.n_safe || !journal.answers_wait;
}

/*
 * Plugins still get messages from other nodes while the broker ends. These must not be acknowledged,
 * because the journal does not have them.
 */
#define NEVER_SAFE UINT64_MAX

bool
vmq_journal_exists(void)
{
	return journal.ops != NULL;
}

uint64_t
vmq_journal_mark(void)
{
	return mine.has_stopped ? NEVER_SAFE : mine.n + journal_is_writing();
}

bool
vmq_journal_is_safe(uint64_t mark)
{
	return mark != NEVER_SAFE && journal_is_safe(mark);
}

static void
insert_before(JournalWait *next, JournalWait *wait)
{
	wait->next = next;
	wait->prev = next->prev;
	wait->prev->next = wait;
	next->prev = wait;
}

void
journal_wait(JournalWait *wait)
{
	if (mine.first.next == NULL)
		mine.first.next = mine.first.prev = &mine.first;
	if (wait->next == NULL)
		insert_before(&mine.first, wait);
}

void
journal_wait_stop(JournalWait *wait)
{
	if (wait->next == NULL)
		return;
	wait->next->prev = wait->prev;
	wait->prev->next = wait->next;
	wait->next = wait->prev = NULL;
}

/* on_safe() may remove any of those that wait. So a mark moves through the ring. */
static void
on_safe(uint64_t n)
{
	JournalWait mark = {0};

	mine.n_safe = MAX(mine.n_safe, n);
	if (mine.first.next == NULL)
		return;
	insert_before(mine.first.next, &mark);
	while (mark.next != &mine.first) {
		JournalWait *wait = mark.next;

		journal_wait_stop(&mark);
		insert_before(wait->next, &mark);
		wait->on_safe(wait);
	}
	journal_wait_stop(&mark);
}

struct VmqJournalWatch {
	JournalWait   wait;
	VmqInvokeFunc func;
	void         *data;
};

static void
on_watched(JournalWait *wait)
{
	VmqJournalWatch *watch = container_of(wait, VmqJournalWatch, wait);

	watch->func(watch->data);
}

VmqJournalWatch *
vmq_journal_watch_new(VmqInvokeFunc func, void *data)
{
	VmqJournalWatch *watch = g_new0(VmqJournalWatch, 1);

	watch->wait.on_safe = on_watched;
	watch->func = func;
	watch->data = data;
	journal_wait(&watch->wait);
	return watch;
}

void
vmq_journal_watch_free(VmqJournalWatch *watch)
{
	if (watch == NULL)
		return;
	journal_wait_stop(&watch->wait);
	g_free(watch);
}

/* ---- rounds ---- */

/* A unit of one record, which others can see at once. */
static void
write_alone(const Record *record)
{
	if (buf_size(&mine.unit) > 0)
		append(&mine.append);
	journal_write(record);
	worker_cancel(worker_here(), &mine.append);
	append(&mine.append);
}

static void
on_round_due(void *unused)
{
	(void) unused;
	journal.round_is_due = true;
	if (!journal_open_ || journal.begin_round == NULL)
		return;
	journal.round_is_due = false;
	write_alone(&(Record){.type = RECORD_ROUND, .message = clock_stamp_new()});
	/* Whoever sees the new number writes into a later unit. */
	atomic_fetch_add(&journal.n_rounds, 1);
	journal.begin_round();
}

bool
journal_is_resumed(void)
{
	return journal.is_resumed && journal_round() == 1;
}

void
journal_set_round(void (*begin)(void))
{
	journal.begin_round = begin;
	if (journal.is_resumed)
		begin();
	else if (journal.round_is_due)
		on_round_due(NULL);
}

void
journal_end_round(void)
{
	if (journal_open_)
		write_alone(&(Record){.type = RECORD_ROUND_END});
}

void
journal_count_copied(uint64_t n_bytes)
{
	atomic_fetch_add_explicit(&journal.n_copied, n_bytes, memory_order_relaxed);
}

uint64_t
vmq_journal_copied(VmqHost *host)
{
	(void) host;
	return atomic_load_explicit(&journal.n_copied, memory_order_relaxed);
}

uint32_t
journal_round(void)
{
	return atomic_load_explicit(&journal.n_rounds, memory_order_relaxed);
}

/* ---- the plugin that keeps the journal ---- */

static bool
is_end_of_round(VmqBytes unit)
{
	return unit.size == 2 && unit.data[1] == RECORD_ROUND_END;
}

static bool
commit(void *unused, const VmqBytes *units, size_t *n)
{
	(void) unused;
	if (!journal.ops->commit(journal.store, units, n))
		return false;
	for (size_t i = 0; i < *n; i++)
		if (is_end_of_round(units[i])) {
			if (journal.ops->round_end != NULL)
				journal.ops->round_end(journal.store);
			journal.is_in_round = false;
		}
	return true;
}

static void
on_settled(void *unused)
{
	void (*go_on)(void) = journal.go_on;

	(void) unused;
	journal.go_on = NULL;
	go_on();
}

/* While the journal is full, clients may write nothing that would cause a commit. */
#define CHECK_FULL_MS 1000

static bool
round_is_due(const VmqJournalOps *ops)
{
	return follow_takes_round() ||
	       (ops->round_is_due != NULL && ops->round_is_due(journal.store));
}

static unsigned
maintain(void *unused)
{
	const VmqJournalOps *ops = journal.ops;
	/* The plugin may find space without which a round would be due. */
	bool                 has_work = ops->maintain != NULL && ops->maintain(journal.store);

	(void) unused;
	if (!journal.is_in_round && round_is_due(ops)) {
		journal.is_in_round = true;
		if (ops->round_begin != NULL)
			ops->round_begin(journal.store);
		vmq_invoke(0, on_round_due, NULL, NULL);
	}
	if (journal.is_settling && !journal.is_in_round) {
		journal.is_settling = false;
		vmq_invoke(0, on_settled, NULL, NULL);
	}
	if (has_work)
		return 0;
	return journal_is_full() ? CHECK_FULL_MS : COMMIT_IDLE;
}

bool
journal_is_full(void)
{
	return atomic_load_explicit(&journal.is_full, memory_order_relaxed);
}

bool
vmq_journal_is_full(void)
{
	return journal_is_full();
}

void
vmq_journal_set_full(VmqHost *host, bool is_full)
{
	(void) host;
	atomic_store_explicit(&journal.is_full, is_full, memory_order_relaxed);
}

bool
vmq_journal_replay(VmqHost *host, VmqBytes unit)
{
	(void) host;
	if (journal.image == NULL)
		journal.image = image_new();
	return image_apply(journal.image, unit);
}

uint64_t
vmq_journal_count_needed(VmqHost *host, uint64_t large)
{
	(void) host;
	return journal.image != NULL ? records_measure(journal.image, large) : 0;
}

bool
vmq_journal_replay_again(VmqHost *host)
{
	(void) host;
	return journal.image != NULL && image_start_again(&journal.image);
}

/* The record that begins a round is the only one of its unit. */
bool
vmq_journal_begins_round(VmqBytes unit)
{
	return unit.size >= 2 && unit.data[1] == RECORD_ROUND;
}

/*
 * The broker ended in a round. It has written a part of what it needs, and need not write the
 * contents of these messages again. If rounds that have not ended used up the disk, there might be
 * no room for another one.
 */
static void
resume_round(void)
{
	if (journal.image->open_round == 0 || journal.ops->round_resume == NULL)
		return;
	journal.ops->round_resume(journal.store);
	journal.is_in_round = journal.is_resumed = true;
	journal.n_rounds = 1;
	vmq_debug("journal", "the round goes on that had begun before the start");
}

static void
set_open(void *is_open)
{
	journal_open_ = is_open != NULL;
	mine.has_stopped = !journal_open_;
}

static void
set_open_everywhere(bool is_open)
{
	set_open(GINT_TO_POINTER(is_open));
	for (unsigned i = 1; i < vmq_workers(); i++)
		vmq_invoke(i, set_open, GINT_TO_POINTER(is_open), NULL);
}

static void
begin_to_write(void)
{
	set_open_everywhere(true);
	write_alone(&journal.start);
}

bool
vmq_journal_open(VmqHost *host, const VmqJournalOps *ops, void *store, unsigned interval_ms)
{
	CommitOps commits = {.write = commit,
	                     .on_safe = on_safe,
	                     .maintain = maintain,
	                     .copy = follow_take,
	                     .interval_ms = interval_ms};

	(void) host;
	if (journal.ops != NULL)
		return false;
	journal.ops = ops;
	journal.store = store;
	journal.answers_wait = interval_ms == 0;
	journal.version = 0;
	journal.start = (Record){.type = RECORD_START, .time_ms = (uint64_t) clock_wall_ms()};
	journal.is_settling = ops->starts_with_round != NULL && ops->starts_with_round(store);
	journal.is_in_round = journal.is_settling;
	if (journal.image != NULL) {
		if (journal.image->is_complete)
			journal.version = journal.image->last_round;
		image_finish(journal.image);
		clock_stamp_continue(journal.image->newest);
		if (!journal.is_settling)
			resume_round();
	} else {
		journal.start.flags = RECORD_FIRST;
	}
	commit_start(&commits);
	if (!journal.is_settling)
		begin_to_write();
	return true;
}

void
journal_settle(void (*begin)(void), void (*go_on)(void))
{
	if (!journal.is_settling) {
		go_on();
		return;
	}
	vmq_info("journal",
	         "everything is written again before clients can connect, because the disk "
	         "is nearly full");
	journal.go_on = go_on;
	journal.begin_round = begin;
	begin_to_write();
	on_round_due(NULL);
}

/* ---- the journals of processes that stand in for dead nodes ---- */

void
vmq_journal_read_others(VmqHost *host, const char *node, VmqJournalOtherFunc func, void *data)
{
	(void) host;
	if (journal.ops != NULL && journal.ops->read_others != NULL)
		journal.ops->read_others(journal.store, node, func, data);
}

void
vmq_journal_remove_other(VmqHost *host, const char *node)
{
	(void) host;
	if (journal.ops != NULL && journal.ops->remove_other != NULL)
		journal.ops->remove_other(journal.store, node);
}

/* ---- a copy at another place ---- */

void
vmq_journal_list_sinks(VmqHost *host, void (*func)(const char *name, void *data), void *data)
{
	GHashTableIter iter;
	gpointer       session;

	(void) host;
	if (journal.image == NULL)
		return;
	g_hash_table_iter_init(&iter, journal.image->sessions);
	while (g_hash_table_iter_next(&iter, &session, NULL))
		if (((const ImageSession *) session)->is_sink)
			func(((const ImageSession *) session)->client_id, data);
}

static bool
write_nothing(void *store, const VmqBytes *units, size_t *n)
{
	(void) store;
	(void) units;
	(void) n;
	return true;
}

/* For a journal that exists only for the follower. */
static const VmqJournalOps nowhere = {.commit = write_nothing};

void
journal_prepare(void (*go_on)(void))
{
	if (follow_exists() && journal.ops == NULL)
		vmq_journal_open(NULL, &nowhere, NULL, 0);
	journal.go_on = go_on;
	if (follow_exists())
		follow_fetch(journal.version);
	else
		go_on();
}

/*
 * The journal says that it is not complete until the next round has ended: the copy is still needed
 * if the broker ends before that.
 */
static void
use_copy(VmqJournalCopy *copy)
{
	image_free(journal.image);
	journal.image = copy_take_image(copy);
	image_finish(journal.image);
	clock_stamp_continue(journal.image->newest);
	if (journal.is_settling)
		return; /* the round that follows has everything */
	write_alone(&(Record){
		.type = RECORD_START, .time_ms = (uint64_t) clock_wall_ms(), .flags = RECORD_COPY});
	follow_need_round();
}

void
vmq_journal_restore(VmqHost *host, VmqJournalCopy *copy)
{
	void (*go_on)(void) = journal.go_on;

	(void) host;
	journal.go_on = NULL;
	if (copy != NULL)
		use_copy(copy);
	go_on();
}

bool
journal_outlives_broker(void)
{
	return journal.ops != NULL && (journal.ops != &nowhere || follow_is_safe());
}

Image *
journal_take_image(void)
{
	return g_steal_pointer(&journal.image);
}

void
journal_stop(void)
{
	if (journal.ops != NULL)
		set_open_everywhere(false);
}

void
journal_close(void)
{
	image_free(journal_take_image());
	if (journal.ops != NULL)
		commit_stop();
	follow_stop();
	journal.ops = NULL;
	journal.begin_round = NULL;
	journal.round_is_due = journal.is_in_round = journal.is_resumed = false;
	journal.is_settling = false;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* journal.c - writes records, and tells when they are safe */
#include "journal/journal.h"

#include "base/clock.h"
#include "base/metrics.h"
#include "journal/capacity.h"
#include "journal/copy.h"
#include "journal/follow.h"
#include "journal/records.h"
#include "journal/steady.h"
#include "journal/thinning.h"
#include "journal/timekeeper.h"
#include "run/worker.h"

#include <stdatomic.h>

#include <internal/damage.h>
#include <vibemq/log.h>
#include <vibemq/metrics.h>

_Thread_local bool journal_open_;

static struct {
	const VmqJournalOps *ops;
	void                *store;
	_Atomic bool         answers_wait;
	Image               *image; /* of the units that were replayed; NULL: none */
	void (*begin_round)(
		void); /* NULL: the broker is still restoring what a round would write */
	bool             round_is_due;
	uint64_t         version;    /* see vmq_journal_copy_get_version() */
	void (*go_on)(void);         /* with the start of the broker */
	_Atomic uint32_t n_rounds;
	VmqCounter       deferred;
	_Atomic uint64_t n_copied;    /* bytes that rounds have written */
	bool             is_in_round; /* the thread of the commits uses it */
	bool             is_resumed;  /* the broker was started during the first round */
	Record           start;       /* the first record of this start */
	Record           clock;       /* and the second one */
	uint64_t         set_ms;      /* the last steady_get_set_ms() that the journal has */
	bool             has_lost;    /* units could not be read */
	bool             is_taken;    /* vmq_journal_take_copy() */
	bool             is_replaced; /* vmq_journal_is_replaced() */
	VmqJournalFound  found;
	bool             is_settling; /* it is written when all is restored, and a round follows */
} journal;

/* What this worker writes. */
static _Thread_local struct {
	TurnTask    append;
	Buf         unit; /* of this turn */
	uint64_t    n;    /* units that were appended */
	uint64_t    n_safe;
	uint64_t    bytes;
	Buf        *copy;  /* journal_copy_to(); NULL: records go to the journal */
	uint64_t    n_copies;
	uint64_t    dated_unit;  /* the last one that has a CLOCK for its times */
	bool        has_stopped; /* nothing more is written */
	bool        has_refused; /* in this turn */
	TurnTask    forget_refusal;
} mine;

/* ---- writing ---- */

static void
append(TurnTask *task)
{
	(void) task;
	journal_complete_unit();
	commit_append_with(&mine.unit, haste_end_unit(++mine.n));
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

/* Where the next record goes; NULL: nowhere. */
static inline Buf *
open_unit(void)
{
	if (mine.copy != NULL || !journal_open_)
		return mine.copy;
	if (buf_size(&mine.unit) == 0) {
		buf_append_u8(&mine.unit, RECORD_VERSION);
		mine.append.run = append;
		worker_at_turn_end(worker_here(), TURN_LOG, &mine.append);
	}
	haste_add_record();
	return &mine.unit;
}

static void
write_record(const Record *record)
{
	size_t before = buf_size(&mine.unit);
	Buf   *unit = open_unit();

	if (unit != NULL)
		record_add_to_unit(unit, record);
	mine.bytes += buf_size(&mine.unit) - before;
}

void
journal_write_step(const StepRecord *step)
{
	size_t before = buf_size(&mine.unit);
	Buf   *unit = open_unit();

	if (unit != NULL)
		record_encode_step(unit, step);
	mine.bytes += buf_size(&mine.unit) - before;
}

/* A full journal needs its room for acknowledgements. */
static void
write_clock(const Record *clock, bool is_routine)
{
	if (!is_routine || !journal_is_full())
		write_record(clock);
}

/* See times.c. What is copied for another node may be cut into parts. */
static void
write_with_time(const Record *record)
{
	Record clock = timekeeper_read(), dated = *record;

	dated.time_ms += clock.skew_ms;
	dated.skew_ms = clock.skew_ms;
	write_record(&dated);
	if (mine.copy != NULL) {
		write_record(&clock);
	} else if (journal_open_ && mine.dated_unit != journal_unit()) {
		mine.dated_unit = journal_unit();
		write_record(&clock);
		timekeeper_start(write_clock);
	}
}

void
journal_write(const Record *record)
{
	if (record->time_ms != 0 && (record->type == RECORD_MESSAGE ||
	                             record->type == RECORD_SESSION || record->type == RECORD_SEGMENT))
		write_with_time(record);
	else
		write_record(record);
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

static inline bool
is_safe(uint64_t unit, Haste haste)
{
	if (journal_is_stalled())
		return unit <= (stall_here_ == STALL_DRAFT ? 0 : mine.n_safe);
	if (unit <= mine.n_safe || !journal.answers_wait)
		return true;
	if (!mine.has_stopped)
		haste_add_answer(unit, haste);
	return false;
}

bool
journal_is_safe(uint64_t unit)
{
	return is_safe(unit, HASTE_NOW);
}

bool
journal_is_safe_in_group(uint64_t unit)
{
	return is_safe(unit, HASTE_GROUP);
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
	if (mark == NEVER_SAFE || !journal_is_safe(mark))
		return false;
	journal_note_promise(mark);
	return true;
}

static void
on_safe(uint64_t n)
{
	mine.n_safe = MAX(mine.n_safe, n);
	journal_wake_waits();
}

/* ---- rounds ---- */

static void
append_now(void)
{
	worker_cancel(worker_here(), &mine.append);
	journal_hurry();
	append(&mine.append);
}

/* A unit of one record and its CLOCK, if that is not NULL. Others can see it at once. */
static void
write_alone(const Record *record, const Record *clock)
{
	worker_settle(worker_here()); /* the unit before it ends earlier than the turn */
	if (buf_size(&mine.unit) > 0)
		append(&mine.append);
	journal_write(record);
	if (clock != NULL)
		journal_write(clock);
	append_now();
}

static void
on_round_due(void *unused)
{
	(void) unused;
	journal.round_is_due = true;
	if (!journal_open_ || journal.begin_round == NULL)
		return;
	journal.round_is_due = false;

	Record clock = timekeeper_read();

	write_alone(&(Record){.type = RECORD_ROUND, .message = clock_stamp_new()}, &clock);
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
		write_alone(&(Record){.type = RECORD_ROUND_END}, NULL);
}

/*
 * A store needs more room for a unit that is large for its files. What only shares a unit with others
 * must not count so, or a round would fill the journal that it is to relieve.
 */
#define COPIED_UNIT_BYTES 4096

void
journal_count_copied(uint64_t before)
{
	atomic_fetch_add_explicit(&journal.n_copied, mine.bytes - before, memory_order_relaxed);
	if (buf_size(&mine.unit) >= COPIED_UNIT_BYTES)
		append_now();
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

/* The round of a start has stalled or ended. If it is both, one more commit has to make it count. */
static void
on_settled(void *unused)
{
	void (*go_on)(void) = journal.go_on;
	Record clock = timekeeper_read();

	(void) unused;
	journal.go_on = NULL;
	if (go_on != NULL)
		go_on();
	else
		journal_write(&clock);
}

static void
note_commit(bool has_written)
{
	if (!journal.is_settling) {
		if (has_written || stall_get() == STALL_NONE)
			stall_set(has_written ? STALL_NONE : STALL_NO_SPACE);
	} else if (!has_written && stall_get() == STALL_NONE) {
		stall_set(STALL_DRAFT);
		vmq_invoke(0, on_settled, NULL, NULL);
	}
}

static bool
commit(void *unused, const VmqBytes *units, size_t *n)
{
	(void) unused;
	if (!journal.ops->commit(journal.store, units, n))
		return false;
	note_commit(*n > 0);
	for (size_t i = 0; i < *n; i++)
		if (vmq_journal_ends_round(units[i])) {
			if (journal.ops->round_end != NULL)
				journal.ops->round_end(journal.store);
			journal.is_in_round = false;
		}
	return true;
}

/* While the journal is full, clients may write nothing that would cause a commit. */
#define CHECK_FULL_MS 1000

static bool
round_is_due(const VmqJournalOps *ops)
{
	return follow_takes_round(ops->round_is_due != NULL) ||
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
	return vmq_journal_is_full() || journal_is_stalled() || mine.has_refused;
}

static void
forget_refusal(TurnTask *task)
{
	(void) task;
	mine.has_refused = false;
}

void
journal_note_refusal(void)
{
	mine.has_refused = true;
	mine.forget_refusal.run = forget_refusal;
	worker_at_turn_end(worker_here(), TURN_LOG, &mine.forget_refusal);
}

void
journal_count_deferred(void)
{
	vmq_counter_add(journal.deferred, 1);
}

static struct {
	_Atomic uint64_t bytes;
	void (*_Atomic give_way)(void);
} spare;

static bool
fits(uint64_t n_bytes, bool can_wait)
{
	uint64_t needed = commit_unsafe_bytes() + buf_size(&mine.unit) + n_bytes;

	return capacity_has_room(journal.store, needed, can_wait);
}

void
journal_want_spare(int64_t change, void (*give_way)(void))
{
	spare.give_way = give_way;
	spare.bytes += (uint64_t) change;
}

bool
journal_is_crowded(uint64_t more_spare)
{
	return journal_is_open() && stall_get() == STALL_NONE &&
	       !fits(spare.bytes + more_spare, true);
}

bool
journal_has_room(uint64_t n_bytes, bool can_wait)
{
	if (spare.bytes != 0 && journal_is_crowded(0))
		spare.give_way();
	return fits(n_bytes, can_wait);
}

bool
vmq_journal_replay(VmqHost *host, VmqBytes unit)
{
	(void) host;
	if (journal.image == NULL)
		journal.image = image_new_for_start();
	follow_replay(unit);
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
	journal.has_lost = true;
	return journal.image != NULL && image_start_again(&journal.image);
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
	journal_complete_unit();
	journal_open_ = is_open != NULL;
	mine.has_stopped = !journal_open_;
	if (mine.has_stopped)
		stall_stop_worker();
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
	write_alone(&journal.start, &journal.clock);
}

/* Whoever reads START and this CLOCK later moves the times of the image by as much. */
static void
take_over_image(void)
{
	const Record *clock = &journal.clock;

	image_finish(journal.image);
	image_set_clock(journal.image, (int64_t) (clock->time_ms - clock->skew_ms),
	                (int64_t) clock->skew_ms);
	clock_stamp_continue(journal.image->newest);
	steady_continue(journal.image->newest, (int64_t) journal.image->clock.set_ms);
	journal.set_ms = journal.image->clock.set_ms;
}

static VmqJournalFound
judge(const Image *image)
{
	if (journal.has_lost || (image != NULL && !image->is_complete))
		return VMQ_JOURNAL_DAMAGED;
	return image == NULL || image_is_empty(image) ? VMQ_JOURNAL_EMPTY : VMQ_JOURNAL_WHOLE;
}

bool
vmq_journal_open(VmqHost *host, const VmqJournalOps *ops, void *store, unsigned interval_ms)
{
	CommitOps commits = {.write = commit,
	                     .on_safe = on_safe,
	                     .maintain = maintain,
	                     .copy = follow_take,
	                     .thin_out = thin_out_units,
	                     .get_room = capacity_get_allocated,
	                     .get_promised = stall_get_promised,
	                     .interval_ms = interval_ms};

	(void) host;
	if (journal.ops != NULL)
		return false;
	journal.ops = ops;
	journal.store = store;
	journal.answers_wait = interval_ms == 0;
	journal.version = 0;
	journal.deferred = vmq_counter_register(
		"vibemq_journal_deferred_total",
		"Retained messages with QoS 0, and wills, that had to wait for room on the disk");
	journal.clock = timekeeper_read();
	journal.start = (Record){.type = RECORD_START, .time_ms = journal.clock.time_ms};
	journal.is_settling = ops->starts_with_round != NULL && ops->starts_with_round(store);
	journal.is_in_round = journal.is_settling;
	if (journal.image != NULL) {
		if (journal.image->is_complete)
			journal.version = journal.image->last_round;
		take_over_image();
		if (!journal.is_settling)
			resume_round();
	} else {
		journal.start.flags = RECORD_FIRST;
	}
	journal.found = judge(journal.image);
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

bool
journal_syncs_late(void)
{
	return journal.ops != NULL && !journal.answers_wait;
}

void
journal_prepare(void (*go_on)(void))
{
	if (follow_exists() && journal.ops == NULL)
		vmq_journal_open(NULL, &nowhere, NULL, 0);
	if (follow_exists() && !journal.answers_wait) {
		follow_skip_disk();
		journal.answers_wait = true;
	}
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
	journal.is_replaced = true;
	image_free(journal.image);
	journal.image = copy_take_image(copy);
	journal.image->open_round = 0; /* what that round has written is not in this journal */
	journal.clock = timekeeper_read();
	take_over_image();
	if (journal.is_settling)
		return; /* the round that follows has everything */
	journal.start.flags = RECORD_COPY;
	journal.start.time_ms = journal.clock.time_ms;
	write_alone(&journal.start, &journal.clock);
	follow_need_round();
}

bool
vmq_journal_is_replaced(void)
{
	return journal.is_replaced;
}

VmqJournalFound
vmq_journal_get_found(VmqHost *host)
{
	(void) host;
	return journal.found;
}

VmqJournalCopy *
vmq_journal_take_copy(VmqHost *host)
{
	journal.is_taken = true;
	if (journal.image == NULL)
		return vmq_journal_copy_new_empty();
	return copy_set_extent(copy_new_for(g_steal_pointer(&journal.image)),
	                       vmq_journal_get_found_extent(host));
}

/* The first START makes a reader forget everything, and the second one says that nothing follows. */
void
vmq_journal_restore_empty(VmqHost *host)
{
	g_clear_pointer(&journal.image, image_free);
	journal.is_replaced = true;
	journal.is_taken = false;
	if (!journal.is_settling) { /* else the round that follows replaces everything */
		Record clock = timekeeper_read();
		Record start = {
			.type = RECORD_START, .time_ms = clock.time_ms, .flags = RECORD_COPY};

		journal_write(&start);
		start.flags = RECORD_FIRST;
		journal_write(&start);
		journal_write(&clock);
		append_now();
	}
	vmq_journal_restore(host, NULL);
}

void
vmq_journal_restore(VmqHost *host, VmqJournalCopy *copy)
{
	void (*go_on)(void) = journal.go_on;

	(void) host;
	g_assert(copy != NULL || !journal.is_taken);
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
	if (journal.image != NULL && journal.image->clock.has_times && journal_open_)
		timekeeper_start(write_clock);
	return g_steal_pointer(&journal.image);
}

void
journal_follow_clock(void)
{
	Record clock = timekeeper_read();

	if (!journal_open_ || clock.stamp == journal.set_ms)
		return;
	journal.set_ms = clock.stamp;
	write_record(&clock);
}

void
journal_stop(void)
{
	journal_follow_clock();
	timekeeper_stop();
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
	stall_reset();
	timekeeper_reset();
	journal.ops = NULL;
	vmq_journal_set_more_room(NULL, NULL);
	journal.begin_round = NULL;
	journal.round_is_due = journal.is_in_round = journal.is_resumed = false;
	journal.is_settling = journal.has_lost = journal.is_taken = journal.is_replaced = false;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* follow.c - passes the units of the journal on to a plugin that has a follower */
#include "journal/follow.h"

#include "base/clock.h"
#include "journal/copy.h"
#include "run/commit.h"
#include "run/delay_budget.h"

#include <stdatomic.h>

#include <internal/damage.h>
#include <internal/replicas.h>

/* A round waits while the follower lacks so much. */
#define SLOW_BYTES (8 * 1024 * 1024)

/* What a round has written should reach the follower within a quarter of a second. */
#define FIRST_BUDGET ((DelayBudget){.least_ms = 250, .n_bases = 2, DELAY_BUDGET_FIRST_BYTES})

/*
 * A follower keeps the units as they came, so it needs rounds, too: when it has got twice as much as
 * in the last one, and so many bytes more. Each call may cost it a block of its disk. The higher limit
 * is for a journal that has rounds of its own, which normally come first.
 */
#define BLOCK_BYTES      4096
#define ROUND_BYTES      (UINT64_C(8) * 1024 * 1024)
#define LATE_ROUND_BYTES (UINT64_C(64) * 1024 * 1024)

static struct {
	const VmqFollowerOps *ops; /* NULL: no plugin has a follower */
	void                 *data;
	_Atomic unsigned      reader; /* another number for each follow_begin(); 0: nobody reads */
	unsigned              n_readers;
	_Atomic bool          needs_round, is_waited_for;
	_Atomic bool          is_round_routine; /* the last round has begun only to free space */
	_Atomic uint64_t      end;  /* of what the plugin was given, or soon will be */
	_Atomic uint64_t      safe; /* of that, what the follower has */
	_Atomic uint64_t      pace; /* vmq_journal_follow_pace() */
	_Atomic uint64_t      slowest; /* vmq_journal_follow_slowest(); 0: `pace` counts */
	DelayBudget           delays;  /* of `slowest`, since the last round began */
	_Atomic uint64_t      budget;  /* their result; 0: no round has begun */
	uint64_t              since_round, in_round; /* bytes; on the thread of the commits */
	VmqJournalExtent      found;
	VmqWatermarks         found_marks;
	bool                  disk_lags;
} follow;

static struct {
	const VmqReplicasOps *ops;
	void                 *data;
} offer;

/* Some units, on their way to control. */
typedef struct {
	GByteArray *units;
	uint64_t    end;
	unsigned    reader;
} Batch;

static void
batch_free(void *data)
{
	Batch *batch = data;

	g_byte_array_unref(batch->units);
	g_free(batch);
}

static void
on_batch(void *data)
{
	Batch *batch = data;

	if (batch->reader == follow.reader)
		follow.ops->take(follow.data, (VmqBytes){batch->units->data, batch->units->len},
		                 batch->end);
	batch_free(batch);
}

static void
count_for_round(VmqBytes unit)
{
	if (vmq_journal_begins_round(unit))
		follow.since_round = 0;
	follow.since_round += unit.size;
	if (vmq_journal_ends_round(unit))
		follow.in_round = follow.since_round;
}

void
follow_take(const VmqBytes *units, size_t n, uint64_t end)
{
	unsigned reader = follow.reader;

	follow.end = end;
	if (reader == 0)
		return;

	Batch *batch = g_new(Batch, 1);

	*batch = (Batch){g_byte_array_new(), end, reader};
	follow.since_round += BLOCK_BYTES;
	for (size_t i = 0; i < n; i++) {
		copy_pack_unit(batch->units, units[i]);
		count_for_round(units[i]);
	}
	vmq_invoke(0, on_batch, batch, batch_free);
}

void
follow_need_round(void)
{
	follow.needs_round = true;
	commit_wake();
}

bool
follow_is_safe(void)
{
	return follow.is_waited_for;
}

bool
follow_takes_round(bool has_own_rounds)
{
	uint64_t most = 2 * follow.in_round + (has_own_rounds ? LATE_ROUND_BYTES : ROUND_BYTES);
	bool     is_needed = atomic_exchange(&follow.needs_round, false);

	follow.is_round_routine = !is_needed;
	return is_needed || (follow.reader != 0 && follow.since_round >= most);
}

bool
follow_is_round_routine(void)
{
	return follow.is_round_routine && !follow.needs_round;
}

void
follow_reset_budget(void)
{
	follow.delays = FIRST_BUDGET;
	follow.delays.done = follow.slowest;
	follow.budget = delay_budget_get(&follow.delays);
}

uint64_t
follow_get_budget(void)
{
	return follow.reader != 0 && follow.slowest != 0 ? MIN(follow.budget, SLOW_BYTES) : 0;
}

bool
follow_has_reached(uint64_t position)
{
	uint64_t slowest = follow.slowest;

	return follow.reader == 0 || slowest == 0 || MAX(slowest, follow.safe) >= position;
}

bool
follow_is_slow(void)
{
	uint64_t end = follow.end, slowest = follow.slowest;
	uint64_t reached = slowest != 0 ? slowest : MAX(follow.safe, follow.pace);

	return follow.reader != 0 && end > reached && end - reached > SLOW_BYTES;
}

bool
follow_exists(void)
{
	return follow.ops != NULL;
}

void
follow_replay(VmqBytes unit)
{
	vmq_journal_measure(&follow.found, &follow.found_marks, unit);
}

void
follow_skip_disk(void)
{
	follow.disk_lags = true;
	commit_skip_disk();
}

void
follow_fetch(uint64_t version)
{
	follow.ops->fetch(follow.data, version);
}

void
follow_stop(void)
{
	follow.ops = NULL;
	follow.reader = 0;
	follow.needs_round = follow.is_waited_for = follow.is_round_routine = false;
	follow.end = follow.safe = follow.pace = follow.slowest = follow.budget = 0;
	follow.since_round = follow.in_round = 0;
	follow.found = (VmqJournalExtent){0};
	follow.found_marks = (VmqWatermarks){0};
	follow.disk_lags = false;
}

/* ---- for the plugin ---- */

void
vmq_journal_follow(VmqHost *host, const VmqFollowerOps *ops, void *data)
{
	(void) host;
	follow.ops = ops;
	follow.data = data;
}

VmqJournalExtent
vmq_journal_get_found_extent(VmqHost *host)
{
	(void) host;
	return follow.found;
}

VmqJournalExtent
vmq_journal_get_found_acknowledged(void)
{
	return follow.found_marks.acknowledged;
}

void
vmq_journal_write_watermarks(void)
{
	commit_set_watermark(RECORD_VERSION);
}

bool
vmq_journal_disk_lags(VmqHost *host)
{
	(void) host;
	return follow.disk_lags;
}

uint64_t
vmq_journal_flush(VmqHost *host)
{
	(void) host;
	return commit_flush();
}

bool
vmq_journal_is_on_disk(VmqHost *host, uint64_t position)
{
	(void) host;
	return commit_is_on_disk(position);
}

uint64_t
vmq_journal_follow_begin(VmqHost *host)
{
	uint64_t position = follow.end;

	(void) host;
	follow.safe = position;
	follow.reader = ++follow.n_readers;
	follow_need_round();
	return position;
}

void
vmq_journal_follow_round(VmqHost *host)
{
	(void) host;
	follow_need_round();
}

void
vmq_journal_follow_pace(VmqHost *host, uint64_t position)
{
	(void) host;
	follow.pace = position;
	follow.slowest = 0;
}

void
vmq_journal_follow_slowest(uint64_t position)
{
	uint64_t end = follow.end;
	int64_t  now_ms = clock_monotonic_ms();

	follow.slowest = MAX(position, 1);
	if (follow.budget == 0)
		return;
	delay_budget_note(&follow.delays, position, end - MIN(end, position), now_ms);
	if (end > position)
		delay_budget_begin(&follow.delays, end, now_ms);
	follow.budget = delay_budget_get(&follow.delays);
}

void
vmq_journal_follow_safe(VmqHost *host, uint64_t end, VmqFollowMode mode)
{
	(void) host;
	follow.safe = end;
	follow.is_waited_for = mode != VMQ_FOLLOW_ALONE;
	commit_set_copied(mode == VMQ_FOLLOW_SAFE   ? end
	                  : mode == VMQ_FOLLOW_HOLD ? 0
	                                            : COMMIT_NO_COPY);
}

void
vmq_journal_follow_end(VmqHost *host, VmqFollowMode mode)
{
	follow.reader = 0;
	vmq_journal_follow_safe(host, 0, mode);
}

/* ---- where the follower keeps the journals of others ---- */

void
vmq_replicas_offer(VmqHost *host, const VmqReplicasOps *ops, void *data)
{
	(void) host;
	offer.ops = ops;
	offer.data = data;
}

const VmqReplicasOps *
vmq_replicas_find(VmqHost *host, void **data)
{
	(void) host;
	*data = offer.data;
	return offer.ops;
}

static struct {
	VmqReplicaDamageFunc func;
	void                *data;
} damage_watcher;

void
vmq_replicas_watch_damage(VmqReplicaDamageFunc func, void *data)
{
	damage_watcher.func = func;
	damage_watcher.data = data;
}

void
vmq_replicas_note_damage(uint64_t journal)
{
	if (damage_watcher.func != NULL)
		damage_watcher.func(journal, damage_watcher.data);
}

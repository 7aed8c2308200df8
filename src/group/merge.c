/* SPDX-License-Identifier: Apache-2.0 */
/* merge.c - decides how long the members of a keyed group wait for the older jobs of other nodes */
#include "group/merge.h"

void
merge_clear(Merge *self)
{
	while (self->n_others > 0)
		g_free(self->others[--self->n_others].name);
	g_clear_pointer(&self->others, g_free);
}

/* ---- waiting ---- */

/* Returns the time at which the source will be overdue, or `due_ms` if that is earlier. */
static int64_t
charge(Merge *self, MergeSource *source, int64_t now_ms, int64_t due_ms)
{
	if (source->state == SOURCE_OVERDUE)
		return due_ms;
	if (self->overdue_ms > source->progress_ms) /* one cause may have stopped both */
		source->charged_ms = MAX(source->charged_ms, MERGE_PATIENCE_MS - MERGE_STEP_MS);
	source->charged_ms += now_ms - self->charged_until_ms;
	if (source->charged_ms < MERGE_PATIENCE_MS)
		return MIN(due_ms, now_ms + MERGE_PATIENCE_MS - source->charged_ms);
	*source = (MergeSource){source->heard, source->name, SOURCE_OVERDUE};
	self->overdue_ms = now_ms;
	self->on_overdue(self, source);
	return due_ms;
}

static bool
is_limit_blocked(const Merge *self, const MergeSource *source)
{
	return source->state == SOURCE_AWAITED && source->heard.is_blocked &&
	       source->heard.bound == self->limit;
}

/* Adds up the waits for slow members. Returns the time at which the order will be given up, or INT64_MAX. */
static int64_t
charge_slow_members(Merge *self, int64_t now_ms)
{
	const int64_t most = (int64_t) MERGE_SLOW_MS * MERGE_MEMORY;
	int64_t       passed_ms = now_ms - self->charged_until_ms;
	MergeSource  *blocked = NULL;

	FOR_EACH_SOURCE (self)
		if (self->delay == MERGE_DELAY_BY_BOUND && is_limit_blocked(self, source))
			blocked = source;
	if (blocked == NULL && (self->delay != MERGE_DELAY_BY_FLOOD || self->is_flooded)) {
		self->slow_wait = MAX(self->slow_wait - passed_ms, 0);
		return INT64_MAX;
	}
	self->slow_wait = MIN(self->slow_wait + passed_ms * MERGE_MEMORY, most);
	if (self->slow_wait < most)
		return now_ms + (most - self->slow_wait + MERGE_MEMORY - 1) / MERGE_MEMORY;
	if (blocked != NULL)
		*blocked = (MergeSource){blocked->heard, blocked->name, SOURCE_OVERDUE};
	else
		self->is_flooded = true;
	self->delay = MERGE_NO_DELAY;
	self->on_overdue(self,
	                 blocked != NULL ? blocked : &(MergeSource){.heard.is_blocked = true});
	return now_ms;
}

/* Charges all sources that members wait for. Returns when the first of them will be overdue. */
static int64_t
charge_until(Merge *self, int64_t now_ms)
{
	g_assert(now_ms >= self->charged_until_ms);

	int64_t due_ms = charge_slow_members(self, now_ms);

	if (self->wait == MERGE_AWAITS_QUEUE)
		due_ms = charge(self, &self->own, now_ms, due_ms);
	FOR_EACH_SOURCE (self)
		if (self->wait == MERGE_AWAITS_BOUND && source->heard.bound == self->limit)
			due_ms = charge(self, source, now_ms, due_ms);
	self->charged_until_ms = now_ms;
	return due_ms;
}

void
merge_hear(Merge *self, const char *name, VmqNodeBound heard, int64_t now_ms)
{
	unsigned i = 0;

	charge_until(self, now_ms);
	while (i < self->n_others && !vmq_addr_equal(self->others[i].heard.sink, heard.sink))
		i++;
	if (i == self->n_others) {
		self->others = g_renew(MergeSource, self->others, i + 1);
		self->others[self->n_others++] = (MergeSource){.name = g_strdup(name)};
	}

	MergeSource *source = &self->others[i];

	source->heard = heard;
	source->progress_ms = now_ms;
	if (heard.bound == VMQ_JOBS_NONE) {
		g_free(source->name);
		*source = self->others[--self->n_others];
	} else if (heard.bound >= VMQ_JOBS_OLDEST) {
		int64_t refund_ms = MIN(MIN(source->charged_ms, self->earned_ms), MERGE_STEP_MS);

		source->charged_ms -= refund_ms;
		self->earned_ms -= refund_ms;
		if (heard.bound >= self->newest && !heard.is_blocked)
			source->state = SOURCE_AWAITED;
	}
}

/* ---- a pass ---- */

void
merge_begin_pass(Merge *self, int64_t now_ms)
{
	charge_until(self, now_ms);
	self->limit = VMQ_JOBS_NONE;
	FOR_EACH_SOURCE (self)
		if (source->state == SOURCE_AWAITED)
			self->limit = MIN(self->limit, source->heard.bound);
}

void
merge_note_given(Merge *self, VmqStamp stamp, bool is_here)
{
	self->own = (MergeSource){.state = SOURCE_AWAITED, .progress_ms = self->charged_until_ms};
	self->newest = MAX(self->newest, is_here ? stamp : 0);
	if (is_here && stamp <= self->limit) /* else it has gone ahead, as it was about to expire */
		self->earned_ms = MIN(self->earned_ms + MERGE_STEP_MS, MERGE_PATIENCE_MS);
}

void
merge_note_delay(Merge *self, MergeDelay delay, bool is_blocked)
{
	self->delay = delay;
	if (!is_blocked && (self->limit >= self->newest || self->limit < VMQ_JOBS_OLDEST))
		self->is_flooded = false;
}

int64_t
merge_end_pass(Merge *self, MergeWait wait, bool has_held)
{
	self->earned_ms = MAX(self->earned_ms, has_held ? 0 : MERGE_STEP_MS);
	self->wait = wait;
	return charge_until(self, self->charged_until_ms);
}

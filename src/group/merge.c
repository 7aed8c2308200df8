/* SPDX-License-Identifier: Apache-2.0 */
/* merge.c - decides how long the members of a keyed group wait for the older jobs of other nodes */
#include "group/merge.h"

typedef enum { SOURCE_AWAITED, SOURCE_OVERDUE } SourceState;

/* A node that has jobs of the group. */
typedef struct {
	VmqHeardBound heard;
	char         *name;
	SourceState   state;
	int64_t       charged_ms;
} Source;

struct Merge {
	void (*on_overdue)(const char *name, void *data);
	void *data;

	Source   *others, own;
	unsigned  n_others;
	VmqStamp  limit;  /* as of the last pass */
	VmqStamp  newest; /* of the jobs that members here have got */
	MergeWait wait;
	int64_t   charged_until_ms;
};

#define FOR_EACH_SOURCE(self_)                                                               \
	for (Source *source = (self_)->others; source - (self_)->others < (self_)->n_others; \
	     source++)

Merge *
merge_new(void (*on_overdue)(const char *name, void *data), void *data)
{
	return g_memdup2(&(Merge){on_overdue, data, .limit = VMQ_JOBS_NONE}, sizeof(Merge));
}

void
merge_free(Merge *self)
{
	FOR_EACH_SOURCE (self)
		g_free(source->name);
	g_free(self->others);
	g_free(self);
}

/* ---- waiting ---- */

/* Returns the time that the source has left, or INT64_MAX if it is overdue. */
static int64_t
charge(const Merge *self, Source *source, int64_t waited_ms)
{
	if (source->state == SOURCE_OVERDUE)
		return INT64_MAX;
	source->charged_ms += waited_ms;
	if (source->charged_ms < MERGE_PATIENCE_MS)
		return MERGE_PATIENCE_MS - source->charged_ms;
	*source = (Source){source->heard, source->name, SOURCE_OVERDUE};
	self->on_overdue(source->name, self->data);
	return INT64_MAX;
}

/* Charges all sources that members wait for. Returns when the first of them will be overdue. */
static int64_t
charge_until(Merge *self, int64_t now_ms)
{
	int64_t waited_ms = now_ms - self->charged_until_ms, left_ms = INT64_MAX;

	g_assert(waited_ms >= 0);
	self->charged_until_ms = now_ms;
	if (self->wait == MERGE_AWAITS_QUEUE)
		left_ms = charge(self, &self->own, waited_ms);
	FOR_EACH_SOURCE (self) {
		if (self->wait == MERGE_AWAITS_BOUND && source->heard.bound == self->limit) {
			int64_t its_ms = charge(self, source, waited_ms);

			left_ms = MIN(left_ms, its_ms);
		}
	}
	return left_ms != INT64_MAX ? now_ms + left_ms : INT64_MAX;
}

static Source *
find_or_add(Merge *self, const void *node, const char *name)
{
	FOR_EACH_SOURCE (self)
		if (source->heard.node == node)
			return source;
	self->others = g_renew(Source, self->others, self->n_others + 1);
	self->others[self->n_others] = (Source){.name = g_strdup(name)};
	return &self->others[self->n_others++];
}

void
merge_hear(Merge *self, const char *name, VmqHeardBound heard, int64_t now_ms)
{
	charge_until(self, now_ms);

	Source *source = find_or_add(self, heard.node, name);

	source->heard = heard;
	if (heard.bound == VMQ_JOBS_NONE) {
		g_free(source->name);
		*source = self->others[--self->n_others];
	} else if (heard.bound >= VMQ_JOBS_OLDEST) {
		source->charged_ms = MAX(source->charged_ms - MERGE_STEP_MS, 0);
		if (heard.bound >= self->newest)
			source->state = SOURCE_AWAITED;
	}
}

/* ---- a pass ---- */

VmqStamp
merge_begin_pass(Merge *self, int64_t now_ms)
{
	charge_until(self, now_ms);
	self->limit = VMQ_JOBS_NONE;
	FOR_EACH_SOURCE (self)
		if (source->state == SOURCE_AWAITED)
			self->limit = MIN(self->limit, source->heard.bound);
	return self->limit;
}

void
merge_note_given(Merge *self, VmqStamp stamp, bool is_here)
{
	self->own = (Source){.state = SOURCE_AWAITED};
	if (is_here)
		self->newest = MAX(self->newest, stamp);
}

int64_t
merge_end_pass(Merge *self, MergeWait wait)
{
	self->wait = wait;
	return charge_until(self, self->charged_until_ms);
}

/* ---- questions ---- */

bool
merge_has_bounds(const Merge *self)
{
	return self->n_others > 0;
}

bool
merge_is_crowded(const Merge *self)
{
	return self->limit == VMQ_JOBS_CROWDED;
}

bool
merge_is_stuck(const Merge *self)
{
	return self->own.state == SOURCE_OVERDUE;
}

/*
 * Jobs that an idle member has skipped do not count, or a hung member would use up the credit of its colleagues.
 * For the same reason, memory does not limit an overdue node. Jobs beyond the limit always count, since any member
 * may get them later.
 */
void
merge_list_credits(const Merge *self, const MergeQueue *queue, GArray *credits)
{
	uint32_t n_skipped =
		queue->n_skipped > 0 ? queue->count_older(self->limit, queue->data) : 0;

	n_skipped = MIN(n_skipped, queue->n_skipped);
	FOR_EACH_SOURCE (self) {
		VmqHeardBound credit = source->heard;
		uint32_t      n = queue->count_older(credit.bound, queue->data);
		uint32_t      n_exempt = MIN(n, n_skipped);

		credit.n_older = n - n_exempt;
		credit.n_most = source->state == SOURCE_OVERDUE
		                        ? UINT32_MAX
		                        : queue->n_most - MIN(queue->n_most, n_exempt);
		if (credit.bound >= VMQ_JOBS_OLDEST)
			g_array_append_val(credits, credit);
	}
}

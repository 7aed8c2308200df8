/* SPDX-License-Identifier: Apache-2.0 */
/* ordering.c - the part of a keyed group's queue in the order of the whole cluster */
#include "group/ordering.h"

#include "base/container.h"
#include "core/core.h"
#include "core/deliver.h"
#include "queue/cache.h"
#include "queue/sorted.h"
#include "run/worker.h"

#include <vibemq/log.h>

/* After an attempt to sort, the next one waits a millisecond for so many jobs. That bounds their share of the time. */
#define JOBS_PER_PAUSE_MS 16

/* A queue may have this much in memory beyond limits.queue_memory, for what nodes send before they know their credit. */
#define SPARE_BYTES (UINT64_C(8) << 20)

#define LOG_INTERVAL_MS 10000

struct Ordering {
	Queue           *queue;
	MemberSelection *selection;
	uint32_t         group;
	const char      *filter;
	Merge           *merge;
	Timer            due;

	int64_t  sort_ms; /* No attempt to sort is made before this time; 0: none was made yet. */
	uint64_t crowded_above; /* The queue is crowded while it is longer than this. */
	bool     has_inserted;  /* since the last pass */
	bool     has_given;     /* in this pass */
	bool     has_reported;  /* The plugin has bounds or credits of this queue. */
	bool takes_part; /* In this pass, the queue tells bounds and waits for those of others. */
};

/* ---- reports for the plugin, on the control thread ---- */

static struct {
	void (*func)(VmqGroupBounds *bounds, void *data);
	void *data;
} watcher;

void
vmq_group_watch_bounds(void (*func)(VmqGroupBounds *bounds, void *data), void *data)
{
	watcher.func = func;
	watcher.data = data;
}

void
vmq_group_bounds_free(void *bounds)
{
	VmqGroupBounds *self = bounds;

	g_free(self->group);
	g_array_unref(self->told);
	g_array_unref(self->heard);
	g_free(self);
}

static void
on_report(void *bounds)
{
	if (watcher.func != NULL)
		watcher.func(bounds, watcher.data);
	else
		vmq_group_bounds_free(bounds);
}

/* ---- making reports ---- */

static uint32_t
count_older(VmqStamp stamp, void *queue)
{
	return queue_count_older(queue, stamp);
}

/* Jobs that are sorted in before segments cannot go to disk, so each node may send only so many. */
static uint32_t
count_affordable(const Queue *queue)
{
	QueueSize size = queue_size_in_memory(queue);

	if (!queue_has_segments(queue))
		return UINT32_MAX;
	return (uint32_t) (cache_get_threshold() / 2 * size.n / MAX(size.bytes, 1)) + 1;
}

static void
list_bounds(const Ordering *self, GArray *told)
{
	g_autoptr(GArray) nodes = dispatch_list_nodes(core.router, self->group);

	for (guint i = 0; i < nodes->len; i++) {
		KeyOwner owner = {KEY_OWNER_NODE, g_array_index(nodes, VmqAddr, i)};
		uint64_t place = selection_find_oldest(self->selection, owner);
		VmqStamp stamp = place < queue_size(self->queue).n
		                         ? queue_get_lowest_stamp(self->queue, place)
		                         : VMQ_JOBS_NONE;

		/* Each job that leaves brings the pass nearer to those that it has not reached. */
		VmqToldBound bound = {owner.addr, MAX(stamp, VMQ_JOBS_OLDEST),
		                      self->has_given &&
		                              place == selection_count_seen(self->selection)};

		g_array_append_val(told, bound);
	}
}

/*
 * `queue` is NULL if other nodes get their usual credit. A queue that is moving reports nothing: its last bounds
 * have to hold until its next node has told its own.
 */
static void
report(Ordering *self, VmqStamp for_others, const MergeQueue *queue)
{
	bool has_news =
		for_others != VMQ_JOBS_NONE || (queue != NULL && merge_has_bounds(self->merge));

	if ((!has_news && !self->has_reported) ||
	    dispatch_take_census(core.router, self->group).is_paused)
		return;

	VmqGroupBounds bounds = {g_strdup(self->filter),
	                         g_array_new(FALSE, FALSE, sizeof(VmqToldBound)), for_others,
	                         g_array_new(FALSE, FALSE, sizeof(VmqHeardBound))};

	if (for_others == VMQ_JOBS_UNASSIGNED)
		list_bounds(self, bounds.told);
	if (queue != NULL)
		merge_list_credits(self->merge, queue, bounds.heard);
	self->has_reported = has_news;
	deliver_invoke(0, on_report, g_memdup2(&bounds, sizeof(bounds)), vmq_group_bounds_free);
}

/* ---- waiving the order ---- */

static void
warn(const Ordering *self, const char *why)
{
	vmq_counter_add(core.counters.order_waived, 1);
	vmq_warn_limited(
		LOG_INTERVAL_MS, "session",
		"group=%s may get jobs out of order if their publishers have changed nodes, "
		"because %s",
		self->filter, why);
}

void
ordering_waive(Ordering *self, const char *why)
{
	warn(self, why);
	queue_stop_sorting(self->queue);
}

static void
on_overdue(const char *name, void *self)
{
	g_autofree char *why = g_strdup_printf("the jobs at %s do not move on. Look for a failed "
	                                       "node or disk, or a member that hangs",
	                                       name != NULL ? name : core.node_id);

	warn(self, why);
}

void
ordering_note_crowding(Ordering *self)
{
	if (self->crowded_above != UINT64_MAX)
		return;
	self->crowded_above = queue_size(self->queue).n / 4 * 3;
	ordering_waive(self, "its queue is more than half full. Add members, or raise its quota");
}

void
ordering_note_insertion(Ordering *self)
{
	self->has_inserted = true;
}

/* Only jobs before segments, or before those that were read from one, have to stay in memory. */
static bool
lacks_memory(const Ordering *self)
{
	return self->has_inserted && queue_is_sorted(self->queue) &&
	       (queue_has_segments(self->queue) || queue_peek(self->queue, 0)->is_ahead) &&
	       (memory_is_pressed() ||
	        queue_size_in_memory(self->queue).bytes > 4 * cache_get_threshold() + SPARE_BYTES);
}

/* ---- a pass ---- */

/* Returns whether the queue takes part in the order. Segments count as sorted only if they come from the journal. */
static bool
update_sorting(Ordering *self, bool has_members_here)
{
	uint64_t n = queue_size(self->queue).n;

	if (n <= self->crowded_above)
		self->crowded_above = UINT64_MAX;
	if (n > self->crowded_above || (n > 0 && merge_is_stuck(self->merge)) ||
	    (has_members_here && merge_is_crowded(self->merge))) {
		queue_stop_sorting(self->queue);
		return false;
	}
	if (lacks_memory(self)) {
		ordering_waive(self, "sorting them needs more than limits.queue_memory");
		self->sort_ms = vmq_now_ms() + MERGE_PATIENCE_MS;
	} else if (n > 0 && !queue_is_sorted(self->queue) && vmq_now_ms() >= self->sort_ms &&
	           (!queue_has_segments(self->queue) || self->sort_ms == 0)) {
		self->sort_ms = vmq_now_ms() +
		                (int64_t) queue_size_in_memory(self->queue).n / JOBS_PER_PAUSE_MS;
		if (queue_sort(self->queue))
			selection_rewind(self->selection);
	}
	return n == 0 || queue_is_sorted(self->queue);
}

void
ordering_begin_pass(Ordering *self)
{
	GroupCensus census = dispatch_take_census(core.router, self->group);
	VmqStamp    limit = merge_begin_pass(self->merge, vmq_now_ms());

	self->takes_part = update_sorting(self, census.n_connected_here > 0);
	self->has_inserted = self->has_given = false;
	if (!self->takes_part)
		limit = VMQ_JOBS_NONE;
	dispatch_set_bounded(core.router, self->group, limit != VMQ_JOBS_NONE);
	selection_set_limit(self->selection,
	                    self->takes_part && census.settled_ms > vmq_now_ms() ? 0 : limit);
}

void
ordering_note_given(Ordering *self, const VmqMsg *job, bool is_here)
{
	self->has_given = true;
	merge_note_given(self->merge, msg_job_stamp(job), is_here);
}

void
ordering_end_pass(Ordering *self, bool has_run)
{
	GroupCensus census = dispatch_take_census(core.router, self->group);
	uint64_t    n = queue_size(self->queue).n, n_seen = selection_count_seen(self->selection);
	bool        is_settled = census.settled_ms <= vmq_now_ms();
	MergeQueue  queue = {count_older, self->queue, 0, count_affordable(self->queue)};
	MergeWait   wait = MERGE_AWAITS_NOTHING;
	VmqStamp    for_others = self->takes_part && n > 0 ? VMQ_JOBS_UNASSIGNED : VMQ_JOBS_NONE;

	if (self->takes_part && has_run && is_settled &&
	    dispatch_has_room(core.router, self->group, &(KeyOwner){KEY_OWNER_MEMBER})) {
		wait = n_seen < n && !selection_has_held(self->selection) ? MERGE_AWAITS_QUEUE
		                                                          : MERGE_AWAITS_BOUND;
		queue.n_skipped = (uint32_t) n_seen;
	}

	int64_t due_ms = merge_end_pass(self->merge, wait);

	if (!is_settled || due_ms != INT64_MAX)
		worker_set_timer(worker_here(), &self->due,
		                 is_settled ? due_ms : census.settled_ms);
	self->sort_ms = n == 0 ? 1 : MAX(self->sort_ms, 1);
	report(self, n > self->crowded_above ? VMQ_JOBS_CROWDED : for_others,
	       self->takes_part ? &queue : NULL);
}

/* ---- life ---- */

static void
on_due(Timer *timer)
{
	dispatch_wake_queue(core.router, container_of(timer, Ordering, due)->group);
}

Merge *
ordering_get_merge(const Ordering *self)
{
	return self->merge;
}

Ordering *
ordering_new(Queue *queue, MemberSelection *selection, uint32_t group, const char *filter)
{
	Ordering *self = g_new(Ordering, 1);

	*self = (Ordering){queue,
	                   selection,
	                   group,
	                   filter,
	                   merge_new(on_overdue, self),
	                   .due.func = on_due,
	                   .crowded_above = UINT64_MAX};
	return self;
}

void
ordering_free(Ordering *self)
{
	report(self, VMQ_JOBS_NONE, NULL);
	queue_stop_sorting(self->queue);
	dispatch_set_bounded(core.router, self->group, false);
	selection_set_limit(self->selection, VMQ_JOBS_NONE);
	worker_stop_timer(worker_here(), &self->due);
	merge_free(self->merge);
	g_free(self);
}

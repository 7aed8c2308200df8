/* SPDX-License-Identifier: Apache-2.0 */
/* ordering.c - the part of a keyed group's queue in the order of the whole cluster */
#include "group/ordering.h"

#include "base/container.h"
#include "core/common/core.h"
#include "core/deliver.h"
#include "queue/cache.h"
#include "queue/sorted.h"

#include <vibemq/log.h>

/* After an attempt to sort, the next one waits a millisecond for so many jobs. That bounds their share of the time. */
#define JOBS_PER_MS 16

/* A queue may have this much in memory beyond limits.queue_memory, for what nodes send before they know their credit. */
#define SPARE_BYTES (UINT64_C(8) << 20)

/* While jobs are held and a member has room, a pass looks so often whether that member has run out of work. */
#define HELD_POLL_MS 50

/* ---- reports for the plugin, on the control thread ---- */

static VmqBoundsFunc watcher;
static void         *watcher_data;

void
vmq_group_watch_bounds(VmqBoundsFunc func, void *data)
{
	watcher = func;
	watcher_data = data;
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
	if (watcher != NULL)
		watcher(bounds, watcher_data);
	else
		vmq_group_bounds_free(bounds);
}

/* ---- making reports ---- */

static void
list_bounds(const Ordering *self, bool has_given, GArray *told)
{
	const KeyIndex *keys = selection_get_keys(self->selection);

	/* While an idle member here waits for another node, the skipped jobs may be its own. */
	bool is_blocked =
		selection_is_blocked(self->selection) && self->merge.delay == MERGE_NO_DELAY;

	dispatch_list_nodes(core.router, self->group, told);
	for (guint i = 0; i < told->len; i++) {
		VmqNodeBound *node = &g_array_index(told, VmqNodeBound, i);
		uint64_t      place = key_index_find(keys, (KeyOwner){KEY_OWNER_NODE, node->sink});

		node->bound = MAX(queue_get_lowest_stamp(self->queue, place), VMQ_JOBS_OLDEST);

		/* Each job that leaves brings the pass nearer to those that it has not reached. */
		bool is_unreached = place == key_index_count(keys) && node->bound != VMQ_JOBS_NONE;

		node->is_repeated = is_unreached && has_given;
		node->is_blocked = is_unreached && is_blocked;
	}
}

/* The number of jobs that a node may have sorted in before segments. */
static uint32_t
count_most_sorted_in(const Queue *queue)
{
	QueueSize size = queue_size_in_memory(queue);

	return (uint32_t) (cache_get_threshold() / 2 * size.n / MAX(size.bytes, 1)) + 1;
}

/*
 * Only jobs that are older than a node's bound count against its credit, because the newer ones wait for that node.
 * Those that an idle member has skipped do not count either, or a hung member would use up the credit of the others.
 *
 * Jobs that are sorted in before segments cannot go to disk, so each node may send only `n_most` of them. That must not
 * keep an overdue node waiting for a hung member; lacks_memory() limits such a node.
 */
static void
list_credits(const Ordering *self, GArray *heard)
{
	uint32_t n_most = count_most_sorted_in(self->queue);
	uint32_t n_seen = (uint32_t) key_index_count(selection_get_keys(self->selection));
	uint32_t n_due = queue_count_older(self->queue, self->merge.limit);
	uint32_t n_skipped = self->merge.wait != MERGE_AWAITS_NOTHING ? MIN(n_seen, n_due) : 0;

	FOR_EACH_SOURCE (&self->merge) {
		VmqNodeBound node = {source->heard.sink,
		                     self->takes_part ? source->heard.bound : 0};
		uint32_t     n = queue_count_older(self->queue, node.bound);
		bool         is_limited =
			source->state == SOURCE_AWAITED && queue_has_segments(self->queue);

		node.n_older = minus_or_zero(n, n_skipped);
		node.n_most = is_limited ? minus_or_zero(n_most, n - node.n_older) : UINT32_MAX;
		g_array_append_val(heard, node);
	}
}

/* A queue that is moving reports nothing: its last bounds have to hold until its next node has told its own. */
static void
report(Ordering *self, VmqStamp for_others, bool has_given)
{
	bool had_reported = self->has_reported;

	self->has_reported = for_others != VMQ_JOBS_NONE || self->merge.n_others > 0;
	if ((!had_reported && !self->has_reported) ||
	    dispatch_take_census(core.router, self->group).is_paused)
		return;

	VmqGroupBounds bounds = {g_strdup(self->filter), for_others,
	                         g_array_new(FALSE, FALSE, sizeof(VmqNodeBound)),
	                         g_array_new(FALSE, FALSE, sizeof(VmqNodeBound))};

	if (for_others == VMQ_JOBS_UNASSIGNED)
		list_bounds(self, has_given, bounds.told);
	if (self->merge.n_others > 0)
		list_credits(self, bounds.heard);
	deliver_invoke(0, on_report, g_memdup2(&bounds, sizeof(bounds)), vmq_group_bounds_free);
}

/* ---- waiving the order ---- */

void
ordering_warn(const Ordering *self, const char *node, const char *why)
{
	vmq_counter_add(core.counters.order_waived, 1);
	vmq_warn_limited(10000, "session",
	                 "group=%s may get jobs out of order if their publishers have changed "
	                 "nodes: its queue at %s %s",
	                 self->filter, node != NULL ? node : core.node_id, why);
}

static void
on_overdue(const Merge *merge, const MergeSource *source)
{
	ordering_warn(
		container_of(merge, Ordering, merge), source->name,
		source->heard.is_blocked
			? "is blocked by the backlog of a hung or slow member, and other members "
			  "have waited for it. Make that member faster, or spread its jobs over "
			  "more keys"
			: "is too slow. Look for a hung or slow member, or a failed node or disk");
}

void
ordering_note_crowding(Ordering *self)
{
	self->crowded_from = queue_size(self->queue).n / 4 * 3 + 1;
	ordering_warn(self, NULL, "is more than half full. Add members, or raise its quota");
	queue_stop_sorting(self->queue);
}

/* Only jobs before segments, or before those that were read from one, have to stay in memory. */
static bool
lacks_memory(const Queue *queue)
{
	uint64_t most = 4 * cache_get_threshold() + SPARE_BYTES;

	return (queue_has_segments(queue) || queue_peek(queue, 0)->is_ahead) &&
	       (memory_is_pressed() || queue_size_in_memory(queue).bytes > most);
}

/* ---- a pass ---- */

/* Returns whether the queue takes part in the order. Segments count as sorted only if they come from the journal. */
static bool
update_sorting(Ordering *self, bool has_members_here)
{
	Queue   *queue = self->queue;
	uint64_t n = queue_size(queue).n;

	if (n < self->crowded_from)
		self->crowded_from = 0;
	if (self->crowded_from > 0 ||
	    (n > 0 && (self->merge.own.state == SOURCE_OVERDUE || self->merge.is_flooded)) ||
	    (has_members_here && self->merge.limit == VMQ_JOBS_CROWDED)) {
		queue_stop_sorting(queue);
		return false;
	}
	if (self->has_inserted && queue_is_sorted(queue) && lacks_memory(queue)) {
		ordering_warn(self, NULL, "lacks the memory to sort them (limits.queue_memory)");
		queue_stop_sorting(queue);
		self->sort_ms = vmq_now_ms() + MERGE_PATIENCE_MS;
	} else if (n > 0 && !queue_is_sorted(queue) && vmq_now_ms() >= self->sort_ms &&
	           (!queue_has_segments(queue) || self->sort_ms == 0)) {
		self->sort_ms =
			vmq_now_ms() + (int64_t) queue_size_in_memory(queue).n / JOBS_PER_MS;
		if (queue_sort(queue))
			selection_rewind(self->selection);
	}
	return n == 0 || queue_is_sorted(queue);
}

/*
 * Only keys change their owners. A single member needs no such wait: each node that has jobs has told so
 * already, with VMQ_JOBS_UNASSIGNED.
 */
static int64_t
get_settled_ms(const Ordering *self)
{
	return group_strategy_is_keyed(limits_get_group_strategy(core_limits(), self->filter))
	               ? dispatch_take_census(core.router, self->group).settled_ms
	               : 0;
}

bool
ordering_awaits_nodes(const Ordering *self)
{
	return self->merge.n_others > 0 || get_settled_ms(self) > vmq_now_ms();
}

void
ordering_begin_pass(Ordering *self)
{
	GroupCensus census = dispatch_take_census(core.router, self->group);

	merge_begin_pass(&self->merge, vmq_now_ms());
	self->takes_part = update_sorting(self, census.n_connected_here > 0);
	self->has_inserted = false;
	self->has_yielded |= self->takes_part && census.has_connected && self->merge.n_others > 0;
	self->has_yielded &= !queue_is_empty(self->queue);

	VmqStamp limit = get_settled_ms(self) > vmq_now_ms() ? 0 : self->merge.limit;

	limit = self->takes_part ? limit : VMQ_JOBS_NONE;
	dispatch_set_bounded(core.router, self->group, limit != VMQ_JOBS_NONE);
	selection_set_limit(self->selection, limit);
}

/*
 * Skipped jobs that are older than the limit wait for busy members. They flood the queue if they are the greater part of
 * what blocks it, or if they leave no memory for the next jobs of other nodes.
 */
static MergeDelay
find_delay(const Ordering *self, uint64_t n_seen)
{
	if (queue_is_empty(self->queue) || !selection_has_held_for_idle(self->selection))
		return MERGE_NO_DELAY;

	uint64_t n_due = MIN(queue_count_older(self->queue, self->merge.limit), n_seen);

	if ((selection_is_blocked(self->selection) && n_due > n_seen / 2) ||
	    (queue_has_segments(self->queue) && n_due >= count_most_sorted_in(self->queue)))
		return MERGE_DELAY_BY_FLOOD;
	return MERGE_DELAY_BY_BOUND;
}

void
ordering_end_pass(Ordering *self, bool has_run, bool has_given)
{
	int64_t   settled_ms = get_settled_ms(self);
	bool      is_settled = settled_ms <= vmq_now_ms();
	uint64_t  n = queue_size(self->queue).n;
	VmqStamp  for_others = self->takes_part && n > 0 ? VMQ_JOBS_UNASSIGNED : VMQ_JOBS_NONE;
	uint64_t  n_seen = key_index_count(selection_get_keys(self->selection));
	bool      has_held = selection_has_held(self->selection);
	MergeWait wait = MERGE_AWAITS_NOTHING;

	if (self->takes_part && has_run && is_settled &&
	    dispatch_has_room(core.router, self->group, &(KeyOwner){KEY_OWNER_MEMBER}))
		wait = has_held || n_seen >= n ? MERGE_AWAITS_BOUND : MERGE_AWAITS_QUEUE;
	merge_note_delay(&self->merge,
	                 wait != MERGE_AWAITS_NOTHING ? find_delay(self, n_seen) : MERGE_NO_DELAY,
	                 selection_is_blocked(self->selection));

	int64_t due_ms = merge_end_pass(&self->merge, wait, has_held);

	if (has_held && wait != MERGE_AWAITS_NOTHING)
		due_ms = MIN(due_ms, vmq_now_ms() + HELD_POLL_MS);
	if (!is_settled || due_ms != INT64_MAX)
		worker_set_timer(worker_here(), &self->due, is_settled ? due_ms : settled_ms);
	self->sort_ms = n == 0 ? 1 : MAX(self->sort_ms, 1);
	report(self, self->crowded_from > 0 && n > 0 ? VMQ_JOBS_CROWDED : for_others, has_given);
}

/* ---- life ---- */

static void
on_due(Timer *timer)
{
	dispatch_wake_queue(core.router, container_of(timer, Ordering, due)->group);
}

Ordering *
ordering_new(Ordering first_fields)
{
	first_fields.merge.on_overdue = on_overdue;
	first_fields.due.func = on_due;
	return g_memdup2(&first_fields, sizeof(Ordering));
}

void
ordering_free(Ordering *self)
{
	merge_clear(&self->merge);
	report(self, VMQ_JOBS_NONE, false);
	queue_stop_sorting(self->queue);
	selection_set_limit(self->selection, VMQ_JOBS_NONE);
	dispatch_set_bounded(core.router, self->group, false);
	worker_stop_timer(worker_here(), &self->due);
	g_free(self);
}

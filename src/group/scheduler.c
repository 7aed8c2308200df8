/* SPDX-License-Identifier: Apache-2.0 */
/* scheduler.c - decides which job in the queue of a shared group goes to which member, and when */
#include "group/scheduler.h"

#include "base/container.h"
#include "core/deliver.h"
#include "core/message/returns.h"
#include "core/storage/durable.h"
#include "group/ordering.h"
#include "queue/cache.h"
#include "queue/sorted.h"
#include "run/worker.h"

#include <internal/membership.h>
#include <vibemq/log.h>

/*
 * The members of a keyed group often return to a backlog together, so the backlog waits so long after the first of
 * them. That member would otherwise work on old jobs of all keys, while the owners of these keys get newer ones.
 */
#define ARRIVAL_MS 500

#define STEPS_PER_JOB 8

/* A segment behind skipped jobs is read only while the queue has less than this in memory. */
#define SKIPPED_BYTES (UINT64_C(16) << 20)

/* So many postponed jobs never keep a segment from being read, however large they are. */
#define FEW_POSTPONED 8

/* Only a keyed group with a backlog leaves MEMBERS_PRESENT. */
typedef enum {
	MEMBERS_PRESENT,
	MEMBERS_AWAY,
	MEMBERS_ARRIVING, /* the first one is back, and no job goes out until the timer `arrival` fires */
} MemberPresence;

struct GroupScheduler {
	Queue      *queue;
	uint32_t    group;
	const char *filter;
	void (*on_due)(Queue *queue);

	MemberSelection *selection;
	Ordering        *ordering;  /* NULL unless the group is merged, and this is a cluster */
	uint32_t         n_counted; /* the length of the queue that the router knows */
	bool             reads_past_skipped; /* it counts in n_reading_past_skipped */
	bool has_moved_jobs; /* another node's queue was added since this one was empty */

	/* While no member may read the first job: when that is dropped; else 0. */
	int64_t drop_at_ms;
	Timer   drop;

	MemberPresence presence;
	Timer          arrival;
};

/* The schedulers of all workers that read segments behind skipped jobs. */
static _Atomic unsigned n_reading_past_skipped;

/* ---- the length of the queue, for the router ---- */

/* The router adds up differences of 32 bits. */
static uint32_t
get_length(const GroupScheduler *self)
{
	uint64_t n = queue_size(self->queue).n;

	return (uint32_t) MIN(n, INT32_MAX / 2);
}

static void
report_length(GroupScheduler *self, uint32_t n)
{
	uint64_t n_skipped = selection_count_skipped(self->selection);

	dispatch_count_queued(core.router, self->group, (int32_t) (n - self->n_counted),
	                      (uint32_t) MIN(n_skipped, n));
	self->n_counted = n;
}

/* A queue that has shrunk is reported after the next pass. */
void
scheduler_note_growth(GroupScheduler *self)
{
	if (get_length(self) > self->n_counted)
		report_length(self, get_length(self));
}

/* ---- one job ---- */

VmqMsg *
scheduler_copy_refused(const VmqMsg *msg, const char *filter)
{
	VmqDraft draft = {.topic = msg_topic(msg),
	                  .payload = msg_payload(msg),
	                  .properties = msg_properties(msg),
	                  .expiry_s = VMQ_NO_EXPIRY,
	                  .qos = msg->qos,
	                  .retain = msg->retain,
	                  .stamp = msg_job_stamp(msg),
	                  .group = filter,
	                  .n_refusals =
	                          (uint8_t) MIN(vmq_msg_get_refusals(msg) + 1, VMQ_MAX_REFUSALS),
	                  .publisher = msg->publisher};
	VmqMsg  *copy = msg_freeze(&draft, vmq_now_ms());

	copy->expires_ms = msg->expires_ms;
	copy->sender = msg->sender;
	return copy;
}

static void
remove_job(GroupScheduler *self, uint64_t place)
{
	Delivery job = queue_remove(self->queue, place);

	delivery_clear(&job);
	selection_note_removal(self->selection, place, 1);
}

/*
 * Nodes whose rules differ must not pass a job to and fro for ever. So a job that came from another node, and goes to
 * another node because a member here may not read it, counts as refused.
 */
static void
send_job(GroupScheduler *self, uint64_t place, const Matches *matches)
{
	Delivery job = *queue_peek(self->queue, place);
	bool     is_relayed = matches->items[0].flags & VMQ_GRANT_RELAY;
	bool     is_refused = is_relayed && msg_origin(job.msg) != NULL &&
	                  selection_is_denied_here(self->selection, place, job.msg);
	g_autoptr(VmqMsg) msg =
		is_refused ? scheduler_copy_refused(job.msg, self->filter) : vmq_msg_ref(job.msg);

	remove_job(self, place);
	if (self->ordering != NULL)
		merge_note_given(&self->ordering->merge, msg_job_stamp(msg), !is_relayed);
	if (job.is_written && !is_refused) /* then its content is not written again */
		durable_copy(msg);
	deliver_send(msg, matches);
}

/* The job leaves the queue, or else the members that have reached it skip it or wait there. */
static void
offer_job(GroupScheduler *self, uint64_t place, Matches *matches)
{
	VmqMsg *msg = queue_peek(self->queue, place)->msg;

	if (msg_is_expired(msg, vmq_now_ms()))
		queue_drop_at(self->queue, place, DROP_EXPIRED);
	else if (deliver_is_late_will(msg, self->has_moved_jobs))
		remove_job(self, place);
	else if (selection_assign(self->selection, place, msg, matches))
		send_job(self, place, matches);
}

/* ---- a first job that all members have skipped ---- */

static void
on_drop_due(Timer *timer)
{
	GroupScheduler *self = container_of(timer, GroupScheduler, drop);

	self->on_due(self->queue);
}

/*
 * A job that has lost its readers would be in the way for ever. It is dropped when it is the first one, but only after
 * GROUP_LINGER_MS, as a member or a right may come back. Returns whether the pass has more to do.
 */
static bool
review_first_job(GroupScheduler *self)
{
	const Delivery *first = queue_peek(self->queue, 0);

	if (first == NULL && !queue_is_empty(self->queue)) {
		queue_fetch(self->queue);
	} else if (first != NULL && selection_count_postponed(self->selection).n == 0 &&
	           selection_has_taker_behind(self->selection, 0, first->msg)) {
		selection_rewind(
			self->selection); /* a member has got the right since it skipped the job */
		return true;
	} else if (first == NULL || !selection_is_selective(self->selection) ||
	           selection_may_read(self->selection, first->msg, false)) {
		self->drop_at_ms = 0;
	} else if (self->drop_at_ms == 0) {
		vmq_warn_limited(
			10000, "session",
			"no member of group=%s may read the messages at the front of its queue. "
			"They are dropped in a minute, unless such a member comes",
			self->filter);
		self->drop_at_ms = vmq_now_ms() + GROUP_LINGER_MS;
		worker_set_timer(worker_here(), &self->drop, self->drop_at_ms);
	} else if (vmq_now_ms() >= self->drop_at_ms) {
		queue_drop_at(
			self->queue, 0,
			(DropReason){"no member may read it", core.counters.dropped_with_member});
		self->on_due(self->queue); /* members may have waited for its memory */
		return true;
	}
	return false;
}

/* ---- a job that is in a segment ---- */

static void
set_reads_past_skipped(GroupScheduler *self, bool reads)
{
	if (reads != self->reads_past_skipped)
		n_reading_past_skipped += reads ? 1 : -1u;
	self->reads_past_skipped = reads;
}

/*
 * The jobs before `place` were read and skipped, and cannot go to disk again. So the reading stops when such jobs of all
 * groups would use too much of limits.queue_memory.
 */
static void
read_segment(GroupScheduler *self, uint64_t place)
{
	QueueSize postponed = selection_count_postponed(self->selection);
	uint64_t  bytes =
                place <= postponed.n ? postponed.bytes : queue_size_in_memory(self->queue).bytes;

	if (place > 0)
		set_reads_past_skipped(self, true);
	if (place <= MIN(postponed.n, FEW_POSTPONED) ||
	    (bytes < SKIPPED_BYTES && bytes * n_reading_past_skipped < cache_get_threshold() &&
	     !memory_is_pressed()))
		queue_fetch(self->queue);
	else
		selection_set_blocked(self->selection, place);
}

/* ---- members that return to a backlog: see ARRIVAL_MS ---- */

static void
on_arrived(Timer *timer)
{
	GroupScheduler *self = container_of(timer, GroupScheduler, arrival);

	g_assert(self->presence == MEMBERS_ARRIVING);
	self->presence = MEMBERS_PRESENT;
	self->on_due(self->queue);
}

static void
update_presence(GroupScheduler *self)
{
	if (self->presence == MEMBERS_ARRIVING)
		return;
	if (queue_is_empty(self->queue) ||
	    !group_strategy_is_keyed(limits_get_group_strategy(core_limits(), self->filter))) {
		self->presence = MEMBERS_PRESENT;
	} else if (!dispatch_take_census(core.router, self->group).has_connected) {
		self->presence = MEMBERS_AWAY;
	} else if (self->presence == MEMBERS_AWAY) {
		self->presence = MEMBERS_ARRIVING;
		worker_set_timer(worker_here(), &self->arrival, vmq_now_ms() + ARRIVAL_MS);
	}
}

/* ---- a pass ---- */

static void
update_selection(GroupScheduler *self)
{
	selection_update(self->selection, queue_size_in_memory(self->queue).n);
	if (core.node_id == NULL || !selection_is_keyed(self->selection))
		g_clear_pointer(&self->ordering, ordering_free);
	else if (self->ordering == NULL)
		self->ordering = ordering_new(
			(Ordering){self->queue, self->selection, self->group, self->filter});
}

bool
scheduler_run(GroupScheduler *self)
{
	Matches  matches = {0};
	uint32_t n_before = get_length(self);

	update_selection(self);
	if (self->ordering != NULL)
		ordering_begin_pass(self->ordering);
	selection_begin_pass(self->selection);
	update_presence(self);
	for (bool goes_on = self->presence != MEMBERS_ARRIVING; goes_on;) {
		uint64_t steps = router_steps(), place = selection_next(self->selection);

		if (worker_steps_left(worker_here()) == 0) {
			self->on_due(self->queue);
			break;
		}
		if (place == SELECTION_BUSY || place >= get_length(self)) {
			/* Each member is busy, or has skipped all jobs. */
			goes_on = review_first_job(self);
		} else if (queue_peek_in_order(self->queue, place) != NULL) {
			offer_job(self, place, &matches);
		} else {
			read_segment(self, place);
			selection_set_busy(self->selection, place);
		}
		worker_take_steps(worker_here(),
		                  STEPS_PER_JOB + (unsigned) (router_steps() - steps));
	}
	matches_free(&matches);
	if (!queue_has_segments(self->queue))
		set_reads_past_skipped(self, false);
	self->has_moved_jobs &= !queue_is_empty(self->queue);
	report_length(self, get_length(self));
	if (self->ordering != NULL)
		ordering_end_pass(self->ordering, self->presence != MEMBERS_ARRIVING,
		                  get_length(self) < n_before);
	return get_length(self) < n_before;
}

/* ---- changes of the queue ---- */

bool
scheduler_accepts(GroupScheduler *self, const VmqMsg *msg)
{
	/* Another node has sent it for a member here. If that has left since, the job waits like the earlier ones. */
	bool has_had_reader = msg_origin(msg) != NULL && vmq_msg_get_refusals(msg) == 0;

	update_selection(self);
	selection_note_arrival(self->selection, msg);
	return has_had_reader || selection_may_read(self->selection, msg, true);
}

void
scheduler_note_loss(GroupScheduler *self, const QueueLoss *loss)
{
	bool may_have_failed =
		loss->msg != NULL ? returns_is_failing(loss->msg, self->group) : loss->place == 0;

	selection_note_removal(self->selection, loss->place, loss->n);
	if (may_have_failed && scheduler_count_postponed(self) > 0)
		selection_rewind(self->selection); /* the later jobs of its key need not wait */
}

void
scheduler_note_insertion(GroupScheduler *self, uint64_t place, VmqMsg *msg)
{
	selection_note_insertion(self->selection, place, msg);
	self->ordering->has_inserted = true;
}

void
scheduler_hear_bound(GroupScheduler *self, const char *node, VmqNodeBound heard)
{
	update_selection(self); /* the last but one member may have just left */
	if (self->ordering != NULL)
		merge_hear(&self->ordering->merge, node, heard, vmq_now_ms());
}

void
scheduler_add_returned(GroupScheduler *self, Delivery job)
{
	Returns returns = returns_get(job.msg, self->group);

	update_selection(self);

	/* In a keyed group, the jobs that a member leaves are older than all of their keys that came back before. */
	if (returns.state == RETURN_LEADING && selection_is_keyed(self->selection))
		queue_close_front(self->queue);
	if (returns.state != RETURN_QUEUED) {
		returns.state = RETURN_QUEUED;
		returns_set(job.msg, self->group, returns);
	}
	queue_add(self->queue, job, QUEUE_RETURNED);
	selection_rewind(self->selection);
}

void
scheduler_add_moved(GroupScheduler *self, Delivery job)
{
	self->has_moved_jobs = true;
	if (job.is_ahead && scheduler_is_merged(self) &&
	    !(queue_is_sorted(self->queue) && msg_job_stamp(job.msg) != 0)) {
		job.is_ahead = false; /* it precedes only the segments that are still to come */
		queue_add(self->queue, job, QUEUE_BACK);
		queue_pin_tail(self->queue);
	} else {
		queue_add(self->queue, job, QUEUE_MERGED);
	}
	selection_rewind(self->selection);
}

void
scheduler_add_moved_segments(GroupScheduler *self, const ImageSession *stored)
{
	self->has_moved_jobs = true;
	if (self->ordering != NULL)
		ordering_warn(self->ordering, NULL, "has taken over a backlog on disk");
	if (scheduler_is_merged(self))
		queue_pin_tail(self->queue);
	queue_add_segments(self->queue, stored, SEGMENTS_MERGED);
	selection_rewind(self->selection);
}

void
scheduler_release(GroupScheduler *self, Delivery job)
{
	Matches matches = {0};

	if (msg_is_expired(job.msg, vmq_now_ms())) {
		queue_refuse(self->queue, job, DROP_EXPIRED);
	} else if (selection_assign_released(self->selection, job.msg, &matches)) {
		deliver_send(job.msg, &matches);
		delivery_clear(&job);
	} else {
		queue_refuse(self->queue, job,
		             (DropReason){"QoS 0, and no member was connected",
		                          core.counters.dropped_unsent});
	}
	matches_free(&matches);
}

static void
on_released(void *self, Delivery job)
{
	selection_rewind(((GroupScheduler *) self)->selection); /* the places have changed */
	scheduler_release(self, job);
}

bool
scheduler_blocks(GroupScheduler *self, const VmqMsg *msg)
{
	GroupStrategy strategy = limits_get_group_strategy(core_limits(), self->filter);

	if ((self->ordering != NULL && ordering_awaits_nodes(self->ordering)) ||
	    dispatch_take_census(core.router, self->group).has_older)
		return true;
	if (queue_is_empty(self->queue))
		return false;
	queue_list_topics(self->queue, strategy == GROUP_BY_PUBLISHER);
	if (!queue_lists_topics(self->queue))
		return true;
	queue_extract_unblocked(self->queue, on_released, self);
	return !queue_is_empty(self->queue) && queue_has_topic(self->queue, msg);
}

void
scheduler_release_qos0(GroupScheduler *self)
{
	queue_extract_qos0(self->queue, on_released, self);
}

void
scheduler_give_backlog(GroupScheduler *self, LastMember member)
{
	Matches  matches = {0};
	uint64_t n = queue_has_segments(self->queue) ? 0 : queue_size(self->queue).n;

	matches_add_member(&matches, &member.grant, self->group, WAY_UNCOUNTED);
	for (n = MIN(n, member.room.n); n > 0; n--) {
		g_autoptr(VmqMsg) msg = vmq_msg_ref(queue_peek(self->queue, 0)->msg);

		if (msg_bytes(msg) > member.room.bytes)
			break;
		member.room.bytes -= msg_bytes(msg);
		remove_job(self, 0);
		deliver_send(msg, &matches);
	}
	matches_free(&matches);
}

void
scheduler_remove_first(GroupScheduler *self)
{
	remove_job(self, 0);
}

/* ---- questions ---- */

Ordering *
scheduler_get_ordering(const GroupScheduler *self)
{
	return self != NULL ? self->ordering : NULL;
}

uint32_t
scheduler_get_group(const GroupScheduler *self)
{
	return self->group;
}

bool
scheduler_is_merged(const GroupScheduler *self)
{
	return vmq_group_is_merged(self->filter);
}

uint32_t
scheduler_count_postponed(const GroupScheduler *self)
{
	return (uint32_t) selection_count_postponed(self->selection).n;
}

bool
scheduler_can_skip_all(const GroupScheduler *self)
{
	return get_length(self) < MOST_SKIPPED;
}

bool
scheduler_lacks_rights(GroupScheduler *self)
{
	selection_update(self->selection, queue_size_in_memory(self->queue).n);
	return selection_lacks_rights(self->selection);
}

bool
scheduler_has_taker_behind(const GroupScheduler *self, uint64_t place, const VmqMsg *msg)
{
	return selection_has_taker_behind(self->selection, place, msg);
}

const ClientLimits *
scheduler_get_member_limits(const GroupScheduler *self, unsigned i)
{
	return selection_get_limits(self->selection, i);
}

/* ---- life ---- */

GroupScheduler *
scheduler_new(Queue *queue, uint32_t group, const char *filter, void (*on_due)(Queue *queue))
{
	GroupScheduler *self = g_new(GroupScheduler, 1);

	*self = (GroupScheduler){.queue = queue,
	                         .group = group,
	                         .filter = filter,
	                         .on_due = on_due,
	                         .selection = selection_new(group, filter),
	                         .drop.func = on_drop_due,
	                         .arrival.func = on_arrived};
	update_selection(self);
	return self;
}

void
scheduler_free(GroupScheduler *self)
{
	report_length(self, 0);
	set_reads_past_skipped(self, false);
	worker_stop_timer(worker_here(), &self->drop);
	worker_stop_timer(worker_here(), &self->arrival);
	g_clear_pointer(&self->ordering, ordering_free);
	selection_free(self->selection);
	g_free(self);
}

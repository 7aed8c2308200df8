/* SPDX-License-Identifier: Apache-2.0 */
/*
 * group_queue.c - the queue of a shared group on this node
 *
 * A group queue is a session without a client, named like its group. So the limits of queues apply to it, the
 * journal and backups have it, and it moves to another node as sessions do. It gives its messages to
 * members as they have room (route/dispatch.h).
 *
 * A group queue is made when a message has to wait, and ends when it is not needed any more. With
 * limits.durable_groups it is *lasting* instead: it counts as a member that is away, until the last real
 * member unsubscribes. Only its expiry interval tells the two kinds apart.
 *
 * Threads: the worker that the group's name chooses, unless a function says otherwise.
 */
#include "session/session_priv.h"

#include "base/container.h"
#include "core/crowd.h"
#include "core/deliver.h"
#include "core/durable.h"
#include "core/hooks.h"
#include "core/returns.h"
#include "group/former_members.h"
#include "group/selection.h"
#include "queue/cache.h"
#include "run/worker.h"
#include "session/room.h"

#include <vibemq/log.h>

#define LASTING_S UINT32_MAX
#define PASSING_S (UINT32_MAX - 1)

/*
 * A group queue ends when it has had no messages, or no members, for so long. Members may be on their way from
 * one node to another, or come later in a backup.
 */
#define LINGER_MS 60000

/*
 * Members of a keyed group often return to a backlog together. It waits so long after the first, which would otherwise
 * work on old jobs of all keys while their owners get newer ones.
 */
#define ARRIVAL_MS 500

#define STEPS_PER_MESSAGE 8

/* Segments are read behind skipped jobs while the queue has less in memory: see read_on(). */
#define SKIPPED_BYTES (UINT64_C(16) << 20)
#define FEW_POSTPONED 8 /* these never stop the reading, however large they are */

static _Atomic unsigned   n_reading_on; /* queues */
static _Thread_local bool are_restoring;

bool
group_queue_is_lasting(const Session *session)
{
	return session->expiry_s == LASTING_S;
}

void
group_queue_set_lasting(Session *session, bool lasts)
{
	session->expiry_s = lasts ? LASTING_S : PASSING_S;
}

/* ---- the queue ---- */

/* The router adds up differences of 32 bits. */
static uint32_t
get_length(const Session *session)
{
	uint64_t n = queue_size(&session->queue).n;

	return (uint32_t) MIN(n, INT32_MAX / 2);
}

static void
count_queue(GroupQueue *self, uint32_t n)
{
	uint64_t n_skipped = selection_count_skipped(self->selection);

	dispatch_count_queued(core.router, self->group, (int32_t) (n - self->n_counted),
	                      (uint32_t) MIN(n_skipped, n));
	self->n_counted = n;
}

static void
remove_job(GroupQueue *self, uint64_t place)
{
	Delivery job = queue_remove(&self->session->queue, place);

	delivery_clear(&job);
	selection_note_removal(self->selection, place, 1);
}

/* Nodes whose rules differ must not pass a job to and fro for ever, so it counts as refused if it was skipped here. */
static void
hand_over(GroupQueue *self, uint64_t place, const Matches *matches)
{
	Delivery job = *queue_peek(&self->session->queue, place);
	bool     is_refused = matches->items[0].flags & VMQ_GRANT_RELAY &&
	                  msg_origin(job.msg) != NULL &&
	                  selection_is_denied_here(self->selection, place, job.msg);
	g_autoptr(VmqMsg) msg =
		is_refused ? withhold_copy(job.msg, self->session->id) : vmq_msg_ref(job.msg);

	remove_job(self, place);
	if (job.is_written && !is_refused) /* then its content is not written again */
		durable_copy(msg);
	deliver_send(msg, matches);
}

static void
give(GroupQueue *self, uint64_t place, Matches *matches)
{
	VmqMsg *msg = queue_peek(&self->session->queue, place)->msg;

	if (msg_is_expired(msg, vmq_now_ms()))
		queue_drop_at(&self->session->queue, place, DROP_EXPIRED);
	else if (deliver_is_late_will(msg))
		remove_job(self, place);
	else if (selection_assign(self->selection, place, msg, matches))
		hand_over(self, place, matches);
}

static void
on_drop_due(Timer *timer)
{
	group_queue_update(container_of(timer, GroupQueue, drop)->session);
}

/*
 * A job that has lost its readers would be in the way for ever. It is dropped when it is the first one, but only
 * after LINGER_MS, as a member or a right may come back. Returns whether the queue or a member's place has changed.
 */
static bool
review_first(GroupQueue *self)
{
	Queue          *queue = &self->session->queue;
	const Delivery *first = queue_peek(queue, 0);

	if (first == NULL && !queue_is_empty(queue)) {
		queue_fetch(queue);
	} else if (first != NULL && selection_count_postponed(self->selection).n == 0 &&
	           selection_has_taker_behind(self->selection, 0, first->msg)) {
		selection_rewind(self->selection); /* it has got the right since */
		return true;
	} else if (first == NULL || !selection_is_selective(self->selection) ||
	           selection_may_read(self->selection, first->msg, false)) {
		self->drop_at_ms = 0;
	} else if (self->drop_at_ms == 0) {
		vmq_warn_limited(
			10000, "session",
			"no member of group=%s may read the messages at the front of its queue. "
			"They are dropped in a minute, unless such a member comes",
			self->session->id);
		self->drop_at_ms = vmq_now_ms() + LINGER_MS;
		self->drop.func = on_drop_due;
		worker_set_timer(worker_here(), &self->drop, self->drop_at_ms);
	} else if (vmq_now_ms() >= self->drop_at_ms) {
		queue_drop_at(
			queue, 0,
			(DropReason){"no member may read it", core.counters.dropped_with_member});
		group_queue_update(self->session); /* members may have waited for its memory */
		return true;
	}
	return false;
}

static void
set_reading_on(GroupQueue *self, bool is_reading_on)
{
	if (is_reading_on != self->is_reading_on)
		n_reading_on += is_reading_on ? 1 : -1u;
	self->is_reading_on = is_reading_on;
}

/* Jobs that were read and skipped cannot be sealed again, so all groups share a part of limits.queue_memory for them. */
static void
read_on(GroupQueue *self, uint64_t place)
{
	Queue   *queue = &self->session->queue;
	QueueSize postponed = selection_count_postponed(self->selection);
	uint64_t bytes = place <= postponed.n ? postponed.bytes : queue_size_in_memory(queue).bytes;

	if (place > 0)
		set_reading_on(self, true);
	if (place <= MIN(postponed.n, FEW_POSTPONED) ||
	    (bytes < SKIPPED_BYTES && bytes * n_reading_on < cache_get_threshold() &&
	     !memory_is_pressed()))
		queue_fetch(queue);
	else
		selection_log_wait(self->selection, place);
}

static void
on_arrived(Timer *timer)
{
	GroupQueue *self = container_of(timer, GroupQueue, arrival);

	g_assert(self->attendance == MEMBERS_ARRIVING);
	self->attendance = MEMBERS_PRESENT;
	group_queue_update(self->session);
}

static void
update_attendance(GroupQueue *self)
{
	if (self->attendance == MEMBERS_ARRIVING)
		return;
	if (!selection_is_keyed(self->selection) || queue_is_empty(&self->session->queue)) {
		self->attendance = MEMBERS_PRESENT;
	} else if (!dispatch_take_census(core.router, self->group).has_connected) {
		self->attendance = MEMBERS_AWAY;
	} else if (self->attendance == MEMBERS_AWAY) {
		self->attendance = MEMBERS_ARRIVING;
		self->arrival.func = on_arrived;
		worker_set_timer(worker_here(), &self->arrival, vmq_now_ms() + ARRIVAL_MS);
	}
}

static void
give_some(GroupQueue *self)
{
	Session *session = self->session;
	Matches  matches = {0};
	uint32_t n_before = get_length(session);

	selection_update(self->selection, queue_size_in_memory(&session->queue).n);
	selection_begin_pass(self->selection);
	update_attendance(self);
	for (bool goes_on = self->attendance != MEMBERS_ARRIVING; goes_on;) {
		uint64_t steps = router_steps(), place = selection_next(self->selection);

		if (worker_steps_left(worker_here()) == 0) {
			worker_at_turn_end(worker_here(), TURN_WORK, &self->give);
			break;
		}
		if (place >= get_length(session)) {
			goes_on = review_first(self);
		} else if (queue_peek(&session->queue, place) != NULL) {
			give(self, place, &matches);
		} else {
			read_on(self, place);
			selection_set_busy(self->selection, place);
		}
		worker_take_steps(worker_here(),
		                  STEPS_PER_MESSAGE + (unsigned) (router_steps() - steps));
	}
	matches_free(&matches);
	if (!queue_has_segments(&session->queue))
		set_reading_on(self, false);
	count_queue(self, get_length(session));
	if (get_length(session) < n_before)
		room_note_progress(session);
}

void
group_queue_give(Session *session)
{
	if (session->rare->group_queue != NULL && !are_restoring)
		give_some(session->rare->group_queue);
}

void
group_queue_drop_all(Session *session)
{
	GroupQueue *self = session->rare->group_queue;

	if (self == NULL || queue_is_empty(&session->queue) || !dispatch_is_open(core.router))
		return;
	if (!dispatch_take_census(core.router, self->group).has_members)
		vmq_warn_limited(10000, "session",
		                 "%u messages for group=%s are lost, as its last member has gone; "
		                 "limits.durable_groups would keep them",
		                 get_length(session), session->owner.client_id);
	queue_drop(&session->queue, QUEUE_EVERYTHING,
	           (DropReason){"its group has ended", core.counters.dropped_with_member});
}

/* ---- life ---- */

static bool
may_end(const Session *session)
{
	return !group_queue_is_lasting(session) && session->move == NULL && session->n_pins == 0;
}

static bool
is_deserted(const GroupQueue *self)
{
	GroupCensus census = dispatch_take_census(core.router, self->group);

	return !census.has_members && census.n_suspended == 0;
}

static void
on_linger(Timer *timer)
{
	GroupQueue *self = container_of(timer, GroupQueue, linger);
	Session    *session = self->session;

	if (may_end(session) && (queue_is_empty(&session->queue) || is_deserted(self)))
		session_end(session);
	else
		worker_set_timer(worker_here(), timer, vmq_now_ms() + LINGER_MS);
}

static void
on_give(TurnTask *task)
{
	GroupQueue *self = container_of(task, GroupQueue, give);
	Session    *session = self->session;
	bool        is_wanted = !is_deserted(self);

	self->is_needed |= is_wanted && !queue_is_empty(&session->queue);
	give_some(self);

	bool is_needed = self->is_lasting || (is_wanted && !queue_is_empty(&session->queue));

	if (!is_wanted && may_end(session) && !self->has_heir &&
	    (queue_is_empty(&session->queue) || core.node_id == NULL) &&
	    dispatch_take_census(core.router, self->group).most_members > 0) {
		session_end(session);
		return;
	}
	if (is_needed)
		worker_stop_timer(worker_here(), &self->linger);
	else if (self->is_needed)
		worker_set_timer(worker_here(), &self->linger, vmq_now_ms() + LINGER_MS);
	self->is_needed = is_needed;
}

static void
subscribe(Session *session)
{
	SubscribeRequest request = {.filter = session->owner.client_id, .qos = 2};

	session->is_durable |= group_queue_is_lasting(session) && journal_is_open();
	session_write_state(session);
	session_add_filter(session, &request);
	session_write_subscribe(session, &request);
	queue_write_segments(&session->queue);
	if (group_queue_is_lasting(session))
		vmq_debug("session",
		          "group=%s keeps messages from now on while no member is connected",
		          request.filter);
}

static void
make_durable(Session *session)
{
	if (session->rare->group_queue == NULL || session->is_durable || !journal_is_open())
		return;
	session->is_durable = true;
	subscribe(session);
}

void
group_queue_update(Session *session)
{
	GroupQueue *self = session->rare->group_queue;

	if (self == NULL)
		return;
	if (self->is_lasting != group_queue_is_lasting(session))
		subscribe(session);
	if (get_length(session) > self->n_counted)
		count_queue(self, get_length(session));
	if (!are_restoring)
		worker_at_turn_end(worker_here(), TURN_WORK, &self->give);
}

void
group_queue_describe_former(const Session *session)
{
	dispatch_describe_others(core.router, session_get_group(session), session->addr,
	                         former_members_get_bytes(session->rare->former_members));
	hooks_group_changed(session->id);
}

void
group_queue_load_former(Session *session, const Record *settings)
{
	if (settings->key.size == 0 || !session_is_group_queue(session))
		return;
	former_members_merge(&session_change_rare(session)->former_members, settings->key);
	group_queue_describe_former(session);
}

void
group_queue_begin(Session *session)
{
	GroupQueue *self = session->rare->group_queue;

	if (self == NULL) {
		self = session_change_rare(session)->group_queue = g_new(GroupQueue, 1);
		*self = (GroupQueue){
			session, .group = router_find_group(core.router, session->owner.client_id),
			.is_needed = true, .linger.func = on_linger, .give.run = on_give};
		self->selection = selection_new(self->group, session->id);
		dispatch_set_queue(core.router, self->group, session->addr);
		if (session->rare->former_members != NULL)
			group_queue_describe_former(session);
	}
	self->is_lasting = group_queue_is_lasting(session);
	group_queue_update(session);
}

void
group_queue_stop(Session *session)
{
	GroupQueue *self = session->rare->group_queue;

	if (self == NULL)
		return;
	dispatch_set_queue(core.router, self->group, VMQ_ADDR_NONE);
	count_queue(self, 0);
	set_reading_on(self, false);
	crowd_update(session->addr, false);
	worker_stop_timer(worker_here(), &self->linger);
	worker_cancel(worker_here(), &self->give);
	worker_stop_timer(worker_here(), &self->drop);
	worker_stop_timer(worker_here(), &self->arrival);
	selection_free(self->selection);
	g_clear_pointer(&session_change_rare(session)->group_queue, g_free);
}

void
group_queues_set_restoring(bool is_restoring)
{
	are_restoring = is_restoring;
}

Session *
group_queue_find(const char *filter, bool makes)
{
	SessionOwner owner = {.client_id = filter,
	                      .mount = g_intern_static_string(GROUP_QUEUE_MOUNT)};
	Session     *session = session_find(&owner);

	if (session == NULL && makes) {
		session = session_add(&owner);
		session->expiry_s = PASSING_S;
	}
	if (session != NULL && session->rare->group_queue == NULL)
		subscribe(session);
	return session;
}

/* ---- messages that have to wait ---- */

/* Another node has sent it for a member here. If that has left since, the job waits like those that came earlier. */
static bool
has_had_reader(const VmqMsg *msg)
{
	return msg_origin(msg) != NULL && vmq_msg_get_refusals(msg) == 0;
}

/* In a keyed group, the jobs that a member leaves are older than all of their keys that have come back before. */
static void
note_return(GroupQueue *self, VmqMsg *msg)
{
	Returns returns = returns_get(msg, self->group);

	if (returns.state == RETURN_QUEUED)
		return;
	if (returns.state == RETURN_LEADING && selection_is_keyed(self->selection))
		queue_close_front(&self->session->queue);
	returns.state = RETURN_QUEUED;
	returns_set(msg, self->group, returns);
}

static void
take(Session *session, VmqMsg *msg, bool is_written, Way way)
{
	GroupQueue *self = session->rare->group_queue;
	Delivery delivery = delivery_new(msg, &(VmqGrant){.group = self->group}, msg->qos, false);

	delivery.is_written = is_written;
	selection_update(self->selection, queue_size_in_memory(&session->queue).n);
	if (way == WAY_TO_FRONT) { /* it was within the limits where it has been */
		note_return(self, msg);
		queue_add(&session->queue, delivery, QUEUE_RETURNED);
		selection_rewind(self->selection);
	} else if (!has_had_reader(msg) && !selection_may_read(self->selection, msg, true)) {
		withhold_new(session, delivery);
	} else {
		if ((selection_is_selective(self->selection) ||
		     selection_is_keyed(self->selection)) &&
		    !room_suffices(session, &delivery))
			group_queue_give(session); /* a whole burst comes here, also for idle members */
		session_receive(session, delivery);
	}
	group_queue_update(session);
}

void
group_queue_take_segments(Session *session, const ImageSession *stored)
{
	make_durable(session);
	queue_add_segments(&session->queue, stored, SEGMENTS_MERGED);
	if (session->rare->group_queue != NULL)
		selection_rewind(session->rare->group_queue->selection);
}

void
group_queue_take_over(Session *session, const ImageDelivery *stored)
{
	Record   receiver = image_read(stored->record);
	Delivery delivery =
		delivery_read(stored->message->object, &receiver, session_get_group(session));

	delivery.is_ahead = receiver.flags & RECORD_AHEAD;
	make_durable(session);
	queue_add(&session->queue, delivery, QUEUE_BACK);
	selection_rewind(session->rare->group_queue->selection);
}

/* The group queue that the router has named may not exist yet, or not any more. */
void
group_queue_receive(VmqMsg *msg, VmqAddr addr, const VmqGrant *grant, Way way)
{
	Session *session = session_find_at(addr);
	bool     is_durable = grant->flags & MATCH_DURABLE && journal_is_open();
	bool     is_named = session != NULL && session->rare->group_queue != NULL;

	if (!is_named) {
		g_autofree char *filter = router_name_group(core.router, grant->group);

		if (is_durable)
			durable_drop(addr, msg, grant->group);
		session = filter != NULL ? group_queue_find(filter, dispatch_is_open(core.router))
		                         : NULL;
	}
	if (session == NULL) {
		deliver_to_group(msg, grant->group);
		return;
	}
	if (is_durable)
		make_durable(session);
	take(session, msg, is_durable && is_named, way);
}

/* MQTT lets a client that unsubscribes get what was queued for it (3.10.4). The rest lingers for the next member. */
void
group_queue_bequeath(Session *session, Heir heir)
{
	GroupQueue  *self = session->rare->group_queue;
	const Queue *queue = &session->queue;
	Matches      matches = {0};

	self->has_heir = !queue_is_empty(queue) && dispatch_awaits_members(core.router);
	matches_add_member(&matches, &heir.grant, self->group, WAY_UNCOUNTED);
	for (uint64_t n = queue_has_segments(queue) ? 0 : MIN(queue_size(queue).n, heir.n); n > 0;
	     n--) {
		g_autoptr(VmqMsg) msg = vmq_msg_ref(queue_peek(queue, 0)->msg);

		if (msg_bytes(msg) > heir.bytes)
			break;
		heir.bytes -= msg_bytes(msg);
		remove_job(self, 0);
		deliver_send(msg, &matches);
	}
	self->has_heir |= !queue_is_empty(queue);
	matches_free(&matches);
}

/* ---- the node gives its sessions away ---- */

static void
end_if_passing(Session *session)
{
	if (session->rare->group_queue != NULL && may_end(session) &&
	    !queue_has_segments(&session->queue))
		session_end(session);
}

static void
end_if_empty(Session *session)
{
	if (queue_is_empty(&session->queue))
		end_if_passing(session);
}

void
vmq_keepers_close(bool can_move)
{
	dispatch_close(core.router);
	sessions_foreach(can_move ? end_if_empty : end_if_passing);
}

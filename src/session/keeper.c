/* SPDX-License-Identifier: Apache-2.0 */
/*
 * keeper.c - the queue of a shared group on this node
 *
 * A keeper is a session without a client, named like its group. So the limits of queues apply to it, the
 * journal and backups have it, and it moves to another node as sessions do. It gives its messages to
 * members as they have room (route/dispatch.h).
 *
 * A keeper is made when a message has to wait, and ends when it is not needed any more. With
 * limits.durable_groups it is *lasting* instead: it counts as a member that is away, until the last real
 * member unsubscribes. Only its expiry interval tells the two kinds apart.
 *
 * Threads: the worker that the group's name chooses, unless a function says otherwise.
 */
#include "session/sealed.h"
#include "session/sealing.h"
#include "session/session_priv.h"
#include "session/unsealing.h"

#include "base/container.h"
#include "core/crowd.h"
#include "core/deliver.h"
#include "core/durable.h"
#include "core/hooks.h"
#include "run/worker.h"
#include "session/inspect.h"

#include <vibemq/log.h>

/* In place of a mount point. No listener can have this one, so no client can have such a session. */
#define KEEPER_MOUNT "$share"

#define LASTING_S UINT32_MAX
#define PASSING_S (UINT32_MAX - 1)

/*
 * A keeper ends when it has had no messages, or no members, for so long. Members may be on their way from
 * one node to another, or come later in a backup.
 */
#define LINGER_MS 60000

#define STEPS_PER_MESSAGE 8

struct Keeper {
	Session *session;
	uint32_t group;
	uint32_t n_counted;  /* the length of the queue that the router knows */
	uint32_t n_front;    /* returned messages at the front of the queue, */
	uint32_t n_back;     /* and at its back, from where they have to follow those */
	bool     is_lasting; /* for the router */
	bool     is_needed;  /* false: `linger` runs */
	bool     has_heir;   /* who may return the backlog: see bequeath() */
	Timer    linger;
	TurnTask give;
};

static _Thread_local bool are_restoring;

bool
session_is_keeper(const Session *session)
{
	return g_strcmp0(session->owner.mount, KEEPER_MOUNT) == 0;
}

bool
keeper_is_lasting(const Session *session)
{
	return session->expiry_s == LASTING_S;
}

/* ---- the queue ---- */

/* The router adds up differences of 32 bits. */
static uint32_t
get_length(const Session *session)
{
	uint64_t n = session->queue.n + sealed_count(session);

	return (uint32_t) MIN(n, INT32_MAX / 2);
}

static void
count_queue(Keeper *keeper, uint32_t n)
{
	if (n != keeper->n_counted)
		dispatch_count_queued(core.router, keeper->group,
		                      (int32_t) (n - keeper->n_counted));
	keeper->n_counted = n;
}

/* All at once, because each time moves those that were returned before. */
static void
sort_returned(Keeper *keeper)
{
	Queue *queue = &keeper->session->queue;

	keeper->n_front = MIN(keeper->n_front, queue->n - keeper->n_back);
	if (queue->has_segments && keeper->n_front > 0 &&
	    !queue_peek(queue, keeper->n_front - 1)->is_ahead)
		keeper->n_front = 0; /* they have been sealed */
	queue_advance_last(queue, keeper->n_back, keeper->n_front);
	keeper->n_front += keeper->n_back;
	keeper->n_back = 0;
}

static void
remove_first(Keeper *keeper)
{
	Delivery delivery;

	queue_pop(&keeper->session->queue, &delivery);
	session_write_drop(keeper->session, &delivery);
	delivery_clear(&delivery);
	keeper->n_front -= keeper->n_front > 0;
}

/* False: no member has room. The router wakes the keeper then. */
static bool
give_first(Keeper *keeper, Matches *matches)
{
	Delivery first = *queue_peek(&keeper->session->queue, 0);
	g_autoptr(VmqMsg) msg = vmq_msg_ref(first.msg);
	Job job = deliver_describe(msg, JOB_QUEUED);

	if (msg_is_expired(msg, vmq_now_ms())) {
		vmq_counter_add(core.counters.dropped_expired, 1);
		session_note_drop(keeper->session, msg, "it had expired");
		remove_first(keeper);
		return true;
	}
	if (deliver_is_late_will(msg)) {
		remove_first(keeper);
		return true;
	}
	matches_clear(matches);
	matches_add_group(matches, keeper->group);

	bool is_local = topic_is_sys(job.topic) && !vmq_topic_is_client_event(job.topic);

	dispatch_assign(core.router, is_local ? ROUTE_LOCAL_ONLY : 0, &job, matches);
	if (matches->n == 0)
		return false;
	remove_first(keeper);
	if (first.is_written) /* then its content is not written again */
		durable_copy(msg);
	deliver_send(msg, matches);
	return true;
}

static void
give_some(Keeper *keeper)
{
	Session *session = keeper->session;
	Matches  matches = {0};
	uint32_t n_before = session->queue.n;

	while (!queue_is_empty(&session->queue)) {
		uint64_t steps = router_steps();

		if (worker_steps_left(worker_here()) == 0) {
			worker_at_turn_end(worker_here(), TURN_WORK, &keeper->give);
			break;
		}
		sort_returned(keeper);
		if (!unsealing_has_next(session) || !give_first(keeper, &matches))
			break;
		worker_take_steps(worker_here(),
		                  STEPS_PER_MESSAGE + (unsigned) (router_steps() - steps));
	}
	matches_free(&matches);
	count_queue(keeper, get_length(session));
	if (session->queue.n < n_before)
		session_note_progress(session);
	if (queue_is_empty(&session->queue))
		sealing_stop(session);
}

uint32_t
keeper_get_group(const Session *session)
{
	return session->rare->keeper != NULL ? session->rare->keeper->group : 0;
}

void
keeper_sort(Session *session)
{
	if (session->rare->keeper != NULL)
		sort_returned(session->rare->keeper);
}

void
keeper_give(Session *session)
{
	if (session->rare->keeper != NULL)
		give_some(session->rare->keeper);
}

void
keeper_drop_all(Session *session)
{
	Keeper *keeper = session->rare->keeper;

	if (keeper == NULL || queue_is_empty(&session->queue) || !dispatch_is_open(core.router))
		return;
	vmq_counter_add(core.counters.dropped_with_member, get_length(session));
	if (!dispatch_take_census(core.router, keeper->group).has_members)
		vmq_warn_limited(10000, "session",
		                 "%u messages for group=%s are lost, as its last member has gone; "
		                 "limits.durable_groups would keep them",
		                 get_length(session), session->owner.client_id);
	keeper->n_back = 0;
	while (session->queue.n > 0)
		remove_first(keeper);
}

/* ---- life ---- */

static bool
may_end(const Session *session)
{
	return !keeper_is_lasting(session) && session->move == NULL && session->n_pins == 0;
}

static bool
is_deserted(const Keeper *keeper)
{
	GroupCensus census = dispatch_take_census(core.router, keeper->group);

	return !census.has_members && census.n_suspended == 0;
}

static void
on_linger(Timer *timer)
{
	Keeper  *keeper = container_of(timer, Keeper, linger);
	Session *session = keeper->session;

	if (may_end(session) && (queue_is_empty(&session->queue) || is_deserted(keeper)))
		session_end(session);
	else
		worker_set_timer(worker_here(), timer, vmq_now_ms() + LINGER_MS);
}

static void
on_give(TurnTask *task)
{
	Keeper  *keeper = container_of(task, Keeper, give);
	Session *session = keeper->session;
	bool     is_wanted = !is_deserted(keeper);

	keeper->is_needed |= is_wanted && !queue_is_empty(&session->queue);
	give_some(keeper);

	bool is_needed = keeper->is_lasting || (is_wanted && !queue_is_empty(&session->queue));

	if (!is_wanted && may_end(session) && !keeper->has_heir &&
	    (queue_is_empty(&session->queue) || core.node_id == NULL) &&
	    dispatch_take_census(core.router, keeper->group).most_members > 0) {
		session_end(session);
		return;
	}
	if (is_needed)
		worker_stop_timer(worker_here(), &keeper->linger);
	else if (keeper->is_needed)
		worker_set_timer(worker_here(), &keeper->linger, vmq_now_ms() + LINGER_MS);
	keeper->is_needed = is_needed;
}

static void
subscribe(Session *session)
{
	SubscribeRequest request = {.filter = session->owner.client_id, .qos = 2};

	session->is_durable |= keeper_is_lasting(session) && journal_is_open();
	session_write_state(session);
	session_add_filter(session, &request);
	session_write_subscribe(session, &request);
	sealed_write_all(session);
	if (keeper_is_lasting(session))
		vmq_debug("session",
		          "group=%s keeps messages from now on while no member is connected",
		          request.filter);
}

void
keeper_make_durable(Session *session)
{
	if (session->rare->keeper == NULL || session->is_durable || !journal_is_open())
		return;
	session->is_durable = true;
	subscribe(session);
}

void
keeper_update(Session *session)
{
	Keeper *keeper = session->rare->keeper;

	if (keeper == NULL)
		return;
	if (keeper->is_lasting != keeper_is_lasting(session))
		subscribe(session);
	if (get_length(session) > keeper->n_counted)
		count_queue(keeper, get_length(session));
	if (!are_restoring)
		worker_at_turn_end(worker_here(), TURN_WORK, &keeper->give);
}

void
keeper_begin(Session *session)
{
	Keeper *keeper = session->rare->keeper;

	if (keeper == NULL) {
		keeper = session_change_rare(session)->keeper = g_new(Keeper, 1);
		*keeper =
			(Keeper){session, router_find_group(core.router, session->owner.client_id),
		                 .is_needed = true, .linger.func = on_linger, .give.run = on_give};
		dispatch_set_keeper(core.router, keeper->group, session->addr);
	}
	keeper->is_lasting = keeper_is_lasting(session);
	keeper_update(session);
}

void
keeper_stop(Session *session)
{
	Keeper *keeper = session->rare->keeper;

	if (keeper == NULL)
		return;
	dispatch_set_keeper(core.router, keeper->group, VMQ_ADDR_NONE);
	count_queue(keeper, 0);
	crowd_update(session->addr, false);
	worker_stop_timer(worker_here(), &keeper->linger);
	worker_cancel(worker_here(), &keeper->give);
	g_clear_pointer(&session_change_rare(session)->keeper, g_free);
}

void
keepers_set_restoring(bool is_restoring)
{
	are_restoring = is_restoring;
}

static Session *
find_keeper(const char *filter, bool makes)
{
	SessionOwner owner = {.client_id = filter, .mount = g_intern_static_string(KEEPER_MOUNT)};
	Session     *session = session_find(&owner);

	if (session == NULL && makes) {
		session = session_add(&owner);
		session->expiry_s = PASSING_S;
	}
	if (session != NULL && session->rare->keeper == NULL)
		subscribe(session);
	return session;
}

/* ---- messages that have to wait ---- */

static void
take(Session *session, VmqMsg *msg, bool is_written, Way way)
{
	Keeper  *keeper = session->rare->keeper;
	Delivery delivery = delivery_new(msg, &(VmqGrant){.group = keeper->group}, msg->qos, false);

	delivery.is_written = is_written;
	if (way == WAY_TO_FRONT) { /* it was within the limits where it has been */
		bool is_in_place = keeper->n_front == session->queue.n && !session->queue.has_segments;

		if (session->queue.has_segments) {
			session_write_drop(session, &delivery);
			delivery.is_ahead = true;
		}
		session_write_delivery(session, &delivery);
		queue_push(&session->queue, delivery);
		++*(is_in_place ? &keeper->n_front : &keeper->n_back);
	} else {
		sort_returned(keeper);
		session_receive(session, delivery);
	}
	keeper_update(session);
}

void
keeper_take_over(Session *session, const ImageDelivery *stored)
{
	Record   receiver = image_read(stored->record);
	Delivery delivery =
		session_read_receiver(stored->message->object, &receiver, keeper_get_group(session));

	delivery.is_ahead = receiver.flags & RECORD_AHEAD;
	keeper_make_durable(session);
	keeper_sort(session);
	session_write_delivery(session, &delivery);
	queue_push(&session->queue, delivery);
	sealing_consider(session);
	keeper_update(session);
}

/* The keeper that the router has named may not exist yet, or not any more. */
static void
on_message(VmqMsg *msg, VmqAddr addr, const VmqGrant *grant, Way way)
{
	Session *session = session_find_at(addr);
	bool     is_durable = grant->flags & MATCH_DURABLE && journal_is_open();
	bool     is_named = session != NULL && session->rare->keeper != NULL;

	if (!is_named) {
		g_autofree char *filter = router_name_group(core.router, grant->group);

		if (is_durable)
			durable_drop(addr, msg, grant->group);
		session =
			filter != NULL ? find_keeper(filter, dispatch_is_open(core.router)) : NULL;
	}
	if (session == NULL) {
		deliver_to_group(msg, grant->group);
		return;
	}
	if (is_durable)
		keeper_make_durable(session);
	take(session, msg, is_durable && is_named, way);
}

/* ---- news from other workers ---- */

typedef enum { NEWS_ROOM, NEWS_JOINED, NEWS_LEFT } NewsKind;

typedef struct {
	NewsKind kind;
	Match    member; /* that has left */
	char     filter[];
} News;

/* MQTT lets a client that unsubscribes get what was queued for it (3.10.4). */
static void
bequeath(Keeper *keeper, const Match *heir)
{
	Matches matches = {0};

	if (keeper->session->queue.has_segments) { /* too much; it lingers for the next member */
		keeper->has_heir = true;
		return;
	}
	keeper->has_heir = keeper->session->queue.n > 0 && dispatch_awaits_members(core.router);
	matches_add_member(&matches, heir, keeper->group, WAY_UNCOUNTED);
	for (uint32_t n = keeper->session->queue.n; n > 0; n--) {
		sort_returned(keeper);

		g_autoptr(VmqMsg) msg = vmq_msg_ref(queue_peek(&keeper->session->queue, 0)->msg);

		remove_first(keeper);
		deliver_send(msg, &matches);
	}
	matches_free(&matches);
}

static void
on_news(void *data)
{
	g_autofree News *news = data;
	bool             lasts = news->kind != NEWS_ROOM && core_limits()->durable_groups &&
	             (news->kind == NEWS_JOINED || router_has_members(core.router, news->filter));
	Session *session = find_keeper(news->filter, lasts);

	if (session == NULL)
		return;
	if (news->kind != NEWS_ROOM)
		session->expiry_s = lasts ? LASTING_S : PASSING_S;
	keeper_update(session);
	if (news->kind == NEWS_ROOM && !are_restoring) /* before the next group is woken */
		keeper_give(session);
	if (news->kind == NEWS_LEFT &&
	    !dispatch_take_census(core.router, session->rare->keeper->group).has_members)
		bequeath(session->rare->keeper, &news->member);
}

static void
tell_keeper(const char *filter, NewsKind kind, Match member)
{
	size_t size = strlen(filter) + 1;
	News  *news = g_malloc(sizeof(News) + size);

	*news = (News){kind, member};
	memcpy(news->filter, filter, size);
	vmq_invoke(session_worker_for(filter), on_news, news, g_free);
}

void
group_joined(const char *filter)
{
	tell_keeper(filter, NEWS_JOINED, (Match){0});
}

void
group_left(const char *filter, Match member)
{
	tell_keeper(filter, NEWS_LEFT, member);
}

static void
wake(const char *filter)
{
	tell_keeper(filter, NEWS_ROOM, (Match){0});
}

static void
prune(const char *filter)
{
	router_prune_group(core.router, filter);
}

void
sessions_start_groups(void)
{
	static const DispatchOps ops = {session_worker_for, wake, hooks_group_changed, prune};

	deliver_to_keeper = on_message;
	dispatch_start(core.router, &ops);
}

/* ---- the node gives its sessions away ---- */

static void
end_if_passing(Session *session)
{
	if (session->rare->keeper != NULL && may_end(session) && !session->queue.has_segments)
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

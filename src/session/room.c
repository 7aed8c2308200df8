/* SPDX-License-Identifier: Apache-2.0 */
/* room.c - the limits of one queue */
#include "session/room.h"

#include "core/core.h"
#include "core/crowd.h"
#include "core/hooks.h"
#include "core/memory.h"
#include "journal/steady.h"
#include "route/dispatch.h"
#include "session/inspect.h"

#include <vibemq/log.h>

/* The shortest time between two log lines about full queues, unless a client reconnects. */
#define DROPS_INTERVAL_MS 1000

void
room_log_drops(Session *session)
{
	vmq_warn("session",
	         "%u messages for client=%s at %s were dropped, because its queue was full",
	         session->n_dropped, session->owner.client_id,
	         session->client != NULL ? session->client->address : "-");
	session->n_dropped = 0;
	session->is_full_logged = false;
}

/* A limit of a queue, and the counter of the messages that are dropped because of it. */
typedef struct {
	const char *name;
	VmqCounter  counter;
} QueueLimit;

/*
 * After a node or a link has failed, the messages of many seconds come at once, and a client needs time
 * to connect to another node. So in a cluster the default limit is higher for a client that is
 * connected, or has been so lately. A session that moves keeps what it had.
 */
#define BACKLOG_MESSAGES 100000
#define BACKLOG_MS       (2 * 60 * 1000)

uint32_t
session_get_max_queued(const Session *session)
{
	const ClientLimits *limits = session_limits_fast(session);

	if (limits->is_queue_default && hooks_has_claim() &&
	    (session->outlet != NULL || session->move != NULL ||
	     steady_now_ms() - (int64_t) session->left_ms < BACKLOG_MS))
		return BACKLOG_MESSAGES;
	return limits->max_queued_messages;
}

/*
 * What another node sends for a member here was within the limits there, and comes only as fast as
 * members take messages. It may exceed the limits here by this factor, which older nodes can reach.
 */
#define FORWARDED_FACTOR 4

/* 0: no limit. */
typedef struct {
	uint64_t n, bytes;
} Capacity;

/*
 * Messages of a shared group have as much room as those of all its members, wherever they wait. A rule
 * that names the group's queue says exactly how much.
 */
static Capacity
get_capacity(const Session *session, const ClientLimits *limits, const Delivery *delivery)
{
	if (delivery == NULL || !delivery->is_shared)
		return (Capacity){session_get_max_queued(session), limits->max_queued_bytes};

	GroupCensus         census = dispatch_take_census(core.router, delivery->group);
	uint64_t            n_members = CLAMP(census.most_members, 1, UINT16_MAX);
	const ClientLimits *usual = &core_limits()->of_others;
	bool                is_keeper = session->rare->keeper != NULL;
	Capacity one = {limits->is_queue_default ? BACKLOG_MESSAGES : limits->max_queued_messages,
	                limits->max_queued_bytes};

	if (!is_keeper || limits->max_queued_messages == usual->max_queued_messages)
		one.n *= n_members;
	if (!is_keeper || limits->max_queued_bytes == usual->max_queued_bytes)
		one.bytes *= n_members;
	if (is_keeper && census.has_connected && msg_origin(delivery->msg) != NULL)
		return (Capacity){one.n * FORWARDED_FACTOR, one.bytes * FORWARDED_FACTOR};
	return one;
}

/* Returns the limit that the delivery would exceed, or any for NULL; `name` NULL: none. */
static QueueLimit
find_exceeded_limit(const Session *session, const Delivery *delivery)
{
	const ClientLimits *limits = session_limits_fast(session);
	const Queue        *queue = &session->queue;
	size_t              size = delivery != NULL ? delivery_bytes(delivery) : 0;

	if (memory_is_exhausted())
		return (QueueLimit){"limits.memory_limit", core.counters.dropped_memory};
	if (limits->max_queued_messages != 0 && queue->n >= limits->max_queued_messages &&
	    queue->n >= get_capacity(session, limits, delivery).n)
		return (QueueLimit){CLIENT_LIMIT_NAME(limits, max_queued_messages),
		                    core.counters.dropped_queue_full};
	if (limits->max_queued_bytes != 0 && queue->bytes + size > limits->max_queued_bytes &&
	    queue->bytes + size > get_capacity(session, limits, delivery).bytes)
		return (QueueLimit){CLIENT_LIMIT_NAME(limits, max_queued_bytes),
		                    core.counters.dropped_queue_full};
	if (queue_is_total_exceeded(core_limits(), size))
		return (QueueLimit){"limits.max_queued_messages_total or max_queued_bytes_total",
		                    core.counters.dropped_all_queues_full};
	return (QueueLimit){0};
}

const char *
session_get_exceeded_limit(const Session *session)
{
	return find_exceeded_limit(session, NULL).name;
}

static void
count_drop(Session *session, const Delivery *dropped, const char *which, QueueLimit limit)
{
	static VmqLogLimit log_limit;
	unsigned           n_suppressed;

	vmq_counter_add(limit.counter, 1);
	session_note_drop(session, dropped->msg, limit.name);
	session->n_dropped++;
	crowd_update(session->addr, false);
	/* If the line is suppressed now, one of the next drops of this client is logged. */
	if (session->is_full_logged ||
	    !vmq_log_limit_allows(&log_limit, DROPS_INTERVAL_MS, &n_suppressed))
		return;
	session->is_full_logged = true;

	const char *window_limit = session_get_window_limit(session);
	char        cause[160] = "";

	if (window_limit != NULL)
		g_snprintf(cause, sizeof(cause),
		           "; its window is full: %u messages are not acknowledged (%s)",
		           session->window.n_in_flight, window_limit);
	vmq_warn("session", "queue full: client=%s at %s, dropping the %s messages: %s%s",
	         session->owner.client_id, session->client != NULL ? session->client->address : "-",
	         which, limit.name, cause);
}

bool
session_has_room_for(const Session *session, const Delivery *delivery)
{
	return find_exceeded_limit(session, delivery).name == NULL;
}

void
session_offer(Session *session, Delivery delivery)
{
	QueueLimit limit = find_exceeded_limit(session, &delivery);

	if (limit.name == NULL) {
		session_receive(session, delivery);
		return;
	}
	count_drop(session, &delivery, "newest", limit);
	delivery_clear(&delivery);
}

/*
 * Messages that are published after a subscription was made are queued until its retained messages
 * have been sent. But when the queue is half full it is sent first, because a full queue loses
 * messages.
 */
bool
room_is_half_full(const Session *session)
{
	const ClientLimits *limits = session_limits_fast(session);

	return (limits->max_queued_messages != 0 &&
	        session->queue.n > limits->max_queued_messages / 2) ||
	       (limits->max_queued_bytes != 0 &&
	        session->queue.bytes > limits->max_queued_bytes / 2);
}

/* See crowd.h. */
static bool
is_crowded(const Session *session)
{
	const ClientLimits *limits = session_limits_fast(session);
	const Queue        *queue = &session->queue;

	if (session->n_dropped > 0 || !room_is_half_full(session))
		return false;

	const Delivery *job = session->rare->keeper != NULL ? queue_peek(queue, 0) : NULL;
	Capacity        most = get_capacity(session, limits, job);

	if (job != NULL ? !dispatch_take_census(core.router, job->group).has_connected
	                : session->outlet == NULL)
		return false;
	return (most.n != 0 && queue->n > most.n / 2) ||
	       (most.bytes != 0 && queue->bytes > most.bytes / 2);
}

bool
room_make(Session *session, Delivery *delivery)
{
	const ClientLimits *limits = session_limits_fast(session);
	QueueLimit    limit;
	Delivery      oldest;

	while ((limit = find_exceeded_limit(session, delivery)).name != NULL) {
		bool drops_oldest = limits->drop_policy == DROP_OLDEST && !memory_is_exhausted();

		if (!drops_oldest || !queue_pop(&session->queue, &oldest)) {
			count_drop(session, delivery, "newest", limit);
			session_write_drop(session, delivery);
			delivery_clear(delivery);
			if (limits->drop_policy == DROP_DISCONNECT && session->outlet != NULL)
				session->outlet->close(session->conn, VMQ_REASON_QUOTA_EXCEEDED,
				                       "its queue is full, and limits.drop_policy "
				                       "is disconnect");
			return false;
		}
		count_drop(session, &oldest, "oldest", limit);
		session_write_drop(session, &oldest);
		delivery_clear(&oldest);
	}
	return true;
}

void
room_note_push(Session *session, const Delivery *delivery)
{
	if (msg_origin(delivery->msg) != NULL && is_crowded(session))
		crowd_join(session->addr);
}

void
session_note_progress(Session *session)
{
	static VmqLogLimit log_limit;
	unsigned           n_suppressed;

	crowd_update(session->addr, is_crowded(session));
	if (session->n_dropped > 0 && session->queue.n == 0 &&
	    vmq_log_limit_allows(&log_limit, DROPS_INTERVAL_MS, &n_suppressed))
		room_log_drops(session);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* drops.c - drops messages of a queue because of a limit, and counts and logs them */
#include "session/drops.h"

#include "core/crowd.h"
#include "session/inspect.h"
#include "session/sealed.h"

#include <vibemq/log.h>

/* The shortest time between two log lines about full queues, unless a client reconnects. */
#define DROPS_INTERVAL_MS 1000

void
drops_log(Session *session)
{
	vmq_warn("session",
	         "%u messages for client=%s at %s were dropped, because its queue was full",
	         session->n_dropped, session->owner.client_id,
	         session->client != NULL ? session->client->address : "-");
	session->n_dropped = 0;
	session->is_full_logged = false;
}

void
drops_log_if_over(Session *session)
{
	static VmqLogLimit log_limit;
	unsigned           n_suppressed;

	if (session->n_dropped > 0 && queue_is_empty(&session->queue) &&
	    vmq_log_limit_allows(&log_limit, DROPS_INTERVAL_MS, &n_suppressed))
		drops_log(session);
}

static void
count(Session *session, uint32_t n, bool is_oldest, QueueLimit limit)
{
	static VmqLogLimit log_limit;
	unsigned           n_suppressed;

	vmq_counter_add(limit.counter, n);
	session->n_dropped += n;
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
	         is_oldest ? "oldest" : "newest", limit.name, cause);
}

static uint64_t
drop(Session *session, Delivery *delivery, bool is_oldest, QueueLimit limit)
{
	uint64_t bytes = delivery_bytes(delivery);

	session_note_drop(session, delivery->msg, limit.name);
	count(session, 1, is_oldest, limit);
	session_write_drop(session, delivery);
	delivery_clear(delivery);
	session->rights.n_unchecked = MIN(session->rights.n_unchecked, session->queue.n);
	return bytes;
}

void
drops_refuse(Session *session, Delivery *delivery, QueueLimit limit)
{
	drop(session, delivery, false, limit);
}

uint64_t
drops_take_oldest(Session *session, QueueLimit limit)
{
	Queue   *queue = &session->queue;
	Delivery delivery;

	keeper_sort(session);
	keeper_note_removal(session, 0, 1);
	if (!queue->has_segments || (queue->n > 0 && queue_peek(queue, 0)->is_ahead))
		return queue_pop(queue, &delivery) ? drop(session, &delivery, true, limit) : 0;
	count(session, 1, true, limit);
	return sealed_drop_one(session, true);
}

uint64_t
drops_take_from_memory(Session *session, QueueLimit limit)
{
	Delivery delivery;

	keeper_sort(session);
	keeper_note_removal(session, 0, 1);
	return queue_pop_last(&session->queue, &delivery) ? drop(session, &delivery, false, limit) : 0;
}

uint64_t
drops_take_newest(Session *session, QueueLimit limit)
{
	const Queue *queue = &session->queue;

	keeper_sort(session);
	if (!queue->has_segments || (queue->n > 0 && !queue_peek(queue, queue->n - 1)->is_ahead))
		return drops_take_from_memory(session, limit);
	keeper_note_removal(session, 0, 1);
	count(session, 1, false, limit);
	return sealed_drop_one(session, false);
}

uint64_t
drops_take_segment(Session *session, bool is_oldest, QueueLimit limit)
{
	uint64_t before = sealed_bytes(session);
	uint64_t n = is_oldest ? sealed_drop_oldest(session) : sealed_drop_newest(session);

	if (n > 0)
		count(session, (uint32_t) n, is_oldest, limit);
	return before - sealed_bytes(session);
}

void
drops_disconnect(Session *session)
{
	if (session_limits_fast(session)->drop_policy == DROP_DISCONNECT && session->outlet != NULL)
		session->outlet->close(session->conn, VMQ_REASON_QUOTA_EXCEEDED,
		                       "its queue is full, and limits.drop_policy is disconnect");
}

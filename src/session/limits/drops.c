/* SPDX-License-Identifier: Apache-2.0 */
/* drops.c - messages that a client does not get: their number, the last ones, and the log */
#include "session/limits/drops.h"

#include "core/flow/slow_consumers.h"
#include "core/watch/trace.h"
#include "session/inspect.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>

/* ---- the list for operators ---- */

#define N_DROPS 8

struct SessionDrops {
	uint64_t    n;        /* ever */
	uint64_t    n_listed; /* of these, the ones whose topic is known */
	SessionDrop last[N_DROPS];
};

void
drops_note(Session *session, uint64_t n, const VmqMsg *msg, const char *why, bool is_failure)
{
	consumer_note_loss(session, n, why, is_failure);
	if (session->rare->drops == NULL)
		session_change_rare(session)->drops = g_new0(struct SessionDrops, 1);
	session->rare->drops->n += n;
	if (msg == NULL)
		return;

	/* A copy that exports share has the topic of only one of them. */
	VmqBytes topic = session->kind == SESSION_EXPORT ? vmq_bytes(session->id) : msg_topic(msg);
	SessionDrop *drop = &session->rare->drops->last[session->rare->drops->n_listed++ % N_DROPS];

	*drop = (SessionDrop){.why = why, .at_ms = vmq_now_ms()};
	memcpy(drop->topic, topic.data, MIN(topic.size, sizeof(drop->topic) - 1));
	if (trace_is_on())
		trace_decision(session->owner.client_id, "dropped", msg, msg->qos, why);
}

uint64_t
session_count_drops(const Session *session)
{
	return session->rare->drops != NULL ? session->rare->drops->n : 0;
}

const SessionDrop *
session_get_drop(const Session *session, unsigned i)
{
	const struct SessionDrops *drops = session->rare->drops;

	if (drops == NULL || i >= MIN(drops->n_listed, N_DROPS))
		return NULL;
	return &drops->last[(drops->n_listed - 1 - i) % N_DROPS];
}

/* ---- limits ---- */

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
log_full(Session *session, uint32_t n, bool is_oldest, DropReason limit)
{
	static VmqLogLimit log_limit;
	unsigned           n_suppressed;

	session->n_dropped += n;
	slow_consumers_update(session->addr, false);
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
	else if (limit.counter == core.counters.dropped_queue_full &&
	         session->rare->scheduler != NULL &&
	         scheduler_get_member_limits(session->rare->scheduler, 0) != NULL)
		g_strlcpy(cause, "; the group has the limits of its members", sizeof(cause));
	vmq_warn("session", "queue full: client=%s at %s, dropping the %s messages: %s%s",
	         session->owner.client_id, session->client != NULL ? session->client->address : "-",
	         is_oldest ? "oldest" : "newest", limit.name, cause);
}

void
drops_refuse(Session *session, Delivery delivery, DropReason limit)
{
	queue_refuse(&session->queue, delivery, limit);
	log_full(session, 1, false, limit);
}

uint64_t
drops_evict(Session *session, QueueVictim victim, DropReason limit)
{
	QueueSize lost = queue_drop(&session->queue, victim, limit);

	if (lost.n > 0)
		log_full(session, (uint32_t) lost.n,
		         victim == QUEUE_OLDEST || victim == QUEUE_OLDEST_SEGMENT, limit);
	return MAX(lost.bytes, lost.n);
}

void
drops_disconnect(Session *session)
{
	if (session_limits_fast(session)->drop_policy == DROP_DISCONNECT &&
	    session->outlet != NULL && !session_rules(session)->is_inside)
		session->outlet->close(session->conn, VMQ_REASON_QUOTA_EXCEEDED,
		                       "its queue is full, and limits.drop_policy is disconnect");
}

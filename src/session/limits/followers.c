/* SPDX-License-Identifier: Apache-2.0 */
/* followers.c - QoS 0 messages that wait in a client's queue for the earlier messages of their topic */
#include "session/limits/followers.h"

#include "core/storage/retained.h"
#include "journal/journal.h"
#include "session/burst/burst.h"
#include "session/inspect.h"
#include "session/limits/room.h"
#include "session/rights/rights.h"

#include <vibemq/log.h>

/* Up to this size, the queue of a connected client stays in memory (queue/sealing.c). */
#define MOST_MESSAGES 32768
#define MOST_BYTES    (UINT64_C(4) << 20)

bool
followers_have_room(const Session *session, VmqMsg *msg)
{
	QueueSize used = queue_size(&session->queue);

	return used.n < MOST_MESSAGES && used.bytes < MOST_BYTES &&
	       !queue_has_segments(&session->queue) && !room_is_half_used(session) &&
	       room_suffices(session, &(Delivery){.msg = msg});
}

void
followers_waive(Session *session)
{
	if (queue_is_list_suspended(&session->queue))
		return;
	queue_suspend_list(&session->queue);
	vmq_counter_add(core.counters.topic_order_waived, 1);
	vmq_info_limited(10000, "session",
	                 "client=%s is %" G_GUINT64_FORMAT " messages behind, so those with QoS 0 "
	                 "may now overtake queued ones of their topic",
	                 session->owner.client_id, queue_size(&session->queue).n);
}

/*
 * In a stall, the queue may not move until the disk has space again. A message for which neither the output nor the
 * burst buffer has room is dropped, so it overtakes nothing. A topic that has deferred messages stays in the burst
 * buffer, which knows their places between the queued ones.
 */
static bool
may_begin(Session *session, VmqMsg *msg)
{
	if (journal_is_stalled() || queue_is_list_suspended(&session->queue) ||
	    (!session_has_output_room(session) && !session_can_defer(session)) ||
	    (session->has_deferred && burst_blocks(session, msg)))
		return false;
	if (followers_have_room(session, msg))
		return true;
	followers_waive(session);
	return false;
}

bool
followers_admit(Session *session, VmqMsg *msg)
{
	Queue *queue = &session->queue;

	if (!queue_has_qos0(queue) && !may_begin(session, msg))
		return false;
	queue_list_topics(queue, false);

	/* The list lacks the messages in flight that are still to be sent again. */
	return queue_has_topic(queue, msg) || !window_is_all_sent(&session->window);
}

/* A scan leaves out a retained message that was replaced. Any other one would arrive after this newer message. */
bool
followers_admit_behind_scan(Session *session, const VmqMsg *msg)
{
	Queue *queue = &session->queue;

	if (msg->retain || journal_is_stalled() || queue_has_segments(queue) ||
	    queue_is_list_suspended(queue))
		return false;

	g_autoptr(VmqMsg) retained = retained_find(core.retained, msg_topic(msg));

	if (retained != NULL)
		queue_list_topics(queue, false);
	return retained != NULL;
}

bool
followers_may_catch_up(Session *session)
{
	return session->outlet != NULL && queue_lists_topics(&session->queue) &&
	       session->scans == NULL && session->rare->burst == NULL &&
	       window_is_all_sent(&session->window) && !rights_holds_messages(session);
}

bool
followers_make_way(Session *session, VmqMsg *msg)
{
	if (session->kind == SESSION_GROUP_QUEUE || followers_have_room(session, msg))
		return false;
	if (session->outlet != NULL) {
		followers_waive(session);
		return queue_has_qos0(&session->queue);
	}
	if (!core_limits()->queue_qos0)
		followers_drop(session, "QoS 0, and the queue of the offline client was too long");
	return false;
}

typedef struct {
	Queue     *queue;
	DropReason reason;
} Dropping;

static void
drop(void *data, Delivery delivery)
{
	const Dropping *dropping = data;

	queue_refuse(dropping->queue, delivery, dropping->reason);
}

void
followers_drop(Session *session, const char *why)
{
	queue_extract_qos0(&session->queue, drop,
	                   &(Dropping){&session->queue, {why, core.counters.dropped_unsent}});
}

/* SPDX-License-Identifier: Apache-2.0 */
/* last_value.c - makes a subscriber end with the retained message that the store has */
#include "session/last_value.h"

#include "base/hash.h"
#include "core/core.h"
#include "core/durable.h"
#include "core/retained.h"
#include "route/router.h"
#include "run/worker.h"
#include "session/session_priv.h"

#include <vibemq/hash.h>

/* Repetitions wait until the queue is this short, because they cost a pass through it. */
#define SHORT_QUEUE 100

/* The last message of a topic that a client was sent. */
typedef struct {
	VmqStamp stamp;
	VmqStamp newest; /* Session.newest_value at that time */
	uint64_t content;
} Sent;

static char *
dup_topic(const VmqMsg *msg)
{
	return g_strndup((const char *) msg_topic(msg).data, msg->topic_size);
}

/* ---- finding late messages ---- */

/* All clearings are equal, because a tombstone has lost its properties. */
static uint64_t
hash_content(const VmqMsg *msg)
{
	return msg->payload_size > 0 ? hash_bytes(msg_rest(msg)) : 0;
}

/* Two nodes can give the same stamp, so only the content tells whether `stored` is another message. */
static bool
is_overtaken(const Sent *sent, const VmqMsg *stored)
{
	return stored != NULL && stored->stamp >= sent->stamp && stored->stamp <= sent->newest &&
	       hash_content(stored) != sent->content;
}

/* The messages of one worker of one node stay in their order. */
static bool
is_followed_by(const VmqMsg *msg, const VmqMsg *stored)
{
	return stored != NULL && stored->stamp > msg->stamp && msg_knows_origin(msg) &&
	       msg->publisher.worker == stored->publisher.worker &&
	       g_strcmp0(msg_origin(msg), msg_origin(stored)) == 0;
}

/* Notes that the client gets `msg`. Returns false if it cannot be late, which is the usual case. */
static bool
note_stamp(Session *session, const VmqMsg *msg)
{
	bool is_newest = msg->stamp > session->newest_value;

	session->newest_value = MAX(session->newest_value, msg->stamp);
	return !is_newest && session->kind == SESSION_CLIENT &&
	       (session->move != NULL || !retained_is_current(msg));
}

bool
last_value_leaves_out(Session *session, const VmqMsg *msg, const VmqGrant *grant)
{
	if (grant->group != 0 || !note_stamp(session, msg) || msg->qos > 0)
		return false;

	g_autoptr(VmqMsg) stored = retained_find(core.retained, msg_topic(msg));

	return !is_followed_by(msg, stored) &&
	       is_overtaken(&(Sent){msg->stamp, session->newest_value, hash_content(msg)},
	                    stored) &&
	       !session_has_no_local_match(session, msg_topic(msg));
}

/* A late message needs no repetition if `next` follows it, because that is checked when it is sent. */
static void
forget_topic(GHashTable *late, const Delivery *next)
{
	if (late != NULL && next->msg->retain && next->qos > 0 && !next->is_shared) {
		g_autofree char *topic = dup_topic(next->msg);

		g_hash_table_remove(late, topic);
	}
}

void
last_value_note_sent(Session *session, const Delivery *delivery)
{
	const VmqMsg *msg = delivery->msg;

	forget_topic(session->rare->late_values, delivery);
	if (delivery->is_shared || !note_stamp(session, msg))
		return;

	g_autoptr(VmqMsg) stored = retained_find(core.retained, msg_topic(msg));
	Sent sent = {msg->stamp, session->newest_value, hash_content(msg)};

	/* During a move, the old node may pass a message on before this node has stored it. */
	if (is_followed_by(msg, stored) || (session->move == NULL && !is_overtaken(&sent, stored)))
		return;

	SessionRare *rare = session_change_rare(session);

	if (rare->late_values == NULL)
		rare->late_values =
			g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	g_hash_table_insert(rare->late_values, dup_topic(msg), g_memdup2(&sent, sizeof(sent)));
	worker_at_turn_end(worker_here(), TURN_WORK, &rare->continue_scans);
}

/* ---- repeating ---- */

/* The repetition is a copy, because the journal sorts a queue by the names of its messages. */
static void
repeat(Session *session, const char *topic, const Sent *sent, void (*offer)(Session *, Delivery))
{
	g_autoptr(VmqMsg) stored = retained_find(core.retained, vmq_bytes(topic));
	Matches own = {0}; /* without shared subscriptions and those with No Local */

	if (is_overtaken(sent, stored) && stored->qos == 1 && !msg_is_expired(stored, vmq_now_ms()))
		router_match_own(core.router, vmq_bytes(topic), session->addr, &own);
	if (own.n > 0 && own.items[0].qos > 0 && !vmq_msg_is_withheld(stored)) {
		g_autoptr(VmqMsg) copy = durable_duplicate(stored);
		VmqGrant grant = match_grant(&own.items[0], own.ids);

		offer(session,
		      delivery_new(copy, &grant, 1, grant.flags & VMQ_GRANT_RETAIN_AS_PUBLISHED));
	}
	matches_free(&own);
}

void
last_value_repeat(Session *session, void (*offer)(Session *, Delivery))
{
	if (session->rare->late_values == NULL || session->move != NULL ||
	    (session->outlet != NULL && queue_size(&session->queue).n > SHORT_QUEUE))
		return;

	g_autoptr(GHashTable) late = g_steal_pointer(&session_change_rare(session)->late_values);
	GHashTableIter iter;
	gpointer       topic, sent;

	for (uint32_t i = 0; i < queue_size_in_memory(&session->queue).n; i++)
		forget_topic(late, queue_peek_in_memory(&session->queue, i));
	g_hash_table_iter_init(&iter, late);
	while (g_hash_table_iter_next(&iter, &topic, &sent))
		repeat(session, topic, sent, offer);
}

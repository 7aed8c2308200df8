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

/* The size of one generation of `clearings`. */
#define CLEARING_BYTES ((size_t) 256 * 1024)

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

/* ---- the stored message ---- */

/*
 * The store of a single broker has no tombstones. So each worker keeps the clearings that it has sent
 * recently, by topic. When the first table is full, it replaces the second.
 */
static _Thread_local GHashTable *clearings[2];
static _Thread_local size_t      clearing_bytes;

/* Returns a new reference to the topic's retained message or its clearing; NULL: neither is known. */
static VmqMsg *
find_stored(const char *topic)
{
	VmqMsg *msg = retained_find(core.retained, vmq_bytes(topic));

	for (unsigned i = 0; msg == NULL && i < 2 && clearings[i] != NULL; i++)
		if ((msg = g_hash_table_lookup(clearings[i], topic)) != NULL)
			vmq_msg_ref(msg);
	return msg;
}

static void
keep_clearing(VmqMsg *msg)
{
	g_autofree char *topic = dup_topic(msg);
	g_autoptr(VmqMsg) known = find_stored(topic);

	if ((known != NULL && known->stamp >= msg->stamp) || msg_bytes(msg) > CLEARING_BYTES)
		return;
	clearing_bytes += msg_bytes(msg);
	if (clearings[0] == NULL || clearing_bytes > CLEARING_BYTES) {
		g_clear_pointer(&clearings[1], g_hash_table_unref);
		clearings[1] = clearings[0];
		clearings[0] = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free,
		                                     (GDestroyNotify) vmq_msg_unref);
		clearing_bytes = msg_bytes(msg);
	}
	g_hash_table_insert(clearings[0], g_steal_pointer(&topic), vmq_msg_ref(msg));
}

void
last_value_stop_worker(void)
{
	g_clear_pointer(&clearings[0], g_hash_table_unref);
	g_clear_pointer(&clearings[1], g_hash_table_unref);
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
note_stamp(Session *session, VmqMsg *msg)
{
	bool is_newest = msg->stamp > session->newest_value;

	if (session->kind != SESSION_CLIENT)
		return false;
	if (msg->payload_size == 0 && core.node_id == NULL && vmq_workers() > 1)
		keep_clearing(msg);
	session->newest_value = MAX(session->newest_value, msg->stamp);
	return !is_newest && (session->move != NULL || !retained_is_current(msg));
}

bool
last_value_leaves_out(Session *session, VmqMsg *msg, const VmqGrant *grant)
{
	if (grant->group != 0 || !note_stamp(session, msg) || msg->qos > 0)
		return false;

	g_autofree char *topic = dup_topic(msg);
	g_autoptr(VmqMsg) stored = find_stored(topic);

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
	VmqMsg *msg = delivery->msg;

	if (delivery->is_shared)
		return;
	forget_topic(session->rare->late_values, delivery);
	if (!note_stamp(session, msg))
		return;

	g_autofree char *topic = dup_topic(msg);
	g_autoptr(VmqMsg) stored = find_stored(topic);
	Sent sent = {msg->stamp, session->newest_value, hash_content(msg)};

	/* During a move, the old node may pass a message on before this node has stored it. */
	if (is_followed_by(msg, stored) || (session->move == NULL && !is_overtaken(&sent, stored)))
		return;

	SessionRare *rare = session_change_rare(session);

	if (rare->late_values == NULL)
		rare->late_values =
			g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	g_hash_table_insert(rare->late_values, g_steal_pointer(&topic),
	                    g_memdup2(&sent, sizeof(sent)));
	worker_at_turn_end(worker_here(), TURN_WORK, &rare->continue_scans);
}

/* ---- repeating ---- */

/* The repetition is a copy, because the journal sorts a queue by the names of its messages. */
static void
repeat(Session *session, const char *topic, const Sent *sent, void (*offer)(Session *, Delivery))
{
	g_autoptr(VmqMsg) stored = find_stored(topic);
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

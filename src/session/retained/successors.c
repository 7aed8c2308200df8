/* SPDX-License-Identifier: Apache-2.0 */
/*
 * successors.c - repeats retained messages that have passed older ones during a stall
 *
 * A retained message that a newer one has passed must not be the last word on its topic, and must not be
 * lost either. So the newer one follows it once more. If the queue has no room for that repetition, it is
 * made when the older message leaves the queue.
 */
#include "session/session_priv.h"

#include "core/common/core.h"
#include "core/storage/retained.h"
#include "route/router.h"
#include "session/limits/room.h"

#include <vibemq/hash.h>
#include <vibemq/loop.h>

/* ---- one message ---- */

/* `stored` NULL: a clearing, unless the store had no room for a message from another node. */
static bool
may_have_passed(const VmqMsg *stored, const Delivery *waiting)
{
	unsigned most = retained_get_max(core.retained);

	if (stored == NULL)
		return most == 0 || retained_count(core.retained) < most ||
		       msg_origin(waiting->msg) == NULL;
	return stored->qos < waiting->qos && stored->stamp > waiting->msg->stamp &&
	       !vmq_msg_is_withheld(stored);
}

/* Whether a filter still asks for it [MQTT-3.10.4-2], [MQTT-3.8.3-3]. Nobody knows who has cleared a topic. */
static bool
is_subscribed(const Session *session, const char *topic, const VmqMsg *stored)
{
	Matches own = {0};

	router_match_own(core.router, vmq_bytes(topic), session->addr, &own);

	bool is_found = own.n > 0;

	matches_free(&own);
	if (is_found || session->n_no_local == 0 ||
	    (stored != NULL && vmq_addr_equal(stored->publisher, session->addr)))
		return is_found;
	return g_tree_lookup_node(session->filters, topic) != NULL ||
	       session_has_no_local_match(session, vmq_bytes(topic));
}

static char *
dup_topic(const Delivery *delivery)
{
	VmqBytes topic = msg_topic(delivery->msg);

	return g_strndup((const char *) topic.data, topic.size);
}

/* The copy has the QoS of the waiting message, as only that keeps them in order up to the client's application. */
bool
successor_copy(const Session *session, const Delivery *waiting, Delivery *copy)
{
	if (retained_is_current(waiting->msg) || msg_is_expired(waiting->msg, vmq_now_ms()))
		return false;

	g_autofree char *topic = dup_topic(waiting);
	g_autoptr(GPtrArray) found = retained_collect(core.retained, topic, RETAINED_ALL);
	const VmqMsg *stored = found->len > 0 ? found->pdata[0] : NULL;
	VmqBytes      old = vmq_msg_get_payload(waiting->msg);
	VmqDraft      draft = VMQ_DRAFT_INIT;

	if (!may_have_passed(stored, waiting) || !is_subscribed(session, topic, stored))
		return false;
	if (stored != NULL) {
		draft.payload = vmq_msg_get_payload(stored);
		draft.properties = vmq_msg_get_properties(stored);
		if (stored->expires_ms != 0)
			draft_set_expiry(&draft, msg_interval_s(stored, vmq_now_ms()));
		draft.stamp = stored->stamp;
	}
	if (draft.payload.size == old.size &&
	    (old.size == 0 || memcmp(draft.payload.data, old.data, old.size) == 0))
		return false;
	draft.topic = msg_topic(waiting->msg);
	draft.qos = waiting->qos;
	draft.retain = true;

	g_autoptr(VmqMsg) msg = vmq_msg_new(&draft);
	VmqGrant grant = delivery_grant(waiting);

	*copy = delivery_new(msg, &grant, waiting->qos, waiting->retain);
	return true;
}

/* ---- all messages of a session ---- */

static bool
is_retained(const Delivery *delivery)
{
	return delivery->msg != NULL && delivery->msg->retain && !delivery->is_shared;
}

/* Topic -> the retained message that the client gets last. */
static GHashTable *
find_last(const Session *session)
{
	GHashTable *last = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	uint32_t    i = 0;

	for (InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;) {
		if (!is_retained(&flight->delivery))
			continue;

		g_autofree char *topic = dup_topic(&flight->delivery);

		/* QoS 2 may wait in the connection, and QoS 1 has passed it there. */
		if (flight->delivery.qos == 2 || !flight->is_sent ||
		    !g_hash_table_contains(last, topic))
			g_hash_table_insert(last, g_steal_pointer(&topic), &flight->delivery);
	}
	for (i = 0; i < queue_size_in_memory(&session->queue).n; i++) {
		const Delivery *delivery = queue_peek_in_memory(&session->queue, i);

		if (is_retained(delivery))
			g_hash_table_insert(last, dup_topic(delivery), (void *) delivery);
	}
	return last;
}

static bool
needs_successor(GHashTable *last, const Delivery *delivery, uint8_t max_qos)
{
	if (!is_retained(delivery) || delivery->qos == 0 || delivery->qos > max_qos)
		return false;

	g_autofree char *topic = dup_topic(delivery);

	return g_hash_table_lookup(last, topic) == delivery;
}

/*
 * Sets Delivery.is_passed of the last message of each topic. Those in flight leave no room in the queue,
 * so their repetitions are returned instead.
 */
static GArray *
mark_last(Session *session, uint8_t max_qos)
{
	g_autoptr(GHashTable) last = find_last(session);
	GArray  *copies = g_array_new(false, false, sizeof(Delivery));
	Delivery copy;
	uint32_t i = 0;

	for (InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;)
		if (needs_successor(last, &flight->delivery, max_qos) &&
		    successor_copy(session, &flight->delivery, &copy))
			g_array_append_val(copies, copy);
	for (i = 0; i < queue_size_in_memory(&session->queue).n; i++)
		if (needs_successor(last, queue_peek_in_memory(&session->queue, i), max_qos))
			queue_set_passed(&session->queue, i, true);
	return copies;
}

void
successors_repeat(Session *session, uint8_t max_qos)
{
	if (session->move != NULL ||
	    queue_size_in_memory(&session->queue).n + session->window.n_in_flight == 0)
		return;

	g_autoptr(GArray) copies = mark_last(session, max_qos);

	for (guint i = 0; i < copies->len; i++)
		session_offer(session, g_array_index(copies, Delivery, i));
	for (uint32_t i = 0; i < queue_size_in_memory(&session->queue).n; i++) {
		const Delivery *waiting = queue_peek_in_memory(&session->queue, i);
		Delivery        copy;

		if (!waiting->is_passed || waiting->qos > max_qos)
			continue;
		if (!successor_copy(session, waiting, &copy)) {
			queue_set_passed(&session->queue, i, false);
		} else if (room_suffices(session, &copy)) {
			queue_set_passed(&session->queue, i, false);
			session_receive(session, copy);
		} else {
			delivery_clear(&copy);
		}
	}
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * merge.c - a session comes from another node, and its client has one here, too
 *
 * Nobody knows which of the two the client remembers. So the session here gets the subscriptions and the
 * messages of the other one: the client may get a message twice, which is better than losing one.
 */
#include "session/storage/stored.h"

#include "journal/steady.h"
#include "run/worker.h"
#include "session/outcomes/report.h"

#include <vibemq/log.h>

/* A steady time. */
static int64_t
end_ms(uint64_t left_ms, uint64_t expiry_s)
{
	return expiry_s == UINT32_MAX ? INT64_MAX : (int64_t) (left_ms + expiry_s * 1000);
}

/* The client of the other session may have left later, or have asked for more time. */
static void
take_terms(Session *session, const ImageSession *stored)
{
	Record   settings = image_read(stored->settings);
	uint64_t now_ms = (uint64_t) steady_now_ms();
	uint64_t left_ms = settings.time_ms != 0 ? settings.time_ms : now_ms;

	if (stored->will != NULL && session->will == NULL &&
	    (int64_t) left_ms > (int64_t) session->left_ms)
		stored_resume_will(session, stored->will, left_ms);
	if (end_ms(left_ms, settings.interval_s) <= end_ms(session->left_ms, session->expiry_s))
		return;
	session->expiry_s = (uint32_t) settings.interval_s;
	session->left_ms = left_ms;
	session_set_expiry_timer(session, (int64_t) now_ms - (int64_t) left_ms);
}

/* The client may have forgotten these identifiers, and use them for new messages. */
static void
forget_received(Session *session)
{
	if (session->outlet == NULL)
		received_rewind(&session->received);

	g_autoptr(GArray) ids = received_remove_earlier(&session->received);

	for (guint i = 0; i < ids->len; i++)
		session_write_id(session, RECORD_RELEASED, g_array_index(ids, uint16_t, i));
}

void
merge_begin(Session *session, const ImageSession *stored)
{
	Record settings = image_read(stored->settings);

	if (session->kind != SESSION_GROUP_QUEUE)
		vmq_info_limited(1000, "session",
		                 "client=%s has a second session from another node: the two are "
		                 "merged, and the client may get messages twice",
		                 session->owner.client_id);
	session->used = MAX(session->used, settings.stamp);
	session->cleaned = MAX(session->cleaned, settings.message);
	/* A session that ends with its connection gets only what its client has asked for. */
	session->merge = MAX(session->merge, session->expiry_s > 0 ? MERGE_ALL : MERGE_SUBSCRIBED);
	forget_received(session);
	group_queue_load_former(session, &settings);
	if (session->outlet == NULL) {
		g_autofree char *listener = record_dup(settings.listener);

		if (g_strcmp0(listener, session->listener) != 0)
			session->listener = NULL;
		take_terms(session, stored);
		group_queue_update(session);
	}
	session_write_state(session);
}

bool
merge_takes_filter(Session *session, const char *filter, uint8_t qos)
{
	GTreeNode *own =
		session->filters != NULL ? g_tree_lookup_node(session->filters, filter) : NULL;

	if (own != NULL)
		return qos > session_read_filter(own).qos;
	if (session->expiry_s == 0)
		return false;
	/* The filter was allowed at another listener: see session_leave_forbidden(). */
	if (session->client == NULL && session->listener != NULL) {
		session->listener = NULL;
		session_write_state(session);
	}
	return true;
}

void
session_leave_forbidden(Session *session, const VmqClient *client)
{
	if (session->listener != NULL || session->filters == NULL || access_get_epoch() == 0)
		return;

	g_autoptr(GPtrArray) forbidden = g_ptr_array_new_with_free_func(g_free);

	for (GTreeNode *node = g_tree_node_first(session->filters); node != NULL;
	     node = g_tree_node_next(node))
		if (!session_may_subscribe(client, session_read_filter(node)))
			g_ptr_array_add(forbidden, g_strdup(g_tree_node_key(node)));
	if (forbidden->len == 0)
		return;
	vmq_warn_limited(
		1000, "session",
		"client=%s loses %u subscriptions of its merged session, such as filter=%s: "
		"they are not allowed at listener %s",
		client->id, forbidden->len, (const char *) forbidden->pdata[0], client->listener);
	for (guint i = 0; i < forbidden->len; i++)
		session_unsubscribe(session, forbidden->pdata[i]);
	rights_doubt(session);
	session->rights.has_left_denied = true; /* messages for them wait, or are on their way */
}

/*
 * The client may have accepted a message with QoS 2 and this identifier. It would discard the next one
 * with it as a repetition, so it gets a PUBREL. A message here that has the identifier gets another one.
 */
static void
release_id(Session *session, uint16_t packet_id)
{
	InFlight *own = window_find(&session->window, packet_id);

	if (own != NULL && own->delivery.msg != NULL) {
		const Delivery *sent = &own->delivery;
		VmqGrant        grant = delivery_grant(sent);

		session_receive(session, delivery_new(sent->msg, &grant, sent->qos, sent->retain));
	}
	if (own != NULL) /* the window may have grown */
		session_complete(session, window_find(&session->window, packet_id));
	window_restore(&session->window, (Delivery){.qos = 2}, packet_id);
	session_write_id(session, RECORD_ACCEPTED, packet_id);
	if (session->outlet != NULL) /* that task sends what waits */
		worker_at_turn_end(worker_here(), TURN_WORK,
		                   &session_change_rare(session)->continue_scans);
}

void
merge_add_message(Session *session, const ImageDelivery *stored)
{
	Delivery delivery = stored_make_delivery(stored);
	bool is_bound = stored->is_sent && delivery.qos == 2; /* to this client [MQTT-4.8.2-5] */

	if (is_bound && session != NULL)
		release_id(session, (uint16_t) stored->key);
	if (delivery.msg == NULL)
		return;
	if (session != NULL && session->merge == MERGE_ALL) {
		session_receive(session, delivery);
		return;
	}
	/* If a shared group had chosen this member, nobody else has the message. */
	if (delivery.is_shared && !is_bound)
		member_return_stored(stored, &delivery);
	else if (delivery.is_shared && session != NULL)
		outcome_report(session, &delivery,
		               (VmqOutcome){VMQ_OUTCOME_SESSION_ENDED, .was_sent = true});
	if (delivery.is_shared || session == NULL)
		delivery_clear(&delivery);
	else if (session_fit_delivery(session, &delivery))
		session_receive(session, delivery);
}

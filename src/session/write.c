/* SPDX-License-Identifier: Apache-2.0 */
/* write.c - writes the changes of a durable session into the journal */
#include "session/former.h"
#include "session/sealed.h"
#include "session/session_priv.h"

#include "base/clock.h"
#include "core/core.h"
#include "core/durable.h"

static void
put(Session *session, Record record)
{
	record.session = record_addr(session->addr);
	if (record.type == RECORD_SESSION)
		events_write(session, &record);
	journal_write(&record);
	if (session->is_durable) /* else its client does not wait for the journal */
		session->unit = journal_unit();
}

static bool
is_kept(const Session *session)
{
	return session->is_durable || session->has_kept_will;
}

static void
write_state(Session *session, RecordFlags flags)
{
	put(session, (Record){.type = RECORD_SESSION,
	                      .flags = flags | (session->left != NULL ? RECORD_LEFT : 0) |
	                               (session->merge != MERGE_NONE ? RECORD_MERGED : 0),
	                      .client_id = vmq_bytes(session->owner.client_id),
	                      .mount = record_string(session->owner.mount),
	                      .username = record_string(session->owner.username),
	                      .listener = record_string(session->left != NULL ? session->left
	                                                                      : session->listener),
	                      .key = former_get_bytes(session->rare->former_members),
	                      .interval_s = session->expiry_s,
	                      .stamp = session->used,
	                      .message = session->cleaned,
	                      .time_ms = session->outlet != NULL ? 0 : session->left_ms});
}

void
session_write_state(Session *session)
{
	if (is_kept(session))
		write_state(session, 0);
}

void
session_write_will(Session *session)
{
	Record record = {.type = RECORD_WILL};

	if (!is_kept(session))
		return;
	if (session->will != NULL && (session->rare->late_will == NULL || journal_is_copying())) {
		const VmqDraft *draft = will_draft(session->will);

		record.topic = draft->topic;
		record.properties = draft->properties;
		record.payload = draft->payload;
		record.key = will_connection(session->will);
		record.qos = draft->qos;
		record.flags = draft->retain ? RECORD_RETAIN : 0;
		record.flags |= draft_has_longest_expiry(draft) ? RECORD_LONGEST : 0;
		record.interval_s = draft->expiry_s;
		record.delay_s = will_delay_s(session->will);
		record.protocol = draft->client->protocol;
		record.listener = record_string(draft->client->listener);
		record.flags |= draft->client->has_lost_data ? RECORD_LOST_DATA : 0;
	}
	put(session, record);
}

void
session_write_note(Session *session)
{
	Record record = {.type = RECORD_NOTE};

	if (!session->is_durable)
		return;
	if (session->note != NULL)
		record.payload.data = g_bytes_get_data(session->note, &record.payload.size);
	put(session, record);
}

void
session_write_scanned(Session *session)
{
	if (session->is_durable)
		put(session, (Record){.type = RECORD_SCANNED});
}

void
session_write_end(Session *session)
{
	if (is_kept(session) || session->is_known)
		put(session, (Record){.type = RECORD_SESSION_END});
}

void
session_write_id(Session *session, RecordType type, uint16_t packet_id)
{
	if (!session->is_durable)
		return;

	uint32_t digest =
		type == RECORD_INCOMING ? received_get_digest(&session->received, packet_id) : 0;

	put(session, (Record){.type = type, .packet_id = packet_id, .id = digest});
}

/* ---- subscriptions ---- */

static bool
has_scan(const Session *session, const char *filter)
{
	return session->scans != NULL && retained_scans_has(session->scans, filter);
}

void
session_write_progress(Session *session, const char *filter)
{
	if (!session->is_durable || !has_scan(session, filter))
		return;

	ScanProgress progress = retained_scans_progress(session->scans, filter);

	put(session, (Record){.type = RECORD_PROGRESS,
	                      .flags = progress.is_moved ? RECORD_MOVED : 0,
	                      .filter = vmq_bytes(filter),
	                      .message = progress.newest,
	                      .places = progress.places});
}

void
session_write_subscribe(Session *session, const SubscribeRequest *request)
{
	Record record = {.type = RECORD_SUBSCRIBE,
	                 .filter = vmq_bytes(request->filter),
	                 .qos = request->qos,
	                 .id = request->id};

	if (!session->is_durable)
		return;
	if (request->flags & VMQ_GRANT_NO_LOCAL)
		record.flags |= RECORD_NO_LOCAL;
	if (request->flags & VMQ_GRANT_RETAIN_AS_PUBLISHED)
		record.flags |= RECORD_RETAIN_AS_PUBLISHED;
	if (has_scan(session, request->filter))
		record.flags |= RECORD_SCAN;
	put(session, record);
	session_write_progress(session, request->filter);
}

void
session_write_unsubscribe(Session *session, const char *filter)
{
	if (session->is_durable)
		put(session, (Record){.type = RECORD_UNSUBSCRIBE, .filter = vmq_bytes(filter)});
}

/* ---- messages for the client ---- */

static Delivery *
in_queue(const Queue *queue, uint32_t i)
{
	return &queue->ring[(queue->head + i) & (queue->room - 1)];
}

/* 0: none. */
static uint32_t
group_of(const Delivery *delivery)
{
	return delivery->is_shared ? delivery->group : 0;
}

/* The latest name before the delivery, which is in the queue or about to be pushed. */
static uint64_t
find_place(const Session *session, const Delivery *delivery)
{
	uint64_t latest = 0;

	for (uint32_t i = 0; i < session->queue.n && in_queue(&session->queue, i) != delivery; i++)
		if (in_queue(&session->queue, i)->is_ahead == delivery->is_ahead)
			latest = MAX(latest, in_queue(&session->queue, i)->msg->name);
	return latest;
}

static void
write_receiver(Session *session, Delivery *delivery)
{
	VmqGrant grant = delivery_grant(delivery);
	bool     is_arriving = session->move != NULL || session->note != NULL;

	if (is_arriving && !delivery->is_undecided)
		grant.flags |= MATCH_DECIDED;
	if (delivery->is_ahead)
		grant.flags |= MATCH_AHEAD;
	durable_receive_after(session->addr, delivery->msg, &grant, delivery->qos, delivery->retain,
	                      delivery->is_placed && !journal_is_copying() ? find_place(session, delivery)
	                                                                   : 0);
	session->unit = journal_unit();
	delivery->is_written = true;
}

void
session_write_delivery(Session *session, Delivery *delivery)
{
	if (session->is_durable && !delivery->is_written && delivery->qos > 0)
		write_receiver(session, delivery);
}

static void
write_sent(Session *session, InFlight *flight)
{
	session_write_delivery(session, &flight->delivery);

	uint32_t         group = group_of(&flight->delivery);
	g_autofree char *filter = group != 0 ? router_name_group(core.router, group) : NULL;

	put(session, (Record){.type = RECORD_SENT,
	                      .message = flight->delivery.msg->name,
	                      .flags = group != 0 ? RECORD_SHARED : 0,
	                      .filter = record_string(filter),
	                      .packet_id = flight->packet_id});
}

/*
 * If the session is not durable, its client will not be asked after a crash whether it has the
 * message. So another member gets a QoS 1 message that the client has not acknowledged, but no QoS 2
 * message that it was sent [MQTT-4.8.2-5].
 */
void
session_write_sent(Session *session, InFlight *flight)
{
	if (session->is_durable)
		write_sent(session, flight);
	else if (flight->delivery.qos == 2)
		session_write_drop(session, &flight->delivery);
}

void
session_write_done(Session *session, InFlight *flight)
{
	if (session->is_durable)
		session_write_id(session, RECORD_DONE, flight->packet_id);
	else
		session_write_drop(session, &flight->delivery);
}

void
session_write_drop(Session *session, Delivery *delivery)
{
	if (!delivery->is_written)
		return;
	durable_drop(session->addr, delivery->msg, group_of(delivery));
	session->unit = journal_unit();
	delivery->is_written = false;
}

void
session_write_received(Session *session, RecordType type)
{
	GHashTableIter iter;
	gpointer       packet_id;

	if (session->received.ids == NULL)
		return;
	g_hash_table_iter_init(&iter, session->received.ids);
	while (g_hash_table_iter_next(&iter, &packet_id, NULL))
		session_write_id(session, type, (uint16_t) GPOINTER_TO_UINT(packet_id));
}

/* ---- a session that leaves ---- */

void
session_write_left(Session *session)
{
	uint32_t i = 0;

	if (!session->is_durable)
		return;
	session_write_state(session);
	for (InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;)
		session_write_done(session, flight);
	for (i = 0; i < session->queue.n; i++)
		session_write_drop(session, in_queue(&session->queue, i));
	session_write_received(session, RECORD_RELEASED);
	session_write_will(session); /* none */
	session_write_scanned(session);
}

/* ---- everything, for a round ---- */

static void
copy_filters(Session *session)
{
	if (session->filters == NULL)
		return;
	for (GTreeNode *node = g_tree_node_first(session->filters); node != NULL;
	     node = g_tree_node_next(node)) {
		SubscribeRequest request = session_read_filter(node);

		session_write_subscribe(session, &request);
	}
}

static void
copy_delivery(Session *session, Delivery *delivery)
{
	if (delivery->qos == 0)
		return;
	durable_copy(delivery->msg);
	delivery->is_written = false;
	session_write_delivery(session, delivery);
}

/* A plugin has the message, until others that are older have come. */
static void
copy_kept(VmqMsg *msg, const VmqGrant *grant, void *data)
{
	const Session *session = data;
	uint8_t        qos = MIN(msg->qos, grant->qos);

	if (qos == 0 || !(grant->flags & MATCH_DURABLE))
		return;
	durable_copy(msg);
	durable_receive(session->addr, msg, grant, qos,
	                msg->retain && grant->flags & VMQ_GRANT_RETAIN_AS_PUBLISHED);
}

static void
copy_everything(Session *session)
{
	uint32_t i = 0;

	write_state(session, RECORD_COPY);
	if (session->will != NULL)
		session_write_will(session);
	if (session->note != NULL)
		session_write_note(session);
	copy_filters(session);
	session_write_received(session, RECORD_INCOMING);
	for (InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;) {
		if (flight->delivery.msg == NULL) {
			session_write_id(session, RECORD_ACCEPTED, flight->packet_id);
			continue;
		}
		copy_delivery(session, &flight->delivery);
		session_write_sent(session, flight);
	}
	for (i = 0; i < session->queue.n && in_queue(&session->queue, i)->is_ahead; i++)
		copy_delivery(session, in_queue(&session->queue, i));
	sealed_write_all(session);
	for (; i < session->queue.n; i++)
		copy_delivery(session, in_queue(&session->queue, i));
	if (session->move != NULL && session->move->ops->each_kept != NULL)
		session->move->ops->each_kept(session->move->data, copy_kept, session);
}

static void
each_written(Session *session, void (*func)(Session *session, Delivery *delivery))
{
	uint32_t i = 0;

	for (InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;)
		if (flight->delivery.is_written)
			func(session, &flight->delivery);
	for (i = 0; i < session->queue.n; i++)
		if (in_queue(&session->queue, i)->is_written)
			func(session, in_queue(&session->queue, i));
}

static void
forget_receiver(Session *session, Delivery *delivery)
{
	durable_drop(session->addr, delivery->msg, group_of(delivery));
}

static void
copy_receiver(Session *session, Delivery *delivery)
{
	durable_copy(delivery->msg);
	write_receiver(session, delivery);
}

void
session_write_copy(Session *session)
{
	uint64_t unit = session->unit;

	if (session->is_durable) {
		copy_everything(session);
	} else {
		if (session->has_kept_will) {
			write_state(session, RECORD_COPY);
			session_write_will(session);
		}
		/* A reader that knows these messages already must not count them twice. */
		each_written(session, forget_receiver);
		each_written(session, copy_receiver);
	}
	session->unit = unit; /* nothing new: the client's answers need not wait for this */
}

/* SPDX-License-Identifier: Apache-2.0 */
/* write.c - writes the changes of a durable session into the journal */
#include "group/former_members.h"
#include "session/session_priv.h"

#include "core/common/core.h"
#include "core/storage/durable.h"

static void
put(Session *session, Record record)
{
	record.session = record_addr(session->addr);
	journal_write(&record);
	if (session->is_durable) /* else its client does not wait for the journal */
		session->unit = journal_unit();
}

/* Of a durable session. */
static void
put_step(Session *session, StepRecord *step)
{
	step->session = record_addr(session->addr);
	journal_write_step(step);
	session->unit = journal_unit();
}

static bool
is_kept(const Session *session)
{
	return session->is_durable || session->has_kept_will;
}

Record
session_describe(const Session *session)
{
	const struct Announcement *announcement = session->rare->announcement;
	Record                     record = {.type = RECORD_SESSION,
	                                     .flags = (session->left != NULL ? RECORD_LEFT : 0) |
	                                              (session->merge != MERGE_NONE ? RECORD_MERGED : 0),
	                                     .client_id = vmq_bytes(session->owner.client_id),
	                                     .mount = record_string(session->owner.mount),
	                                     .username = record_string(session->owner.username),
	                                     .listener = record_string(session->left != NULL ? session->left
	                                                                                     : session->listener),
	                                     .key = former_members_get_bytes(session->rare->former_members),
	                                     .interval_s = session->expiry_s,
	                                     .stamp = session->used,
	                                     .message = session->cleaned,
	                                     .time_ms = session->outlet != NULL ? 0 : session->left_ms};

	if (session->rare->was_moved)
		record.flags |= RECORD_MOVED;
	if (announcement != NULL && session->rare->late_will == NULL) {
		record.topic = vmq_bytes(announcement->topic);
		record.payload = vmq_bytes(announcement->members);
	}
	return record;
}

static void
write_state(Session *session, RecordFlags flags)
{
	Record record = session_describe(session);

	record.flags |= flags;
	put(session, record);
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
	if (session->will != NULL && !will_is_denied(session->will) &&
	    (session->rare->late_will == NULL || journal_is_copying())) {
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
	if (!journal_is_copying())
		journal_hurry();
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

	if (digest != 0)
		put(session, (Record){.type = type, .packet_id = packet_id, .id = digest});
	else
		put_step(session, &(StepRecord){type, .packet_id = packet_id});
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
	if (journal_is_copying())
		consent_write(session->rare->consent, request->filter, &record, vmq_now_ms());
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

static Haste
get_outcome_haste(const InFlight *flight)
{
	return durable_get_outcome_haste(flight->delivery.msg, flight->delivery.qos);
}

/* The record is lazy only if a start can make up for its loss: see resume_sending() in load.c. */
static void
write_sent(Session *session, InFlight *flight, bool is_live)
{
	delivery_write(&session->queue, &flight->delivery);

	uint32_t         group = delivery_grant(&flight->delivery).group;
	g_autofree char *filter = group != 0 ? router_name_group(core.router, group) : NULL;

	journal_set_haste(is_live && !session->lacks_last_id
	                          ? get_outcome_haste(flight)
	                          : durable_get_delivery_haste(flight->delivery.msg));
	session->lacks_last_id = false;
	put_step(session, &(StepRecord){.type = RECORD_SENT,
	                                .message = flight->delivery.msg->name,
	                                .flags = group != 0 ? RECORD_SHARED : 0,
	                                .filter = record_string(filter),
	                                .packet_id = flight->packet_id});
	journal_set_haste(HASTE_NORMAL);
}

/*
 * If the session is not durable, its client will not be asked after a crash whether it has the
 * message. So another member gets a QoS 1 message that the client has not acknowledged, but no QoS 2
 * message that it was sent [MQTT-4.8.2-5].
 */
void
session_write_sent(Session *session, InFlight *flight, bool is_live)
{
	if (session->is_durable)
		write_sent(session, flight, is_live);
	else if (flight->delivery.qos == 2)
		delivery_write_drop(&session->queue, &flight->delivery);
}

void
session_write_done(Session *session, InFlight *flight)
{
	journal_set_haste(get_outcome_haste(flight));
	if (session->is_durable)
		session_write_id(session, RECORD_DONE, flight->packet_id);
	else
		delivery_write_drop(&session->queue, &flight->delivery);
	journal_set_haste(HASTE_NORMAL);
}

static void
session_write_received(Session *session, RecordType type)
{
	for (uint32_t i = 0; i < session->received.n; i++)
		session_write_id(session, type, session->received.ids[i].packet_id);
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
		delivery_write_again(&session->queue, &flight->delivery);
		flight->delivery.is_written = true;
		session_write_sent(session, flight, false);
	}
	session->lacks_last_id = true;
	queue_write_all(&session->queue);
	if (session->move != NULL && session->move->ops->each_kept != NULL)
		session->move->ops->each_kept(session->move->data, copy_kept, session);
}

static void
each_written(Session *session, void (*func)(const Queue *queue, const Delivery *delivery))
{
	const Delivery *queued;
	uint32_t        i = 0;

	for (InFlight *flight; (flight = window_next(&session->window, &i)) != NULL;)
		if (flight->delivery.is_written)
			func(&session->queue, &flight->delivery);
	for (i = 0; (queued = queue_peek_in_memory(&session->queue, i)) != NULL; i++)
		if (queued->is_written)
			func(&session->queue, queued);
}

static void
forget_receiver(const Queue *queue, const Delivery *delivery)
{
	Delivery borrowed = *delivery;

	delivery_write_drop(queue, &borrowed);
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
		each_written(session, delivery_write_again);
	}
	session->unit = unit; /* nothing new: the client's answers need not wait for this */
}

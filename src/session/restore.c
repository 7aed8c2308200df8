/* SPDX-License-Identifier: Apache-2.0 */
/* restore.c - brings back the sessions that the journal has */
#include "session/restore.h"

#include "session/sealed.h"
#include "session/sealing.h"
#include "session/session_priv.h"

#include "core/core.h"
#include "core/deliver.h"
#include "core/durable.h"
#include "journal/steady.h"
#include "route/router.h"
#include "run/worker.h"

/* ---- sessions ---- */

void
session_restore_will(Session *session, const ImageRecord *stored, VmqStamp stamp)
{
	Record           record = image_read(stored);
	g_autofree char *listener = record_dup(record.listener);
	VmqClient        client = {.id = session->owner.client_id,
	                           .protocol = (uint8_t) record.protocol,
	                           .listener = g_intern_string(listener),
	                           .has_lost_data = record.flags & RECORD_LOST_DATA};
	VmqDraft         draft = {.topic = record.topic,
	                          .properties = record.properties,
	                          .payload = record.payload,
	                          .qos = (uint8_t) record.qos,
	                          .retain = record.flags & RECORD_RETAIN,
	                          .expiry_s = (uint32_t) record.interval_s,
	                          .has_longest_expiry = (record.flags & RECORD_LONGEST) != 0,
	                          .stamp = record.flags & RECORD_RETAIN ? stamp : 0,
	                          .client = &client};

	session->will = will_new(&draft, (uint32_t) record.delay_s);
	will_set_client(session->will, &client);
	will_set_connection(session->will, connection_name_read(record.key));
}

/* `stored` is RECORD_PROGRESS. If it is NULL, all messages are sent. */
static void
restore_scan(Session *session, const SubscribeRequest *request, const ImageRecord *stored)
{
	session_add_scan(session, request);
	if (stored == NULL)
		return;

	Record       record = image_read(stored);
	ScanProgress progress = {
		.newest = record.message,
		.is_moved = session->move != NULL || record.flags & RECORD_MOVED,
		.places = record.places,
	};

	retained_scans_set_progress(session->scans, request->filter, &progress);
}

void
session_restore_filter(Session *session, const char *filter, const ImageRecord *stored,
                       const ImageRecord *progress)
{
	Record           record = image_read(stored);
	SubscribeRequest request = {
		.filter = filter, .qos = (uint8_t) record.qos, .id = (uint32_t) record.id};

	if (record.flags & RECORD_NO_LOCAL)
		request.flags |= VMQ_GRANT_NO_LOCAL;
	if (record.flags & RECORD_RETAIN_AS_PUBLISHED)
		request.flags |= VMQ_GRANT_RETAIN_AS_PUBLISHED;
	session_add_filter(session, &request);
	if (record.flags & RECORD_SCAN)
		restore_scan(session, &request, progress);
}

static SessionOwner
owner_of(const ImageSession *stored)
{
	return (SessionOwner){.client_id = stored->client_id,
	                      .mount = g_intern_string(stored->mount)};
}

static void
restore_session(const Image *image, const ImageSession *stored)
{
	Record           settings = image_read(stored->settings);
	g_autofree char *username = record_dup(settings.username);
	g_autofree char *listener = record_dup(settings.listener);
	SessionOwner     owner = owner_of(stored);
	GHashTableIter   iter;
	gpointer         key, value;

	owner.username = username;

	Session *session =
		stored->move != NULL ? session_add_left(&owner, stored->move) : session_add(&owner);

	session->listener = stored->move == NULL ? g_intern_string(listener) : NULL;
	session->is_durable = true;
	session->merge = settings.flags & RECORD_MERGED ? MERGE_SUBSCRIBED : MERGE_NONE;
	session->expiry_s = (uint32_t) settings.interval_s;
	session->used = settings.stamp;
	session->cleaned = settings.message;
	/* A client that was connected at a crash has left now. */
	session->left_ms = settings.time_ms != 0 ? settings.time_ms : (uint64_t) steady_now_ms();
	events_restore(session, &settings);
	keeper_load_former(session, &settings);
	session_write_state(session); /* with its new address */
	if (stored->note != NULL) {
		VmqBytes note = image_read(stored->note).payload;

		session->note = g_bytes_new(note.data, note.size);
	}
	/*
	 * In a cluster, the client may have connected elsewhere since it left, or since the crash, and
	 * say there that it is online. So its will is as old as that.
	 */
	if (stored->will != NULL)
		session_restore_will(session, stored->will,
		                     settings.time_ms == 0
		                             ? image->newest + 1
		                             : steady_stamp_at((int64_t) settings.time_ms));
	if (stored->incoming != NULL) {
		g_hash_table_iter_init(&iter, stored->incoming);
		while (g_hash_table_iter_next(&iter, &key, &value))
			received_restore(&session->received, (uint16_t) GPOINTER_TO_UINT(key),
			                 GPOINTER_TO_UINT(value));
	}
	if (stored->filters != NULL) {
		g_hash_table_iter_init(&iter, stored->filters);
		while (g_hash_table_iter_next(&iter, &key, &value))
			session_restore_filter(session, key, value, image_progress(stored, key));
	}
	session_update_groups(session);
}

/* ---- messages ---- */

/* A message for a group that has no members any more stays one for a group: its records say so. */
static uint32_t
find_group(const Record *receiver)
{
	g_autofree char *filter = record_dup(receiver->filter);
	uint32_t         group = filter != NULL ? router_find_group(core.router, filter) : 0;

	if (!(receiver->flags & RECORD_SHARED))
		return 0;
	return group != 0 ? group : ROUTER_GONE_GROUP;
}

Delivery
session_read_receiver(VmqMsg *msg, const Record *receiver, uint32_t group)
{
	g_autofree uint32_t *ids = g_malloc(receiver->ids.size);
	size_t               n_ids = receiver->ids.size / sizeof(uint32_t);
	VmqGrant             grant = {
                .n_ids = (uint16_t) (group != 0 ? MIN(n_ids, 1) : n_ids), .ids = ids, .group = group};

	for (unsigned i = 0; i < grant.n_ids; i++) {
		memcpy(&ids[i], receiver->ids.data + i * sizeof(uint32_t), sizeof(uint32_t));
		ids[i] = GUINT32_FROM_LE(ids[i]);
	}
	return delivery_new(msg, &grant, (uint8_t) receiver->qos, receiver->flags & RECORD_RETAIN);
}

Delivery
session_restore_delivery(const ImageDelivery *stored)
{
	if (stored->message == NULL)
		return (Delivery){.qos = 2};

	Record   record = image_read(stored->record);
	Delivery delivery =
		session_read_receiver(stored->message->object, &record, find_group(&record));

	delivery.is_written = true;
	delivery.is_placed = stored->is_placed;
	delivery.is_ahead = !stored->is_sent && record.flags & RECORD_AHEAD;
	return delivery;
}

static void
restore_messages(const Image *image, const ImageSession *stored)
{
	(void) image;

	SessionOwner owner = owner_of(stored);
	Session     *session =
                stored->move != NULL ? session_find_left(stored->move) : session_find(&owner);
	bool has_ahead = false;

	for (const GList *link = stored->in_flight.head; link != NULL; link = link->next) {
		const ImageDelivery *sent = link->data;

		window_restore(&session->window, session_restore_delivery(sent),
		               (uint16_t) sent->key);
	}
	for (const GList *link = stored->waiting.head; link != NULL; link = link->next) {
		const ImageDelivery *waiting = link->data;
		Delivery             delivery = session_restore_delivery(waiting);

		delivery.is_undecided = session->note != NULL && !delivery.is_ahead &&
		                        !(image_read(waiting->record).flags & RECORD_DECIDED);
		has_ahead |= delivery.is_ahead;
		queue_push(&session->queue, delivery);
	}
	if (has_ahead)
		queue_put_ahead_first(&session->queue);
	sealed_restore(session, stored);
	keeper_update(session);
}

/* Messages for members of shared groups that had just gone when the broker crashed. */
static void
choose_members(const ImageSession *ownerless)
{
	for (const GList *link = ownerless->waiting.head; link != NULL; link = link->next) {
		Delivery delivery = session_restore_delivery(link->data);

		durable_drop((VmqAddr){0}, delivery.msg, delivery.group);
		member_return_stored(link->data, &delivery);
		delivery_clear(&delivery);
	}
}

/* ---- timers ---- */

static void
restore_timers(Session *session)
{
	events_end_restored(session);
	sealing_consider(session);
	if (session->expiry_s == 0)
		session_end(session);
	else
		session_await_client(session, steady_now_ms() - (int64_t) session->left_ms);
}

/* ---- all sessions ---- */

static void
restore_each(const Image *image, void (*restore)(const Image *image, const ImageSession *stored))
{
	GHashTableIter iter;
	gpointer       key;

	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &key, NULL)) {
		const ImageSession *stored = key;

		if (!stored->is_sink && session_worker_for(stored->client_id) == vmq_worker_here())
			restore(image, stored);
	}
}

void
sessions_restore(const Image *image)
{
	keepers_set_restoring(true);
	restore_each(image, restore_session);
}

void
sessions_restore_messages(const Image *image)
{
	restore_each(image, restore_messages);
	if (vmq_worker_here() == 0)
		choose_members(&image->ownerless);
}

void
sessions_restore_timers(void)
{
	keepers_set_restoring(false);
	sessions_foreach(restore_timers);
}

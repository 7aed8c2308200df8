/* SPDX-License-Identifier: Apache-2.0 */
/* stored.c - reads the records of a session, as a journal, another node or a backup has them */
#include "session/storage/stored.h"

#include "core/message/returns.h"
#include "core/storage/durable.h"
#include "journal/steady.h"
#include "run/worker.h"

#include <vibemq/log.h>

/* NULL if the image has anything else. */
static const ImageSession *
get_only_session(const Image *image)
{
	GHashTableIter iter;
	gpointer       session = NULL;

	g_hash_table_iter_init(&iter, image->sessions);
	g_hash_table_iter_next(&iter, &session, NULL);
	return g_hash_table_size(image->sessions) == 1 && g_hash_table_size(image->retained) == 0 &&
	                       !((const ImageSession *) session)->is_sink
	               ? session
	               : NULL;
}

Image *
stored_read(VmqBytes records, Origin origin, const ImageSession **stored)
{
	Image         *image = image_new();
	GHashTableIter iter;
	gpointer       key;

	*stored = image_apply(image, records) ? get_only_session(image) : NULL;
	if (*stored == NULL) {
		if (origin == FROM_MOVE) /* a restore tells its operator */
			vmq_warn_limited(
				10000, "session",
				"another node has sent a part of a session that is malformed, and "
				"is ignored: the client may miss messages or subscriptions");
		image_free(image);
		return NULL;
	}

	int64_t steady_ms = steady_now_ms(), skew_ms = steady_skew_ms();

	if (origin == FROM_MOVE)
		image_set_age(image, steady_ms + skew_ms, 0);
	image_set_clock(image, steady_ms, skew_ms);
	image_finish_copy(image);
	durable_restore(image);
	g_hash_table_iter_init(&iter, image->messages);
	while (g_hash_table_iter_next(&iter, &key, NULL)) /* the name was given by another node */
		((VmqMsg *) ((ImageMessage *) key)->object)->name = 0;
	return image;
}

void
stored_free(Image *image)
{
	durable_release(image);
	image_free(image);
}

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
stored_make_delivery(const ImageDelivery *stored)
{
	if (stored->message == NULL)
		return (Delivery){.qos = 2};

	Record   record = image_read(stored->record);
	Delivery delivery = delivery_read(stored->message->object, &record, find_group(&record));

	delivery.is_placed = stored->is_placed;
	delivery.is_ahead = !stored->is_sent && record.flags & RECORD_AHEAD;
	if (delivery.is_shared && record.id > 0)
		returns_set(delivery.msg, delivery.group, (Returns){.n = (uint16_t) record.id});
	return delivery;
}

void
stored_set_will(Session *session, const ImageRecord *stored, VmqStamp stamp)
{
	Record           record = image_read(stored);
	g_autofree char *listener = record_dup(record.listener);
	VmqClient        client = {.id = session->owner.client_id,
	                           .protocol = (uint8_t) record.protocol,
	                           .listener = g_intern_string(listener),
	                           .mount = session->owner.mount,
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

	will_free(session_swap_will(session, will_new(&draft, (uint32_t) record.delay_s)));
	will_set_client(session->will, &client);
	will_set_connection(session->will, connection_name_read(record.key));
}

void
stored_resume_will(Session *session, const ImageRecord *stored, uint64_t left_ms)
{
	int64_t delay_ms;

	stored_set_will(session, stored, steady_stamp_at((int64_t) left_ms));
	session_write_will(session);
	delay_ms = (int64_t) will_delay_s(session->will) * 1000;
	worker_set_timer(
		worker_here(), &session_change_rare(session)->will_delay,
		vmq_now_ms() + CLAMP((int64_t) left_ms + delay_ms - steady_now_ms(), 0, delay_ms));
}

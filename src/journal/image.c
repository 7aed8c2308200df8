/* SPDX-License-Identifier: Apache-2.0 */
/* image.c - what the journal says, as plain data */
#include "journal/image_priv.h"

#include <vibemq/hash.h>

/* ---- deliveries ---- */

static ImageDelivery *
find_sent(const Image *image, ImageSession *session, const Record *record)
{
	return g_hash_table_lookup(
		image->deliveries,
		&(ImageDelivery){.session = session, .key = record->packet_id, .is_sent = true});
}

/*
 * A session may get a message several times: once for its plain subscriptions, once for each shared
 * group, and once more for a new subscription if the message is retained. A group that has no
 * members any more has no name. If there is no delivery for the group in `record`, one for another
 * group is taken, so that at least their number stays right.
 */
static ImageDelivery *
find_waiting(const Image *image, ImageSession *session, const Record *record, bool is_copy)
{
	ImageDelivery  wanted = {.session = session, .key = record->message};
	ImageDelivery *delivery = g_hash_table_lookup(image->deliveries, &wanted), *other = NULL;

	for (; delivery != NULL; delivery = delivery->next) {
		Record   known = image_read(delivery->record);
		VmqBytes x = known.filter, y = record->filter;

		if ((known.flags ^ record->flags) & RECORD_SHARED ||
		    (is_copy && delivery->is_repeated))
			continue;
		if (x.size == y.size && (x.size == 0 || memcmp(x.data, y.data, x.size) == 0))
			return delivery;
		other = delivery;
	}
	return other;
}

static void
on_receiver(Image *image, ImageSession *session, const Record *record, VmqBytes encoded)
{
	bool           is_copy = session == image->copied;
	ImageDelivery *delivery = is_copy ? find_waiting(image, session, record, true) : NULL;

	if (delivery == NULL)
		delivery = image_add_delivery(
			image, session, image_get_message(image, record->message), record->message);
	image_set_receiver(image, delivery, encoded);
	image->newest = MAX(image->newest, record->stamp);
	delivery->is_placed = record->stamp != 0;
	delivery->is_repeated = true;
}

static void
on_sent(Image *image, ImageSession *session, const Record *record)
{
	ImageDelivery *delivery = find_waiting(image, session, record, false);

	if (delivery == NULL)
		return;
	image_remove_delivery(image, find_sent(image, session, record));
	image_unlink_delivery(image, delivery);
	session->last_id = (uint16_t) record->packet_id;
	delivery->key = record->packet_id;
	delivery->is_sent = true;
	image_link_delivery(image, delivery);
}

static void
on_dropped(Image *image, ImageSession *session, const Record *record)
{
	ImageDelivery *delivery = find_waiting(image, session, record, false);

	if (delivery == NULL)
		delivery = find_waiting(image, &image->ownerless, record, false);
	image_remove_delivery(image, delivery);
}

/* In a round this is all that is written of such a delivery. */
static void
on_accepted(Image *image, ImageSession *session, const Record *record)
{
	ImageDelivery *delivery = find_sent(image, session, record);

	if (delivery == NULL) {
		image_add_delivery(image, session, NULL, record->packet_id);
		return;
	}
	image_unref_message(image, delivery->message);
	delivery->message = NULL;
}

/* ---- sessions ---- */

static guint
hash_session(gconstpointer data)
{
	const ImageSession *session = data;

	return vmq_str_hash(session->client_id) ^
	       (session->mount != NULL ? vmq_str_hash(session->mount) : 0);
}

static gboolean
is_same_session(gconstpointer a, gconstpointer b)
{
	const ImageSession *x = a, *y = b;

	return x->is_sink == y->is_sink && g_str_equal(x->client_id, y->client_id) &&
	       g_strcmp0(x->mount, y->mount) == 0 && g_strcmp0(x->move, y->move) == 0;
}

/* g_int64_hash() may use only the low 32 bits, which are nearly the same for all sessions. */
static guint
hash_addr(gconstpointer addr)
{
	return image_hash(*(const uint64_t *) addr);
}

static ImageSession *
session_at(Image *image, uint64_t addr)
{
	ImageSession *session = g_hash_table_lookup(image->by_addr, &addr);

	if (session == NULL) {
		session = g_new0(ImageSession, 1);
		session->addr = addr;
		g_hash_table_insert(image->by_addr, &session->addr, session);
	}
	return session;
}

/*
 * A member of a shared group has gone before it got these messages, so another one gets them. They
 * stay here until the broker says that it has chosen one.
 */
static void
keep_for_groups(Image *image, ImageSession *session)
{
	for (GList *link = session->waiting.head, *next; link != NULL; link = next) {
		ImageDelivery *delivery = link->data;

		next = link->next;
		if (!(image_read(delivery->record).flags & RECORD_SHARED))
			continue;
		image_unlink_delivery(image, delivery);
		delivery->session = &image->ownerless;
		image_link_delivery(image, delivery);
	}
}

/*
 * Removes what only the session's own worker writes. Deliveries that wait stay, because workers of
 * publishers write them, too.
 */
static void
forget_state(Image *image, ImageSession *session)
{
	for (GList *link = session->waiting.head; link != NULL; link = link->next)
		((ImageDelivery *) link->data)->is_repeated = false;
	while (session->in_flight.head != NULL)
		image_remove_delivery(image, session->in_flight.head->data);
	g_clear_pointer(&session->filters, g_hash_table_unref);
	g_clear_pointer(&session->scans, g_hash_table_unref);
	g_clear_pointer(&session->progress, g_hash_table_unref);
	g_clear_pointer(&session->incoming, g_hash_table_unref);
	g_clear_pointer(&session->will, g_free);
	g_clear_pointer(&session->note, g_free);
	image_forget_segments(session);
}

static void
forget_waiting(Image *image, ImageSession *session)
{
	while (session->waiting.head != NULL)
		image_remove_delivery(image, session->waiting.head->data);
}

static void
forget_name(ImageSession *session)
{
	g_clear_pointer(&session->client_id, g_free);
	g_clear_pointer(&session->mount, g_free);
	g_clear_pointer(&session->move, g_free);
}

/* Neither table has it any more. */
static void
session_free(Image *image, ImageSession *session)
{
	keep_for_groups(image, session);
	forget_state(image, session);
	forget_waiting(image, session);
	if (session == image->copied)
		image->copied = NULL;
	g_free(session->settings);
	forget_name(session);
	g_free(session);
}

static void
remove_session(Image *image, ImageSession *session)
{
	if (g_hash_table_lookup(image->by_addr, &session->addr) == session)
		g_hash_table_remove(image->by_addr, &session->addr);
	if (session->client_id != NULL)
		g_hash_table_remove(image->sessions, session);
	session_free(image, session);
}

/* The broker has started again, and the session has got its new address. */
static void
set_address(Image *image, ImageSession *session, uint64_t addr)
{
	ImageSession *other = g_hash_table_lookup(image->by_addr, &addr);

	if (other != NULL)
		remove_session(image, other);
	if (session->addr != 0)
		g_hash_table_remove(image->by_addr, &session->addr);
	session->addr = addr;
	g_hash_table_insert(image->by_addr, &session->addr, session);
}

/* The session that the record describes. If it has just left, it has another name from now on. */
static ImageSession *
name_session(Image *image, const Record *record)
{
	ImageSession  wanted = {.client_id = record_dup(record->client_id),
	                        .mount = record_dup(record->mount),
	                        .move = record->flags & RECORD_LEFT ? record_dup(record->listener)
	                                                            : NULL,
	                        .is_sink = record->flags & RECORD_SINK};
	ImageSession *session = g_hash_table_lookup(image->sessions, &wanted);

	if (session != NULL) {
		forget_name(&wanted);
		return session;
	}
	session = session_at(image, record->session);
	if (session->client_id != NULL)
		g_hash_table_remove(image->sessions, session);
	forget_name(session);
	session->client_id = wanted.client_id;
	session->mount = wanted.mount;
	session->move = wanted.move;
	session->is_sink = wanted.is_sink;
	g_hash_table_add(image->sessions, session);
	return session;
}

/* The worker of a publisher may learn later than others that a session has ended. */
static void
check_ended(Image *image, ImageSession *session)
{
	if (image->is_complete && session->client_id == NULL && session->waiting.head == NULL)
		remove_session(image, session);
}

static void
on_session(Image *image, const Record *record, VmqBytes encoded)
{
	ImageSession *session = name_session(image, record);

	if (session->addr != record->session)
		set_address(image, session, record->session);
	g_free(session->settings);
	session->settings = image_store(encoded);
	image->copied = record->flags & RECORD_COPY ? session : NULL;
	if (image->copied != NULL)
		forget_state(image, session);
}

/* Stores a record by its filter. */
static void
set_by_filter(GHashTable **table, const Record *record, VmqBytes encoded)
{
	if (*table == NULL)
		*table = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	g_hash_table_replace(*table, record_dup(record->filter), image_store(encoded));
}

static void
remove_by_filter(GHashTable *table, const Record *record)
{
	g_autofree char *filter = record_dup(record->filter);

	if (table != NULL)
		g_hash_table_remove(table, filter);
}

static void
on_subscribe(ImageSession *session, const Record *record, VmqBytes encoded)
{
	remove_by_filter(session->progress, record); /* all retained messages are sent again */
	set_by_filter(&session->filters, record, encoded);
	if (!(record->flags & RECORD_SCAN)) {
		remove_by_filter(session->scans, record);
		return;
	}
	if (session->scans == NULL)
		session->scans = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	g_hash_table_add(session->scans, record_dup(record->filter));
}

static void
on_unsubscribe(ImageSession *session, const Record *record)
{
	remove_by_filter(session->progress, record);
	remove_by_filter(session->scans, record);
	remove_by_filter(session->filters, record);
}

static void
on_progress(Image *image, ImageSession *session, const Record *record, VmqBytes encoded)
{
	image->newest = MAX(image->newest, record->message);
	set_by_filter(&session->progress, record, encoded);
}

/* There may be many other subscriptions, and this comes for nearly every new one. */
static void
on_scanned(ImageSession *session)
{
	GHashTableIter iter;
	gpointer       filter;

	g_clear_pointer(&session->progress, g_hash_table_unref);
	if (session->scans == NULL)
		return;
	g_hash_table_iter_init(&iter, session->scans);
	while (g_hash_table_iter_next(&iter, &filter, NULL)) {
		Record record = image_read(g_hash_table_lookup(session->filters, filter));
		Buf    encoded = {0};

		record.flags &= ~(uint64_t) RECORD_SCAN;
		record_encode(&encoded, &record);
		g_hash_table_replace(session->filters, g_strdup(filter),
		                     image_store(buf_bytes(&encoded)));
		buf_free(&encoded);
	}
	g_clear_pointer(&session->scans, g_hash_table_unref);
}

static void
on_incoming(ImageSession *session, const Record *record)
{
	gpointer packet_id = GUINT_TO_POINTER((guint) record->packet_id);

	if (session->incoming == NULL)
		session->incoming = g_hash_table_new(NULL, NULL);
	if (record->type == RECORD_INCOMING)
		g_hash_table_insert(session->incoming, packet_id,
		                    GUINT_TO_POINTER((guint) record->id));
	else
		g_hash_table_remove(session->incoming, packet_id);
}

static void
on_note(ImageSession *session, const Record *record, VmqBytes encoded)
{
	g_free(session->note);
	session->note = record->payload.size > 0 ? image_store(encoded) : NULL;
}

static void
on_will(ImageSession *session, const Record *record, VmqBytes encoded)
{
	g_free(session->will);
	session->will = record->topic.size > 0 ? image_store(encoded) : NULL;
}

/* ---- the broker starts; rounds ---- */

/* Sessions keep what they have, and get new addresses. Those that were never described are gone. */
static void
forget_addresses(Image *image)
{
	GHashTableIter iter;
	gpointer       value;

	g_hash_table_iter_init(&iter, image->by_addr);
	while (g_hash_table_iter_next(&iter, NULL, &value)) {
		ImageSession *session = value;

		g_hash_table_iter_steal(&iter);
		session->addr = 0;
		if (session->client_id == NULL)
			session_free(image, session);
	}
}

static void
on_complete(Image *image)
{
	image->is_complete = true;
	image_remove_all_unused(image);
}

/* There may be millions, so they are not removed one by one. */
static void
forget_deliveries(Image *image)
{
	GHashTableIter iter;
	gpointer       session;

	g_hash_table_remove_all(image->deliveries);
	image_free_deliveries(image, &image->ownerless);
	g_hash_table_iter_init(&iter, image->by_addr);
	while (g_hash_table_iter_next(&iter, NULL, &session))
		image_free_deliveries(image, session);
	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &session, NULL))
		image_free_deliveries(image, session);
}

static void
forget_everything(Image *image)
{
	GHashTableIter iter;
	gpointer       session;

	forget_deliveries(image);
	image_forget_messages(image);
	g_hash_table_remove_all(image->entries);
	forget_addresses(image);
	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &session, NULL)) {
		g_hash_table_iter_steal(&iter);
		session_free(image, session);
	}
}

/*
 * If the broker is started during a round, the rest of the round describes the other sessions, with
 * all that they have. So nothing of theirs is left for the other members of a shared group.
 */
static void
on_start(Image *image, const Record *record)
{
	GHashTableIter iter;
	gpointer       value;

	g_hash_table_iter_init(&iter, image->by_addr);
	while (!image->is_complete && !image->keeps_all &&
	       g_hash_table_iter_next(&iter, NULL, &value)) {
		ImageSession *session = value;

		if (session->client_id == NULL)
			forget_waiting(image, session);
	}
	forget_addresses(image);
	if (record->flags & RECORD_FIRST)
		on_complete(image);
	if (!(record->flags & RECORD_COPY))
		return;
	forget_everything(image);
	image->is_complete = false;
	image->round = image->open_round; /* which goes on */
}

static void
on_round(Image *image, const Record *record)
{
	image->newest = MAX(image->newest, record->message);
	image->open_round = image->last_round = record->message;
	if (image->is_complete || image->keeps_all)
		return; /* it may not have ended, so what came before is needed */
	forget_everything(image);
	image->round = record->message;
}

/* ---- units ---- */

static void
apply_to_session(Image *image, const Record *record, VmqBytes encoded)
{
	ImageSession *session = session_at(image, record->session);

	switch ((unsigned) record->type) {
	case RECORD_SESSION_END:
		remove_session(image, session);
		break;
	case RECORD_WILL:
		on_will(session, record, encoded);
		break;
	case RECORD_SUBSCRIBE:
		on_subscribe(session, record, encoded);
		break;
	case RECORD_UNSUBSCRIBE:
		on_unsubscribe(session, record);
		break;
	case RECORD_PROGRESS:
		on_progress(image, session, record, encoded);
		break;
	case RECORD_SCANNED:
		on_scanned(session);
		break;
	case RECORD_RECEIVER:
		on_receiver(image, session, record, encoded);
		break;
	case RECORD_SENT:
		on_sent(image, session, record);
		break;
	case RECORD_ACCEPTED:
		on_accepted(image, session, record);
		break;
	case RECORD_DONE:
		image_remove_delivery(image, find_sent(image, session, record));
		break;
	case RECORD_DROPPED:
		on_dropped(image, session, record);
		check_ended(image, session);
		break;
	case RECORD_INCOMING:
	case RECORD_RELEASED:
		on_incoming(session, record);
		break;
	case RECORD_SEGMENT:
		image_on_time(image, record);
		image_on_segment(session, record, encoded);
		break;
	case RECORD_NOTE:
		on_note(session, record, encoded);
		break;
	}
}

static void
apply(Image *image, const Record *record, VmqBytes encoded)
{
	switch ((unsigned) record->type) {
	case RECORD_START:
		image_on_process(image);
		on_start(image, record);
		break;
	case RECORD_SESSION:
		image_on_time(image, record);
		on_session(image, record, encoded);
		break;
	case RECORD_MESSAGE:
		image_on_time(image, record);
		image_on_message(image, record, encoded);
		break;
	case RECORD_RETAINED:
		image_on_retained(image, record);
		break;
	case RECORD_ROUND:
		on_round(image, record);
		break;
	case RECORD_ROUND_END:
		image->open_round = 0;
		/* An older round may have lost its beginning: what it wrote is not everything. */
		if (image->round != 0)
			on_complete(image);
		break;
	case RECORD_CLOCK:
		image_on_clock(image, record);
		break;
	case RECORD_ENTRY:
		image_on_entry(image, record, encoded);
		break;
	case RECORD_UNKNOWN:
		break;
	default:
		apply_to_session(image, record, encoded);
	}
}

bool
image_apply(Image *image, VmqBytes unit)
{
	if (unit.size == 0 || unit.data[0] == 0 || unit.data[0] > RECORD_VERSION_READ)
		return false;
	image->version = MAX(image->version, unit.data[0]);
	unit.data++;
	unit.size--;
	while (unit.size > 0) {
		const uint8_t *first = unit.data;
		Record         record;

		if (!record_decode(&unit, &record) || record_find_fault(&record) != NULL)
			return false;
		apply(image, &record, (VmqBytes){first, (size_t) (unit.data - first)});
	}
	image->copied = NULL;
	image_remove_unused(image);
	return true;
}

Image *
image_new(void)
{
	Image *image = g_new0(Image, 1);

	image->version = RECORD_VERSION;
	image->sessions = g_hash_table_new(hash_session, is_same_session);
	image->by_addr = g_hash_table_new(hash_addr, g_int64_equal);
	image->messages = image_messages_new();
	image->retained = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	image->entries = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, g_free);
	image->deliveries = image_deliveries_new();
	image->unused = g_ptr_array_new();
	return image;
}

Image *
image_new_for_start(void)
{
	Image *image = image_new();

	image->pool = pool_new();
	return image;
}

bool
image_start_again(Image **image)
{
	if ((*image)->is_complete || (*image)->keeps_all || (*image)->round == 0)
		return false;

	Image *empty = (*image)->pool != NULL ? image_new_for_start() : image_new();

	image_free(*image);
	*image = empty;
	(*image)->keeps_all = true;
	return true;
}

void
image_free(Image *image)
{
	if (image == NULL)
		return;
	forget_everything(image);
	g_hash_table_unref(image->sessions);
	g_hash_table_unref(image->by_addr);
	g_hash_table_unref(image->messages);
	g_hash_table_unref(image->retained);
	g_hash_table_unref(image->entries);
	g_hash_table_unref(image->deliveries);
	g_ptr_array_unref(image->unused);
	pool_free(image->pool);
	g_free(image);
}

/* Deliveries with the same place keep the order in which they were written. */
static uint64_t
get_place(const ImageDelivery *delivery)
{
	return delivery->is_placed && !delivery->is_sent ? image_read(delivery->record).stamp
	                                                 : delivery->key;
}

/* The key of a delivery that waits is the name of its message, which says when it was published. */
static int
by_key(gconstpointer a, gconstpointer b, gpointer unused)
{
	uint64_t x = get_place(a), y = get_place(b);

	(void) unused;
	return (x > y) - (x < y);
}

/* Sinks may use larger packet identifiers than clients. */
static bool
is_usable(const ImageDelivery *delivery)
{
	if (delivery->is_sent && !delivery->session->is_sink &&
	    (delivery->key == 0 || delivery->key > UINT16_MAX))
		return false;
	return delivery->message == NULL || delivery->message->record != NULL;
}

/* If a part of the journal was damaged, the content of a message may be missing. */
static void
remove_unusable(Image *image, GQueue *deliveries)
{
	for (GList *link = deliveries->head, *next; link != NULL; link = next) {
		ImageDelivery *delivery = link->data;

		next = link->next;
		if (!is_usable(delivery))
			image_remove_delivery(image, delivery);
	}
}

static void
finish_session(Image *image, ImageSession *session)
{
	remove_unusable(image, &session->in_flight);
	remove_unusable(image, &session->waiting);
}

void
image_finish_copy(Image *image)
{
	GHashTableIter iter;
	gpointer       session;

	forget_addresses(image);
	finish_session(image, &image->ownerless);
	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &session, NULL))
		finish_session(image, session);
	image_remove_all_unused(image);
}

void
image_finish(Image *image)
{
	GHashTableIter iter;
	gpointer       key;

	image_finish_copy(image);
	image_use_wall_clock(image);
	g_queue_sort(&image->ownerless.waiting, by_key, NULL);
	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &key, NULL)) {
		ImageSession *session = key;

		g_queue_sort(&session->waiting, by_key, NULL);
		if (session->is_sink) /* its numbers ascend, and may have been written later */
			g_queue_sort(&session->in_flight, by_key, NULL);
	}
}

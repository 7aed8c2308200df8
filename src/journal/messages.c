/* SPDX-License-Identifier: Apache-2.0 */
/* messages.c - the messages of an image */
#include "journal/image_priv.h"

#include <vibemq/hash.h>

/* ---- stored records ---- */

ImageRecord *
image_store(VmqBytes encoded)
{
	ImageRecord *record = g_malloc(sizeof(ImageRecord) + encoded.size);

	record->size = encoded.size;
	memcpy(record->bytes, encoded.data, encoded.size);
	return record;
}

Record
image_read(const ImageRecord *stored)
{
	VmqBytes rest = {stored->bytes, stored->size};
	Record   record;

	if (!record_decode(&rest, &record))
		g_assert_not_reached();
	return record;
}

const ImageRecord *
image_progress(const ImageSession *session, const char *filter)
{
	return session->progress != NULL ? g_hash_table_lookup(session->progress, filter) : NULL;
}

/* ---- messages ---- */

static guint
hash_message(gconstpointer data)
{
	const ImageMessage *message = data;

	return image_hash(message->name);
}

static gboolean
is_same_message(gconstpointer a, gconstpointer b)
{
	return ((const ImageMessage *) a)->name == ((const ImageMessage *) b)->name;
}

static void
message_free(Image *image, ImageMessage *message)
{
	g_free(message->record);
	pool_release(image->pool, message, sizeof(*message));
}

static void
remove_message(Image *image, ImageMessage *message)
{
	g_hash_table_remove(image->messages, message);
	g_queue_unlink(&image->in_order, &message->link);
	message_free(image, message);
}

void
image_forget_messages(Image *image)
{
	g_hash_table_remove_all(image->retained);
	g_hash_table_remove_all(image->messages);
	g_ptr_array_set_size(image->unused, 0);
	for (GList *link = image->in_order.head, *next; link != NULL; link = next) {
		next = link->next;
		message_free(image, link->data);
	}
	g_queue_init(&image->in_order);
}

static ImageMessage *
find_message(const Image *image, uint64_t name)
{
	return g_hash_table_lookup(image->messages, &(ImageMessage){.name = name});
}

/* The rest of the unit may use the message again, for example for another member of a group. */
static void
check_later(Image *image, ImageMessage *message)
{
	if (message->is_listed)
		return;
	message->is_listed = true;
	g_ptr_array_add(image->unused, message);
}

void
image_unref_message(Image *image, ImageMessage *message)
{
	if (message != NULL && --message->refs == 0)
		check_later(image, message);
}

/*
 * In a round, one worker may say that a session gets a message before another one has written the
 * content. So the message may have no record yet.
 */
ImageMessage *
image_get_message(Image *image, uint64_t name)
{
	ImageMessage *message = find_message(image, name);

	if (message == NULL) {
		message = pool_allocate(image->pool, sizeof(*message));
		message->name = name;
		message->link.data = message;
		g_hash_table_add(image->messages, message);
		g_queue_push_tail_link(&image->in_order, &message->link);
		check_later(image, message);
	}
	return message;
}

void
image_on_message(Image *image, const Record *record, VmqBytes encoded)
{
	ImageMessage *message = image_get_message(image, record->message);

	image->newest = MAX(image->newest, MAX(record->message, record->stamp));
	message->round = image->open_round;
	if (message->record == NULL)
		message->record = image_store(encoded);
}

/*
 * Until the image is complete, a message may be needed although nothing uses it yet: other sessions
 * that have it may be described later.
 */
void
image_remove_unused(Image *image)
{
	for (guint i = 0; i < image->unused->len; i++) {
		ImageMessage *message = image->unused->pdata[i];

		message->is_listed = false;
		if (image->is_complete && message->refs == 0)
			remove_message(image, message);
	}
	g_ptr_array_set_size(image->unused, 0);
}

void
image_remove_all_unused(Image *image)
{
	image_remove_unused(image);
	for (GList *link = image->in_order.head, *next; link != NULL; link = next) {
		ImageMessage *message = link->data;

		next = link->next;
		if (message->refs == 0)
			remove_message(image, message);
	}
}

/* ---- retained messages ---- */

static bool
is_later(const Record *a, const Record *b)
{
	g_autofree char *one = record_dup(a->origin), *other = record_dup(b->origin);

	return a->stamp != b->stamp ? a->stamp > b->stamp : g_strcmp0(one, other) >= 0;
}

/*
 * Workers append their units in another order than they changed the store, so the stamps decide. A
 * message that was replaced or cleared before a round began may be reported after its beginning:
 * then the round does not repeat it.
 */
void
image_on_retained(Image *image, const Record *record)
{
	ImageMessage *message = find_message(image, record->message), *old;

	if (message == NULL || message->record == NULL ||
	    (!image->is_complete && !(record->flags & RECORD_COPY) &&
	     record->message < image->round))
		return;

	Record           body = image_read(message->record);
	g_autofree char *topic = record_dup(body.topic);

	old = g_hash_table_lookup(image->retained, topic);
	if (old != NULL) {
		Record stored = image_read(old->record);

		if (old == message || !is_later(&body, &stored))
			return;
	}
	message->refs++;
	g_hash_table_insert(image->retained, g_steal_pointer(&topic), message);
	image_unref_message(image, old);
}

GHashTable *
image_messages_new(void)
{
	return g_hash_table_new(hash_message, is_same_message);
}

bool
image_is_empty(const Image *image)
{
	GHashTableIter iter;
	gpointer       message;

	if (g_hash_table_size(image->sessions) > 0 || image->ownerless.waiting.length > 0 ||
	    g_hash_table_size(image->entries) > 0)
		return false;
	g_hash_table_iter_init(&iter, image->retained);
	while (g_hash_table_iter_next(&iter, NULL, &message))
		if (image_read(((const ImageMessage *) message)->record).payload.size > 0)
			return false;
	return true;
}

/* ---- entries of the registry ---- */

/* Only control writes them, so the last one is the latest. */
void
image_on_entry(Image *image, const Record *record, VmqBytes encoded)
{
	g_autofree char *key = record_dup(record->key);

	if (record->stamp == 0)
		g_hash_table_remove(image->entries, key);
	else
		g_hash_table_replace(image->entries, g_steal_pointer(&key), image_store(encoded));
}

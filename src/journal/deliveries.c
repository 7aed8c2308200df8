/* SPDX-License-Identifier: Apache-2.0 */
/* deliveries.c - the deliveries of an image: their queues, their table and their memory */
#include "journal/image_priv.h"

#include <string.h>

static guint
hash_delivery(gconstpointer data)
{
	const ImageDelivery *delivery = data;

	/* Both keys and addresses lie close together, so their sums would often be equal. */
	return image_hash(delivery->key * 2 + delivery->is_sent) + g_direct_hash(delivery->session);
}

static gboolean
is_same_delivery(gconstpointer a, gconstpointer b)
{
	const ImageDelivery *x = a, *y = b;

	return x->session == y->session && x->key == y->key && x->is_sent == y->is_sent;
}

static GQueue *
queue_of(const ImageDelivery *delivery)
{
	ImageSession *session = delivery->session;

	return delivery->is_sent ? &session->in_flight : &session->waiting;
}

void
image_link_delivery(Image *image, ImageDelivery *delivery)
{
	delivery->next = g_hash_table_lookup(image->deliveries, delivery);
	g_hash_table_add(image->deliveries, delivery);
	g_queue_push_tail_link(queue_of(delivery), &delivery->link);
}

void
image_unlink_delivery(Image *image, ImageDelivery *delivery)
{
	ImageDelivery *first = g_hash_table_lookup(image->deliveries, delivery);

	g_queue_unlink(queue_of(delivery), &delivery->link);
	if (first == delivery && delivery->next == NULL) {
		g_hash_table_remove(image->deliveries, delivery);
	} else if (first == delivery) {
		g_hash_table_add(image->deliveries, delivery->next); /* replaces it */
	} else {
		while (first->next != delivery)
			first = first->next;
		first->next = delivery->next;
	}
}

static void
free_receiver(Image *image, ImageDelivery *delivery)
{
	if (delivery->record != NULL)
		pool_release(image->pool, delivery->record,
		             sizeof(ImageRecord) + delivery->record->size);
}

static void
free_delivery(Image *image, ImageDelivery *delivery)
{
	free_receiver(image, delivery);
	pool_release(image->pool, delivery, sizeof(*delivery));
}

void
image_remove_delivery(Image *image, ImageDelivery *delivery)
{
	if (delivery == NULL)
		return;
	image_unlink_delivery(image, delivery);
	image_unref_message(image, delivery->message);
	free_delivery(image, delivery);
}

ImageDelivery *
image_add_delivery(Image *image, ImageSession *session, ImageMessage *message, uint64_t key)
{
	ImageDelivery *delivery = pool_allocate(image->pool, sizeof(*delivery));

	delivery->link.data = delivery;
	delivery->session = session;
	delivery->message = message;
	delivery->key = key;
	delivery->is_sent = message == NULL;
	if (message != NULL)
		message->refs++;
	image_link_delivery(image, delivery);
	return delivery;
}

void
image_free_deliveries(Image *image, ImageSession *session)
{
	GQueue *queues[] = {&session->in_flight, &session->waiting};

	for (unsigned i = 0; i < G_N_ELEMENTS(queues); i++) {
		for (GList *link = queues[i]->head, *next; link != NULL; link = next) {
			ImageDelivery *delivery = link->data;

			next = link->next;
			free_delivery(image, delivery);
		}
		g_queue_init(queues[i]);
	}
}

void
image_set_receiver(Image *image, ImageDelivery *delivery, VmqBytes encoded)
{
	free_receiver(image, delivery);
	delivery->record = pool_allocate(image->pool, sizeof(ImageRecord) + encoded.size);
	delivery->record->size = encoded.size;
	memcpy(delivery->record->bytes, encoded.data, encoded.size);
}

GHashTable *
image_deliveries_new(void)
{
	return g_hash_table_new(hash_delivery, is_same_delivery);
}

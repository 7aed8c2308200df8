/* SPDX-License-Identifier: Apache-2.0 */
/* records.c - the records that an image can be made from */
#include "journal/records.h"

typedef struct {
	const Image *image;
	RecordFunc   func;
	void        *data;
	uint64_t     session; /* the number of the present one; 0: none */
} Writer;

static void
put(const Writer *writer, Record record)
{
	record.session = writer->session;
	writer->func(&record, writer->data);
}

/* ---- sorted tables ---- */

static int
by_name(gconstpointer a, gconstpointer b)
{
	const ImageMessage *x = a, *y = b;

	return (x->name > y->name) - (x->name < y->name);
}

static int
by_client(gconstpointer a, gconstpointer b)
{
	const ImageSession *x = a, *y = b;
	int                 order = strcmp(x->client_id, y->client_id);

	if (order == 0)
		order = g_strcmp0(x->mount, y->mount);
	if (order == 0)
		order = g_strcmp0(x->move, y->move);
	return order != 0 ? order : x->is_sink - y->is_sink;
}

static int
by_number(gconstpointer a, gconstpointer b)
{
	return GPOINTER_TO_INT(a) - GPOINTER_TO_INT(b);
}

static int
by_text(gconstpointer a, gconstpointer b)
{
	return strcmp(a, b);
}

/* The keys of a table, which may be NULL. */
static GList *
sort_keys(GHashTable *table, GCompareFunc compare)
{
	return table != NULL ? g_list_sort(g_hash_table_get_keys(table), compare) : NULL;
}

/* ---- */

static void
put_message(const Writer *writer, const ImageMessage *message)
{
	Record           record = image_read(message->record);
	g_autofree char *topic = record_dup(record.topic);

	put(writer, record);
	if (g_hash_table_lookup(writer->image->retained, topic) == message)
		put(writer, (Record){.type = RECORD_RETAINED, .message = message->name});
}

static void
put_delivery(const Writer *writer, const ImageDelivery *delivery)
{
	if (delivery->message == NULL) {
		put(writer, (Record){.type = RECORD_ACCEPTED, .packet_id = delivery->key});
		return;
	}

	Record receiver = image_read(delivery->record);

	put(writer, receiver);
	if (delivery->is_sent)
		put(writer, (Record){.type = RECORD_SENT,
		                     .message = receiver.message,
		                     .flags = receiver.flags & RECORD_SHARED,
		                     .filter = receiver.filter,
		                     .packet_id = delivery->key});
}

static void
put_deliveries(const Writer *writer, const GQueue *deliveries)
{
	for (const GList *link = deliveries->head; link != NULL; link = link->next)
		put_delivery(writer, link->data);
}

static void
put_session(const Writer *writer, const ImageSession *session)
{
	g_autoptr(GList) filters = sort_keys(session->filters, by_text);
	g_autoptr(GList) incoming = sort_keys(session->incoming, by_number);
	Record settings = image_read(session->settings);

	settings.flags &= ~(uint64_t) RECORD_COPY; /* which it has in a round */
	put(writer, settings);
	if (session->note != NULL)
		put(writer, image_read(session->note));
	if (session->will != NULL)
		put(writer, image_read(session->will));
	for (const GList *link = filters; link != NULL; link = link->next) {
		const ImageRecord *progress = image_progress(session, link->data);

		put(writer, image_read(g_hash_table_lookup(session->filters, link->data)));
		if (progress != NULL)
			put(writer, image_read(progress));
	}
	for (const GList *link = incoming; link != NULL; link = link->next)
		put(writer, (Record){.type = RECORD_INCOMING,
		                     .packet_id = GPOINTER_TO_UINT(link->data),
		                     .id = GPOINTER_TO_UINT(
					     g_hash_table_lookup(session->incoming, link->data))});
	put_deliveries(writer, &session->in_flight);
	for (const GList *link = session->segments.head; link != NULL; link = link->next)
		put(writer, image_read(link->data));
	put_deliveries(writer, &session->waiting);
}

void
records_foreach(const Image *image, RecordFunc func, void *data)
{
	g_autoptr(GList) messages = sort_keys(image->messages, by_name);
	g_autoptr(GList) sessions = sort_keys(image->sessions, by_client);
	g_autoptr(GList) entries = sort_keys(image->entries, by_text);
	Writer writer = {image, func, data, 0};

	for (const GList *link = entries; link != NULL; link = link->next)
		put(&writer, image_read(g_hash_table_lookup(image->entries, link->data)));
	for (const GList *link = messages; link != NULL; link = link->next)
		put_message(&writer, link->data);
	put_deliveries(&writer, &image->ownerless.waiting);
	for (const GList *link = sessions; link != NULL; link = link->next) {
		writer.session++;
		put_session(&writer, link->data);
	}
}

/* ---- their size ---- */

/* In a round, the records of a session share a unit. This is a guess at its size. */
#define ROUND_UNIT_BYTES (64 * 1024)

/* A record of a few numbers has about as much. */
#define NUMBERS_BYTES 24

typedef struct {
	uint64_t size, large;
} Measure;

/* The record may be NULL. */
static void
add_record(Measure *measure, const ImageRecord *record)
{
	uint64_t size = record != NULL ? record->size : 0;

	measure->size += size + ROUND_UNIT_BYTES > measure->large ? 2 * size : size;
}

static void
add_table(Measure *measure, GHashTable *table)
{
	GHashTableIter iter;
	gpointer       record;

	if (table == NULL)
		return;
	g_hash_table_iter_init(&iter, table);
	while (g_hash_table_iter_next(&iter, NULL, &record))
		add_record(measure, record);
}

/* That a message was sent is another record, with the filter of a shared group. */
static void
add_deliveries(Measure *measure, const GQueue *deliveries)
{
	for (const GList *link = deliveries->head; link != NULL; link = link->next) {
		const ImageDelivery *delivery = link->data;

		add_record(measure, delivery->record);
		if (delivery->is_sent) {
			add_record(measure, delivery->record);
			measure->size += NUMBERS_BYTES;
		}
	}
}

static void
add_session(Measure *measure, const ImageSession *session)
{
	add_record(measure, session->settings);
	add_record(measure, session->note);
	add_record(measure, session->will);
	add_table(measure, session->filters);
	add_table(measure, session->progress);
	if (session->incoming != NULL)
		measure->size += (uint64_t) g_hash_table_size(session->incoming) * NUMBERS_BYTES;
	for (const GList *link = session->segments.head; link != NULL; link = link->next)
		add_record(measure, link->data);
	add_deliveries(measure, &session->in_flight);
	add_deliveries(measure, &session->waiting);
}

uint64_t
records_measure(const Image *image, uint64_t large)
{
	Measure        measure = {.large = large};
	GHashTableIter iter;
	gpointer       session;

	for (const GList *link = image->in_order.head; link != NULL; link = link->next)
		add_record(&measure, ((const ImageMessage *) link->data)->record);
	measure.size += (uint64_t) g_hash_table_size(image->retained) * NUMBERS_BYTES;
	add_table(&measure, image->entries);
	add_deliveries(&measure, &image->ownerless.waiting);
	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &session, NULL))
		add_session(&measure, session);
	return measure.size;
}

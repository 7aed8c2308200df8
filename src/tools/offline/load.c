/* SPDX-License-Identifier: Apache-2.0 */
/* load.c - makes an image from lines, and a journal from an image */
#include "tools/offline/load.h"

#include "end_note.h"
#include "journal/records.h"
#include "mqtt/utf8.h"
#include "tools/offline/line.h"
#include "wal.h"

#include <vibemq/text.h>

/* ---- checks ---- */

static bool
has_message(const Image *image, const Record *record)
{
	return g_hash_table_contains(image->messages, &(ImageMessage){.name = record->message});
}

static bool
has_session(const Image *image, const Record *record)
{
	const ImageSession *session = g_hash_table_lookup(image->by_addr, &record->session);

	return session != NULL && session->client_id != NULL;
}

static bool
has_client(const Image *image, const Record *record)
{
	g_autofree char *client_id = record_dup(record->client_id);
	g_autofree char *mount = record_dup(record->mount);
	g_autofree char *move = record->flags & RECORD_LEFT ? record_dup(record->listener) : NULL;

	return g_hash_table_contains(image->sessions,
	                             &(ImageSession){.client_id = client_id,
	                                             .mount = mount,
	                                             .move = move,
	                                             .is_sink = record->flags & RECORD_SINK});
}

/* What a record of each type must have. A journal cannot be made from types without an entry. */
enum {
	NEW_MESSAGE = 1,
	MESSAGE = 2, /* of an earlier line */
	NEW_SESSION = 4,
	SESSION = 8,
	TOPIC = 16,
	FILTER = 32,
	PACKET_ID = 64,
	QOS = 128,
	STAMP = 256,
};

static const uint16_t needs_of[RECORD_N_TYPES] = {
	[RECORD_MESSAGE] = NEW_MESSAGE | TOPIC,
	[RECORD_RETAINED] = MESSAGE,
	[RECORD_SESSION] = NEW_SESSION,
	[RECORD_WILL] = SESSION | TOPIC,
	[RECORD_SUBSCRIBE] = SESSION | FILTER,
	[RECORD_PROGRESS] = SESSION | FILTER,
	[RECORD_INCOMING] = SESSION | PACKET_ID,
	[RECORD_RECEIVER] = SESSION | MESSAGE | QOS,
	[RECORD_SENT] = SESSION | MESSAGE | PACKET_ID,
	[RECORD_ACCEPTED] = SESSION | PACKET_ID,
	[RECORD_NOTE] = SESSION,
	[RECORD_ENTRY] = STAMP,
	[RECORD_SEGMENT] = SESSION,
};

/* The member of a shared group that was to get a message may have gone. */
static bool
needs_no_session(const Record *record)
{
	return record->type == RECORD_RECEIVER && record->session == 0 &&
	       record->flags & RECORD_SHARED;
}

/* The numbers that sinks give to messages may be larger. */
static bool
is_for_client(const Image *image, const Record *record)
{
	const ImageSession *session = g_hash_table_lookup(image->by_addr, &record->session);

	return session == NULL || !session->is_sink;
}

/* Returns what is wrong with a record, or NULL. */
static const char *
find_fault(const Image *image, const Record *record)
{
	unsigned needs = needs_of[record->type];

	if (needs == 0)
		return "a journal cannot be made from lines of this type";
	if (needs & NEW_MESSAGE && (record->message == 0 || has_message(image, record)))
		return "message is missing, or another line has the same";
	if (needs & MESSAGE && !has_message(image, record))
		return "no earlier line has this message";
	if (needs & NEW_SESSION && (record->session == 0 || has_session(image, record)))
		return "session is missing, or another line has the same";
	if (needs & NEW_SESSION && (record->client_id.size == 0 || has_client(image, record)))
		return "client_id is missing, or another session has the same";
	if (needs & SESSION && !has_session(image, record) && !needs_no_session(record))
		return "no earlier line has this session";
	if (needs & TOPIC && record->topic.size == 0)
		return "topic is missing";
	if (needs & FILTER && record->filter.size == 0)
		return "filter is missing";
	if (needs & PACKET_ID && record->packet_id == 0)
		return "packet_id is missing";
	if (record->packet_id > UINT16_MAX && is_for_client(image, record))
		return "packet_id is more than 65535";
	if (needs & STAMP && record->stamp == 0)
		return "stamp is missing";
	if (needs & QOS && record->qos == 0)
		return "qos is missing";
	if (!mqtt_utf8_is_valid(record->client_id) || !mqtt_utf8_is_valid(record->username))
		return "client_id or username is not valid";
	return record_find_fault(record);
}

/* ---- reading ---- */

static void
apply(Image *image, const Record *record)
{
	Buf unit = {0};

	buf_append_u8(&unit, RECORD_VERSION);
	record_encode(&unit, record);
	if (!image_apply(image, buf_bytes(&unit)))
		g_assert_not_reached();
	buf_free(&unit);
}

typedef struct {
	Image     *image;
	Repacking *repacking;
	unsigned   segment_line; /* the number of the last one */
} Loading;

static const char *
check_and_apply(Image *image, const Record *record)
{
	const char *fault = find_fault(image, record);

	if (fault == NULL)
		apply(image, record);
	return fault;
}

static bool
accept_line(unsigned number, const char *fault, GError **error)
{
	if (fault != NULL)
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "line %u: %s", number, fault);
	return fault == NULL;
}

static bool
end_segment(Loading *loading, GError **error)
{
	Record record = {0};

	return !repack_is_open(loading->repacking) ||
	       (accept_line(loading->segment_line, repack_end(loading->repacking, &record), error) &&
	        accept_line(loading->segment_line, check_and_apply(loading->image, &record), error));
}

static bool
apply_line(Loading *loading, const VmqTextLine *line, GError **error)
{
	g_autoptr(GPtrArray) memory = g_ptr_array_new_with_free_func(g_free);
	Record record;
	bool   is_sealed = false;

	if (!line_read(line->text, &record, &is_sealed, memory, error)) {
		g_prefix_error(error, "line %u: ", line->number);
		return false;
	}
	if (is_sealed)
		return accept_line(line->number, repack_add(loading->repacking, &record), error);
	if (!end_segment(loading, error))
		return false;
	if (record.type != RECORD_SEGMENT)
		return accept_line(line->number, check_and_apply(loading->image, &record), error);
	loading->segment_line = line->number;
	return accept_line(line->number, repack_begin(loading->repacking, &record), error);
}

Image *
load_read(FILE *in, Repacking *repacking, GError **error)
{
	g_autoptr(VmqText) text =
		vmq_text_read(fileno(in), "standard input", VMQ_TEXT_PLAIN, 0, error);
	Loading     loading = {.image = image_new(), .repacking = repacking};
	VmqTextLine line = {0};
	bool        is_right = text != NULL;

	while (is_right && vmq_text_next(text, &line))
		is_right = apply_line(&loading, &line, error);
	/* The program that should have written the lines may have failed. */
	if (is_right && line.number == 0) {
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_IO,
		                    "there are no lines to load");
		is_right = false;
	}
	if (is_right && end_segment(&loading, error))
		image_finish(loading.image);
	else
		g_clear_pointer(&loading.image, image_free);
	return loading.image;
}

/* ---- writing ---- */

/* A unit has less than 1 GiB, and a single message is much smaller than that. */
#define UNIT_BYTES (64 * 1024 * 1024)

static void
add_record(const Record *record, void *data)
{
	GArray *units = data;
	Buf    *unit = units->len > 0 ? &g_array_index(units, Buf, units->len - 1) : NULL;

	if (unit == NULL || buf_size(unit) >= UNIT_BYTES) {
		g_array_set_size(units, units->len + 1);
		unit = &g_array_index(units, Buf, units->len - 1);
		buf_append_u8(unit, RECORD_VERSION);
	}
	record_add_to_unit(unit, record);
}

static void
ignore_unit(uint64_t number, VmqBytes unit, void *data)
{
	(void) number;
	(void) unit;
	(void) data;
}

/* All units are in one commit. The last record says that nothing else is needed. */
bool
load_write(const Image *image, Disk *disk, GError **error)
{
	static const WalEvents events = {.on_unit = ignore_unit};

	/* The note may be that of a journal whose files were removed. */
	if (!end_note_write(disk, &(EndNote){0}, error))
		return false;

	Wal *wal = wal_open(disk, &wal_default_config, &events, NULL, error);
	g_autoptr(GArray) units = g_array_new(FALSE, TRUE, sizeof(Buf));

	if (wal == NULL)
		return false;
	g_array_set_clear_func(units, (GDestroyNotify) buf_free);
	records_foreach(image, add_record, units);
	add_record(&(Record){.type = RECORD_ROUND_END}, units);

	g_autofree VmqBytes *bytes = g_new(VmqBytes, units->len);

	for (unsigned i = 0; i < units->len; i++)
		bytes[i] = buf_bytes(&g_array_index(units, Buf, i));

	bool is_written = wal_commit(wal, bytes, units->len, error);

	wal_note_end(wal, true);
	wal_close(wal);
	return is_written;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* repack.c - makes segments from the lines that unpack.h prints */
#include "tools/offline/repack.h"

#include "mqtt/utf8.h"
#include "segment/block.h"
#include "segment/file.h"
#include "tools/offline/unpack.h"

/* The broker ends a segment long before, and a node copies one as a whole. */
#define MAX_BYTES (UINT64_C(64) * 1024 * 1024)

typedef enum { REPACK_CLOSED, REPACK_AWAITS_MESSAGE, REPACK_AWAITS_RECEIVER } RepackState;

typedef struct {
	VmqSegmentName name;
	GBytes        *bytes;
} File;

struct Repacking {
	RepackState    state;
	Record         given, made; /* the line, and what the lines below it make of it */
	VmqSegmentName name;
	BlockWriter   *writer;  /* NULL: there was no delivery yet */
	Buf            message; /* encoded */
	GArray        *files;
};

Repacking *
repack_new(void)
{
	Repacking *repacking = g_new0(Repacking, 1);

	repacking->files = g_array_new(FALSE, FALSE, sizeof(File));
	return repacking;
}

void
repack_free(Repacking *repacking)
{
	if (repacking->writer != NULL)
		g_bytes_unref(block_writer_finish(repacking->writer));
	for (unsigned i = 0; i < repacking->files->len; i++)
		g_bytes_unref(g_array_index(repacking->files, File, i).bytes);
	g_array_unref(repacking->files);
	buf_free(&repacking->message);
	g_free(repacking);
}

bool
repack_is_open(const Repacking *repacking)
{
	return repacking->state != REPACK_CLOSED;
}

const char *
repack_begin(Repacking *repacking, const Record *segment)
{
	g_autofree char *key = record_dup(segment->key);

	g_assert(repacking->state == REPACK_CLOSED);
	if (key == NULL || !segment_name_parse(key, "", &repacking->name))
		return "key is not the name of a segment: 32 hexadecimal digits";
	repacking->state = REPACK_AWAITS_MESSAGE;
	repacking->given = (Record){.type = RECORD_SEGMENT,
	                            .key = {repacking->name.bytes, sizeof(repacking->name)}};
#define COPY_NUMBER(name_) repacking->given.name_ = segment->name_;
	RECORD_NUMBERS(COPY_NUMBER)
	return NULL;
}

static void
add_delivery(Repacking *repacking, const Record *receiver)
{
	VmqBytes encoded = buf_bytes(&repacking->message);
	Record   message, *made = &repacking->made;

	record_decode(&encoded, &message);
	if (repacking->writer == NULL) {
		repacking->name = segment_name_new();
		repacking->writer = block_writer_new(&repacking->name);
		*made = repacking->given;
		made->count = made->size = made->offset = made->id = 0;
		made->qos = made->message = 1;
	}
	block_writer_add(repacking->writer, message, *receiver);
	made->count++;
	made->size += buf_size(&repacking->message);
	made->qos = MIN(made->qos, receiver->qos);
	made->message = made->message == 0 || message.time_ms == 0
	                        ? 0
	                        : MAX(made->message, message.time_ms);
}

static const char *
find_fault(const Repacking *repacking, const Record *sealed)
{
	if (sealed->type == RECORD_RECEIVER)
		return repacking->state == REPACK_AWAITS_RECEIVER
		               ? record_find_fault(sealed)
		               : "a sealed_receiver must follow its sealed_message";
	if (repacking->state != REPACK_AWAITS_MESSAGE)
		return "a sealed_message must follow a segment or a sealed_receiver";
	if (repacking->writer != NULL && repacking->made.size > MAX_BYTES)
		return "the segment has over 64 MiB; begin another one";
	if (!mqtt_utf8_is_valid(sealed->client_id) || !mqtt_utf8_is_valid(sealed->username))
		return "client_id or username is not valid";
	return sealed->topic.size == 0 ? "topic is missing" : record_find_fault(sealed);
}

const char *
repack_add(Repacking *repacking, const Record *sealed)
{
	Record record = *sealed;

	record.message = 1; /* as in the file */

	const char *fault = find_fault(repacking, &record);

	if (fault != NULL)
		return fault;
	if (record.type == RECORD_RECEIVER) {
		add_delivery(repacking, &record);
		repacking->state = REPACK_AWAITS_MESSAGE;
	} else {
		buf_clear(&repacking->message);
		record_encode(&repacking->message, &record);
		repacking->state = REPACK_AWAITS_RECEIVER;
	}
	return NULL;
}

const char *
repack_end(Repacking *repacking, Record *segment)
{
	if (repacking->state == REPACK_AWAITS_RECEIVER)
		return "the last sealed_message of this segment has no sealed_receiver";
	repacking->state = REPACK_CLOSED;
	if (repacking->writer == NULL) {
		g_autofree char *path = segment_file_path(VMQ_SHELF_FOLDER, &repacking->name);

		*segment = repacking->given;
		if (!g_file_test(path, G_FILE_TEST_EXISTS) && !unpack_is_in_cluster())
			return "the segment has neither sealed lines nor a file; put its file into "
			       "the folder " VMQ_SHELF_FOLDER ", or remove the line";
		return segment->count == 0 ? "count is missing" : NULL;
	}

	File file = {repacking->name, block_writer_finish(g_steal_pointer(&repacking->writer))};

	g_array_append_val(repacking->files, file);
	*segment = repacking->made;
	if (segment->count == repacking->given.count) /* only the broker knows the exact size */
		segment->size = repacking->given.size;
	return NULL;
}

bool
repack_write(const Repacking *repacking, GError **error)
{
	for (unsigned i = 0; i < repacking->files->len; i++) {
		const File      *file = &g_array_index(repacking->files, File, i);
		g_autofree char *why = NULL;

		if (segment_file_write(VMQ_SHELF_FOLDER, &file->name, file->bytes, &why) !=
		    VMQ_SEGMENT_OK) {
			g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_IO, why);
			return false;
		}
	}
	return true;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* unpack.c - checks and prints the segments that belong to the current folder */
#include "tools/offline/unpack.h"

#include "segment/cursor.h"
#include "segment/file.h"
#include "tools/offline/line.h"
#include "vault.h"

#include <stdio.h>

static bool
is_replica(void)
{
	return !g_file_test(VMQ_SHELF_FOLDER, G_FILE_TEST_EXISTS) &&
	       g_file_test("../" CATALOG_FOLDER "/state.0", G_FILE_TEST_EXISTS);
}

bool
unpack_is_in_cluster(void)
{
	return g_file_test(CATALOG_FOLDER, G_FILE_TEST_EXISTS) || is_replica();
}

static void
print(const Unpacking *unpacking, Record record)
{
	bool is_sealed = record.type != RECORD_SEGMENT;

	if (!unpacking->prints)
		return;
	if (is_sealed)
		record.session = record.message = 0;

	g_autofree char *line = line_write(&record, is_sealed);

	puts(line);
}

/* Counts `rest->count` down. If that is 0 at first, it reads to the end. */
static VmqSegmentResult
read_segment(Unpacking *unpacking, const char *folder, Record *rest, char **why)
{
	SegmentCursor    cursor = {.offset = rest->offset, .n_skipped = rest->id};
	VmqSegmentResult result = VMQ_SEGMENT_OK;
	Record           head = *rest, message, receiver;

	memcpy(&cursor.name, rest->key.data, sizeof(cursor.name));

	SegmentText name = segment_name_print(&cursor.name);

	head.key = vmq_bytes(name.text);
	print(unpacking, head);
	unpacking->n_segments++;
	while (result == VMQ_SEGMENT_OK && (head.count == 0 || rest->count > 0)) {
		CursorStep step = segment_cursor_next(&cursor, &message, &receiver);
		g_autoptr(GBytes) blocks = NULL;

		if (step == CURSOR_DELIVERY) {
			print(unpacking, message);
			print(unpacking, receiver);
			rest->count -= rest->count > 0;
		} else if (step == CURSOR_HUNGRY) {
			result = segment_file_read(folder, &cursor.name, cursor.offset, &blocks,
			                           why);
		} else if (step == CURSOR_END && head.count == 0) {
			break;
		} else {
			result = VMQ_SEGMENT_DAMAGED;
			*why = g_strdup_printf("segment %s is malformed", name.text);
		}
		if (blocks != NULL)
			segment_cursor_feed(&cursor, blocks);
	}
	segment_cursor_clear(&cursor);
	return result;
}

void
unpack_segment(Unpacking *unpacking, const Record *segment, VmqBytes client_id)
{
	const char      *folder = is_replica() ? "../" VMQ_SHELF_FOLDER : VMQ_SHELF_FOLDER;
	Record           rest = *segment;
	g_autofree char *why = NULL;
	VmqSegmentResult result = read_segment(unpacking, folder, &rest, &why);

	if (result == VMQ_SEGMENT_OK)
		return;

	g_autofree char *raw = record_dup(client_id), *client = g_strescape(raw, NULL);
	const char      *remedy = "";

	if (result == VMQ_SEGMENT_MISSING || result == VMQ_SEGMENT_DAMAGED)
		remedy = unpack_is_in_cluster()
		                 ? "; another node may have a copy of the file"
		                 : "; put a good copy of the file back, or the broker skips them";
	fprintf(stderr,
	        "vibemq-journal: %s: %" G_GUINT64_FORMAT
	        " messages for \"%s\" cannot be read: %s%s\n",
	        unpacking->path, rest.count, client, why, remedy);

	/* A session that has moved leaves its segments where they are. That is no damage. */
	unpacking->n_faults +=
		unpacking->prints || result != VMQ_SEGMENT_MISSING || !unpack_is_in_cluster();
}

static void
on_file(const VmqSegmentName *name, uint64_t size, void *data)
{
	Unpacking       *unpacking = data;
	Record           all = {.type = RECORD_SEGMENT, .key = {name->bytes, sizeof(*name)}};
	g_autofree char *why = NULL;

	(void) size;
	if (read_segment(unpacking, ".", &all, &why) == VMQ_SEGMENT_OK)
		return;
	fprintf(stderr, "vibemq-journal: %s: %s\n", unpacking->path, why);
	unpacking->n_faults++;
}

bool
unpack_folder(Unpacking *unpacking, GError **error)
{
	return segment_file_list(".", false, on_file, unpacking, error);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-block.c - reads arbitrary bytes as a segment whose name is all zeros, and as the content of one */
#include "segment/cursor.h"

#include <zstd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const VmqSegmentName name;

/* Returns the number of deliveries before the end or the first fault. `writer` may be NULL. */
static size_t
read_all(GBytes *file, BlockWriter *writer)
{
	SegmentCursor cursor = {.name = name};
	Record        message, receiver;
	CursorStep    step;
	size_t        n = 0;
	bool          has_end;

	segment_cursor_feed(&cursor, file);

	VmqSegmentResult result = vmq_segment_check(&name, 0, cursor.unopened, &has_end);

	for (; (step = segment_cursor_next(&cursor, &message, &receiver)) == CURSOR_DELIVERY; n++)
		if (writer != NULL)
			block_writer_add(writer, message, receiver);
	if (step == CURSOR_END && cursor.unopened.size == 0)
		g_assert(result == VMQ_SEGMENT_OK && has_end);
	segment_cursor_clear(&cursor);
	return n;
}

/* What can be read can be written, and read again. */
static void
try_file(const uint8_t *data, size_t size)
{
	g_autoptr(GBytes) file = g_bytes_new_static(data, size);

	if (read_all(file, NULL) == 0)
		return;

	BlockWriter *writer = block_writer_new(&name);
	size_t       n = read_all(file, writer);
	g_autoptr(GBytes) again = block_writer_finish(writer);

	g_assert_cmpuint(read_all(again, NULL), ==, n);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	size_t              room = ZSTD_compressBound(size);
	g_autofree uint8_t *frame = g_malloc(room);
	size_t              frame_size = ZSTD_compress(frame, room, data, size, 1);
	Buf                 file = {0};

	try_file(data, size);
	buf_append(&file, "VMQS\1", 5);
	buf_append_be32(&file, (uint32_t) frame_size);
	buf_append(&file, frame, frame_size);
	try_file(file.data, buf_size(&file));
	buf_free(&file);
	return 0;
}

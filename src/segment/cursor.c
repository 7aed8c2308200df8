/* SPDX-License-Identifier: Apache-2.0 */
/* cursor.c - goes through the deliveries of a segment one by one, while the caller reads the blocks */
#include "segment/cursor.h"

static bool
open_block(SegmentCursor *cursor)
{
	Block *block = &cursor->block;

	block_clear(block);
	if (block_open(block, &cursor->name, cursor->offset, cursor->unopened) != VMQ_SEGMENT_OK)
		return false;
	cursor->offset += block->size;
	cursor->unopened.data += block->size;
	cursor->unopened.size -= block->size;
	return true;
}

CursorStep
segment_cursor_next(SegmentCursor *cursor, Record *message, Record *receiver)
{
	for (;;) {
		for (; block_next(&cursor->block, message, receiver); cursor->n_skipped--)
			if (cursor->n_skipped == 0)
				return CURSOR_DELIVERY;
		if (cursor->block.rest.size > 0)
			return CURSOR_MALFORMED;
		if (cursor->block.is_last)
			return CURSOR_END;
		if (cursor->unopened.size == 0)
			return CURSOR_HUNGRY;
		if (!open_block(cursor))
			return CURSOR_MALFORMED;
	}
}

void
segment_cursor_feed(SegmentCursor *cursor, GBytes *blocks)
{
	g_assert(cursor->unopened.size == 0);
	g_clear_pointer(&cursor->blocks, g_bytes_unref);
	cursor->blocks = g_bytes_ref(blocks);
	cursor->unopened = (VmqBytes){g_bytes_get_data(blocks, NULL), g_bytes_get_size(blocks)};
}

void
segment_cursor_clear(SegmentCursor *cursor)
{
	block_clear(&cursor->block);
	g_clear_pointer(&cursor->blocks, g_bytes_unref);
	cursor->unopened = (VmqBytes){0};
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cursor.h - goes through the deliveries of a segment one by one, while the caller reads the blocks
 *
 * Threads: one at a time.
 */
#pragma once

#include "segment/block.h"

/* The caller sets the first three fields, and the others to 0. */
typedef struct {
	VmqSegmentName name;
	uint64_t       offset;    /* of the next block */
	uint64_t       n_skipped; /* deliveries from there on that are left out */
	GBytes        *blocks;
	VmqBytes       unopened;
	Block          block;
} SegmentCursor;

typedef enum {
	CURSOR_DELIVERY, /* the records are valid until the next call */
	CURSOR_HUNGRY,   /* it needs the blocks at `offset` */
	CURSOR_END,
	CURSOR_MALFORMED,
} CursorStep;

CursorStep segment_cursor_next(SegmentCursor *cursor, Record *message, Record *receiver);
void       segment_cursor_feed(SegmentCursor *cursor, GBytes *blocks); /* takes a reference */
void       segment_cursor_clear(SegmentCursor *cursor);

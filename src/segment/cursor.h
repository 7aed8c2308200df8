/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cursor.h - an iterator over the deliveries in a segment
 *
 * A *segment* is an immutable file that holds a part of a long message queue. It consists of blocks
 * (block.h), which store each *delivery* as two records: the message, and the terms on which its
 * receiver gets it. The cursor does no I/O; it asks the caller for more blocks.
 *
 * Threads: one at a time.
 */
#pragma once

#include "segment/block.h"

/* The caller sets the first three fields, and the others to 0. */
typedef struct {
	VmqSegmentName name;
	uint64_t       offset;    /* The next block begins at this offset in the file. */
	uint64_t       n_skipped; /* This many deliveries are skipped before one is returned. */
	GBytes        *blocks;
	VmqBytes       unopened;
	Block          block;
} SegmentCursor;

typedef enum {
	CURSOR_DELIVERY, /* The two records are set, and are valid until the next call. */
	CURSOR_HUNGRY,   /* The caller must read blocks at `offset`, and feed them in. */
	CURSOR_END,
	CURSOR_MALFORMED,
} CursorStep;

CursorStep segment_cursor_next(SegmentCursor *cursor, Record *message, Record *receiver);

/* Gives the cursor more blocks after CURSOR_HUNGRY. It takes its own reference to them. */
void segment_cursor_feed(SegmentCursor *cursor, GBytes *blocks);

void segment_cursor_clear(SegmentCursor *cursor);

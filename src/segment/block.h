/* SPDX-License-Identifier: Apache-2.0 */
/*
 * block.h - the format of a segment
 *
 * A segment is a sequence of blocks. Each can be checked and read alone. Numbers are big endian.
 *
 *	"VMQS", the version in one byte, the size of the frame in four, and a Zstandard frame
 *
 * The frame has a checksum and the size of its content, which is:
 *
 *	the name of the segment, the offset of the block in four bytes, 1 if it is the last block or
 *	else 0, and for each delivery a MESSAGE and a RECEIVER (journal/record.h)
 *
 * Nothing in the records is local to a node: `session` and `message` are 1, and `time_ms` is a reading
 * of the wall clock.
 *
 * Threads: any.
 */
#pragma once

#include "journal/record.h"

#include <vibemq/segment.h>

/*
 * No checksum covers the version. So all blocks of a file have the same one, and later versions must be small
 * even numbers, which no flipped bit makes of a 1. Anything else is damage.
 */
#define BLOCK_VERSION      1
#define BLOCK_LAST_VERSION 14

#define BLOCK_HEADER_SIZE 9

typedef struct {
	char text[2 * sizeof(VmqSegmentName) + 1];
} SegmentText;

VmqSegmentName segment_name_new(void);
SegmentText    segment_name_print(const VmqSegmentName *name); /* hexadecimal */

typedef struct BlockWriter BlockWriter;

/*
 * block_writer_add() returns the offset of the delivery's block. block_writer_finish() frees the writer, and
 * returns the file. It needs at least one delivery.
 */
BlockWriter *block_writer_new(const VmqSegmentName *name);
uint32_t     block_writer_add(BlockWriter *writer, Record message, Record receiver);
GBytes      *block_writer_finish(BlockWriter *writer);

/* Sets `size` to that of the block which begins with these bytes, BLOCK_HEADER_SIZE or more. */
VmqSegmentResult block_measure(VmqBytes start, size_t *size);

typedef struct {
	uint8_t *content;
	VmqBytes rest; /* the deliveries that block_next() has not given yet */
	size_t   size; /* in the file */
	bool     is_last;
} Block;

/* Opens the first block of `bytes`. Call block_clear() whatever the result is. */
VmqSegmentResult block_open(Block *block, const VmqSegmentName *name, uint64_t offset,
                            VmqBytes bytes);
void             block_clear(Block *block);

/* The records point into the block. False at its end; `rest` is not empty if it is malformed there. */
bool block_next(Block *block, Record *message, Record *receiver);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * block.h - the file format of a segment
 *
 * A *segment* is an immutable file that holds a part of a long message queue. Each entry is a
 * *delivery*: one message for one receiver. The file is a sequence of blocks, each of which can be
 * checked and read alone. Numbers are big endian. A block is:
 *
 *   "VMQS", the version in one byte, the size of the frame in four, and a Zstandard frame
 *
 * The frame has a checksum and the size of its content, which is:
 *
 *   the name of the segment, the offset of the block in four bytes, 1 if it is the last block or
 *   else 0, and for each delivery a MESSAGE and a RECEIVER record (journal/record.h)
 *
 * Any node must be able to read the records. So their node-local IDs, `session` and `message`, are
 * always 1, and `time_ms` is a reading of the wall clock.
 *
 * Threads: any.
 */
#pragma once

#include "journal/record.h"

#include <vibemq/segment.h>

/*
 * No checksum covers the version byte, yet a reader must tell damage from a newer format. So future
 * versions must be even numbers up to BLOCK_LAST_VERSION: no single flipped bit turns 1 into one of
 * these. Any other value counts as damage, as do different versions within one file.
 */
#define BLOCK_VERSION      1
#define BLOCK_LAST_VERSION 14

#define BLOCK_HEADER_SIZE 9

typedef struct {
	char text[2 * sizeof(VmqSegmentName) + 1];
} SegmentText;

VmqSegmentName segment_name_new(void);

/* Returns the name in hexadecimal. */
SegmentText segment_name_print(const VmqSegmentName *name);

typedef struct BlockWriter BlockWriter;

/*
 * A BlockWriter builds a segment in memory. block_writer_add() appends a delivery, and returns the
 * offset of its block. block_writer_finish() frees the writer, and returns the content of the file.
 * It needs at least one delivery.
 */
BlockWriter *block_writer_new(const VmqSegmentName *name);
uint32_t     block_writer_add(BlockWriter *writer, Record message, Record receiver);
GBytes      *block_writer_finish(BlockWriter *writer);

/* Reads a block's size from its header. `start` must have at least BLOCK_HEADER_SIZE bytes. */
VmqSegmentResult block_measure(VmqBytes start, size_t *size);

typedef struct {
	uint8_t *content;
	VmqBytes rest; /* These are the deliveries that block_next() has not returned yet. */
	size_t   size; /* The block takes this many bytes in the file. */
	bool     is_last;
} Block;

/* Opens the first block of `bytes`. Call block_clear() whatever the result is. */
VmqSegmentResult block_open(Block *block, const VmqSegmentName *name, uint64_t offset,
                            VmqBytes bytes);
void             block_clear(Block *block);

/*
 * Reads the next delivery; the records point into the block. Returns false if there is none. If
 * `rest` is not empty then, the block is malformed.
 */
bool block_next(Block *block, Record *message, Record *receiver);

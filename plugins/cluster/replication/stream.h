/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stream.h - what the writer of a journal and a replica tell each other
 *
 * A *stream* carries all units (atomic groups of records) of a journal from some byte position on. It
 * includes a snapshot of the whole state, so a replica needs nothing older. The writer sends the stream in
 * *parts*, and the replica confirms them with *receipts*. Both may be lost, late or repeated. A later stream
 * has a higher number, even if it comes from a new writer. Each stream goes to one process (store/map.h).
 */
#pragma once

#include "store/wire.h"

typedef struct {
	uint64_t journal, epoch, stream;
	uint64_t start;      /* the position at which the whole stream starts */
	uint64_t begin, end; /* `units` spans these positions. An empty part asks for a receipt. */
	VmqBytes units;
} StreamPart;

typedef struct {
	uint64_t journal, epoch, stream;
	uint64_t received; /* the position that the replica expects next */
	uint64_t synced;   /* the position up to which the stream is on the replica's disk */
	bool     is_whole; /* the whole snapshot is synced, and has replaced the old copy */
	bool     has_gap; /* parts were lost, so the writer has to repeat them from `received` on */
} StreamReceipt;

/* The decoders start after the type byte, and return false if the message is malformed. */
void stream_put_part(GByteArray *out, const StreamPart *part);
bool stream_take_part(Reader *in, StreamPart *part);
void stream_put_receipt(GByteArray *out, const StreamReceipt *receipt);
bool stream_take_receipt(Reader *in, StreamReceipt *receipt);

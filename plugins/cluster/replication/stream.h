/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stream.h - what the writer of a journal and a replica tell each other
 *
 * A *stream* is all units of a journal (store/map.h) from some position on, including a snapshot.
 * The writer sends it in *parts*, and the replica answers with *receipts*. Either may be lost, late
 * or repeated. A stream goes to one process. Later streams have higher numbers, even from a new
 * writer.
 */
#pragma once

#include "store/wire.h"

typedef struct {
	uint64_t journal, epoch, stream;
	uint64_t start;      /* the position at which the stream has begun */
	uint64_t begin, end; /* the positions of `units`; an empty part asks for a receipt */
	VmqBytes units;
} StreamPart;

typedef struct {
	uint64_t journal, epoch, stream;
	uint64_t received; /* the position that the replica expects next */
	uint64_t synced;   /* the position up to which its disk has the stream */
	bool     is_whole; /* `synced` covers the whole snapshot, which has replaced the old copy */
	bool     has_gap; /* parts were lost, so the writer has to repeat them from `received` on */
} StreamReceipt;

/* The decoders start after the type byte, and return false if the message is malformed. */
void stream_put_part(GByteArray *out, const StreamPart *part);
bool stream_take_part(Reader *in, StreamPart *part);
void stream_put_receipt(GByteArray *out, const StreamReceipt *receipt);
bool stream_take_receipt(Reader *in, StreamReceipt *receipt);

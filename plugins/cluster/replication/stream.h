/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stream.h - what the writer of a journal and a replica tell each other
 *
 * A *stream* is all units of a journal from some position on, among them a snapshot. The writer sends
 * it in *parts*, and the replica answers with *receipts*. Either may be lost, or come late or twice.
 * A stream is meant for one process, and later streams of a journal have higher numbers, whoever
 * writes it.
 */
#pragma once

#include "store/wire.h"

typedef struct {
	uint64_t journal, epoch, stream;
	uint64_t start;      /* the position at which the stream has begun */
	uint64_t begin, end; /* of the units; a part without units asks for a receipt */
	VmqBytes units;
} StreamPart;

typedef struct {
	uint64_t journal, epoch, stream;
	uint64_t received; /* the position that the replica expects next */
	uint64_t synced;   /* the position up to which its disk has the stream */
	bool is_whole; /* at `synced` the snapshot was complete, and has replaced the old copy */
	bool has_gap;  /* parts were lost, so the writer has to repeat them from `received` on */
} StreamReceipt;

/* The decoders begin behind the WireType, and return false if the message is malformed. */
void stream_put_part(GByteArray *out, const StreamPart *part);
bool stream_take_part(Reader *in, StreamPart *part);
void stream_put_receipt(GByteArray *out, const StreamReceipt *receipt);
bool stream_take_receipt(Reader *in, StreamReceipt *receipt);

/* SPDX-License-Identifier: Apache-2.0 */
/* stream.c - encodes and decodes the messages between a journal's writer and its replicas */
#include "replication/stream.h"

enum { IS_WHOLE = 1, HAS_GAP = 2 };

void
stream_put_part(GByteArray *out, const StreamPart *part)
{
	uint64_t numbers[] = {part->journal, part->epoch, part->stream,
	                      part->start,   part->begin, part->end};

	wire_put(out, WIRE_PART, 1);
	wire_put_numbers(out, numbers, G_N_ELEMENTS(numbers));
	wire_put_bytes(out, part->units);
}

bool
stream_take_part(Reader *in, StreamPart *part)
{
	part->journal = wire_take(in);
	part->epoch = wire_take(in);
	part->stream = wire_take(in);
	part->start = wire_take(in);
	part->begin = wire_take(in);
	part->end = wire_take(in);
	part->units = wire_take_bytes(in);
	return in->why == NULL && part->stream != 0 && part->start <= part->begin &&
	       part->begin <= part->end && (part->begin == part->end) == (part->units.size == 0);
}

void
stream_put_receipt(GByteArray *out, const StreamReceipt *receipt)
{
	uint64_t flags = (receipt->is_whole ? IS_WHOLE : 0) | (receipt->has_gap ? HAS_GAP : 0);
	uint64_t numbers[] = {receipt->journal,  receipt->epoch,  receipt->stream,
	                      receipt->received, receipt->synced, flags};

	wire_put(out, WIRE_RECEIPT, 1);
	wire_put_numbers(out, numbers, G_N_ELEMENTS(numbers));
}

bool
stream_take_receipt(Reader *in, StreamReceipt *receipt)
{
	receipt->journal = wire_take(in);
	receipt->epoch = wire_take(in);
	receipt->stream = wire_take(in);
	receipt->received = wire_take(in);
	receipt->synced = wire_take(in);

	uint64_t flags = wire_take(in);

	receipt->is_whole = (flags & IS_WHOLE) != 0;
	receipt->has_gap = (flags & HAS_GAP) != 0;
	return in->why == NULL && receipt->synced <= receipt->received;
}

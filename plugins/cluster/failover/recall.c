/* SPDX-License-Identifier: Apache-2.0 */
/* recall.c - encodes and decodes the messages that fetch a newer copy of a node's own journal */
#include "failover/recall.h"

void
recall_encode(GByteArray *out, const RecallMessage *message)
{
	uint64_t numbers[] = {message->type, message->version, message->offset, message->size};

	wire_put(out, WIRE_RECALL, 1);
	wire_put_numbers(out, numbers, G_N_ELEMENTS(numbers));
	wire_put_bytes(out, message->bytes);
}

bool
recall_decode(VmqBytes bytes, RecallMessage *message)
{
	Reader in = {.rest = bytes};

	*message = (RecallMessage){0};
	if (reader_take_le(&in, 1) != WIRE_RECALL)
		return true;
	message->type = wire_take(&in);
	message->version = wire_take(&in);
	message->offset = wire_take(&in);
	message->size = wire_take(&in);
	message->bytes = wire_take_bytes(&in);
	return in.why == NULL;
}

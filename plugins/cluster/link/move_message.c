/* SPDX-License-Identifier: Apache-2.0 */
/* move_message.c - what nodes tell each other about a session that moves */
#include "link/move_message.h"

#include "gossip/reader.h"

#include <string.h>

#define TOPIC "#move"

/* Type, flags, worker, n_workers, number, claim, and the sizes of three strings. */
#define FIXED_BYTES (4 + 2 * 8 + 3 * 2)

static uint8_t *
put_bytes(uint8_t *at, VmqBytes bytes)
{
	if (bytes.size > 0)
		memcpy(at, bytes.data, bytes.size);
	return at + bytes.size;
}

static uint8_t *
put_le(uint8_t *at, uint64_t value, unsigned size)
{
	uint64_t little = GUINT64_TO_LE(value);

	return put_bytes(at, (VmqBytes){(const uint8_t *) &little, size});
}

static uint8_t *
put_string(uint8_t *at, VmqBytes string)
{
	return put_bytes(put_le(at, string.size, 2), string);
}

void
move_message_put(GByteArray *out, const MoveMessage *message)
{
	guint  start = out->len;
	size_t size = FIXED_BYTES + message->node.size + message->client_id.size +
	              message->mount.size + message->records.size;
	uint8_t *at = g_byte_array_set_size(out, start + (guint) size)->data + start;

	at = put_le(at, message->type, 1);
	at = put_le(at, message->flags, 1);
	at = put_le(at, message->worker, 1);
	at = put_le(at, message->n_workers, 1);
	at = put_le(at, message->number, 8);
	at = put_le(at, message->claim, 8);
	at = put_string(at, message->node);
	at = put_string(at, message->client_id);
	at = put_string(at, message->mount);
	put_bytes(at, message->records);
}

VmqMsg *
move_message_new(const MoveMessage *message)
{
	g_autoptr(GByteArray) payload = g_byte_array_new();
	VmqDraft draft = VMQ_DRAFT_INIT;

	move_message_put(payload, message);
	draft.topic = vmq_bytes(TOPIC);
	draft.payload = (VmqBytes){payload->data, payload->len};
	draft.qos = 2;
	return vmq_msg_new(&draft);
}

VmqMsg *
move_message_new_batch(const MoveMessage *message, const uint64_t *numbers, unsigned n)
{
	g_assert(n > 0);

	g_autofree uint8_t *further = g_malloc_n(n - 1, 8);
	uint8_t            *at = further;
	MoveMessage         batch = *message;

	for (unsigned i = 1; i < n; i++)
		at = put_le(at, numbers[i], 8);
	batch.number = numbers[0];
	batch.records = (VmqBytes){further, (size_t) (n - 1) * 8};
	return move_message_new(&batch);
}

GArray *
move_message_get_numbers(const MoveMessage *message)
{
	GArray *numbers = g_array_new(FALSE, FALSE, sizeof(uint64_t));
	Reader  in = {.rest = message->records};
	bool    is_batch = message->type == MOVE_ARRIVED || message->type == MOVE_MARK ||
	                message->type == MOVE_PASSED;

	g_array_append_vals(numbers, &message->number, 1);
	while (is_batch && in.rest.size >= 8) {
		uint64_t number = reader_take_le(&in, 8);

		g_array_append_val(numbers, number);
	}
	return numbers;
}

bool
move_message_is(VmqBytes topic)
{
	return topic.size > 0 && topic.data[0] == TOPIC[0];
}

bool
move_message_must_arrive(const VmqMsg *msg)
{
	VmqBytes payload = vmq_msg_get_payload(msg);

	return move_message_is(vmq_msg_get_topic(msg)) && payload.size > 0 &&
	       payload.data[0] != MOVE_MESSAGE;
}

static VmqBytes
take_string(Reader *in)
{
	return reader_take(in, reader_take_le(in, 2));
}

bool
move_message_read(VmqBytes payload, MoveMessage *message)
{
	Reader in = {.rest = payload};

	*message = (MoveMessage){.type = (uint8_t) reader_take_le(&in, 1),
	                         .flags = (uint8_t) reader_take_le(&in, 1),
	                         .worker = (uint8_t) reader_take_le(&in, 1),
	                         .n_workers = (uint8_t) reader_take_le(&in, 1),
	                         .number = reader_take_le(&in, 8),
	                         .claim = reader_take_le(&in, 8)};
	message->node = take_string(&in);
	message->client_id = take_string(&in);
	message->mount = take_string(&in);
	message->records = in.rest;
	return in.why == NULL;
}

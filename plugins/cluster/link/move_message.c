/* SPDX-License-Identifier: Apache-2.0 */
/* move_message.c - what nodes tell each other about a session that moves */
#include "link/move_message.h"

#include "gossip/reader.h"

#define TOPIC "#move"

/* Most messages are smaller. */
#define USUAL_BYTES 128

static void
put_le(GByteArray *out, uint64_t value, unsigned size)
{
	uint64_t little = GUINT64_TO_LE(value);

	g_byte_array_append(out, (const uint8_t *) &little, size);
}

static void
put_string(GByteArray *out, VmqBytes string)
{
	put_le(out, string.size, 2);
	g_byte_array_append(out, string.data, (guint) string.size);
}

VmqMsg *
move_message_new(const MoveMessage *message)
{
	g_autoptr(GByteArray) payload = g_byte_array_sized_new(USUAL_BYTES);
	VmqDraft draft = VMQ_DRAFT_INIT;

	put_le(payload, message->type, 1);
	put_le(payload, message->flags, 1);
	put_le(payload, message->worker, 1);
	put_le(payload, message->n_workers, 1);
	put_le(payload, message->number, 8);
	put_le(payload, message->claim, 8);
	put_string(payload, message->node);
	put_string(payload, message->client_id);
	put_string(payload, message->mount);
	g_byte_array_append(payload, message->records.data, (guint) message->records.size);
	draft.topic = vmq_bytes(TOPIC);
	draft.payload = (VmqBytes){payload->data, payload->len};
	draft.qos = 2;
	return vmq_msg_new(&draft);
}

VmqMsg *
move_message_new_batch(const MoveMessage *message, const uint64_t *numbers, unsigned n)
{
	g_autoptr(GByteArray) further = g_byte_array_new();
	MoveMessage batch = *message;

	g_assert(n > 0);
	for (unsigned i = 1; i < n; i++)
		put_le(further, numbers[i], 8);
	batch.number = numbers[0];
	batch.records = (VmqBytes){further->data, further->len};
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

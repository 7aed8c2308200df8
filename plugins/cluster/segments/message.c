/* SPDX-License-Identifier: Apache-2.0 */
/* message.c - the messages about segments */
#include "segments/message.h"

GBytes *
segment_message_pack(const SegmentMessage *msg)
{
	uint64_t numbers[] = {msg->kind,     msg->id,   msg->version,   msg->result,    msg->offset,
	                      msg->position, msg->size, msg->own_token, msg->your_token};
	GByteArray *out = g_byte_array_sized_new((guint) (sizeof(*msg) + msg->bytes.size));

	wire_put(out, WIRE_SEGMENT, 1);
	wire_put_numbers(out, numbers, G_N_ELEMENTS(numbers));
	g_byte_array_append(out, msg->name.bytes, sizeof(msg->name));
	wire_put_bytes(out, msg->bytes);
	return g_byte_array_free_to_bytes(out);
}

static bool
is_list(VmqBytes bytes, size_t each)
{
	return bytes.size % each == 0 && bytes.size / each <= SEGMENT_MAX_NAMES;
}

bool
segment_message_unpack(VmqBytes packed, SegmentMessage *msg)
{
	Reader    in = {.rest = packed};
	uint64_t *numbers[] = {&msg->kind,   &msg->id,        &msg->version,
	                       &msg->result, &msg->offset,    &msg->position,
	                       &msg->size,   &msg->own_token, &msg->your_token};

	if (reader_take_le(&in, 1) != WIRE_SEGMENT)
		return false;
	for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++)
		*numbers[i] = wire_take(&in);

	VmqBytes name = reader_take(&in, sizeof(msg->name));

	msg->bytes = wire_take_bytes(&in);
	if (in.why != NULL || name.data == NULL || msg->result > VMQ_SEGMENT_LATER)
		return false;
	memcpy(&msg->name, name.data, sizeof(msg->name));
	switch (msg->kind) {
	case SEGMENT_NEWS:
		return is_list(msg->bytes, SEGMENT_NEWS_SIZE);
	case SEGMENT_WATCH:
	case SEGMENT_UNUSED:
		return is_list(msg->bytes, sizeof(VmqSegmentName));
	case SEGMENT_PIECE:
		return msg->result != VMQ_SEGMENT_OK ||
		       (msg->size <= INT32_MAX && msg->position <= msg->size &&
		        msg->bytes.size <= msg->size - msg->position);
	default:
		return true;
	}
}

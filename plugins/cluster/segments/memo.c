/* SPDX-License-Identifier: Apache-2.0 */
/* memo.c - the messages about segments */
#include "segments/memo.h"

GBytes *
memo_pack(const Memo *memo)
{
	uint64_t    numbers[] = {memo->kind,   memo->id,        memo->version,
	                         memo->result, memo->offset,    memo->position,
	                         memo->size,   memo->own_token, memo->your_token};
	GByteArray *out = g_byte_array_sized_new((guint) (sizeof(*memo) + memo->bytes.size));

	wire_put(out, WIRE_SEGMENT, 1);
	wire_put_numbers(out, numbers, G_N_ELEMENTS(numbers));
	g_byte_array_append(out, memo->name.bytes, sizeof(memo->name));
	wire_put_bytes(out, memo->bytes);
	return g_byte_array_free_to_bytes(out);
}

static bool
is_list(VmqBytes bytes, size_t each)
{
	return bytes.size % each == 0 && bytes.size / each <= MEMO_MAX_NAMES;
}

bool
memo_unpack(VmqBytes message, Memo *memo)
{
	Reader    in = {.rest = message};
	uint64_t *numbers[] = {&memo->kind,   &memo->id,        &memo->version,
	                       &memo->result, &memo->offset,    &memo->position,
	                       &memo->size,   &memo->own_token, &memo->your_token};

	if (reader_take_le(&in, 1) != WIRE_SEGMENT)
		return false;
	for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++)
		*numbers[i] = wire_take(&in);

	VmqBytes name = reader_take(&in, sizeof(memo->name));

	memo->bytes = wire_take_bytes(&in);
	if (in.why != NULL || name.data == NULL || memo->result > VMQ_SEGMENT_LATER)
		return false;
	memcpy(&memo->name, name.data, sizeof(memo->name));
	switch (memo->kind) {
	case MEMO_NEWS:
		return is_list(memo->bytes, MEMO_NEWS_SIZE);
	case MEMO_WATCH:
	case MEMO_UNUSED:
		return is_list(memo->bytes, sizeof(VmqSegmentName));
	case MEMO_PIECE:
		return memo->result != VMQ_SEGMENT_OK ||
		       (memo->size <= INT32_MAX && memo->position <= memo->size &&
		        memo->bytes.size <= memo->size - memo->position);
	default:
		return true;
	}
}

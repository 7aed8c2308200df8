/* SPDX-License-Identifier: Apache-2.0 */
/* wire.c - numbers, bytes and checksums */
#include "store/wire.h"

#define FNV_BASIS UINT64_C(0xcbf29ce484222325)
#define FNV_PRIME UINT64_C(0x100000001b3)

void
wire_put(GByteArray *out, uint64_t number, size_t size)
{
	uint64_t little = GUINT64_TO_LE(number);

	g_assert(size <= sizeof(little));
	g_byte_array_append(out, (const uint8_t *) &little, (unsigned) size);
}

void
wire_put_numbers(GByteArray *out, const uint64_t *numbers, size_t n)
{
	size_t at = out->len;

	g_byte_array_set_size(out, (unsigned) (at + 8 * n));
	for (size_t i = 0; i < n; i++) {
		uint64_t little = GUINT64_TO_LE(numbers[i]);

		memcpy(out->data + at + 8 * i, &little, 8);
	}
}

void
wire_put_bytes(GByteArray *out, VmqBytes bytes)
{
	wire_put(out, bytes.size, 4);
	if (bytes.size > 0)
		g_byte_array_append(out, bytes.data, (unsigned) bytes.size);
}

VmqBytes
wire_take_bytes(Reader *in)
{
	return reader_take(in, reader_take_le(in, 4));
}

bool
wire_is_name(VmqBytes text, size_t max)
{
	return text.size > 0 && text.size <= max &&
	       g_utf8_validate_len((const char *) text.data, text.size, NULL);
}

static uint64_t
checksum(VmqBytes bytes)
{
	uint64_t sum = FNV_BASIS;

	for (size_t i = 0; i < bytes.size; i++)
		sum = (sum ^ bytes.data[i]) * FNV_PRIME;
	return sum;
}

void
wire_put_checksum(GByteArray *out)
{
	wire_put(out, checksum(wire_view_array(out)), WIRE_CHECKSUM_BYTES);
}

bool
wire_take_checksum(VmqBytes *in)
{
	if (in->size < WIRE_CHECKSUM_BYTES)
		return false;
	in->size -= WIRE_CHECKSUM_BYTES;

	Reader end = {.rest = {in->data + in->size, WIRE_CHECKSUM_BYTES}};

	return wire_take(&end) == checksum(*in);
}

VmqBytes
wire_view(GBytes *bytes)
{
	gsize          size = 0;
	const uint8_t *data = bytes != NULL ? g_bytes_get_data(bytes, &size) : NULL;

	return (VmqBytes){data, size};
}

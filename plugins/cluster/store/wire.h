/* SPDX-License-Identifier: Apache-2.0 */
/*
 * wire.h - what the encodings of the map, of a node's state and of the engines' messages share
 *
 * Numbers are little endian. A message begins with its WireType. A later version may add types, and
 * append fields to a message: a receiver ignores both.
 */
#pragma once

#include "gossip/reader.h"

typedef enum {
	WIRE_HELLO = 1, /* agent/roster.h */
	WIRE_MAP,       /* a map that a store has chosen */
	WIRE_VOTE,      /* store/builtin.h */
	WIRE_PART,      /* replication/stream.h */
	WIRE_RECEIPT,
	WIRE_RECALL,  /* failover/recall.h */
	WIRE_SEGMENT, /* segments/message.h */
} WireType;

#define WIRE_CHECKSUM_BYTES 8

void wire_put(GByteArray *out, uint64_t number, size_t size);
void wire_put_numbers(GByteArray *out, const uint64_t *numbers, size_t n); /* 8 bytes each */

/* Four bytes of length, and then the bytes. */
void     wire_put_bytes(GByteArray *out, VmqBytes bytes);
VmqBytes wire_take_bytes(Reader *in);

/* Whether this is UTF-8 without NUL, of 1 to `max` bytes. */
bool wire_is_name(VmqBytes text, size_t max);

/* Appends a checksum (FNV-1a) of all of `out`; checks and removes that of `in`. */
void wire_put_checksum(GByteArray *out);
bool wire_take_checksum(VmqBytes *in);

VmqBytes wire_view(GBytes *bytes); /* accepts NULL */

static inline uint64_t
wire_take(Reader *in)
{
	VmqBytes bytes = reader_take(in, 8);
	uint64_t number = 0;

	if (bytes.size == 8)
		memcpy(&number, bytes.data, 8);
	return GUINT64_FROM_LE(number);
}

static inline VmqBytes
wire_view_array(const GByteArray *array)
{
	return (VmqBytes){array->data, array->len};
}

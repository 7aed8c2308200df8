/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reader.h - decodes bytes one after the other, for datagrams and frames
 *
 * The caller need not check every step: after the first failure all results are zero or empty, and
 * `why` has the reason. Results point into the input; nothing is copied.
 */
#pragma once

#include <vibemq/types.h>

#include <string.h>

typedef struct {
	VmqBytes    rest;
	const char *why;             /* NULL: no failure so far */
	bool        has_long_number; /* a number was longer than needed; set by frame.c */
} Reader;

static inline void
reader_refuse(Reader *in, const char *why)
{
	if (in->why == NULL)
		in->why = why;
	in->rest = (VmqBytes){0};
}

static inline VmqBytes
reader_take(Reader *in, uint64_t size)
{
	VmqBytes taken = {in->rest.data, (size_t) size};

	if (in->rest.size < size) {
		reader_refuse(in, "cut short");
		return (VmqBytes){0};
	}
	if (size == 0)
		return taken; /* the data may be NULL, which must not be added to */
	in->rest.data += size;
	in->rest.size -= (size_t) size;
	return taken;
}

/* A little-endian number of `size` bytes, 1 to 8. */
static inline uint64_t
reader_take_le(Reader *in, size_t size)
{
	VmqBytes bytes = reader_take(in, size);
	uint64_t value = 0;

	if (bytes.size > 0)
		memcpy(&value, bytes.data, size);
	return GUINT64_FROM_LE(value);
}

/* Returns `text` if it is valid UTF-8, and refuses it otherwise. U+0000 is allowed. */
VmqBytes reader_check_utf8(Reader *in, VmqBytes text);

/* SPDX-License-Identifier: Apache-2.0 */
/* reader.c - decodes bytes one after the other */
#include "gossip/reader.h"

#include <glib.h>
#include <string.h>

/* The highest bit of each of eight bytes, which no ASCII character has. */
#define HIGH_BITS UINT64_C(0x8080808080808080)

/* The last word overlaps the one before it. */
static bool
is_ascii(VmqBytes text)
{
	uint64_t all = 0, word;

	if (text.size >= 8)
		memcpy(&all, text.data + text.size - 8, 8);
	else
		for (size_t i = 0; i < text.size; i++)
			all |= text.data[i];
	for (size_t i = 0; i + 8 < text.size; i += 8) {
		memcpy(&word, text.data + i, 8);
		all |= word;
	}
	return (all & HIGH_BITS) == 0;
}

static G_GNUC_NO_INLINE VmqBytes
check_pieces(Reader *in, VmqBytes text)
{
	VmqBytes rest = text;

	/* GLib refuses NUL, so it is asked about the pieces in between. */
	while (rest.size > 0) {
		const uint8_t *nul = memchr(rest.data, 0, rest.size);
		size_t         size = nul != NULL ? (size_t) (nul - rest.data) : rest.size;

		if (!g_utf8_validate_len((const char *) rest.data, size, NULL)) {
			reader_refuse(in, "a string that is not UTF-8");
			return (VmqBytes){0};
		}
		size += nul != NULL;
		rest.data += size;
		rest.size -= size;
	}
	return text;
}

VmqBytes
reader_check_utf8(Reader *in, VmqBytes text)
{
	return is_ascii(text) ? text : check_pieces(in, text);
}

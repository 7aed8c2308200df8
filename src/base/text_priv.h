/* SPDX-License-Identifier: Apache-2.0 */
/* text_priv.h - the inside of a VmqText, for text.c, text_file.c and text_pem.c */
#pragma once

#include <vibemq/text.h>

/* Bytes with a NUL behind them. Unlike a GString, it leaves no copies in freed memory. */
typedef struct {
	uint8_t *data;
	size_t   size, room;
} TextBuffer;

struct VmqText {
	char        *name;
	VmqTextFlags flags;
	TextBuffer   raw;
	TextBuffer   clean; /* has no data if `raw` is clean already */
	TextBuffer   line;  /* what was returned last */
	size_t       at;    /* where the next line begins */
	unsigned     n_lines_read;
};

/* False: there is not enough memory. */
bool text_buffer_try_resize(TextBuffer *buffer, size_t room);
void text_buffer_add(TextBuffer *buffer, const void *data, size_t size);
void text_buffer_clear(TextBuffer *buffer);

/* Makes `clean` from `raw`, or refuses the bytes. */
bool text_decode(VmqText *text, GError **error);

/* The line without ASCII spaces around it. */
VmqBytes text_trim(VmqBytes line);

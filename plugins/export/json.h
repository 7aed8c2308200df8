/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json.h - checks payloads for JSON (RFC 8259), and finds values in them
 *
 * json-glib would allocate for each value, round numbers, and accept text that targets refuse. Here a
 * value is the bytes of its text. All functions that read one need a result of payload_as_json(), or a part
 * of it that they have returned. A value of size 0 is a missing one.
 */
#pragma once

#include "base/json.h"

/*
 * The value without spaces around it and a final NUL. Missing also if PostgreSQL could not store it: with
 * \u0000, half a surrogate pair, or a number that has over 1,000 characters or over three digits of exponent.
 */
VmqBytes payload_as_json(VmqBytes payload);

/*
 * Follows names of members and indexes of arrays, with dots between them; NULL is the value itself. Where
 * that leads nowhere, a dot is part of a name. Of equal names the last counts; null is missing.
 */
VmqBytes value_find(VmqBytes value, const char *path, GString *scratch);

/* The content of a string, perhaps in `scratch`; any other value as it is. */
VmqBytes value_get_text(VmqBytes value, GString *scratch);

/* Appends UTF-8 as a string of JSON. */
#define text_append_quoted(out, text) json_quote(out, text, 0)

static inline bool
value_has_children(VmqBytes value)
{
	return value.size > 0 && (value.data[0] == '{' || value.data[0] == '[');
}

/* UTF-8 without NUL. */
static inline bool
text_is_valid(VmqBytes text)
{
	return text.size == 0 || g_utf8_validate_len((const char *) text.data, text.size, NULL);
}

static inline bool
text_equals(VmqBytes text, const char *other)
{
	return text.size == strlen(other) &&
	       (text.size == 0 || memcmp(text.data, other, text.size) == 0);
}

static inline void
text_append(GString *out, VmqBytes text)
{
	g_string_append_len(out, (const char *) text.data, (gssize) text.size);
}

static inline VmqBytes
text_of(const GString *string)
{
	return (VmqBytes){(const uint8_t *) string->str, string->len};
}

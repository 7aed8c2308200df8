/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json.h - checks whether a payload is JSON (RFC 8259), and finds values in it
 *
 * json-glib is not used, because it allocates for each value, rounds numbers, and accepts text that
 * databases refuse. Here a *value* is a slice of the JSON text, and a slice of size 0 means that
 * the value is missing. The value_*() functions rely on valid JSON, so their input must come from
 * payload_as_json() or value_find().
 */
#pragma once

#include "base/json.h"

/*
 * Returns the payload without surrounding white space and a final NUL, or an empty slice if it is
 * not valid JSON. JSON that PostgreSQL cannot store also counts as invalid: \u0000, half a
 * surrogate pair, or a number with over 1,000 characters or over three digits in its exponent.
 */
VmqBytes payload_as_json(VmqBytes payload);

/*
 * Returns the value at `path`, which has member names and array indexes separated by dots, as in
 * "sensors.0.temp". A NULL path selects `value` itself. If nothing is found, a dot is also tried as
 * a part of a name. If an object has a name twice, the last one counts. A JSON null is returned as
 * a missing value.
 */
VmqBytes value_find(VmqBytes value, const char *path, GString *scratch);

/*
 * Returns the content of a JSON string without quotes and escapes, which may point into `scratch`.
 * Any other kind of value is returned unchanged.
 */
VmqBytes value_get_text(VmqBytes value, GString *scratch);

/*
 * Appends `json` in a form that all readers understand alike: member names lose needless escapes.
 * Returns NULL, or else what is wrong, such as "has an object with the same member twice". Without
 * this, a payload could keep its own value beside a member that a query sets.
 */
const char *json_disambiguate(GString *out, VmqBytes json);

static inline bool
value_has_children(VmqBytes value)
{
	return value.size > 0 && (value.data[0] == '{' || value.data[0] == '[');
}

/* Returns whether the text is valid UTF-8 and contains no NUL. */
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

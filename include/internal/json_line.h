/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_line.h - reads the members of a parsed line of an answer, or of another JSON object
 *
 * A missing member reads as "", 0 or false. The texts belong to the object.
 *
 * Threads: any.
 */
#pragma once

#include <json-glib/json-glib.h>
#include <stdbool.h>
#include <stdint.h>

/* Returns NULL if the member is missing. */
static inline const char *
line_optional(JsonObject *line, const char *key)
{
	return json_object_get_string_member_with_default(line, key, NULL);
}

static inline const char *
line_text(JsonObject *line, const char *key)
{
	const char *text = line_optional(line, key);

	return text != NULL ? text : "";
}

static inline int64_t
line_number(JsonObject *line, const char *key)
{
	return json_object_get_int_member_with_default(line, key, 0);
}

static inline bool
line_switch(JsonObject *line, const char *key)
{
	return json_object_get_boolean_member_with_default(line, key, FALSE);
}

/* Returns whether the member is this text. */
static inline bool
line_has(JsonObject *line, const char *key, const char *value)
{
	return g_str_equal(line_text(line, key), value);
}

static inline bool
line_is(JsonObject *line, const char *type)
{
	return line_has(line, "type", type);
}

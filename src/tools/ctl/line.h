/* SPDX-License-Identifier: Apache-2.0 */
/* line.h - reads the members of a line of an answer; missing ones are empty, 0 or false */
#pragma once

#include <json-glib/json-glib.h>
#include <stdbool.h>
#include <stdint.h>

static inline const char *
line_text(JsonObject *line, const char *key)
{
	return json_object_get_string_member_with_default(line, key, "");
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

static inline bool
line_is(JsonObject *line, const char *type)
{
	return g_str_equal(line_text(line, "type"), type);
}

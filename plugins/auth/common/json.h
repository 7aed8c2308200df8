/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json.h - reads JSON that a client has sent
 *
 * Issuers and services may write control characters in strings, and escapes and numbers as in C.
 */
#pragma once

#include <vibemq/types.h>

#include <json-glib/json-glib.h>

#define JSON_OBJECT_DEPTH 16u

/* NULL if the text is not an object, or is nested deeper than JSON_OBJECT_DEPTH. Free with json_object_unref(). */
JsonObject *json_read_object(VmqBytes text);

/* Why json_read_object() refuses a text, to be freed, and in which line. It quotes nothing of it. */
char *json_explain(const char *text, unsigned *line);

/* The string at a key; NULL: there is none, or it is something else. It lives as long as the object. */
const char *json_get_string(JsonObject *object, const char *key);

/* For a text that json_read_object() has accepted. Of two members with one name it keeps the last. */
bool json_repeats_a_name(const char *text);

/* A string as it is, and any other value as JSON has it. To be freed. */
char *json_spell(JsonNode *value);

/* Whether it is null, "", [] or {}. */
bool json_is_empty(JsonNode *value);

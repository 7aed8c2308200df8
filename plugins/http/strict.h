/* SPDX-License-Identifier: Apache-2.0 */
/*
 * strict.h - JSON as RFC 8259 has it, and nothing else
 *
 * The generator of json-glib is not used, because it writes U+001F without an escape.
 */
#pragma once

#include <internal/json_items.h>

/* NULL with *why, which is to be freed. It names line, column and member, and quotes no value. */
JsonNode *strict_parse(VmqBytes text, char **why);

/* The same, as items. After a mistake, their root is NULL. */
JsonItems strict_parse_items(VmqBytes text, char **why);

/* Appends `text` as a string of JSON. What is not UTF-8 is replaced. */
void strict_quote(GString *out, const char *text);

/* Appends "name":, after a comma unless an object has just begun. */
void strict_put_name(GString *out, const char *name);

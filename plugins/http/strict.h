/* SPDX-License-Identifier: Apache-2.0 */
/*
 * strict.h - JSON as RFC 8259 has it, and nothing else
 *
 * json-glib also takes comments, cuts strings at a NUL, keeps one of two members with the same name,
 * and writes U+001F without an escape. Jansson cannot share a process with it, as both define
 * json_object_iter_next().
 */
#pragma once

#include <json-glib/json-glib.h>

#include <vibemq/types.h>

#define STRICT_MAX_DEPTH   8
#define STRICT_MAX_MEMBERS 256 /* of one object, whose names may all have the same hash */
#define STRICT_MAX_VALUES  100000

/* NULL with *why, which is to be freed. It names line, column and member, and quotes no value. */
JsonNode *strict_parse(VmqBytes text, char **why);

/* Appends `text` as a string of JSON. What is not UTF-8 is replaced. */
void strict_quote(GString *out, const char *text);

/* Appends "name":, after a comma unless an object has just begun. */
void strict_put_name(GString *out, const char *name);

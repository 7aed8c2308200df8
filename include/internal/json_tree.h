/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_tree.h - the one reader that makes a tree of json-glib from a text (tests/rules/layers.sh)
 *
 * The parser of json-glib has no limit of depth, takes comments, drops one of two values, and cuts a
 * string at a NUL. Jansson cannot share a process with that library, as both define
 * json_object_iter_next().
 *
 * Threads: any.
 */
#pragma once

#include <json-glib/json-glib.h>
#include <vibemq/types.h>

typedef struct {
	unsigned max_depth;       /* 1 to 64 */
	unsigned max_members;     /* of one object; 0: only the size of the text limits them */
	unsigned max_values;      /* in the whole text; 0: likewise */
	bool     allows_controls; /* in strings, without an escape */
	bool     allows_c_syntax; /* escapes and numbers as in C, such as \', 010 and .5 */
	bool     allows_repeats;  /* of two members with one name, the last one counts */
} JsonRules;

typedef enum { MISTAKE_OTHER, MISTAKE_ENCODING, MISTAKE_REPEAT, MISTAKE_TRAILING } JsonMistakeKind;

/* Why a text is refused. Only `member` and `character` have anything of the text. */
typedef struct {
	JsonMistakeKind kind;
	char            cause[80];
	char     member[600]; /* the path to the place, as in "rules[0].topic"; it may be empty */
	unsigned line, column;
	VmqBytes character; /* at that place; empty at the end of the text */
} JsonMistake;

/* Reads one value, after a byte order mark if there is one. NULL sets `mistake`, which may be NULL. */
VMQ_EXPORT JsonNode *vmq_json_read(VmqBytes text, const JsonRules *rules, JsonMistake *mistake);

/* For what programs write. The generator of json-glib leaves U+001F without an escape. */
static inline JsonNode *
json_tree_read(VmqBytes text, JsonMistake *mistake)
{
	const JsonRules rules = {.max_depth = 64, .allows_controls = true, .allows_repeats = true};

	return vmq_json_read(text, &rules, mistake);
}

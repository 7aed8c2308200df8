/* SPDX-License-Identifier: Apache-2.0 */
/*
 * json_tree.h - the only way into the parser of json-glib (tests/rules/layers.sh)
 *
 * That parser calls itself for each level of the text, and so does freeing its tree. These functions
 * refuse a text that could exhaust the stack. Whoever needs strict JSON checks it first (base/json.h).
 *
 * Threads: any.
 */
#pragma once

#include <json-glib/json-glib.h>
#include <vibemq/types.h>

/* So many levels fit into a stack of 512 KiB (tests/cluster/small_stack.py). */
#define JSON_TREE_MAX_DEPTH 1000

/* The number in the escape \uXXXX at this place; -1: there is no such escape. */
static inline int
json_tree_code_unit(VmqBytes text, size_t at)
{
	int unit =
		at + 6 <= text.size && text.data[at] == '\\' && text.data[at + 1] == 'u' ? 0 : -1;

	for (size_t i = at + 2; i < at + 6 && unit >= 0; i++)
		unit = g_ascii_isxdigit(text.data[i])
		               ? unit << 4 | g_ascii_xdigit_value((char) text.data[i])
		               : -1;
	return unit;
}

/*
 * The bytes of the escape at this place. 0: it has too few digits, or is half of a surrogate pair.
 * The parser would then swallow what follows, even the end of the string. For two halves that do
 * not match, it leaks the string.
 */
static inline size_t
json_tree_escape_size(VmqBytes text, size_t at)
{
	if (at + 2 >= text.size || text.data[at + 1] != 'u' || !g_ascii_isxdigit(text.data[at + 2]))
		return 2;

	int unit = json_tree_code_unit(text, at);

	if (unit < 0xd800 || unit > 0xdfff)
		return unit < 0 ? 0 : 6;

	int next = json_tree_code_unit(text, at + 6);

	return unit < 0xdc00 && next >= 0xdc00 && next <= 0xdfff ? 12 : 0;
}

/* The parser also knows comments and single quotes. From the first of these, every bracket counts. */
static inline bool
json_tree_is_safe(VmqBytes text, unsigned max_depth)
{
	enum { BETWEEN_STRINGS, IN_STRING, UNKNOWN } place = BETWEEN_STRINGS;
	unsigned depth = 0;

	for (size_t at = 0, size; at < text.size; at += size) {
		uint8_t c = text.data[at];

		size = c == '\\' ? json_tree_escape_size(text, at) : 1;
		if (c == '"' && place != UNKNOWN)
			place = place == IN_STRING ? BETWEEN_STRINGS : IN_STRING;
		else if ((c == '[' || c == '{') && place != IN_STRING)
			depth++;
		else if ((c == ']' || c == '}') && place == BETWEEN_STRINGS && depth > 0)
			depth--;
		else if ((c == '\'' || c == '/' || c == '#') && place == BETWEEN_STRINGS)
			place = UNKNOWN;
		if (size == 0 || depth > max_depth)
			return false;
	}
	return true;
}

static inline bool
json_tree_load(JsonParser *parser, VmqBytes text, GError **error)
{
	if (json_tree_is_safe(text, JSON_TREE_MAX_DEPTH))
		return json_parser_load_from_data(parser,
		                                  text.size > 0 ? (const char *) text.data : "",
		                                  (gssize) text.size, error);
	g_set_error_literal(error, JSON_PARSER_ERROR, JSON_PARSER_ERROR_INVALID_DATA,
	                    "the JSON is nested too deeply, or has an incomplete escape");
	return false;
}

/* NULL: the text is refused, or has no value, which sets no error. */
static inline JsonNode *
json_tree_read(VmqBytes text, GError **error)
{
	g_autoptr(JsonParser) parser = json_parser_new();

	return json_tree_load(parser, text, error) ? json_parser_steal_root(parser) : NULL;
}

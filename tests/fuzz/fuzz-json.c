/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-json.c - reads any bytes as JSON, with each leniency
 *
 * json-glib must accept what passes without a leniency, and find the same content in each string.
 * vmq_json_read() must accept it, too, or place its mistake within the text.
 */
#include "base/json.h"

#include <internal/json_tree.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static JsonNode *
parse(VmqBytes text)
{
	g_autofree char *array = g_strdup_printf("[%.*s]", (int) text.size, text.data);
	g_autoptr(JsonNode) node = json_from_string(array, NULL);

	g_assert(node != NULL && json_array_get_length(json_node_get_array(node)) == 1);
	return json_array_dup_element(json_node_get_array(node), 0);
}

static void
compare(VmqBytes text)
{
	json_node_unref(parse(text));
	for (JsonCursor in = json_cursor(text, JSON_MAX_DEPTH, 0); json_cursor_next(&in);) {
		if (in.kind != JSON_NAME && in.kind != JSON_STRING)
			continue;

		g_autoptr(GString) ours = g_string_new(NULL);
		g_autoptr(JsonNode) theirs = parse(in.token);

		json_unquote(ours, in.token);
		g_assert(strlen(ours->str) == ours->len);
		g_assert(g_str_equal(ours->str, json_node_get_string(theirs)));
	}
}

static bool
is_valid(VmqBytes text, JsonLeniency leniency)
{
	JsonCursor in = json_cursor(text, JSON_MAX_DEPTH, leniency);

	while (json_cursor_next(&in))
		g_assert(in.token.size > 0 && in.depth <= JSON_MAX_DEPTH);
	g_assert(in.at <= in.end && json_fault_describe(in.fault) != NULL);
	return json_cursor_finish(&in);
}

static bool
is_read(VmqBytes text, JsonRules rules)
{
	JsonMistake mistake;
	g_autoptr(JsonNode) root = vmq_json_read(text, &rules, &mistake);

	if (root != NULL)
		return true;
	g_assert(*mistake.cause != '\0' && mistake.line > 0 && mistake.column > 0);
	g_assert(mistake.character.size == 0 ||
	         mistake.character.data + mistake.character.size <= text.data + text.size);
	return false;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	VmqBytes text = {data, size};
	bool     is_strict = is_valid(text, 0);

	for (unsigned leniency = 1; leniency < 2 * JSON_ALLOW_C_SYNTAX; leniency++)
		g_assert(is_valid(text, leniency) || !is_strict);
	if (is_strict && g_utf8_validate_len((const char *) data, size, NULL)) {
		compare(text);
		g_assert(is_read(text, (JsonRules){JSON_MAX_DEPTH, .allows_repeats = true}));
	}
	is_read(text, (JsonRules){.max_depth = 3, .max_members = 3, .max_values = 20});
	is_read(text, (JsonRules){JSON_MAX_DEPTH, .allows_controls = true, .allows_c_syntax = true,
	                          .allows_repeats = true});
	return 0;
}

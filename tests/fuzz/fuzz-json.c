/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-json.c - reads any bytes as JSON, with each leniency
 *
 * json-glib must accept what passes without a leniency, and find the same content in each string.
 * It must go no deeper than json_tree_is_safe() has promised.
 */
#include "base/json.h"

#include <internal/json_tree.h>

#define SHALLOW 3

/* NULL without a sanitizer. */
void __lsan_disable(void) __attribute__((weak)); /* NOLINT: the names are the sanitizer's */
void __lsan_enable(void) __attribute__((weak));  /* NOLINT */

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

static void
on_open(int *depth)
{
	g_assert(++*depth <= SHALLOW);
}

static void
on_close(int *depth)
{
	--*depth;
}

static void
watch_depth(VmqBytes text)
{
	g_autoptr(JsonParser) parser = json_parser_new();
	int depth = 0;

	g_signal_connect_swapped(parser, "array-start", G_CALLBACK(on_open), &depth);
	g_signal_connect_swapped(parser, "object-start", G_CALLBACK(on_open), &depth);
	g_signal_connect_swapped(parser, "array-end", G_CALLBACK(on_close), &depth);
	g_signal_connect_swapped(parser, "object-end", G_CALLBACK(on_close), &depth);

	/* json-glib 1.6 forgets to free a node for some malformed texts. */
	if (__lsan_disable != NULL)
		__lsan_disable();
	json_tree_load(parser, text, NULL);
	if (__lsan_enable != NULL)
		__lsan_enable();
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	VmqBytes text = {data, size};
	bool     is_strict = is_valid(text, 0);

	for (unsigned leniency = 1; leniency < 2 * JSON_ALLOW_NUMBERS; leniency++)
		g_assert(is_valid(text, leniency) || !is_strict);
	if (is_strict && g_utf8_validate_len((const char *) data, size, NULL))
		compare(text);
	if (json_tree_is_safe(text, SHALLOW))
		watch_depth(text);
	return 0;
}

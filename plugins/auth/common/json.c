/* SPDX-License-Identifier: Apache-2.0 */
#include "common/json.h"

#include "base/json.h"

#include <internal/json_tree.h>
#include <vibemq/text.h>

/* The place of a fault, or NULL. json-glib decides how numbers and strings may be spelled. */
static const char *
find_harm(const char *text)
{
	JsonCursor in = json_cursor(vmq_bytes(text), JSON_OBJECT_DEPTH,
	                            JSON_ALLOW_CONTROLS | JSON_ALLOW_ESCAPES | JSON_ALLOW_NUMBERS);

	return json_cursor_finish(&in) ? NULL : in.at;
}

static void
on_error(JsonParser *parser, G_GNUC_UNUSED void *error, void *line)
{
	*(unsigned *) line = json_parser_get_current_line(parser);
}

char *
json_explain(const char *text, unsigned *line)
{
	const char *bad;
	bool        is_utf8 = g_utf8_validate(text, -1, &bad);
	g_autoptr(JsonParser) parser = json_parser_new_immutable();

	*line = 1;
	if (is_utf8)
		bad = find_harm(text);
	if (bad == NULL) {
		g_signal_connect(parser, "error", G_CALLBACK(on_error), line);
		return g_strdup(json_tree_load(parser, vmq_bytes(text), NULL)
		                        ? "it is not an object of JSON"
		                        : "the JSON is not valid here");
	}
	for (const char *at = text; at < bad; at++)
		*line += *at == '\n';
	if (!is_utf8)
		return g_strdup("this line is not UTF-8");

	const char *name = vmq_text_find_invisible(
		(VmqBytes){(const uint8_t *) bad, *bad != '\0' ? (size_t) (g_utf8_next_char(bad) - bad) : 0});

	return name != NULL ? g_strconcat("there is ", name, NULL)
	                    : g_strdup("the JSON is not valid here, or goes on after its end");
}

JsonObject *
json_read_object(VmqBytes text)
{
	g_autofree char *copy = g_strndup((const char *) text.data, text.size);
	g_autoptr(JsonParser) parser = json_parser_new_immutable();

	if (text.size == 0 || !g_utf8_validate_len(copy, text.size, NULL) ||
	    find_harm(copy) != NULL || !json_tree_load(parser, text, NULL))
		return NULL;

	JsonNode *root = json_parser_get_root(parser);

	return root != NULL && JSON_NODE_HOLDS_OBJECT(root) ? json_node_dup_object(root) : NULL;
}

static void
on_member(G_GNUC_UNUSED JsonParser *parser, G_GNUC_UNUSED JsonObject *object,
          G_GNUC_UNUSED const char *name, void *n_lost)
{
	++*(long *) n_lost;
}

static void
on_object(G_GNUC_UNUSED JsonParser *parser, JsonObject *object, void *n_lost)
{
	*(long *) n_lost -= (long) json_object_get_size(object);
}

bool
json_repeats_a_name(const char *text)
{
	g_autoptr(JsonParser) parser = json_parser_new_immutable();
	long n_lost = 0;

	g_signal_connect(parser, "object-member", G_CALLBACK(on_member), &n_lost);
	g_signal_connect(parser, "object-end", G_CALLBACK(on_object), &n_lost);
	json_tree_load(parser, vmq_bytes(text), NULL);
	return n_lost != 0;
}

const char *
json_get_string(JsonObject *object, const char *key)
{
	JsonNode *node = json_object_get_member(object, key);

	return node != NULL && json_node_get_value_type(node) == G_TYPE_STRING
	               ? json_node_get_string(node)
	               : NULL;
}

char *
json_spell(JsonNode *value)
{
	return json_node_get_value_type(value) == G_TYPE_STRING ? json_node_dup_string(value)
	                                                        : json_to_string(value, FALSE);
}

bool
json_is_empty(JsonNode *value)
{
	if (JSON_NODE_HOLDS_ARRAY(value))
		return json_array_get_length(json_node_get_array(value)) == 0;
	if (JSON_NODE_HOLDS_OBJECT(value))
		return json_object_get_size(json_node_get_object(value)) == 0;
	if (json_node_get_value_type(value) == G_TYPE_STRING)
		return *json_node_get_string(value) == '\0';
	return JSON_NODE_HOLDS_NULL(value);
}

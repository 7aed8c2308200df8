/* SPDX-License-Identifier: Apache-2.0 */
#include "common/json.h"

#include <internal/json_tree.h>
#include <vibemq/text.h>

static JsonNode *
read_lax(VmqBytes text, bool allows_repeats, JsonMistake *mistake)
{
	const JsonRules rules = {.max_depth = JSON_OBJECT_DEPTH,
	                         .allows_controls = true,
	                         .allows_c_syntax = true,
	                         .allows_repeats = allows_repeats};

	return vmq_json_read(text, &rules, mistake);
}

JsonObject *
json_read_object(VmqBytes text)
{
	g_autoptr(JsonNode) root = read_lax(text, true, NULL);

	return root != NULL && JSON_NODE_HOLDS_OBJECT(root) ? json_node_dup_object(root) : NULL;
}

char *
json_explain(const char *text, unsigned *line)
{
	JsonMistake mistake = {.line = 1};
	g_autoptr(JsonNode) root = read_lax(vmq_bytes(text), true, &mistake);
	const char *name = vmq_text_find_invisible(mistake.character);

	*line = mistake.line;
	if (root != NULL)
		return g_strdup("it is not an object of JSON");
	return name != NULL ? g_strconcat("there is ", name, NULL)
	                    : g_strconcat("the JSON is not valid: ", mistake.cause, NULL);
}

bool
json_repeats_a_name(const char *text)
{
	g_autoptr(JsonNode) root = read_lax(vmq_bytes(text), false, NULL);

	return root == NULL;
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

/* SPDX-License-Identifier: Apache-2.0 */
/* similar.c - finds the member of a message that a query may have meant by one that is missing */
#include "similar.h"

#include "payload.h"

#include <internal/json_tree.h>
#include <internal/text.h>

/* The values of a payload are searched level by level, until so many were seen. */
#define MAX_VALUES 1000

/* The last name in a member: deg in data->'deg', in data->'$.a.deg' and in data->'$."deg"[0]'. */
#define LAST_NAME "([^'\".$\\[\\]]+)\"?(?:\\[[^\\]]*\\])*'(?:\\s*->>?\\s*\\d+)*$"

/* The arrays have an entry for each value. Array elements have the name "". */
typedef struct {
	GPtrArray  *nodes, *names, *paths;
	const char *parent; /* the path of the value whose children are being added */
} Values;

static void
add_value(Values *values, JsonNode *node, const char *name, char *path)
{
	g_ptr_array_add(values->nodes, node);
	g_ptr_array_add(values->names, (char *) name);
	g_ptr_array_add(values->paths, path);
}

static void
on_member(G_GNUC_UNUSED JsonObject *object, const char *name, JsonNode *node, void *data)
{
	Values     *values = data;
	const char *quote = strpbrk(name, ".[") != NULL ? "\"" : "";

	if (values->nodes->len < MAX_VALUES && strlen(name) <= UINT8_MAX)
		add_value(values, node, name,
		          g_strconcat(values->parent, ".", quote, name, quote, NULL));
}

static void
on_element(G_GNUC_UNUSED JsonArray *array, guint i, JsonNode *node, void *data)
{
	Values *values = data;

	if (values->nodes->len < MAX_VALUES && !JSON_NODE_HOLDS_VALUE(node))
		add_value(values, node, "", g_strdup_printf("%s[%u]", values->parent, i));
}

static JsonNode *
read_properties(const Item *item)
{
	g_autoptr(JsonObject) object = json_object_new();
	MqttProperty one;

	for (VmqBytes rest = item->properties; mqtt_property_next(&rest, &one);) {
		g_autofree char *name = g_strndup((const char *) one.name.data, one.name.size);

		if (one.id == MQTT_PROP_USER && name != NULL)
			json_object_set_null_member(object, name);
	}
	return json_node_init_object(json_node_alloc(), object);
}

char *
similar_find_member(const Item *item, const char *member)
{
	bool is_property = g_ascii_strncasecmp(member, "properties", strlen("properties")) == 0;
	g_auto(GStrv) parts = g_regex_split_simple(LAST_NAME, member, 0, 0);
	g_auto(Payload) payload = payload_read(item->payload);
	g_autoptr(JsonNode) root =
		is_property ? read_properties(item) : json_tree_read(payload.json, NULL);
	g_autoptr(GPtrArray) nodes = g_ptr_array_new();
	g_autoptr(GPtrArray) names = g_ptr_array_new();
	g_autoptr(GPtrArray) paths = g_ptr_array_new_with_free_func(g_free);
	Values values = {nodes, names, paths};
	guint  found;

	if (root == NULL || g_strv_length(parts) < 2)
		return NULL;
	add_value(&values, root, "", g_strdup("$"));
	for (guint i = 0; i < nodes->len; i++) {
		JsonNode *node = nodes->pdata[i];

		values.parent = paths->pdata[i];
		if (JSON_NODE_HOLDS_OBJECT(node))
			json_object_foreach_member(json_node_get_object(node), on_member, &values);
		else if (JSON_NODE_HOLDS_ARRAY(node))
			json_array_foreach_element(json_node_get_array(node), on_element, &values);
	}
	g_ptr_array_add(names, NULL);

	const char *nearest = text_find_nearest(parts[1], (const char *const *) names->pdata);

	/* A name of one letter is near to any other one, but not similar. */
	if (nearest == NULL || *nearest == '\0' ||
	    (strlen(parts[1]) == 1 && g_ascii_strcasecmp(nearest, parts[1]) != 0) ||
	    !g_ptr_array_find(names, nearest, &found))
		return NULL;
	return g_strdup_printf("%s->'%s'", is_property ? "properties" : "data",
	                       (char *) paths->pdata[found]);
}

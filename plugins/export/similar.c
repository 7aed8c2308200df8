/* SPDX-License-Identifier: Apache-2.0 */
/* similar.c - finds the member of a payload that a query may have meant by one that is missing */
#include "similar.h"

#include "common/payload.h"

#include <internal/json_tree.h>
#include <internal/text.h>

/* The search ends at this depth, and after so many members. */
#define MAX_DEPTH   8
#define MAX_MEMBERS 1000

/* The last name in a member: deg in data->'deg', in data->'$.a.deg' and in data->'$."deg"[0]'. */
#define LAST_NAME "([^'\".$\\[\\]]+)\"?(?:\\[[^\\]]*\\])*'(?:\\s*->>?\\s*\\d+)*$"

/* Adds the name and the path of each member below `node`. Of an array, only the first element counts. */
static void
list_members(JsonNode *node, const char *path, unsigned depth, GPtrArray *names, GPtrArray *paths)
{
	JsonObjectIter iter;
	const char    *name;

	if (depth == MAX_DEPTH)
		return;
	if (JSON_NODE_HOLDS_ARRAY(node) && json_array_get_length(json_node_get_array(node)) > 0) {
		g_autofree char *first = g_strconcat(path, "[0]", NULL);

		list_members(json_array_get_element(json_node_get_array(node), 0), first, depth + 1,
		             names, paths);
	}
	if (!JSON_NODE_HOLDS_OBJECT(node))
		return;
	json_object_iter_init_ordered(&iter, json_node_get_object(node));
	while (names->len < MAX_MEMBERS && json_object_iter_next_ordered(&iter, &name, &node)) {
		const char *quote = strpbrk(name, ".[") != NULL ? "\"" : "";

		if (*name == '\0' || strlen(name) > UINT8_MAX)
			continue;
		g_ptr_array_add(names, (char *) name);
		g_ptr_array_add(paths, g_strconcat(path, ".", quote, name, quote, NULL));
		list_members(node, paths->pdata[paths->len - 1], depth + 1, names, paths);
	}
}

char *
similar_find_member(const Item *item, const char *member)
{
	g_auto(GStrv) parts = g_regex_split_simple(LAST_NAME, member, 0, 0);
	g_auto(Payload) payload = payload_read(item->payload);
	g_autoptr(JsonNode) root = json_tree_read(payload.json, NULL);
	g_autoptr(GPtrArray) names = g_ptr_array_new();
	g_autoptr(GPtrArray) paths = g_ptr_array_new_with_free_func(g_free);
	guint found;

	if (root == NULL || g_strv_length(parts) < 2 ||
	    g_ascii_strncasecmp(member, "properties", strlen("properties")) == 0)
		return NULL;
	list_members(root, "$", 0, names, paths);
	g_ptr_array_add(names, NULL);

	const char *nearest = text_find_nearest(parts[1], (const char *const *) names->pdata);

	/* A name of one letter is near to any other one, but not similar. */
	if (nearest == NULL ||
	    (strlen(parts[1]) == 1 && g_ascii_strcasecmp(nearest, parts[1]) != 0) ||
	    !g_ptr_array_find(names, nearest, &found))
		return NULL;
	return g_strdup_printf("data->'%s'", (char *) paths->pdata[found]);
}

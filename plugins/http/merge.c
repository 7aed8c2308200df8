/* SPDX-License-Identifier: Apache-2.0 */
/* merge.c - makes one page of the sorted pages of all workers and nodes */
#include "merge.h"

#include "strict.h"

#include <internal/json_line.h>

struct Merge {
	GTree   *items; /* key -> its lines, with commas between them; at most `count` keys */
	unsigned count;
	bool     is_reversed, has_more;
	uint64_t total;
};

static int
compare_keys(const void *one, const void *other, void *data)
{
	const Merge *merge = data;

	return merge->is_reversed ? strcmp(other, one) : strcmp(one, other);
}

Merge *
merge_new(unsigned count, bool is_reversed)
{
	Merge *merge = g_new0(Merge, 1);

	merge->items = g_tree_new_full(compare_keys, merge, g_free, g_free);
	merge->count = count;
	merge->is_reversed = is_reversed;
	return merge;
}

void
merge_free(Merge *merge)
{
	if (merge != NULL)
		g_tree_unref(merge->items);
	g_free(merge);
}

static const char *
get_last_key(const Merge *merge)
{
	return g_tree_node_key(g_tree_node_last(merge->items));
}

static void
add_item(Merge *merge, const char *key, VmqBytes line)
{
	g_autofree char *text = g_strndup((const char *) line.data, line.size);

	g_tree_insert(merge->items, g_strdup(key),
	              g_strjoin(",", text, g_tree_lookup(merge->items, key), NULL));
	if ((unsigned) g_tree_nnodes(merge->items) <= merge->count)
		return;
	g_tree_remove(merge->items, get_last_key(merge));
	merge->has_more = true;
}

bool
merge_take(Merge *merge, VmqBytes line)
{
	g_autofree char *why = NULL;
	g_autoptr(JsonNode) node = strict_parse(line, &why);

	if (node == NULL || !JSON_NODE_HOLDS_OBJECT(node))
		return false;

	JsonObject *item = json_node_get_object(node);
	const char *key = line_optional(item, "key");

	if (key != NULL) {
		add_item(merge, key, line);
		return true;
	}
	if (!line_is(item, "page"))
		return false;
	merge->total += (uint64_t) line_number(item, "total");
	merge->has_more |= line_number(item, "more") > 0;
	return true;
}

void
merge_print(const Merge *merge, GString *out)
{
	for (GTreeNode *at = g_tree_node_first(merge->items); at != NULL;
	     at = g_tree_node_next(at)) {
		if (out->str[out->len - 1] != '[')
			g_string_append_c(out, ',');
		g_string_append(out, g_tree_node_value(at));
	}
	g_string_append_printf(out, "],\"total\":%" G_GUINT64_FORMAT, merge->total);
	if (merge->has_more && g_tree_nnodes(merge->items) > 0) {
		strict_put_name(out, "next");
		strict_quote(out, get_last_key(merge));
	}
}

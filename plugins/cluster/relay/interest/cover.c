/* SPDX-License-Identifier: Apache-2.0 */
/* cover.c - topic filters as the gossip value `subscriptions` */
#include "relay/interest/cover.h"

#include <internal/json_tree.h>
#include <string.h>

#include <vibemq/hash.h>

/* What a string takes in a JSON array beside its text, quotes and a comma, and what the array takes. */
#define JSON_STRING_BYTES 3
#define JSON_ARRAY_BYTES  1

/* The filters that one wider filter can replace. */
typedef struct {
	char  *wide;
	size_t bytes;       /* of all of them in JSON, */
	size_t least_bytes; /* and of `wide` if that is shorter */
	GList  link;        /* in Cover.special */
} Group;

struct Cover {
	GTree      *filters; /* borrowed */
	GHashTable *groups;  /* wide -> Group */
	GQueue special; /* the groups that "#" does not replace, in the order in which they came */
	size_t bytes, least_bytes; /* the sums of all groups */
};

/* ---- groups ---- */

/* Some characters may take less. */
static size_t
json_bytes(const char *filter)
{
	size_t bytes = JSON_STRING_BYTES;

	for (const char *at = filter; *at != '\0'; at++)
		bytes += *at == '"' || *at == '\\' ? 2 : g_ascii_iscntrl(*at) ? 6 : 1;
	return bytes;
}

/* "a/b/c" to "a/#", and a filter that begins with a wildcard to "#". */
static char *
widen(const char *filter)
{
	if (filter[0] == '+' || filter[0] == '#')
		return g_strdup("#");
	return g_strdup_printf("%.*s/#", (int) strcspn(filter, "/"), filter);
}

static Group *
find_group(Cover *cover, const char *filter)
{
	g_autofree char *wide = widen(filter);
	Group           *group = g_hash_table_lookup(cover->groups, wide);

	if (group != NULL)
		return group;
	group = g_new0(Group, 1);
	group->wide = g_steal_pointer(&wide);
	group->link.data = group;
	g_hash_table_insert(cover->groups, group->wide, group);
	/* "#" does not match topics that begin with $ [MQTT-4.7.2-1]. */
	if (filter[0] == '$')
		g_queue_push_tail_link(&cover->special, &group->link);
	return group;
}

static void
group_free(void *data)
{
	Group *group = data;

	g_free(group->wide);
	g_free(group);
}

static void
set_bytes(Cover *cover, Group *group, size_t bytes)
{
	size_t least = MIN(bytes, json_bytes(group->wide));

	cover->bytes += bytes - group->bytes;
	cover->least_bytes += least - group->least_bytes;
	group->bytes = bytes;
	group->least_bytes = least;
}

void
cover_add(Cover *cover, const char *filter)
{
	Group *group = find_group(cover, filter);

	set_bytes(cover, group, group->bytes + json_bytes(filter));
}

void
cover_remove(Cover *cover, const char *filter)
{
	Group *group = find_group(cover, filter);

	set_bytes(cover, group, group->bytes - json_bytes(filter));
	if (group->bytes > 0)
		return;
	if (filter[0] == '$')
		g_queue_unlink(&cover->special, &group->link);
	g_hash_table_remove(cover->groups, group->wide);
}

Cover *
cover_new(GTree *filters)
{
	Cover *cover = g_new0(Cover, 1);

	cover->filters = filters;
	cover->groups = g_hash_table_new_full(vmq_str_hash, g_str_equal, NULL, group_free);
	return cover;
}

void
cover_free(Cover *cover)
{
	g_hash_table_unref(cover->groups);
	g_free(cover);
}

/* ---- lists, of at most as many bytes as the value may have ---- */

static void
list_filters(const Cover *cover, const char *start, GPtrArray *list)
{
	GTreeNode *node = g_tree_lower_bound(cover->filters, start);

	for (; node != NULL && g_str_has_prefix(g_tree_node_key(node), start);
	     node = g_tree_node_next(node))
		g_ptr_array_add(list, g_tree_node_key(node));
}

static void
list_group(const Cover *cover, const Group *group, GPtrArray *list)
{
	g_autofree char *below = g_strndup(group->wide, strlen(group->wide) - 1);
	gpointer         filter;

	if (*below == '\0') {
		list_filters(cover, "#", list);
		list_filters(cover, "+", list);
		return;
	}
	list_filters(cover, below, list);
	below[strlen(below) - 1] = '\0'; /* "a/#" replaces "a", too [MQTT-4.7.1-2] */
	if (g_tree_lookup_extended(cover->filters, below, &filter, NULL))
		g_ptr_array_add(list, filter);
}

/* Descending; the rest makes the order the same in every process. */
static int
by_bytes(const void *a, const void *b)
{
	const Group *x = a, *y = b;

	if (x->bytes != y->bytes)
		return x->bytes < y->bytes ? 1 : -1;
	return strcmp(x->wide, y->wide);
}

/* Replaces only as many groups as necessary. */
static void
list_some_wide(const Cover *cover, size_t max_bytes, GPtrArray *list)
{
	g_autoptr(GList) groups = g_list_sort(g_hash_table_get_values(cover->groups), by_bytes);
	size_t bytes = cover->bytes;

	for (const GList *link = groups; link != NULL; link = link->next) {
		const Group *group = link->data;

		if (bytes > max_bytes && group->least_bytes < group->bytes) {
			bytes -= group->bytes - group->least_bytes;
			g_ptr_array_add(list, group->wide);
		} else {
			list_group(cover, group, list);
		}
	}
}

static void
list_widest(const Cover *cover, size_t max_bytes, GPtrArray *list)
{
	size_t bytes = json_bytes("#");

	g_ptr_array_add(list, (char *) "#");
	for (const GList *link = cover->special.head; link != NULL; link = link->next) {
		const Group *group = link->data;

		if (bytes + json_bytes(group->wide) > max_bytes)
			continue;
		bytes += json_bytes(group->wide);
		g_ptr_array_add(list, group->wide);
	}
}

/* ---- JSON ---- */

static int
by_text(const void *a, const void *b)
{
	return strcmp(*(char *const *) a, *(char *const *) b);
}

static char *
to_json(GPtrArray *filters)
{
	g_autoptr(JsonBuilder) builder = json_builder_new();
	g_autoptr(JsonGenerator) generator = json_generator_new();

	g_ptr_array_sort(filters, by_text);
	json_builder_begin_array(builder);
	for (guint i = 0; i < filters->len; i++)
		json_builder_add_string_value(builder, filters->pdata[i]);
	json_builder_end_array(builder);

	g_autoptr(JsonNode) root = json_builder_get_root(builder);

	json_generator_set_root(generator, root);

	g_autofree char *json = json_generator_to_data(generator, NULL);
	GString         *escaped = g_string_new(json);

	/* json-glib escapes all other control characters. */
	g_string_replace(escaped, "\x1f", "\\u001f", 0);
	return g_string_free(escaped, FALSE);
}

char *
cover_to_json(const Cover *cover, size_t max_bytes)
{
	g_autoptr(GPtrArray) list = g_ptr_array_new();

	max_bytes -= JSON_ARRAY_BYTES;
	if (cover->bytes <= max_bytes)
		list_filters(cover, "", list);
	else if (cover->least_bytes <= max_bytes)
		list_some_wide(cover, max_bytes, list);
	else
		list_widest(cover, max_bytes, list);
	return to_json(list);
}

GPtrArray *
cover_from_json(VmqBytes json)
{
	g_autoptr(JsonNode) root = json_tree_read(json, NULL);
	g_autoptr(GPtrArray) filters = g_ptr_array_new_with_free_func(g_free);

	if (root == NULL || !JSON_NODE_HOLDS_ARRAY(root))
		return NULL;

	JsonArray *array = json_node_get_array(root);

	for (guint i = 0; i < json_array_get_length(array); i++) {
		JsonNode *item = json_array_get_element(array, i);

		if (json_node_get_value_type(item) != G_TYPE_STRING)
			return NULL;
		g_ptr_array_add(filters, g_strdup(json_node_get_string(item)));
	}
	return g_steal_pointer(&filters);
}

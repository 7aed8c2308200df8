/* SPDX-License-Identifier: Apache-2.0 */
/*
 * census.c - warns of nodes that lack an export of this one
 *
 * A node without exports may answer "exports" with no line at all, so "status" tells which nodes are ready.
 */
#include "census.h"

#include "engine.h"

#include <internal/json_tree.h>
#include <vibemq/log.h>

struct Census {
	VmqHost         *host;
	const GPtrArray *engines;
	VmqAsk          *ask;
	GHashTable      *nodes; /* the name of a ready one -> the set of its exports */
};

static const char *
get_text(JsonObject *line, const char *key)
{
	const char *text = json_object_get_string_member_with_default(line, key, NULL);

	return text != NULL ? text : "";
}

/* Nodes up to 0.2.0 send no code, only a text at `key` that begins with `released`. */
static bool
has_code(JsonObject *line, const char *code, const char *key, const char *released)
{
	return json_object_has_member(line, "code") ? g_str_equal(get_text(line, "code"), code)
	                                            : g_str_has_prefix(get_text(line, key), released);
}

static void
read_line(Census *census, JsonObject *line)
{
	const char *node = get_text(line, "node"), *type = get_text(line, "type");
	GHashTable *exports = g_hash_table_lookup(census->nodes, node);

	if (g_str_equal(type, "status") && has_code(line, "ready", "state", "ready"))
		g_hash_table_insert(census->nodes, g_strdup(node),
		                    g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL));
	else if (g_str_equal(type, "error") &&
	         !has_code(line, "unknown_command", "error", "there is no command"))
		g_hash_table_remove(census->nodes, node);
	else if (exports != NULL && json_object_has_member(line, "kind"))
		g_hash_table_add(exports, g_strdup(get_text(line, "export")));
}

static void
read_part(Census *census, VmqBytes bytes, bool is_last)
{
	g_autofree char *text =
		g_strndup(bytes.size > 0 ? (const char *) bytes.data : "", bytes.size);
	g_auto(GStrv) lines = g_strsplit(text, "\n", -1);

	for (char **line = lines; *line != NULL; line++) {
		g_autoptr(JsonNode) node = json_tree_read(vmq_bytes(*line), NULL);

		if (node != NULL && JSON_NODE_HOLDS_OBJECT(node))
			read_line(census, json_node_get_object(node));
	}
	if (is_last)
		g_clear_pointer(&census->ask, vmq_ask_free);
	else
		vmq_ask_next(census->ask);
}

static void
check_node(void *node, void *exports, void *data)
{
	const GPtrArray *engines = ((const Census *) data)->engines;

	for (guint i = 0; i < engines->len; i++)
		if (!g_hash_table_contains(exports, engine_get_name(engines->pdata[i])))
			vmq_warn("export",
			         "%s: the node %s lacks this export, so what is published there is "
			         "not exported; give all nodes the same exports",
			         engine_get_name(engines->pdata[i]), (const char *) node);
}

static void
on_exports(VmqAsk *ask, VmqBytes bytes, bool is_last, void *data)
{
	Census *census = data;

	(void) ask;
	read_part(census, bytes, is_last);
	if (is_last)
		g_hash_table_foreach(census->nodes, check_node, census);
}

static void
on_status(VmqAsk *ask, VmqBytes bytes, bool is_last, void *data)
{
	Census *census = data;

	(void) ask;
	read_part(census, bytes, is_last);
	if (is_last && g_hash_table_size(census->nodes) > 1)
		census->ask = vmq_ask_new(census->host, vmq_bytes("{\"command\":\"exports\"}"), 0,
		                          on_exports, census);
}

static void
free_set(void *set)
{
	g_hash_table_unref(set);
}

Census *
census_new(VmqHost *host, const GPtrArray *engines)
{
	Census *census = g_new(Census, 1);

	*census = (Census){.host = host, .engines = engines};
	census->nodes = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, free_set);
	census->ask =
		vmq_ask_new(host, vmq_bytes("{\"command\":\"status\"}"), 0, on_status, census);
	return census;
}

void
census_free(Census *census)
{
	vmq_ask_free(census->ask);
	g_hash_table_unref(census->nodes);
	g_free(census);
}

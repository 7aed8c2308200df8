/* SPDX-License-Identifier: Apache-2.0 */
/* reload.c - "reload --all": reloads the nodes one after the other, and stops at the first failure */
#include "tools/ctl/reload.h"

#include "tools/ctl/nodes.h"
#include "tools/ctl/table.h"
#include "tools/ctl/warnings.h"

#include <poll.h>
#include <stdio.h>
#include <vibemq/control.h>

/* A node that reloads a new secret renews its links. A command that this cuts off is repeated for so long. */
#define RELINK_S 10
#define PAUSE_MS 100

typedef struct {
	Connection *connection;
	Table      *table; /* NULL: the output is JSON */
	Warnings   *warnings;
	GHashTable *unheard; /* the names of members that were not in the first status */
} Run;

static void
put_line(const Run *run, JsonObject *line)
{
	g_autoptr(JsonNode) root = json_node_init_object(json_node_alloc(), line);
	g_autofree char *json = json_to_string(root, FALSE);
	const char      *node = line_text(line, "node");

	if (run->table == NULL)
		puts(json);
	if (line_is(line, "warning") || line_is(line, "skipped"))
		warnings_add(run->warnings, "%s%s%s", node, *node != '\0' ? ": " : "",
		             line_text(line, "warning"));
	else if (line_is(line, "reloaded") && run->table != NULL)
		table_add(run->table, line, false);
}

static void
skip(const Run *run, const char *node, const char *code, const char *warning)
{
	g_autoptr(JsonObject) line = json_object_new();

	json_object_set_string_member(line, "type", "skipped");
	if (*node != '\0')
		json_object_set_string_member(line, "node", node);
	json_object_set_string_member(line, "code", code);
	json_object_set_string_member(line, "warning", warning);
	put_line(run, line);
}

/* The node was listed a moment ago, so "not found" means that the asked node has no link to it. */
static bool
is_link_lost(const GPtrArray *lines)
{
	return lines->len > 0 && line_is(lines->pdata[0], "error") &&
	       (line_has_code(lines->pdata[0], VMQ_ERROR_UNAVAILABLE) ||
	        line_has_code(lines->pdata[0], VMQ_ERROR_NOT_FOUND) ||
	        json_object_has_member(lines->pdata[0], "outcome"));
}

/*
 * Returns the answer to "reload", or no lines if the node is skipped. The state is asked for again,
 * because a drain may have begun while other nodes were reloaded.
 */
static GPtrArray *
try_node(const Run *run, const char *node, GError **error)
{
	g_autoptr(GPtrArray) status = nodes_collect(run->connection, "status", node, error);

	if (status == NULL || status->len == 0 || !line_is(status->pdata[0], "status"))
		return g_steal_pointer(&status);
	if (line_has_code(status->pdata[0], "draining"))
		skip(run, node, "draining", "skipped, because a reload would end its drain");
	else if (line_has_code(status->pdata[0], "stopping"))
		skip(run, node, "stopping", "skipped, because it is stopping");
	else
		return nodes_collect(run->connection, "reload", node, error);
	return g_ptr_array_new();
}

static bool
reload_node(const Run *run, const char *node, GError **error)
{
	g_autoptr(GPtrArray) lines = try_node(run, node, error);
	int64_t deadline_us = g_get_monotonic_time() + (int64_t) RELINK_S * G_USEC_PER_SEC;

	while (lines != NULL && is_link_lost(lines) && g_get_monotonic_time() < deadline_us) {
		g_ptr_array_unref(lines);
		poll(NULL, 0, PAUSE_MS);
		lines = try_node(run, node, error);
	}
	if (lines != NULL && is_link_lost(lines) && g_hash_table_contains(run->unheard, node) &&
	    !json_object_has_member(lines->pdata[0], "outcome")) {
		skip(run, node, "down", "skipped, because it is down");
		return true;
	}
	for (unsigned i = 0; lines != NULL && i < lines->len; i++) {
		put_line(run, lines->pdata[i]);
		if (line_is(lines->pdata[i], "error"))
			return nodes_fail(error, "%s%s%s", node, *node != '\0' ? ": " : "",
			                  line_text(lines->pdata[i], "error"));
	}
	return lines != NULL;
}

/*
 * Returns the sorted names, which belong to the lines. A stand-in is reloaded by its node. A member
 * whose link is just being renewed is missing from `status`, so all are tried that `map` does not call dead.
 */
static GPtrArray *
list_nodes(const Run *run, const GPtrArray *status, const GPtrArray *map)
{
	GPtrArray *names = g_ptr_array_new();
	g_autoptr(GHashTable) known = g_hash_table_new(g_str_hash, g_str_equal);

	for (unsigned i = 0; i < status->len; i++) {
		JsonObject *line = status->pdata[i];
		char       *node = (char *) line_text(line, "node");

		if (strchr(node, '~') == NULL && !line_has_code(line, "stand_in") &&
		    g_hash_table_add(known, node))
			g_ptr_array_add(names, node);
	}
	for (unsigned i = 0; i < map->len; i++) {
		char *member = (char *) line_text(map->pdata[i], "member");

		if (line_is(map->pdata[i], "member") &&
		    !g_str_equal(line_text(map->pdata[i], "state"), "dead") &&
		    g_hash_table_add(known, member)) {
			g_hash_table_add(run->unheard, member);
			g_ptr_array_add(names, member);
		}
	}
	for (unsigned i = 0; i < status->len; i++) {
		char *peer = (char *) line_text(status->pdata[i], "peer");

		if (line_is(status->pdata[i], "down") && g_hash_table_add(known, peer))
			skip(run, peer, "down", "skipped, because it is down");
	}
	g_ptr_array_sort(names, nodes_compare_names);
	return names;
}

bool
reload_all(Connection *connection, bool is_json, GError **error)
{
	g_autoptr(GPtrArray) status = nodes_collect(connection, "status", NULL, error);
	g_autoptr(GPtrArray) map = /* without a cluster map, it has only an error line */
		status != NULL ? nodes_collect(connection, "cluster", NULL, error) : NULL;

	if (map == NULL)
		return false;

	g_autoptr(Warnings) warnings = warnings_new();
	g_autoptr(GHashTable) unheard = g_hash_table_new(g_str_hash, g_str_equal);
	Run run = {connection, is_json ? NULL : table_new(NULL, G_MAXUINT), warnings, unheard};
	g_autoptr(GPtrArray) names = list_nodes(&run, status, map);
	bool is_good = true;

	for (unsigned i = 0; i < names->len; i++)
		if (is_good)
			is_good = reload_node(&run, names->pdata[i], error);
		else
			skip(&run, names->pdata[i], "not_tried",
			     "skipped, because another node has failed");
	if (run.table != NULL)
		table_end(run.table, NULL);
	warnings_print(warnings);
	return is_good;
}

void
reload_warn_of_others(JsonObject *reloaded, Warnings *warnings)
{
	if (json_object_has_member(reloaded, "node"))
		warnings_add(warnings,
		             "only one node, %s, was reloaded: \"vibemqctl reload --all\" reloads "
		             "every node of a cluster that has a secret_file; without one, reload "
		             "on each node",
		             line_text(reloaded, "node"));
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_check.c - warns of nodes that lack an export of this one
 *
 * A node without exports may answer "exports" with no line at all, so "status" tells which nodes are ready.
 */
#include "peer_check.h"

#include "engine.h"

#include <internal/survey.h>
#include <vibemq/log.h>

struct PeerCheck {
	const GPtrArray *engines;
	Survey          *survey;
	GHashTable      *nodes; /* the name of a ready one -> the set of its exports */
};

static void
on_line(JsonObject *line, void *data)
{
	PeerCheck  *check = data;
	const char *node = line_text(line, "node"), *type = line_text(line, "type");
	GHashTable *exports = g_hash_table_lookup(check->nodes, node);

	if (g_str_equal(type, "status") && line_has(line, "code", "ready"))
		g_hash_table_insert(check->nodes, g_strdup(node),
		                    g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL));
	else if (g_str_equal(type, "error") && !line_has(line, "code", "unknown_command"))
		g_hash_table_remove(check->nodes, node);
	else if (exports != NULL && json_object_has_member(line, "kind"))
		g_hash_table_add(exports, g_strdup(line_text(line, "export")));
}

static void
check_node(void *node, void *exports, void *data)
{
	const GPtrArray *engines = ((const PeerCheck *) data)->engines;

	for (guint i = 0; i < engines->len; i++)
		if (!g_hash_table_contains(exports, engine_get_name(engines->pdata[i])))
			vmq_warn("export",
			         "%s: the node %s lacks this export, so what is published there is "
			         "not exported; give all nodes the same exports",
			         engine_get_name(engines->pdata[i]), (const char *) node);
}

static void
on_exports(void *data)
{
	PeerCheck *check = data;

	g_hash_table_foreach(check->nodes, check_node, check);
}

static void
on_status(void *data)
{
	PeerCheck *check = data;

	if (g_hash_table_size(check->nodes) <= 1)
		return;
	survey_free(check->survey);
	check->survey = survey_new(0, "exports", NULL);
	survey_set_callbacks(check->survey, on_line, on_exports, check);
}

static void
free_set(void *set)
{
	g_hash_table_unref(set);
}

PeerCheck *
peer_check_new(const GPtrArray *engines)
{
	PeerCheck *check = g_new(PeerCheck, 1);

	*check = (PeerCheck){.engines = engines, .survey = survey_new(0, "status", NULL)};
	check->nodes = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, free_set);
	survey_set_callbacks(check->survey, on_line, on_status, check);
	return check;
}

void
peer_check_free(PeerCheck *check)
{
	survey_free(check->survey);
	g_hash_table_unref(check->nodes);
	g_free(check);
}

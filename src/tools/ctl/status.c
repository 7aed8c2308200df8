/* SPDX-License-Identifier: Apache-2.0 */
/* status.c - shows the verdicts of "status" and "health" */
#include "tools/ctl/status.h"

#include "tools/ctl/nodes.h"

#include <internal/release.h>

#include <string.h>

#define EXIT_DEGRADED    3
#define EXIT_NOT_SERVING 4

static JsonObject *
make_line(const char *type, const char *node)
{
	JsonObject *line = json_object_new();

	json_object_set_string_member(line, "type", type);
	if (*node != '\0')
		json_object_set_string_member(line, "node", node);
	return line;
}

/* Nodes with the same reason share a record. */
static void
note_reason(GTree *reasons, JsonObject *status)
{
	const char *reason = line_text(status, "reason"), *node = line_text(status, "node");
	JsonObject *record = g_tree_lookup(reasons, reason);

	if (record != NULL) {
		g_autofree char *nodes = g_strjoin(", ", line_text(record, "node"), node, NULL);

		json_object_set_string_member(record, "node", nodes);
		return;
	}
	record = make_line("problem", node);
	json_object_set_string_member(record, "reason", reason);
	json_object_set_string_member(record, "remedy", line_text(status, "remedy"));
	g_tree_insert(reasons, (char *) line_text(record, "reason"), record);
}

static gboolean
add_record(G_GNUC_UNUSED gpointer reason, gpointer record, gpointer table)
{
	table_add(table, record, true);
	return FALSE;
}

static int
compare_texts(gconstpointer a, gconstpointer b, G_GNUC_UNUSED gpointer unused)
{
	return g_strcmp0(a, b);
}

void
status_add_tables(Table *table, const GPtrArray *lines)
{
	static const char *const told_below[] = {"cause", "reason", "remedy", "hold_text"};
	g_autoptr(GHashTable) listed = g_hash_table_new(g_str_hash, g_str_equal);
	g_autoptr(GTree) reasons =
		g_tree_new_full(compare_texts, NULL, NULL, (GDestroyNotify) json_object_unref);

	for (unsigned i = 0; i < lines->len; i++) {
		JsonObject *line = lines->pdata[i];

		if (!line_is(line, "status"))
			continue;
		if (json_object_has_member(line, "reason")) {
			note_reason(reasons, line);
			for (size_t k = 0; k < G_N_ELEMENTS(told_below); k++)
				json_object_remove_member(line, told_below[k]);
		}
		g_hash_table_add(listed, (char *) line_text(line, "node"));
		table_add(table, line, false);
	}
	for (unsigned i = 0; i < lines->len; i++) {
		const char *peer = line_text(lines->pdata[i], "peer");

		if (!line_is(lines->pdata[i], "down") || !g_hash_table_add(listed, (char *) peer))
			continue;

		g_autoptr(JsonObject) row = make_line("status", peer);

		json_object_set_string_member(row, "state", "down");
		table_add(table, row, false);
	}
	g_tree_foreach(reasons, add_record, table);
}

/* `limits` maps the name of a limit to a tree of its values, and that to the names of the nodes. */
static void
note_limit(GTree *limits, JsonObject *line)
{
	const char *limit = line_text(line, "limit"), *value = line_text(line, "value");
	GTree      *values = g_tree_lookup(limits, limit);

	if (values == NULL) {
		values = g_tree_new_full(compare_texts, NULL, g_free, g_free);
		g_tree_insert(limits, g_strdup(limit), values);
	}

	const char *others = g_tree_lookup(values, value), *node = line_text(line, "node");

	g_tree_insert(values, g_strdup(value),
	              others != NULL ? g_strjoin(", ", others, node, NULL) : g_strdup(node));
}

static gboolean
append_value(gpointer value, gpointer nodes, gpointer data)
{
	GString *text = data;

	g_string_append_printf(text, "%s%s on %s", text->len > 0 ? "; " : "", (char *) value,
	                       (char *) nodes);
	return FALSE;
}

static gboolean
warn_if_different(gpointer limit, gpointer values, gpointer warnings)
{
	g_autoptr(GString) text = g_string_new(NULL);

	g_tree_foreach(values, append_value, text);
	if (g_tree_nnodes(values) > 1)
		warnings_add(warnings, "the nodes differ in limits.%s: %s", (char *) limit,
		             text->str);
	return FALSE;
}

static void
compare_limits(Connection *connection, GPtrArray *nodes, Warnings *warnings)
{
	g_autoptr(GTree) limits =
		g_tree_new_full(compare_texts, NULL, g_free, (GDestroyNotify) g_tree_unref);

	g_ptr_array_sort(nodes, nodes_compare_names);
	for (unsigned i = 0; nodes->len > 1 && i < nodes->len; i++) {
		g_autoptr(GPtrArray) lines =
			nodes_collect(connection, "limits", nodes->pdata[i], NULL);

		if (lines == NULL)
			break;
		for (unsigned k = 0; k < lines->len; k++)
			if (line_is(lines->pdata[k], "limit"))
				note_limit(limits, lines->pdata[k]);
	}
	g_tree_foreach(limits, warn_if_different, warnings);
}

/*
 * Earlier releases tell only digests of the lines of password and ACL files, in which comments and
 * order count. If every node has a digest of the meaning, and these are equal, nothing differs.
 */
static void
compare_meanings(Connection *connection, const GPtrArray *nodes, const char *setting,
                 Warnings *warnings)
{
	g_autoptr(GHashTable) values = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);

	if (!warnings_has_files(warnings, setting))
		return;
	for (unsigned i = 0; i < nodes->len; i++) {
		if (strchr(nodes->pdata[i], '~') != NULL) /* a stand-in */
			continue;

		g_autoptr(GPtrArray) lines =
			nodes_collect(connection, "digests-here", nodes->pdata[i], NULL);

		if (lines == NULL || lines->len == 0 || line_is(lines->pdata[0], "error"))
			return;
		for (unsigned k = 0; k < lines->len; k++)
			if (g_str_equal(line_text(lines->pdata[k], "setting"), setting))
				g_hash_table_add(values,
				                 g_strdup(line_text(lines->pdata[k], "value")));
	}
	if (g_hash_table_size(values) == 1)
		warnings_drop_files(warnings, setting);
}

/*
 * Asks for the warnings of "health". They are not in the answer of "status", which programs read.
 * Limits and files are left out if this program has just compared those of several nodes itself.
 */
static void
add_health_warnings(Connection *connection, const GPtrArray *nodes, Warnings *warnings)
{
	g_autoptr(GHashTable) seen = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);

	for (unsigned i = 0; i < nodes->len; i++) {
		g_autoptr(GPtrArray) lines =
			nodes_collect(connection, "health-here", nodes->pdata[i], NULL);

		if (lines == NULL)
			break;
		for (unsigned k = 0; k < lines->len; k++) {
			const char *text = line_text(lines->pdata[k], "warning");
			const char *setting = line_text(lines->pdata[k], "setting");

			if ((nodes->len > 1 && g_str_has_prefix(setting, "limits.")) ||
			    warnings_has_files(warnings, setting))
				continue;
			/* Each node words a difference as it has last seen it, so one is enough. */
			if (*text != '\0' &&
			    g_hash_table_add(seen, g_strdup(*setting != '\0' ? setting : text)))
				warnings_add(warnings, "%s", text);
		}
	}
	/* The nodes need some seconds to report it, but an open node must show in the first check. */
	if (!g_hash_table_contains(seen, "auth"))
		warnings_add_missing_auth(warnings);
}

static const char *
get_version(JsonObject *status)
{
	return line_text(status, "version");
}

void
status_compare_nodes(Connection *connection, const GPtrArray *lines, Warnings *warnings)
{
	g_autoptr(GPtrArray) nodes = g_ptr_array_new();
	JsonObject *oldest = NULL, *newest = NULL;

	for (unsigned i = 0; i < lines->len; i++) {
		JsonObject *line = lines->pdata[i];

		g_ptr_array_add(nodes, (char *) line_text(line, "node"));
		if (i == 0 || strverscmp(get_version(line), get_version(oldest)) < 0)
			oldest = line;
		if (i == 0 || strverscmp(get_version(line), get_version(newest)) > 0)
			newest = line;
	}
	if (oldest != NULL && release_is_skipped(get_version(oldest), get_version(newest)))
		warnings_add(warnings, "%s has version %s, and %s has %s: " RELEASE_GAP_ADVICE,
		             line_text(oldest, "node"), get_version(oldest),
		             line_text(newest, "node"), get_version(newest));
	compare_limits(connection, nodes, warnings);
	compare_meanings(connection, nodes, "password_files", warnings);
	compare_meanings(connection, nodes, "acl_files", warnings);
	add_health_warnings(connection, nodes, warnings);
}

int
status_of_health(JsonObject *line)
{
	const char *health = line_text(line, "health");

	return g_str_equal(health, "healthy")    ? EXIT_SUCCESS
	       : g_str_equal(health, "degraded") ? EXIT_DEGRADED
	                                         : EXIT_NOT_SERVING;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* exports.c - shows the answers of "exports" and "export try" */
#include "tools/ctl/exports.h"

#include "tools/ctl/nodes.h"

#include <internal/json_line.h>

/* Of the lines of one export, that with the lowest rank supplies the node, state and errors. */
static int
rank(JsonObject *line)
{
	static const char *const states[] = {"retrying", "running", "starting", "removed", NULL};
	int                      i = 0;

	while (states[i] != NULL && !g_str_equal(line_text(line, "state"), states[i]))
		i++;
	return i;
}

static int
compare_lines(gconstpointer a, gconstpointer b)
{
	JsonObject *one = *(JsonObject *const *) a, *other = *(JsonObject *const *) b;
	int         order = g_strcmp0(line_text(one, "export"), line_text(other, "export"));

	return order != 0 ? order : rank(one) - rank(other);
}

static void
add_part(JsonObject *sum, JsonObject *part)
{
	static const char *const keys[] = {
		"backlog",   "dropped", "exported", "dead_letters",   "dead_letters_waiting",
		"failures",  "skipped", "expired",  "query_failures", "query_ms",
		"suspicious"};

	for (unsigned i = 0; i < G_N_ELEMENTS(keys); i++)
		if (json_object_has_member(part, keys[i]))
			json_object_set_int_member(sum, keys[i],
			                           line_number(sum, keys[i]) +
			                                   line_number(part, keys[i]));
}

void
exports_add_tables(Table *table, GPtrArray *lines, bool is_record, GString *notes)
{
	g_ptr_array_sort(lines, compare_lines);
	for (guint i = 0; i < lines->len;) {
		JsonObject *row = lines->pdata[i];
		const char *name = line_text(row, "export");

		while (++i < lines->len && g_str_equal(line_text(lines->pdata[i], "export"), name))
			add_part(row, lines->pdata[i]);
		if (line_switch(row, "skips_all") &&
		    g_str_equal(line_text(row, "state"), "running"))
			json_object_set_string_member(row, "state", "skips all");
		if (!is_record && json_object_has_member(row, "suspicious_cause"))
			g_string_append_printf(
				notes, "To see the last suspicious message: vibemqctl exports %s\n",
				name);
		json_object_set_int_member(row, "skipped", line_number(row, "skipped"));
		json_object_set_string_member(row, "type", TABLE_SORTED);
		table_add(table, row, is_record);
	}
}

static bool
is_failing(Connection *connection, const char *name)
{
	g_autoptr(GPtrArray) lines = nodes_collect(connection, "exports", NULL, NULL);

	for (guint i = 0; lines != NULL && i < lines->len; i++)
		if (g_str_equal(line_text(lines->pdata[i], "export"), name) &&
		    g_str_equal(line_text(lines->pdata[i], "state"), "retrying"))
			return true;
	return false;
}

static const char *
name_outcome(Connection *connection, JsonObject *request, JsonObject *result)
{
	if (json_object_has_member(result, "obstacle"))
		return line_text(result, "obstacle");
	if (!g_str_equal(line_text(result, "result"), "sent"))
		return line_text(result, "result");
	if (is_failing(connection, line_text(result, "export")))
		return "waits, because the target fails; \"vibemqctl exports\" shows the error";
	if (json_object_has_member(request, "client") || json_object_has_member(request, "user"))
		return "would be sent if the publisher may publish it, which was not checked";
	return "would be sent";
}

void
exports_add_trial(Table *table, Connection *connection, JsonObject *request, GPtrArray *lines)
{
	for (guint i = 0; i < lines->len; i++) {
		JsonObject *line = lines->pdata[i];

		if (line_is(line, "result")) {
			g_autofree char *outcome =
				g_strdup(name_outcome(connection, request, line));

			json_object_set_string_member(line, "result", outcome);
			json_object_remove_member(line, "obstacle");
		}
		table_add(table, line, line_is(line, "result"));
	}
}

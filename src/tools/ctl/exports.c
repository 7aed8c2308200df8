/* SPDX-License-Identifier: Apache-2.0 */
/* exports.c - on a terminal, merges the lines of all nodes into one row for each export */
#include "tools/ctl/exports.h"

#include "tools/ctl/line.h"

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

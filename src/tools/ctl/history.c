/* SPDX-License-Identifier: Apache-2.0 */
/* history.c - the timeline for people */
#include "tools/ctl/history.h"

#include <internal/json_line.h>

/* More nodes are only counted. */
#define MAX_NAMES 3

void
history_add_row(Table *table, JsonObject *event)
{
	const char *nodes = line_text(event, "nodes");
	g_auto(GStrv) names = g_strsplit(nodes, ", ", -1);
	g_autofree char *number = g_strdup_printf("%u nodes", g_strv_length(names));
	g_autoptr(GDateTime) at =
		g_date_time_new_from_unix_local(json_object_get_int_member(event, "at_ms") / 1000);
	g_autofree char *time = at != NULL ? g_date_time_format(at, "%F %T") : g_strdup("?");
	g_autoptr(JsonObject) row = json_object_new();

	json_object_set_string_member(row, "type", "event");
	json_object_set_string_member(row, "time", time);
	json_object_set_member(row, "level", json_object_dup_member(event, "level"));
	if (*nodes != '\0')
		json_object_set_string_member(row, "seen_by",
		                              g_strv_length(names) > MAX_NAMES ? number : nodes);
	json_object_set_member(row, "event", json_object_dup_member(event, "text"));
	table_add(table, row, false);
}

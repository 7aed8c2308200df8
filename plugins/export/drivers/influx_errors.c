/* SPDX-License-Identifier: Apache-2.0 */
/* influx_errors.c - finds the lines that InfluxDB 3 has rejected */
#include "drivers/influx_errors.h"

#include "common/json.h"

static char *
dup_member(VmqBytes object, const char *name)
{
	g_autoptr(GString) scratch = g_string_new(NULL);
	VmqBytes text = value_get_text(value_find(object, name, scratch), scratch);

	return g_strndup(text.size > 0 ? (const char *) text.data : "", text.size);
}

static bool
read_entry(VmqBytes entry, GPtrArray *faults)
{
	g_autofree char *number = dup_member(entry, "line_number");
	guint64          line;

	if (!g_ascii_string_to_unsigned(number, 10, 1, faults->len, &line, NULL))
		return false;
	g_free(faults->pdata[line - 1]);
	faults->pdata[line - 1] = dup_member(entry, "error_message");
	return true;
}

unsigned
influx_errors_read_list(const GString *answer, GPtrArray *faults)
{
	g_autoptr(GString) scratch = g_string_new(NULL);
	VmqBytes       list = value_find(payload_as_json(text_of(answer)), "data", scratch);
	const uint8_t *entry = NULL;
	unsigned       n = 0;

	if (!value_has_children(list))
		return 0;
	for (JsonCursor in = json_cursor(list, JSON_MAX_DEPTH, 0); json_cursor_next(&in);) {
		if (in.kind == JSON_OPEN && in.depth == 2)
			entry = in.token.data;
		if (in.kind != JSON_CLOSE || in.depth != 1)
			continue;
		if (!read_entry((VmqBytes){entry, (size_t) (in.token.data + 1 - entry)}, faults))
			return 0;
		n++;
	}
	return n;
}

static bool
line_has_field(const char *at, const char *name)
{
	bool is_in_fields = false, is_quoted = false;

	for (; *at != '\n'; at++) {
		is_in_fields |= *at == ' ';
		if (*at == '\\' && at[1] != '\n')
			at++;
		else if (is_in_fields && *at == '"')
			is_quoted = !is_quoted && at[-1] == '=';
		else if (is_in_fields && !is_quoted && (*at == ' ' || *at == ',') &&
		         strncmp(at + 1, name, strlen(name)) == 0 && at[1 + strlen(name)] == '=')
			return true;
	}
	return false;
}

unsigned
influx_errors_find_field(const GString *answer, const char *lines, GPtrArray *faults)
{
	g_auto(GStrv) parts = g_regex_split_simple("(invalid column type for column '([\\w.-]+)', "
	                                           "expected [\\w:]+, got [\\w:]+field[\\w:]+)",
	                                           answer->str, G_REGEX_RAW, 0);
	const char *at = lines;
	unsigned    n = 0;

	for (guint i = 0; g_strv_length(parts) >= 3 && i < faults->len; i++) {
		if (line_has_field(at, parts[2])) {
			faults->pdata[i] = g_strdup(parts[1]);
			n++;
		}
		at = strchr(at, '\n') + 1;
	}
	return n;
}

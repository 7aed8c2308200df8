/* SPDX-License-Identifier: Apache-2.0 */
/* line.c - a message as a point of InfluxDB's line protocol */
#include "line.h"

#include <math.h>

/* Each field repeats the names of its parents, so a line can be much longer than its payload. */
#define MAX_LINE_BYTES ((size_t) 4 * 1024 * 1024)

typedef struct {
	const Settings *settings;
	GString        *out, *name, *scratch;
	size_t          start;
	VmqBytes        json;
	unsigned        n_fields;
	const char     *fault;
} Line;

/* Servers disagree on what a backslash means before another one or a separator. */
static void
append_name(Line *line, VmqBytes name)
{
	for (size_t i = 0; i < name.size; i++) {
		char byte = (char) name.data[i];

		if (name.data[i] < ' ' ||
		    (byte == '\\' && (i + 1 == name.size || strchr("\\,= ", name.data[i + 1]))))
			line->fault = "line protocol cannot express a control character or this "
				      "backslash in a tag or in the name of a field";
		if (byte == ',' || byte == '=' || byte == ' ')
			g_string_append_c(line->out, '\\');
		g_string_append_c(line->out, byte);
	}
}

static void
append_tag(Line *line, const char *name, VmqBytes value)
{
	if (value.size == 0)
		return;
	g_string_append_c(line->out, ',');
	append_name(line, vmq_bytes(name));
	g_string_append_c(line->out, '=');
	append_name(line, value);
}

/* The tag with the name of the present field, or NULL. */
static const Pick *
find_tag(const Line *line)
{
	const GArray *picks = line->settings->picks;

	for (guint i = 0; i < picks->len; i++) {
		const Pick *pick = &g_array_index(picks, Pick, i);

		if (g_str_equal(pick->name, line->name->str))
			return pick;
	}
	return NULL;
}

/* A field keeps its first type, so the name tells the `kind` of all but numbers, which have NULL. */
static void
begin_field(Line *line, const char *kind)
{
	static const char *const taken[] = {"", "time", "topic", "_field", "_measurement", NULL};

	if (!value_has_children(line->json))
		g_string_assign(line->name, kind != NULL ? kind : "value");
	else if (kind != NULL)
		g_string_append(g_string_append_c(line->name, '_'), kind);
	if (strchr(line->name->str, '"') != NULL)
		line->fault = "the name of a field has a quotation mark";
	g_string_append_c(line->out, line->n_fields++ == 0 ? ' ' : ',');
	append_name(line, text_of(line->name));
	if (g_strv_contains(taken, line->name->str) || find_tag(line) != NULL)
		g_string_append_c(line->out, '_');
	g_string_append_c(line->out, '=');
}

static void
append_string(Line *line, VmqBytes text)
{
	if (!line->settings->has_strings)
		return;
	begin_field(line, "text");
	g_string_append_c(line->out, '"');
	for (size_t i = 0; i < text.size; i++) {
		char byte = (char) text.data[i];

		if (byte == '"' || byte == '\\')
			g_string_append_c(line->out, '\\');
		if (byte == '\n') /* it would end the line */
			g_string_append(line->out, "\\\\n");
		else
			g_string_append_c(line->out, byte);
	}
	g_string_append_c(line->out, '"');
}

/* A number without a suffix is a float, so 21 and 21.5 have one type. */
static void
append_scalar(Line *line, VmqBytes value)
{
	const Pick *tag = find_tag(line);

	if (value.data[0] == 'n' ||
	    (tag != NULL && tag->level == 0 &&
	     value_find(line->json, tag->path, line->scratch).data == value.data))
		return;
	if (value.data[0] == '"') {
		VmqBytes text = value_get_text(value, line->scratch);

		value = line->settings->has_strings ? (VmqBytes){0} : payload_as_json(text);
		if (value.size == 0 || (value.data[0] != '-' && !g_ascii_isdigit(value.data[0]))) {
			append_string(line, text);
			return;
		}
	}
	begin_field(line, g_ascii_isalpha(value.data[0]) ? "flag" : NULL);
	text_append(line->out, value);
	if (!isfinite(g_ascii_strtod(line->out->str + line->out->len - value.size, NULL)))
		line->fault = "a number is too large for a float";
}

typedef struct {
	VmqBytes rest;
	size_t   name_size;
	unsigned n;
} Parent;

static void
append_members(Line *line, VmqBytes json)
{
	Parent   parents[JSON_MAX_DEPTH] = {{json, line->name->len}};
	VmqBytes key, value;

	for (unsigned depth = 1; depth > 0 && line->fault == NULL;) {
		Parent *parent = &parents[depth - 1];

		if (!value_next(&parent->rest, &key, &value)) {
			depth--;
			continue;
		}
		if (g_string_truncate(line->name, parent->name_size)->len > 0)
			g_string_append_c(line->name, '_');
		if (key.size > 0)
			text_append(line->name, value_get_text(key, line->scratch));
		else
			g_string_append_printf(line->name, "%u", parent->n++);
		if (value_has_children(value))
			parents[depth++] = (Parent){value, line->name->len};
		else
			append_scalar(line, value);
		if (line->out->len - line->start > MAX_LINE_BYTES)
			line->fault = "its line would be longer than 4 MiB";
	}
}

static void
append_fields(Line *line, VmqBytes payload, VmqBytes json)
{
	line->json = json;
	g_string_assign(line->name, json.size > 0 && json.data[0] == '[' ? "value" : "");
	if (value_has_children(json))
		append_members(line, json);
	else if (json.size > 0)
		append_scalar(line, json);
	else if (payload.size > 0 && text_is_valid(payload))
		append_string(line, payload);
	if (line->n_fields == 0)
		line->fault = "the payload has no value that could be a field";
}

const char *
line_append(GString *out, const Settings *settings, const Item *item)
{
	g_autoptr(GString) name = g_string_new(NULL);
	g_autoptr(GString) scratch = g_string_new(NULL);
	Line     line = {settings, out, name, scratch, out->len};
	VmqBytes json = payload_as_json(item->payload);

	append_name(&line, vmq_bytes(settings->destination));
	append_tag(&line, "topic", item->topic);
	for (guint i = 0; i < settings->picks->len; i++) {
		const Pick *pick = &g_array_index(settings->picks, Pick, i);

		append_tag(&line, pick->name, item_pick(item, json, pick, scratch));
	}
	append_fields(&line, item->payload, json);
	g_string_append_printf(out, " %" G_GUINT64_FORMAT "\n", item->time_ns);
	if (line.fault != NULL)
		g_string_truncate(out, line.start);
	return line.fault;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* line.c - a message as a point of InfluxDB's line protocol */
#include "drivers/line.h"

#include <math.h>

#include <vibemq/hash.h>

/* Each field repeats the names of its parents, so a line can be much longer than its payload. */
#define MAX_LINE_BYTES ((size_t) 4 * 1024 * 1024)

#define BAD_NAME                                                                                 \
	"line protocol cannot express a control character or this backslash in a tag or in the " \
	"name of a field"

typedef struct {
	const Settings *settings;
	Item           *item;
	Payload        *payload;
	GString        *out, *name, *scratch;
	const uint8_t **tagged; /* for each tag: the value in the payload that it has, or NULL */
	GPtrArray      *fields; /* of Field, in their order */
	GHashTable     *by_name;
	size_t          size; /* of all fields, also of those that are left out */
} Line;

typedef struct {
	VmqBytes value; /* JSON, or the text of a plain payload */
	bool     is_text;
	char     name[];
} Field;

/* Servers disagree on what a backslash means before another one or a separator. */
static bool
is_expressible(VmqBytes name)
{
	for (size_t i = 0; i < name.size; i++)
		if (name.data[i] < ' ' ||
		    (name.data[i] == '\\' &&
		     (i + 1 == name.size || strchr("\\,= ", name.data[i + 1]))))
			return false;
	return true;
}

static void
append_name(GString *out, VmqBytes name)
{
	for (size_t i = 0; i < name.size; i++) {
		char byte = (char) name.data[i];

		if (byte == ',' || byte == '=' || byte == ' ')
			g_string_append_c(out, '\\');
		g_string_append_c(out, byte);
	}
}

static bool
append_tag(GString *out, const char *name, VmqBytes value)
{
	if (!is_expressible(value))
		return false;
	if (value.size > 0) {
		append_name(g_string_append_c(out, ','), vmq_bytes(name));
		append_name(g_string_append_c(out, '='), value);
	}
	return true;
}

/* The index of the tag with the name of the present field, or -1. */
static int
find_tag(const Line *line)
{
	const GArray *picks = line->settings->picks;

	for (guint i = 0; i < picks->len; i++)
		if (g_str_equal(g_array_index(picks, Pick, i).name, line->name->str))
			return (int) i;
	return -1;
}

/* A field keeps its first type, so the name tells the kind of all but numbers. */
static void
add_field(Line *line, VmqBytes value, bool is_text)
{
	static const char *const taken[] = {"", "time", "topic", "_field", "_measurement", NULL};
	const char *kind = is_text ? "text" : g_ascii_isalpha(value.data[0]) ? "flag" : NULL;
	GString    *name = line->name;

	if (!value_has_children(line->payload->json))
		g_string_assign(name, kind != NULL ? kind : "value");
	else if (kind != NULL)
		g_string_append(g_string_append_c(name, '_'), kind);
	while (g_strv_contains(taken, name->str) || find_tag(line) >= 0)
		g_string_append_c(name, '_');
	line->size += name->len + value.size + strlen(",=");
	if (strchr(name->str, '"') != NULL || !is_expressible(text_of(name))) {
		item_note_bad_value(line->item, strchr(name->str, '"') != NULL
		                                        ? "the name of a field has a quotation mark"
		                                        : BAD_NAME);
		return;
	}

	Field *field = g_hash_table_lookup(line->by_name, name->str);

	if (field == NULL) {
		field = g_malloc(sizeof(Field) + name->len + 1);
		memcpy(field->name, name->str, name->len + 1);
		g_ptr_array_add(line->fields, field);
		g_hash_table_insert(line->by_name, field->name, field);
	} else {
		item_note_bad_value(line->item, "two members give the same field");
	}
	field->value = value;
	field->is_text = is_text;
}

/* A number without a suffix is a float, so 21 and 21.5 have one type. */
static void
add_scalar(Line *line, VmqBytes value)
{
	int      tag = find_tag(line);
	VmqBytes bare = value;

	if (value.data[0] == 'n' || (tag >= 0 && line->tagged[tag] == value.data))
		return;
	if (value.data[0] == '"') {
		if (line->settings->has_strings) {
			add_field(line, value, true);
			return;
		}

		VmqBytes text = value_get_text(value, line->scratch);

		bare = payload_as_json(text);
		if (bare.size == 0 || (bare.data[0] != '-' && !g_ascii_isdigit(bare.data[0]))) {
			if (line->settings->time.name == NULL ||
			    item_read_time_ns(line->item, text) == 0)
				item_note_bad_value(line->item,
				                    "a text is no field with strings: false");
			return;
		}
	}

	g_autofree char *number = g_strndup((const char *) bare.data, bare.size);

	if (isfinite(g_ascii_strtod(number, NULL)))
		add_field(line, value, false);
	else
		item_note_bad_value(line->item, "a number is too large for a float");
}

static void
add_values(Line *line, VmqBytes json)
{
	size_t     name_sizes[JSON_MAX_DEPTH + 1] = {0};
	unsigned   indexes[JSON_MAX_DEPTH + 1] = {0};
	JsonCursor in = json_cursor(json, JSON_MAX_DEPTH, 0);

	g_string_assign(line->name, json.data[0] == '[' ? "value" : "");
	for (JsonKind last = in.kind; line->size <= MAX_LINE_BYTES && json_cursor_next(&in);
	     last = in.kind) {
		unsigned depth = in.depth - (in.kind == JSON_OPEN);

		if (in.kind == JSON_CLOSE)
			continue;
		if (depth > 0 && last != JSON_NAME) {
			if (g_string_truncate(line->name, name_sizes[depth])->len > 0)
				g_string_append_c(line->name, '_');
			if (in.kind == JSON_NAME)
				json_unquote(line->name, in.token);
			else
				g_string_append_printf(line->name, "%u", indexes[depth]++);
		}
		if (in.kind == JSON_OPEN) {
			name_sizes[in.depth] = line->name->len;
			indexes[in.depth] = 0;
		} else if (in.kind != JSON_NAME) {
			add_scalar(line, in.token);
		}
	}
}

static void
append_field(Line *line, const Field *field)
{
	VmqBytes text = line->payload->kind == PAYLOAD_TEXT
	                        ? field->value
	                        : value_get_text(field->value, line->scratch);

	append_name(line->out, vmq_bytes(field->name));
	g_string_append_c(line->out, '=');
	if (!field->is_text) {
		text_append(line->out, payload_as_json(text));
		return;
	}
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

static const char *
append_line(Line *line)
{
	Payload *payload = line->payload;

	append_name(line->out, vmq_bytes(line->settings->destination));
	if (!append_tag(line->out, "topic", line->item->topic))
		return BAD_NAME;
	for (guint i = 0; i < line->settings->picks->len; i++) {
		const Pick *pick = &g_array_index(line->settings->picks, Pick, i);

		if (!append_tag(line->out, pick->name,
		                item_pick(line->item, payload, pick, line->scratch)))
			item_note_bad_value(line->item, BAD_NAME);
		else if (pick->level == 0)
			line->tagged[i] = value_find(payload->json, pick->path, line->scratch).data;
	}
	if (payload->json.size > 0)
		add_values(line, payload->json);
	if (line->fields->len == 0 && payload->json.size > 0 && payload->repaired != NULL &&
	    text_is_valid(line->item->payload)) { /* it has nothing but NaN */
		payload_clear(payload);
		*payload = (Payload){PAYLOAD_TEXT, line->item->payload};
	}
	if (payload->text.size > 0 && line->settings->has_strings)
		add_field(line, payload->text, true);
	if (line->size > MAX_LINE_BYTES && value_has_children(payload->json))
		return "its line would be longer than 4 MiB";
	if (line->fields->len == 0)
		return line->item->bad_values.n > 0
		               ? line->item->bad_values.what
		               : "the payload has no value that could be a field";
	for (guint i = 0; i < line->fields->len; i++) {
		g_string_append_c(line->out, i == 0 ? ' ' : ',');
		append_field(line, line->fields->pdata[i]);
	}
	g_string_append_printf(line->out, " %" G_GUINT64_FORMAT "\n",
	                       item_get_time_ns(line->item, &line->settings->time));
	return NULL;
}

const char *
line_append(GString *out, const Settings *settings, Item *item)
{
	g_auto(Payload) payload = item_read_payload(item);
	g_autoptr(GString) name = g_string_new(NULL);
	g_autoptr(GString) scratch = g_string_new(NULL);
	g_autoptr(GPtrArray) fields = g_ptr_array_new_with_free_func(g_free);
	g_autoptr(GHashTable) by_name = g_hash_table_new(vmq_str_hash, g_str_equal);
	g_autofree const uint8_t **tagged = g_new0(const uint8_t *, settings->picks->len);
	Line        line = {settings, item, &payload, out, name, scratch, tagged, fields, by_name};
	size_t      start = out->len;
	const char *fault = append_line(&line);

	if (fault != NULL)
		g_string_truncate(out, start);
	return fault;
}

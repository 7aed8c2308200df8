/* SPDX-License-Identifier: Apache-2.0 */
/* arguments.c - checks the members of a request of /api/v1, and writes them as commands take them */
#include "arguments.h"

#include "strict.h"

typedef struct {
	VmqHost *host;
	GString *place; /* such as ".messages[2].qos" */
	char    *why;
} Reader;

static bool G_GNUC_PRINTF(2, 3) fail(Reader *reader, const char *format, ...)
{
	GString *why = g_string_new(reader->place->str + 1);
	va_list  arguments;

	g_string_append(why, ": ");
	va_start(arguments, format);
	g_string_append_vprintf(why, format, arguments);
	va_end(arguments);
	reader->why = g_string_free(why, FALSE);
	return false;
}

/* `parent` is the length of the place of the object or array. */
static void
go_to_member(const Reader *reader, size_t parent, const char *name)
{
	g_string_append_printf(g_string_truncate(reader->place, parent), ".%.64s", name);
}

static void
go_to_element(const Reader *reader, size_t parent, unsigned index)
{
	g_string_append_printf(g_string_truncate(reader->place, parent), "[%u]", index);
}

static const char *
get_text(JsonNode *node)
{
	return node != NULL && json_node_get_value_type(node) == G_TYPE_STRING
	               ? json_node_get_string(node)
	               : NULL;
}

/* ---- values: each function appends the text that the command gets ---- */

typedef bool (*ReadElement)(Reader *reader, JsonNode *node, GString *out);

static bool
read_array(Reader *reader, JsonNode *node, ReadElement read, char separator, GString *out)
{
	size_t parent = reader->place->len;

	if (!JSON_NODE_HOLDS_ARRAY(node))
		return fail(reader, "this must be an array");
	for (unsigned i = 0; i < json_array_get_length(json_node_get_array(node)); i++) {
		go_to_element(reader, parent, i);
		if (i > 0)
			g_string_append_c(out, separator);
		if (!read(reader, json_array_get_element(json_node_get_array(node), i), out))
			return false;
	}
	return true;
}

static bool
read_text(Reader *reader, JsonNode *node, GString *out)
{
	if (get_text(node) == NULL)
		return fail(reader, "this must be a string");
	g_string_append(out, get_text(node));
	return true;
}

/* With a comma, one filter of a role would become two. */
static bool
read_item(Reader *reader, JsonNode *node, GString *out)
{
	const char *text = get_text(node);

	if (text != NULL && (*text == '\0' || strchr(text, ',') != NULL))
		return fail(reader, "an item may not be empty, nor have a comma");
	return read_text(reader, node, out);
}

static void
put_pair(GString *out, const char *name, const char *value)
{
	g_string_append_uri_escaped(out, name, NULL, TRUE);
	g_string_append_c(out, '=');
	g_string_append_uri_escaped(out, value, NULL, TRUE);
}

static bool
read_pair(Reader *reader, JsonNode *node, GString *out)
{
	JsonObject *pair = JSON_NODE_HOLDS_OBJECT(node) ? json_node_get_object(node) : NULL;
	const char *name = pair != NULL ? get_text(json_object_get_member(pair, "name")) : NULL;
	const char *value = pair != NULL ? get_text(json_object_get_member(pair, "value")) : NULL;

	if (name == NULL || value == NULL || json_object_get_size(pair) != 2)
		return fail(reader, "this must be an object with only the strings name and value");
	put_pair(out, name, value);
	return true;
}

static bool
read_pairs(Reader *reader, JsonNode *node, GString *out)
{
	if (JSON_NODE_HOLDS_ARRAY(node))
		return read_array(reader, node, read_pair, ',', out);
	if (!JSON_NODE_HOLDS_OBJECT(node))
		return fail(reader, "this must be an object or an array");

	JsonObject *pairs = json_node_get_object(node);
	g_autoptr(GList) names = json_object_get_members(pairs);

	for (const GList *name = names; name != NULL; name = name->next) {
		const char *value = get_text(json_object_get_member(pairs, name->data));

		if (value == NULL) {
			go_to_member(reader, reader->place->len, name->data);
			return fail(reader, "this must be a string");
		}
		if (name != names)
			g_string_append_c(out, ',');
		put_pair(out, name->data, value);
	}
	return true;
}

static bool read_members(Reader *reader, const VmqCommand *command, Where where, JsonObject *given,
                         GString *out);

static bool
read_message(Reader *reader, JsonNode *node, GString *out)
{
	if (!JSON_NODE_HOLDS_OBJECT(node))
		return fail(reader, "this must be an object");
	g_string_append_c(out, '{');
	return read_members(reader, schema_find_command(reader->host, "publish"), IN_BATCH,
	                    json_node_get_object(node), out);
}

static bool
read_value(Reader *reader, const Member *member, JsonNode *node, GString *out)
{
	switch (member->kind) {
	case KIND_SWITCH:
		if (json_node_get_value_type(node) != G_TYPE_BOOLEAN)
			return fail(reader, "this must be true or false");
		g_string_append(out, json_node_get_boolean(node) ? "true" : "false");
		return true;
	case KIND_NUMBER:
		if (json_node_get_value_type(node) != G_TYPE_INT64 ||
		    json_node_get_int(node) < member->min || json_node_get_int(node) > member->max)
			return fail(reader,
			            "this must be a whole number from %" G_GINT64_FORMAT
			            " to %" G_GINT64_FORMAT,
			            member->min, member->max);
		g_string_append_printf(out, "%" G_GINT64_FORMAT, json_node_get_int(node));
		return true;
	case KIND_LIST:
		return read_array(reader, node, read_item, ',', out);
	case KIND_PAIRS:
		return read_pairs(reader, node, out);
	case KIND_MESSAGES:
		if (JSON_NODE_HOLDS_ARRAY(node) &&
		    json_array_get_length(json_node_get_array(node)) > SCHEMA_MAX_MESSAGES)
			return fail(reader, "send at most %d in one request", SCHEMA_MAX_MESSAGES);
		return read_array(reader, node, read_message, '\n', out);
	case KIND_TEXT:
		break;
	}
	return read_text(reader, node, out);
}

/* ---- objects ---- */

/* A text of a query that does not fit stays a text, which read_value() refuses. */
static void
convert(JsonNode *node, Kind kind)
{
	const char *text = json_node_get_string(node);
	gint64      number = 0;

	if (kind == KIND_SWITCH && (g_str_equal(text, "true") || g_str_equal(text, "false")))
		json_node_set_boolean(node, g_str_equal(text, "true"));
	else if (kind == KIND_NUMBER &&
	         g_ascii_string_to_signed(text, 10, 0, G_MAXINT64, &number, NULL))
		json_node_set_int(node, number);
}

static bool
check_names(Reader *reader, const GArray *members, Where where, JsonObject *given)
{
	g_autoptr(GList) names = json_object_get_members(given);
	g_autofree const char **known = g_new0(const char *, members->len + 1);

	for (unsigned i = 0; i < members->len; i++)
		known[i] = g_array_index(members, Member, i).argument->name;
	for (const GList *name = names; name != NULL; name = name->next) {
		if (g_strv_contains(known, name->data))
			continue;

		g_autofree char *list = g_strjoinv(", ", (char **) known);

		go_to_member(reader, reader->place->len, name->data);
		return fail(reader, "there is no such %s; there are: %s",
		            where == IN_QUERY ? "parameter with GET" : "member", list);
	}
	return true;
}

/* Completes the object that `out` has begun. */
static bool
read_members(Reader *reader, const VmqCommand *command, Where where, JsonObject *given,
             GString *out)
{
	g_autoptr(GArray) members = schema_list_members(command, where);
	g_autoptr(GString) value = g_string_new(NULL);
	size_t parent = reader->place->len;

	if (!check_names(reader, members, where, given))
		return false;
	for (unsigned i = 0; i < members->len; i++) {
		const Member *member = &g_array_index(members, Member, i);
		JsonNode     *node = json_object_get_member(given, member->argument->name);

		if (node == NULL && !member->argument->is_required)
			continue;
		go_to_member(reader, parent, member->argument->name);
		if (node == NULL)
			return fail(reader, "this is required: %s", member->argument->help);
		if (where == IN_QUERY)
			convert(node, member->kind);
		if (!read_value(reader, member, node, g_string_truncate(value, 0)))
			return false;
		strict_put_name(out, member->argument->name);
		strict_quote(out, value->str);
	}
	g_string_append_c(out, '}');
	return true;
}

char *
arguments_read(VmqHost *host, const VmqCommand *command, Where where, JsonObject *given, char **why)
{
	g_autoptr(GString) place = g_string_new(NULL);
	g_autoptr(GString) request = g_string_new("{\"command\":");
	Reader reader = {host, place, NULL};

	strict_quote(request, command->name);
	if (read_members(&reader, command, where, given, request))
		return g_string_free(g_steal_pointer(&request), FALSE);
	*why = reader.why;
	return NULL;
}

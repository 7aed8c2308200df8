/* SPDX-License-Identifier: Apache-2.0 */
/* arguments.c - checks the members of a request of /api/v1, and writes them as commands take them */
#include "arguments.h"

#include "strict.h"

#include "base/json.h"

/* A member, or else an element of an array. */
typedef struct {
	const char *name;
	unsigned    index;
} Step;

/* What an object may have. */
typedef struct {
	const VmqCommand *command;
	Where             where;
} Members;

typedef struct {
	VmqHost *host;
	Step     place[4]; /* the longest is such as messages[2].user_properties[0] */
	size_t   depth;
	char    *why;

	/* What all messages of a batch share; zeros before the first one. */
	Members  message_members;
	GString *message_value;
} Reader;

static bool G_GNUC_PRINTF(2, 3) fail(Reader *reader, const char *format, ...)
{
	GString *why = g_string_new(NULL);
	va_list  arguments;

	for (const Step *step = reader->place; step < reader->place + reader->depth; step++) {
		if (step->name == NULL)
			g_string_append_printf(why, "[%u]", step->index);
		else
			g_string_append_printf(why, "%s%.64s", step > reader->place ? "." : "",
			                       step->name);
	}
	g_string_append(why, ": ");
	va_start(arguments, format);
	g_string_append_vprintf(why, format, arguments);
	va_end(arguments);
	reader->why = g_string_free(why, FALSE);
	return false;
}

/* `parent` is the depth of the object or array. */
static void
go_to(Reader *reader, size_t parent, Step step)
{
	g_assert(parent < G_N_ELEMENTS(reader->place));
	reader->place[parent] = step;
	reader->depth = parent + 1;
}

/* ---- values: each function appends the text that the command gets ---- */

typedef bool (*ReadElement)(Reader *reader, const JsonItem *item, GString *out);

static bool
read_array(Reader *reader, const JsonItem *item, ReadElement read, char separator, GString *out)
{
	size_t   parent = reader->depth;
	unsigned index = 0;

	if (item->type != ITEM_ARRAY)
		return fail(reader, "this must be an array");
	FOR_EACH_ITEM (element, item) {
		go_to(reader, parent, (Step){.index = index});
		if (index++ > 0)
			g_string_append_c(out, separator);
		if (!read(reader, element, out))
			return false;
	}
	return true;
}

static bool
read_text(Reader *reader, const JsonItem *item, GString *out)
{
	if (item->type != ITEM_STRING)
		return fail(reader, "this must be a string");
	g_string_append(out, item->string);
	return true;
}

/* With a comma, one filter of a role would become two. */
static bool
read_item(Reader *reader, const JsonItem *item, GString *out)
{
	if (item->type == ITEM_STRING &&
	    (*item->string == '\0' || strchr(item->string, ',') != NULL))
		return fail(reader, "an item may not be empty, nor have a comma");
	return read_text(reader, item, out);
}

static void
put_pair(GString *out, const char *name, const char *value)
{
	g_string_append_uri_escaped(out, name, NULL, TRUE);
	g_string_append_c(out, '=');
	g_string_append_uri_escaped(out, value, NULL, TRUE);
}

static bool
read_pair(Reader *reader, const JsonItem *item, GString *out)
{
	bool        is_pair = item->type == ITEM_OBJECT && item->length == 2;
	const char *name = is_pair ? json_item_find_string(item, "name") : NULL;
	const char *value = is_pair ? json_item_find_string(item, "value") : NULL;

	if (name == NULL || value == NULL)
		return fail(reader, "this must be an object with only the strings name and value");
	put_pair(out, name, value);
	return true;
}

static bool
read_pairs(Reader *reader, const JsonItem *item, GString *out)
{
	if (item->type == ITEM_ARRAY)
		return read_array(reader, item, read_pair, ',', out);
	if (item->type != ITEM_OBJECT)
		return fail(reader, "this must be an object or an array");
	FOR_EACH_ITEM (pair, item) {
		if (pair->type != ITEM_STRING) {
			go_to(reader, reader->depth, (Step){.name = pair->name});
			return fail(reader, "this must be a string");
		}
		if (pair != item + 1)
			g_string_append_c(out, ',');
		put_pair(out, pair->name, pair->string);
	}
	return true;
}

static bool read_members(Reader *reader, const Members *members, const JsonItem *given,
                         GString *out);

static bool
read_message(Reader *reader, const JsonItem *item, GString *out)
{
	if (item->type != ITEM_OBJECT)
		return fail(reader, "this must be an object");
	if (reader->message_value == NULL) {
		reader->message_members =
			(Members){schema_find_command(reader->host, "publish"), IN_BATCH};
		reader->message_value = g_string_new(NULL);
	}
	g_string_append_c(out, '{');
	if (!read_members(reader, &reader->message_members, item, out))
		return false;
	g_string_append_c(out, '}');
	return true;
}

static bool
read_value(Reader *reader, const Member *member, const JsonItem *item, GString *out)
{
	switch (member->kind) {
	case KIND_SWITCH:
		if (item->type != ITEM_BOOLEAN)
			return fail(reader, "this must be true or false");
		g_string_append(out, item->boolean ? "true" : "false");
		return true;
	case KIND_NUMBER:
		if (item->type != ITEM_INTEGER || item->integer < member->min ||
		    item->integer > member->max)
			return fail(reader,
			            "this must be a whole number from %" G_GINT64_FORMAT
			            " to %" G_GINT64_FORMAT,
			            member->min, member->max);
		json_put_integer(out, item->integer);
		return true;
	case KIND_LIST:
		return read_array(reader, item, read_item, ',', out);
	case KIND_PAIRS:
		return read_pairs(reader, item, out);
	case KIND_MESSAGES:
		if (item->type == ITEM_ARRAY && item->length > SCHEMA_MAX_MESSAGES)
			return fail(reader, "send at most %d in one request", SCHEMA_MAX_MESSAGES);
		return read_array(reader, item, read_message, '\n', out);
	case KIND_TEXT:
		break;
	}
	return read_text(reader, item, out);
}

/* ---- objects ---- */

/* A text of a query that does not fit stays a text, which read_value() refuses. */
static void
convert(JsonItem *item, Kind kind)
{
	const char *text = item->string;
	gint64      number = 0;

	if (kind == KIND_SWITCH && (g_str_equal(text, "true") || g_str_equal(text, "false"))) {
		item->type = ITEM_BOOLEAN;
		item->boolean = g_str_equal(text, "true");
	} else if (kind == KIND_NUMBER &&
	           g_ascii_string_to_signed(text, 10, 0, G_MAXINT64, &number, NULL)) {
		item->type = ITEM_INTEGER;
		item->integer = number;
	}
}

static const VmqArgument *
find_member(const Members *members, const char *name)
{
	FOR_EACH_ARGUMENT (argument, members->command, members->where) {
		if (*argument->name == *name && g_str_equal(argument->name, name))
			return argument;
	}
	return NULL;
}

static bool
refuse_name(Reader *reader, const Members *members, const char *name)
{
	g_autoptr(GString) list = g_string_new(NULL);

	FOR_EACH_ARGUMENT (argument, members->command, members->where) {
		g_string_append_printf(list, "%s%s", list->len > 0 ? ", " : "", argument->name);
	}
	go_to(reader, reader->depth, (Step){.name = name});
	return fail(reader, "there is no such %s; there are: %s",
	            members->where == IN_QUERY ? "parameter with GET" : "member", list->str);
}

/* A message of a batch is JSON within the text of the member messages. */
static bool
put_in_message(Reader *reader, const Member *member, const JsonItem *item, GString *out)
{
	GString *value = g_string_truncate(reader->message_value, 0);

	if (!read_value(reader, member, item, value))
		return false;
	strict_put_name(out, member->argument->name);
	json_quote(out, (VmqBytes){(const uint8_t *) value->str, value->len}, JSON_ESCAPE_DEL);
	return true;
}

static bool
put_in_request(Reader *reader, const Member *member, const JsonItem *item, GString *out)
{
	g_string_append_c(g_string_append(out, member->argument->name), '\0');
	if (!read_value(reader, member, item, out))
		return false;
	g_string_append_c(out, '\0');
	return true;
}

static bool
read_members(Reader *reader, const Members *members, const JsonItem *given, GString *out)
{
	size_t parent = reader->depth;

	FOR_EACH_ITEM (item, given) {
		if (find_member(members, item->name) == NULL)
			return refuse_name(reader, members, item->name);
	}
	FOR_EACH_ARGUMENT (argument, members->command, members->where) {
		const JsonItem *item = json_item_find(given, argument->name);

		if (item == NULL && !argument->is_required)
			continue;
		go_to(reader, parent, (Step){.name = argument->name});
		if (item == NULL)
			return fail(reader, "this is required: %s", argument->help);

		Member member = schema_describe(members->command, argument, members->where);

		if (members->where == IN_BATCH ? !put_in_message(reader, &member, item, out)
		                               : !put_in_request(reader, &member, item, out))
			return false;
	}
	return true;
}

GString *
arguments_read(VmqHost *host, const VmqCommand *command, Where where, JsonItem *given, char **why)
{
	Members members = {command, where};
	g_autoptr(GString) request = g_string_sized_new(511);
	Reader reader = {.host = host};

	for (unsigned i = 1; where == IN_QUERY && i <= given->length; i++) {
		const VmqArgument *argument = find_member(&members, given[i].name);

		if (argument != NULL)
			convert(&given[i], schema_describe(command, argument, where).kind);
	}
	g_string_append_len(request, "command", sizeof("command"));
	g_string_append_c(g_string_append(request, command->name), '\0');

	bool is_read = read_members(&reader, &members, given, request);

	if (reader.message_value != NULL)
		g_string_free(reader.message_value, TRUE);
	if (!is_read)
		*why = reader.why;
	return is_read ? g_steal_pointer(&request) : NULL;
}

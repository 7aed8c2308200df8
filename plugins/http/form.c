/* SPDX-License-Identifier: Apache-2.0 */
/* form.c - reads a command and its arguments from a path and a form */
#include "form.h"

#include <json-glib/json-glib.h>

/* What stands between two places of a path, without its escapes; NULL: they are wrong. */
static char *
unescape(const char *start, const char *end)
{
	char *text = g_uri_unescape_segment(start, end, NULL);

	if (text != NULL && g_utf8_validate(text, -1, NULL))
		return text;
	g_free(text);
	return NULL;
}

/* Adds "name=value", or a switch "name". */
static bool
add_argument(JsonObject *request, const char *argument)
{
	const char      *end = argument + strlen(argument);
	const char      *equals = strchr(argument, '=');
	g_autofree char *name = unescape(argument, equals != NULL ? equals : end);
	g_autofree char *value = equals != NULL ? unescape(equals + 1, end) : g_strdup("true");

	if (name == NULL || value == NULL || json_object_has_member(request, name))
		return false;
	json_object_set_string_member(request, name, value);
	return true;
}

static bool
add_arguments(JsonObject *request, const char *text)
{
	g_auto(GStrv) arguments = g_strsplit(text, "&", -1);

	for (char **argument = arguments; *argument != NULL; argument++)
		if (**argument != '\0' && !add_argument(request, *argument))
			return false;
	return true;
}

/* Unlike in a path, "+" stands for a space. */
static bool
add_form(JsonObject *request, VmqBytes form)
{
	if (form.size == 0)
		return true;

	g_autofree char *text = g_strndup((const char *) form.data, form.size);

	return strlen(text) == form.size && add_arguments(request, g_strdelimit(text, "+", ' '));
}

char *
form_read(VmqBytes command, VmqBytes form)
{
	g_autofree char *text = g_strndup((const char *) command.data, command.size);
	char            *query = strchr(text, '?');
	g_autoptr(JsonObject) request = json_object_new();
	g_autoptr(JsonNode) node = json_node_new(JSON_NODE_OBJECT);

	if (query != NULL)
		*query = '\0';
	if (!g_utf8_validate(text, -1, NULL))
		return NULL;
	json_object_set_string_member(request, "command", text);
	if (!add_arguments(request, query != NULL ? query + 1 : "") || !add_form(request, form))
		return NULL;
	json_node_set_object(node, request);
	return json_to_string(node, FALSE);
}

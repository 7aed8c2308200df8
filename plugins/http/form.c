/* SPDX-License-Identifier: Apache-2.0 */
/* form.c - reads a command and its arguments from a path and a form */
#include "form.h"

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

/* "+" is a space, but for a hash, which has no spaces, and for a whole level of a filter. */
static char *
read_value(const char *name, const char *written)
{
	static const char *const filters[] = {"filter",    "topic", "group", "publish",
	                                      "subscribe", "deny",  NULL};
	static const char        borders[] = "/, *";

	g_autofree char *text = g_strdup(written);
	bool             is_filter = g_strv_contains(filters, name);

	for (size_t i = 0; written[i] != '\0'; i++) {
		if (written[i] != '+' || g_str_equal(name, "hash"))
			continue;
		if (!is_filter || (i > 0 && strchr(borders, written[i - 1]) == NULL) ||
		    strchr(borders, written[i + 1]) == NULL)
			text[i] = ' ';
	}
	return unescape(text, NULL);
}

/* Adds "name=value", or a switch "name". */
static bool
add_argument(JsonObject *request, const char *argument)
{
	const char      *end = argument + strlen(argument);
	const char      *equals = strchr(argument, '=');
	g_autofree char *name = unescape(argument, equals != NULL ? equals : end);
	g_autofree char *value =
		name != NULL && equals != NULL ? read_value(name, equals + 1) : g_strdup("true");

	if (name == NULL || value == NULL || json_object_has_member(request, name))
		return false;
	json_object_set_string_member(request, name, value);
	return true;
}

bool
form_add_arguments(JsonObject *request, const char *text, char **why)
{
	g_auto(GStrv) arguments = g_strsplit(text, "&", -1);

	for (char **argument = arguments; *argument != NULL; argument++) {
		if (**argument == '\0' || add_argument(request, *argument))
			continue;
		if (why != NULL)
			*why = g_strdup_printf(
				"%.*s: this comes twice, has NUL, or is not UTF-8 with "
				"escapes such as %%23",
				(int) strcspn(*argument, "="), *argument);
		return false;
	}
	return true;
}

static bool
add_form(JsonObject *request, VmqBytes form)
{
	if (form.size == 0)
		return true;

	g_autofree char *text = g_strndup((const char *) form.data, form.size);

	return strlen(text) == form.size && form_add_arguments(request, text, NULL);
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
	if (!form_add_arguments(request, query != NULL ? query + 1 : "", NULL) ||
	    !add_form(request, form))
		return NULL;
	json_node_set_object(node, request);
	return json_to_string(node, FALSE);
}

/* ---- chunks (RFC 9112, 7.1) ---- */

/* Takes the line at *at, without its CRLF. */
static VmqHttpResult
take_line(VmqBytes bytes, size_t *at, VmqBytes *line)
{
	size_t end = *at;

	while (end < bytes.size && bytes.data[end] != '\r' && bytes.data[end] != '\n')
		end++;
	if (end + 2 > bytes.size)
		return VMQ_HTTP_NEED_MORE;
	*line = (VmqBytes){bytes.data + *at, end - *at};
	*at = end + 2;
	return memcmp(bytes.data + end, "\r\n", 2) == 0 ? VMQ_HTTP_COMPLETE : VMQ_HTTP_INVALID;
}

static bool
read_chunk_size(VmqBytes line, guint64 *size)
{
	g_autofree char *text = g_strndup((const char *) line.data, line.size);

	if (strlen(text) != line.size)
		return false;
	text[strcspn(text, ";")] = '\0';
	return g_ascii_string_to_unsigned(g_strchomp(text), 16, 0, G_MAXINT32, size, NULL);
}

VmqHttpResult
form_join_chunks(VmqBytes bytes, GByteArray *form, size_t *size)
{
	enum { AT_SIZE, AFTER_DATA, IN_TRAILER } place = AT_SIZE;
	VmqHttpResult result;
	VmqBytes      line = {0};
	guint64       n;
	size_t        at = 0;

	*size = 0;
	while ((result = take_line(bytes, &at, &line)) == VMQ_HTTP_COMPLETE) {
		if (place == AT_SIZE) {
			if (!read_chunk_size(line, &n))
				return VMQ_HTTP_INVALID;
			if (n > bytes.size - at)
				return VMQ_HTTP_NEED_MORE;
			g_byte_array_append(form, bytes.data + at, (guint) n);
			at += (size_t) n;
			place = n > 0 ? AFTER_DATA : IN_TRAILER;
		} else if (place == AFTER_DATA) {
			if (line.size > 0)
				return VMQ_HTTP_INVALID;
			place = AT_SIZE;
			*size = at;
		} else if (line.size == 0) {
			*size = at;
			break;
		}
	}
	return result;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-form.c - reads the first line of any bytes as the path of a command, and the rest as its form
 *
 * What is accepted must be an object of texts that names the command of the path, and must mean the
 * same when it is written as a form again.
 */
#include "form.h"

#include <json-glib/json-glib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
add_argument(G_GNUC_UNUSED JsonObject *object, const char *name, JsonNode *value, void *form)
{
	g_assert(json_node_get_value_type(value) == G_TYPE_STRING);
	if (g_str_equal(name, "command"))
		return;
	g_string_append_uri_escaped(form, name, NULL, FALSE);
	g_string_append_c(form, '=');
	g_string_append_uri_escaped(form, json_node_get_string(value), NULL, FALSE);
	g_string_append_c(form, '&');
}

/* A body in chunks is complete with its last byte, and no earlier. */
static void
check_chunks(VmqBytes bytes)
{
	g_autoptr(GByteArray) form = g_byte_array_new();
	size_t size;

	if (form_join_chunks(bytes, form, &size) != VMQ_HTTP_COMPLETE)
		return;
	g_assert(form->len < size && size <= bytes.size);
	bytes.size = size - 1;
	g_assert(form_join_chunks(bytes, form, &size) == VMQ_HTTP_NEED_MORE);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;
	VmqBytes       path = {data, end != NULL ? (size_t) (end - data) : size};
	VmqBytes form = end != NULL ? (VmqBytes){end + 1, size - path.size - 1} : (VmqBytes){0};
	g_autofree char *request = size > 0 ? form_read(path, form) : NULL;

	check_chunks(form);
	if (request == NULL)
		return 0;

	g_autoptr(JsonNode) json = json_from_string(request, NULL);
	g_autofree char *command = g_strndup((const char *) path.data, path.size);
	g_autoptr(GString) written = g_string_new(NULL);

	g_assert(json != NULL && JSON_NODE_HOLDS_OBJECT(json));
	command[strcspn(command, "?")] = '\0';
	g_assert(g_str_equal(json_object_get_string_member(json_node_get_object(json), "command"),
	                     command));
	json_object_foreach_member(json_node_get_object(json), add_argument, written);

	g_autofree char *again = form_read(vmq_bytes(command), vmq_bytes(written->str));

	g_assert(g_strcmp0(request, again) == 0);
	return 0;
}

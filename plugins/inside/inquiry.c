/* SPDX-License-Identifier: Apache-2.0 */
/* inquiry.c - asks this broker about the sessions of bridges or exports */
#include "inquiry.h"

#include <internal/json_tree.h>

/* What the command calls the mount point of a plugin's sessions. */
#define INSIDE "$inside"

struct Inquiry {
	VmqAsk     *ask;     /* NULL: it has been answered */
	GHashTable *figures; /* name -> QueueFigures */
	size_t      prefix_size;
};

static void
read_line(Inquiry *inquiry, const char *text)
{
	g_autoptr(JsonNode) node = json_tree_read(vmq_bytes(text), NULL);
	JsonObject *line =
		node != NULL && JSON_NODE_HOLDS_OBJECT(node) ? json_node_get_object(node) : NULL;

	if (line == NULL ||
	    !g_str_equal(json_object_get_string_member_with_default(line, "mount_point", ""),
	                 INSIDE))
		return;

	QueueFigures figures = {
		.backlog = json_object_get_int_member(line, "queued") +
	                   json_object_get_int_member(line, "in_flight"),
		.n_dropped = json_object_get_int_member(line, "dropped"),
		.oldest_s = json_object_get_int_member_with_default(line, "oldest_s", 0)};

	g_hash_table_insert(
		inquiry->figures,
		g_strdup(json_object_get_string_member(line, "client") + inquiry->prefix_size),
		g_memdup2(&figures, sizeof(figures)));
}

static void
on_lines(VmqAsk *ask, VmqBytes bytes, bool is_last, void *data)
{
	Inquiry         *inquiry = data;
	g_autofree char *text =
		g_strndup(bytes.size > 0 ? (const char *) bytes.data : "", bytes.size);
	g_auto(GStrv) lines = g_strsplit(text, "\n", -1);

	for (char **line = lines; *line != NULL; line++)
		read_line(inquiry, *line);
	if (is_last)
		g_clear_pointer(&inquiry->ask, vmq_ask_free);
	else
		vmq_ask_next(ask);
}

static char *
make_request(const char *prefix, const char *name)
{
	g_autofree char *id = g_strconcat(prefix, name, NULL);
	g_autoptr(JsonObject) request = json_object_new();
	g_autoptr(JsonNode) node = json_node_init_object(json_node_alloc(), request);

	json_object_set_string_member(request, "command", "clients");
	json_object_set_string_member(request, "client", id);
	return json_to_string(node, false);
}

Inquiry *
inquiry_new(VmqHost *host, const char *prefix, const char *name)
{
	Inquiry         *inquiry = g_new0(Inquiry, 1);
	g_autofree char *request = make_request(prefix, name);

	inquiry->prefix_size = strlen(prefix);
	inquiry->figures = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
	inquiry->ask = vmq_ask_new(host, vmq_bytes(request), VMQ_ASK_ONLY_HERE, on_lines, inquiry);
	return inquiry;
}

void
inquiry_free(Inquiry *inquiry)
{
	if (inquiry == NULL)
		return;
	vmq_ask_free(inquiry->ask);
	g_hash_table_unref(inquiry->figures);
	g_free(inquiry);
}

bool
inquiry_is_answered(const Inquiry *inquiry)
{
	return inquiry->ask == NULL;
}

const QueueFigures *
inquiry_find(const Inquiry *inquiry, const char *name)
{
	return g_hash_table_lookup(inquiry->figures, name);
}

const char **
inquiry_list(const Inquiry *inquiry)
{
	return (const char **) g_hash_table_get_keys_as_array(inquiry->figures, NULL);
}

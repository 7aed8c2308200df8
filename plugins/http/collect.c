/* SPDX-License-Identifier: Apache-2.0 */
/* collect.c - what this node answers to a few commands */
#include "collect.h"

#include <internal/json_tree.h>

struct Collect {
	VmqHost           *host;
	const char *const *commands; /* those that are left */
	CollectFunc        func;
	void              *data;
	VmqAsk            *ask;
	GString           *lines;
};

static JsonArray *
parse(const GString *lines)
{
	g_auto(GStrv) texts = g_strsplit(lines->str, "\n", -1);
	JsonArray *array = json_array_new();

	for (char **text = texts; *text != NULL; text++) {
		JsonNode *node = json_tree_read(vmq_bytes(*text), NULL);

		if (node != NULL)
			json_array_add_element(array, node);
	}
	return array;
}

static void ask_next(Collect *collect);

static void
on_lines(VmqAsk *ask, VmqBytes lines, bool is_last, void *data)
{
	Collect *collect = data;

	g_string_append_len(collect->lines, (const char *) lines.data, (gssize) lines.size);
	if (!is_last) {
		vmq_ask_next(ask);
		return;
	}
	g_clear_pointer(&collect->ask, vmq_ask_free);
	ask_next(collect);
}

static void
ask_next(Collect *collect)
{
	if (*collect->commands == NULL) {
		g_autoptr(JsonArray) lines = parse(collect->lines);

		collect->func(lines, collect->data);
		return;
	}

	g_autofree char *request = g_strdup_printf("{\"command\":\"%s\"}", *collect->commands++);

	collect->ask = vmq_ask_new(collect->host, vmq_bytes(request), VMQ_ASK_ONLY_HERE, on_lines,
	                           collect);
}

Collect *
collect_new(VmqHost *host, const char *const *commands, CollectFunc func, void *data)
{
	Collect *collect = g_new0(Collect, 1);

	collect->host = host;
	collect->commands = commands;
	collect->func = func;
	collect->data = data;
	collect->lines = g_string_new(NULL);
	ask_next(collect);
	return collect;
}

void
collect_free(Collect *collect)
{
	if (collect == NULL)
		return;
	vmq_ask_free(collect->ask);
	g_string_free(collect->lines, TRUE);
	g_free(collect);
}

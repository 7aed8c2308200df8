/* SPDX-License-Identifier: Apache-2.0 */
/* survey.c - runs a command on the nodes, and parses the JSON lines of their answers */
#include <internal/survey.h>

#include "base/quote.h"

#include <internal/json_tree.h>

struct Survey {
	VmqAsk    *ask; /* NULL: all have answered */
	GPtrArray *lines;
	void (*on_line)(JsonObject *line, void *data);
	void (*on_end)(void *data);
	void *data;
};

static void
on_lines(VmqAsk *ask, VmqBytes lines, bool is_last, void *data)
{
	Survey          *survey = data;
	g_autofree char *all =
		g_strndup(lines.size > 0 ? (const char *) lines.data : "", lines.size);
	g_auto(GStrv) texts = g_strsplit(all, "\n", -1);

	for (char **text = texts; *text != NULL; text++) {
		g_autoptr(JsonNode) node = json_tree_read(vmq_bytes(*text), NULL);

		if (node == NULL || !JSON_NODE_HOLDS_OBJECT(node))
			continue;
		if (survey->on_line != NULL)
			survey->on_line(json_node_get_object(node), survey->data);
		else
			g_ptr_array_add(survey->lines, json_node_dup_object(node));
	}
	if (is_last)
		g_clear_pointer(&survey->ask, vmq_ask_free);
	else
		vmq_ask_next(ask);
	if (is_last && survey->on_end != NULL)
		survey->on_end(survey->data);
}

Survey *
survey_new(unsigned flags, const char *command, ...)
{
	g_autoptr(JsonObject) request = json_object_new();
	g_autoptr(JsonNode) node = json_node_new(JSON_NODE_OBJECT);
	va_list pairs;

	json_object_set_string_member(request, "command", command);
	va_start(pairs, command);
	for (const char *key; (key = va_arg(pairs, const char *)) != NULL;)
		json_object_set_string_member(request, key, va_arg(pairs, const char *));
	va_end(pairs);
	json_node_set_object(node, request);

	g_autofree char *text = quote_mend_json(json_to_string(node, FALSE));

	return survey_new_by(NULL, flags, text);
}

Survey *
survey_new_by(const char *who, unsigned flags, const char *request)
{
	Survey *survey = g_new0(Survey, 1);

	survey->lines = g_ptr_array_new_with_free_func((GDestroyNotify) json_object_unref);
	survey->ask = vmq_ask_new_by(NULL, who, vmq_bytes(request), flags, on_lines, survey);
	return survey;
}

void
survey_set_callbacks(Survey *survey, void (*on_line)(JsonObject *line, void *data),
                     void (*on_end)(void *data), void *data)
{
	survey->on_line = on_line;
	survey->on_end = on_end;
	survey->data = data;
}

void
survey_free(Survey *survey)
{
	if (survey == NULL)
		return;
	vmq_ask_free(survey->ask);
	g_ptr_array_unref(survey->lines);
	g_free(survey);
}

GPtrArray *
survey_get_lines(const Survey *survey)
{
	return survey->ask == NULL ? survey->lines : NULL;
}

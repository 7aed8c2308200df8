/* SPDX-License-Identifier: Apache-2.0 */
/* collect.c - what this node answers to a few commands */
#include "collect.h"

#include <internal/survey.h>

struct Collect {
	const char *const *commands; /* those that are left */
	CollectFunc        func;
	void              *data;
	Survey            *survey;
	JsonArray         *lines;
};

static void
on_line(JsonObject *line, void *data)
{
	const Collect *collect = data;

	json_array_add_object_element(collect->lines, json_object_ref(line));
}

static void
ask_next(void *data)
{
	Collect *collect = data;

	g_clear_pointer(&collect->survey, survey_free);
	if (*collect->commands == NULL) {
		/* func() may free `collect` while it still uses the lines. */
		g_autoptr(JsonArray) lines = g_steal_pointer(&collect->lines);

		collect->func(lines, collect->data);
		return;
	}
	collect->survey = survey_new(VMQ_ASK_ONLY_HERE, *collect->commands++, NULL);
	survey_set_callbacks(collect->survey, on_line, ask_next, collect);
}

Collect *
collect_new(const char *const *commands, CollectFunc func, void *data)
{
	Collect *collect = g_new0(Collect, 1);

	collect->commands = commands;
	collect->func = func;
	collect->data = data;
	collect->lines = json_array_new();
	ask_next(collect);
	return collect;
}

void
collect_free(Collect *collect)
{
	if (collect == NULL)
		return;
	survey_free(collect->survey);
	g_clear_pointer(&collect->lines, json_array_unref);
	g_free(collect);
}

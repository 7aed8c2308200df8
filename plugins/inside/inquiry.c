/* SPDX-License-Identifier: Apache-2.0 */
/* inquiry.c - asks this broker about the sessions of bridges or exports */
#include "inquiry.h"

#include <internal/control.h>
#include <internal/survey.h>

/* What the command calls the mount point of a plugin's sessions. */
#define INSIDE "$inside"

struct Inquiry {
	Survey     *survey;
	GHashTable *figures; /* name -> QueueFigures */
	size_t      prefix_size;
};

static void
on_line(JsonObject *line, void *data)
{
	Inquiry *inquiry = data;

	if (!g_str_equal(survey_get_text(line, "mount_point"), INSIDE))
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

Inquiry *
inquiry_new(const char *prefix, const char *name)
{
	Inquiry         *inquiry = g_new0(Inquiry, 1);
	g_autofree char *id = g_strconcat(prefix, name, NULL);

	inquiry->prefix_size = strlen(prefix);
	inquiry->figures = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
	inquiry->survey = survey_new(VMQ_ASK_ONLY_HERE, "clients", "client", id, NULL);
	survey_set_callbacks(inquiry->survey, on_line, NULL, inquiry);
	return inquiry;
}

void
inquiry_free(Inquiry *inquiry)
{
	if (inquiry == NULL)
		return;
	survey_free(inquiry->survey);
	g_hash_table_unref(inquiry->figures);
	g_free(inquiry);
}

const Inquiry *
inquiry_get_for_command(const VmqRequest *request, const char *prefix)
{
	void **slot = vmq_request_get_slot(request, (GDestroyNotify) inquiry_free);

	if (*slot == NULL)
		*slot = inquiry_new(prefix, "*");
	return *slot;
}

bool
inquiry_is_answered(const Inquiry *inquiry)
{
	return survey_get_lines(inquiry->survey) != NULL;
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

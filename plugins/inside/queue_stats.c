/* SPDX-License-Identifier: Apache-2.0 */
/* queue_stats.c - asks this broker about the sessions of bridges or exports */
#include "queue_stats.h"

#include <internal/control.h>
#include <internal/survey.h>

/* What the command calls the mount point of a plugin's sessions. */
#define INSIDE "$inside"

struct QueueStats {
	Survey     *survey;
	GHashTable *figures; /* name -> QueueFigures */
	size_t      prefix_size;
};

static void
on_line(JsonObject *line, void *data)
{
	QueueStats *stats = data;

	if (!line_has(line, "mount_point", INSIDE))
		return;

	QueueFigures figures = {.backlog = line_number(line, "queued") +
	                                   line_number(line, "in_flight"),
	                        .n_dropped = line_number(line, "dropped"),
	                        .oldest_s = line_number(line, "oldest_s")};

	g_hash_table_insert(stats->figures,
	                    g_strdup(line_text(line, "client") + stats->prefix_size),
	                    g_memdup2(&figures, sizeof(figures)));
}

QueueStats *
queue_stats_new(const char *prefix, const char *name)
{
	QueueStats      *stats = g_new0(QueueStats, 1);
	g_autofree char *id = g_strconcat(prefix, name, NULL);

	stats->prefix_size = strlen(prefix);
	stats->figures = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
	stats->survey = survey_new(VMQ_ASK_ONLY_HERE, "clients", "client", id, NULL);
	survey_set_callbacks(stats->survey, on_line, NULL, stats);
	return stats;
}

void
queue_stats_free(QueueStats *stats)
{
	if (stats == NULL)
		return;
	survey_free(stats->survey);
	g_hash_table_unref(stats->figures);
	g_free(stats);
}

const QueueStats *
queue_stats_get_for_command(const VmqRequest *request, const char *prefix)
{
	void **slot = vmq_request_get_slot(request, (GDestroyNotify) queue_stats_free);

	if (*slot == NULL)
		*slot = queue_stats_new(prefix, "*");
	return *slot;
}

bool
queue_stats_is_answered(const QueueStats *stats)
{
	return survey_get_lines(stats->survey) != NULL;
}

const QueueFigures *
queue_stats_find(const QueueStats *stats, const char *name)
{
	return g_hash_table_lookup(stats->figures, name);
}

const char **
queue_stats_list(const QueueStats *stats)
{
	return (const char **) g_hash_table_get_keys_as_array(stats->figures, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* orphans.c - reports the queues of bridges or exports that are no longer configured */
#include "orphans.h"

#include <vibemq/log.h>

static bool
is_configured(const Orphans *orphans, const char *name)
{
	for (guint i = 0; i < orphans->configured->len; i++)
		if (g_str_equal(orphans->kind->get_name(orphans->configured->pdata[i]), name))
			return true;
	return false;
}

static char *
make_remedy(const OrphanKind *kind, const char *name)
{
	g_autofree char *advice = kind->advise(name);
	g_autofree char *id = g_strconcat(kind->prefix, name, NULL);
	g_autofree char *quoted = g_shell_quote(id);

	return g_strdup_printf("%s to send them, or discard them with vibemqctl kick %s "
	                       "--end-session --mount-point '$inside'",
	                       advice, quoted);
}

GPtrArray *
orphans_find(Orphans *orphans, const QueueStats *stats)
{
	const OrphanKind       *kind = orphans->kind;
	g_autofree const char **names = queue_stats_list(stats);
	g_autofree char        *known = g_steal_pointer(&orphans->name);
	GPtrArray              *found = g_ptr_array_new();

	for (const char **name = names; *name != NULL; name++) {
		int64_t backlog = queue_stats_find(stats, *name)->backlog;

		if (is_configured(orphans, *name))
			continue;
		g_ptr_array_add(found, (char *) *name);
		if (backlog > 0 && orphans->name == NULL)
			orphans->name = g_strdup(*name);
		if (backlog == 0 || g_strcmp0(known, orphans->name) == 0)
			continue;

		g_autofree char *remedy = make_remedy(kind, *name);

		vmq_warn(kind->noun,
		         "%s: this %s was removed, but its queue still has %" G_GINT64_FORMAT
		         " messages; %s",
		         *name, kind->noun, backlog, remedy);
	}
	return found;
}

void
orphans_check_health(const Orphans *orphans, VmqHealth *health)
{
	if (orphans->name == NULL)
		return;

	g_autofree char *remedy = make_remedy(orphans->kind, orphans->name);

	vmq_health_report(health, VMQ_DEGRADED, orphans->kind->noun, remedy,
	                  "the %s %s was removed, but messages wait for it", orphans->kind->noun,
	                  orphans->name);
}

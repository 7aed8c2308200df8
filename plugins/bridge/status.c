/* SPDX-License-Identifier: Apache-2.0 */
/* status.c - the command "bridges", their health check, and the sessions of removed bridges */
#include "status.h"

#include "remote.h"
#include "setup/handshake.h"

#include <internal/inside.h>
#include <internal/losses.h>

#define POLL_MS         20
#define SEARCH_MS       60000 /* a failover may bring such a session */
#define SEARCH_AGAIN_MS 5000  /* while there is one */

static char *
advise(const char *name)
{
	return g_strdup_printf("give a bridge \"name: %s\"", name);
}

static const char *
get_name(const void *remote)
{
	return remote_name(remote);
}

static const OrphanKind orphan_kind = {"bridge", LOCAL_ID_PREFIX, get_name, advise};

void
status_retire(const char *name)
{
	g_autofree char *id = g_strconcat(LOCAL_ID_PREFIX, name, NULL);

	vmq_inside_keep_filters(id, g_new0(char *, 1));
}

static void
on_timer(void *data)
{
	StatusSource *source = data;

	if (source->search == NULL)
		source->search = queue_stats_new(LOCAL_ID_PREFIX, "*");
	if (!queue_stats_is_answered(source->search)) {
		vmq_timer_set(source->timer, POLL_MS);
		return;
	}

	g_autoptr(GPtrArray) names = orphans_find(&source->orphans, source->search);

	for (guint i = 0; i < names->len; i++)
		status_retire(names->pdata[i]);
	g_clear_pointer(&source->search, queue_stats_free);
	vmq_timer_set(source->timer, names->len > 0 ? SEARCH_AGAIN_MS : SEARCH_MS);
}

void
status_search(StatusSource *source)
{
	if (source->timer == NULL)
		source->timer = vmq_timer_new(on_timer, source);
	g_clear_pointer(&source->search, queue_stats_free);
	vmq_timer_set(source->timer, 0);
}

void
status_clear(StatusSource *source)
{
	g_clear_pointer(&source->timer, vmq_timer_free);
	g_clear_pointer(&source->search, queue_stats_free);
	g_clear_pointer(&source->orphans.name, g_free);
}

static void
describe_orphans(StatusSource *source, const QueueStats *stats, VmqAnswer *answer)
{
	g_autoptr(GPtrArray) names = orphans_find(&source->orphans, stats);

	for (guint i = 0; i < names->len; i++) {
		const QueueFigures *figures = queue_stats_find(stats, names->pdata[i]);

		if (figures->backlog == 0)
			continue;
		vmq_answer_line(answer, "bridge");
		vmq_answer_text(answer, "bridge", names->pdata[i]);
		vmq_answer_text(answer, "state", "removed");
		vmq_answer_number(answer, "backlog", figures->backlog);
		vmq_answer_number(answer, "oldest_s", figures->oldest_s);
	}
}

/* No queue here shows what waits at the other broker, nor messages with QoS 0. */
static void
check_health(void *state, VmqHealth *health)
{
	const StatusSource *source = state;
	const GPtrArray    *remotes = source->remotes;
	uint32_t            most_ms = vmq_health_get_max_wait_ms();

	orphans_check_health(&source->orphans, health);
	for (guint i = 0; i < remotes->len && most_ms != 0; i++)
		if (remote_get_outage_ms(remotes->pdata[i]) > most_ms)
			vmq_health_report(health, VMQ_DEGRADED, "messages_late",
			                  "`vibemqctl bridges` shows its last error",
			                  "the bridge %s has had no connection for longer than "
			                  "limits.health_max_wait",
			                  remote_name(remotes->pdata[i]));
}

static VmqAnswerState
run_bridges(void *state, const VmqRequest *request, VmqAnswer *answer,
            G_GNUC_UNUSED uint64_t *position)
{
	StatusSource     *source = state;
	const QueueStats *stats = queue_stats_get_for_command(request, LOCAL_ID_PREFIX);

	if (!queue_stats_is_answered(stats))
		return VMQ_ANSWER_LATER;
	for (guint i = 0; i < source->remotes->len; i++) {
		const Remote       *remote = source->remotes->pdata[i];
		const QueueFigures *figures = queue_stats_find(stats, remote_name(remote));
		Queueing            queueing = remote_get_queueing(remote);

		remote_describe(remote, figures != NULL ? figures->backlog : -1, answer);
		if (figures != NULL)
			vmq_answer_number(answer, "oldest_s", figures->oldest_s);
		startup_describe(queueing, source->has_joined, answer);
	}
	if (source->timer != NULL)
		describe_orphans(source, stats, answer);
	return VMQ_ANSWER_DONE;
}

static const VmqCommand commands[] = {
	{.name = "bridges",
         .help = "lists the bridges to other brokers, their backlogs and their last errors",
         .run = run_bridges},
	{.name = NULL},
};

void
status_init(StatusSource *source, VmqHost *host, const GPtrArray *remotes)
{
	*source = (StatusSource){.remotes = remotes, .orphans = {&orphan_kind, remotes}};
	vmq_commands_add(host, commands, source);
	vmq_health_add_check(host, check_health, source);
}

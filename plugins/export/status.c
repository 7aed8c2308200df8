/* SPDX-License-Identifier: Apache-2.0 */
/* status.c - the command "exports", the check of health, and queues without an export */
#include "status.h"

#include "engine.h"
#include "show.h"

#include <vibemq/log.h>

#define POLL_MS   20
#define SEARCH_MS 60000 /* a failover may bring such a queue */

static char *
advise(G_GNUC_UNUSED const char *name)
{
	return g_strdup("configure it again with \"topics: []\"");
}

static const OrphanKind orphan_kind = {"export", VMQ_TAP_PREFIX, engine_get_name, advise};

static void
describe_queue(const QueueFigures *figures, VmqAnswer *answer)
{
	if (figures == NULL)
		return;
	vmq_answer_number(answer, "backlog", figures->backlog);
	vmq_answer_number(answer, "oldest_s", figures->oldest_s);
	vmq_answer_number(answer, "dropped", figures->n_dropped);
}

static bool
is_wanted(const VmqRequest *request, const char *name)
{
	const char *wanted = vmq_request_get(request, "export");

	if (wanted != NULL && g_str_has_prefix(wanted, VMQ_TAP_PREFIX))
		wanted += strlen(VMQ_TAP_PREFIX);
	return wanted == NULL || g_str_equal(wanted, name);
}

/* `answer` may be NULL. Before the start and during the stop there are no engines to compare with. */
static void
find_orphans(Status *status, const QueueStats *stats, const VmqRequest *request, VmqAnswer *answer)
{
	if (status->timer == NULL)
		return;

	g_autoptr(GPtrArray) names = orphans_find(&status->orphans, stats);

	for (guint i = 0; answer != NULL && i < names->len; i++) {
		const QueueFigures *figures = queue_stats_find(stats, names->pdata[i]);

		if (figures->backlog == 0 || !is_wanted(request, names->pdata[i]))
			continue;
		vmq_answer_line(answer, "export");
		vmq_answer_text(answer, "export", names->pdata[i]);
		vmq_answer_text(answer, "state", "removed");
		describe_queue(figures, answer);
	}
}

/* During a move, the queue is here for a moment. So it has to be found twice. */
static void
find_stranded(Status *status, const QueueStats *stats)
{
	bool had_one = status->has_stranded;

	status->has_stranded = false;
	for (guint i = 0; i < status->engines->len; i++) {
		const Engine       *engine = status->engines->pdata[i];
		const QueueFigures *figures = queue_stats_find(stats, engine_get_name(engine));

		if (figures == NULL || figures->backlog == 0 ||
		    engine_get_queueing(engine) != QUEUEING_ELSEWHERE)
			continue;
		status->has_stranded = true;
		if (had_one)
			vmq_warn(
				"export",
				"%s: its queue grows here, but the node that is to run it does not "
				"fetch it; give all nodes the export and a cluster secret",
				engine_get_name(engine));
	}
}

static void
on_timer(void *data)
{
	Status *status = data;

	if (status->search == NULL) {
		status->search = queue_stats_new(VMQ_TAP_PREFIX, "*");
		g_clear_pointer(&status->peer_check, peer_check_free);
		if (status->has_joined && status->engines->len > 0)
			status->peer_check = peer_check_new(status->engines);
	} else if (queue_stats_is_answered(status->search)) {
		find_orphans(status, status->search, NULL, NULL);
		find_stranded(status, status->search);
		g_clear_pointer(&status->search, queue_stats_free);
	}
	vmq_timer_set(status->timer, status->search != NULL ? POLL_MS : SEARCH_MS);
}

void
status_search(Status *status)
{
	if (status->timer == NULL)
		status->timer = vmq_timer_new(on_timer, status);
	vmq_timer_set(status->timer, 0);
}

static VmqAnswerState
run_exports(void *state, const VmqRequest *request, VmqAnswer *answer,
            G_GNUC_UNUSED uint64_t *position)
{
	Status           *status = state;
	const QueueStats *stats = queue_stats_get_for_command(request, VMQ_TAP_PREFIX);

	if (!queue_stats_is_answered(stats))
		return VMQ_ANSWER_LATER;
	for (guint i = 0; i < status->engines->len; i++) {
		const Engine *engine = status->engines->pdata[i];

		if (!is_wanted(request, engine_get_name(engine)))
			continue;
		vmq_answer_line(answer, "export");
		engine_describe(engine, answer);
		startup_describe(engine_get_queueing(engine), status->has_joined, answer);
		describe_queue(queue_stats_find(stats, engine_get_name(engine)), answer);
		engine_describe_work(engine, answer);
	}
	find_orphans(status, stats, request, answer);
	return VMQ_ANSWER_DONE;
}

static void
check_health(void *state, VmqHealth *health)
{
	const Status *status = state;

	for (guint i = 0; i < status->engines->len; i++)
		engine_check_health(status->engines->pdata[i], health);
	orphans_check_health(&status->orphans, health);
}

static const VmqArgument arguments[] = {
	{"export", "NAME", "only this export or rule", .is_first = true},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{.name = "exports",
         .help = "lists the exports to other systems, their backlogs and their last errors",
         .arguments = arguments,
         .run = run_exports},
	{.name = NULL},
};

void
status_init(Status *status, VmqHost *host, const GPtrArray *engines)
{
	*status = (Status){.engines = engines, .orphans = {&orphan_kind, engines}};
	vmq_commands_add(host, commands, status);
	vmq_commands_add(host, show_commands, (void *) engines);
	vmq_health_add_check(host, check_health, status);
}

void
status_clear(Status *status)
{
	g_clear_pointer(&status->timer, vmq_timer_free);
	g_clear_pointer(&status->search, queue_stats_free);
	g_clear_pointer(&status->peer_check, peer_check_free);
	g_clear_pointer(&status->orphans.name, g_free);
}

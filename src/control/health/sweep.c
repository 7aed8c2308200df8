/* SPDX-License-Identifier: Apache-2.0 */
/* sweep.c - searches all sessions for consumers that are late or nearly full */
#include "control/health/sweep.h"

#include "control/health/findings.h"
#include "core/common/core.h"
#include "core/watch/losses.h"
#include "journal/steady.h"
#include "queue/totals.h"
#include "route/router.h"
#include "session/inspect.h"
#include "session/limits/consumer.h"
#include "session/limits/waiting.h"
#include "session/outcomes/expiry.h"

#include <vibemq/loop.h>

#define LOOK_AT_ONCE 1000

/* A burst may fill a queue for a moment. */
#define FULL_LEAST_MS 2000

/* It belongs to the worker that it visits. */
typedef struct {
	int64_t  passed_ms; /* since the one before it */
	uint64_t position;
	unsigned n[N_FINDING_KINDS];
	char    *reasons[N_FINDING_KINDS][FINDINGS_SHOWN];
} Sweep;

static bool    is_running;
static int64_t begun_ms;

static char *
explain_absence(FindingKind kind, const Session *session, const char *who)
{
	int64_t left_ms = steady_now_ms() - session_inspect(session).away_ms + steady_skew_ms();
	g_autoptr(GDateTime) left =
		g_date_time_new_from_unix_utc(CLAMP(left_ms / 1000, 0, UINT32_MAX));
	g_autofree char *since = g_date_time_format(left, "%F %R UTC");

	return g_strdup_printf("%s has been away since %s, and %s", who, since,
	                       kind == FINDING_AWAY_FULL ? "its queue is nearly full"
	                                                 : "messages wait for it");
}

static char *
explain_denial(FindingKind kind, const Session *session, const char *who)
{
	return g_strdup_printf("%s %s, and %s", who,
	                       waiting_inspect(session).is_of_group
	                               ? "has no connected member with the right to read its jobs"
	                               : "has no right to read any of its subscriptions",
	                       kind == FINDING_DENIED_FULL
	                               ? "its queue is nearly full"
	                               : "a message has waited longer than limits.health_max_wait");
}

static char *
explain(FindingKind kind, const Session *session, uint32_t group)
{
	g_autofree char *who = consumer_describe(consumer_of(session));

	if (kind == FINDING_AWAY_LATE || kind == FINDING_AWAY_FULL)
		return explain_absence(kind, session, who);
	if (kind == FINDING_DENIED_LATE || kind == FINDING_DENIED_FULL)
		return explain_denial(kind, session, who);
	if (kind == FINDING_EXPORT_FULL || kind == FINDING_SERVICE_FULL ||
	    kind == FINDING_CLIENT_FULL)
		return g_strdup_printf("the queue of %s is nearly full", who);
	if (kind == FINDING_NO_MEMBER)
		return g_strdup_printf(
			"%s has no connected member, and a job has waited longer than "
			"limits.health_max_wait",
			who);
	if (kind != FINDING_HELD_JOB)
		return g_strdup_printf(
			"%s is stuck or far behind: a message has waited longer than "
			"limits.health_max_wait",
			who);

	g_autofree char *filter = router_name_group(core.router, group);
	g_autofree char *owner =
		filter != NULL ? consumer_describe(consumer_of_service(filter)) : NULL;

	return g_strdup_printf(
		"%s holds a job of %s that has waited longer than limits.health_max_wait", who,
		owner != NULL ? owner : "a former group");
}

static FindingKind
classify_late(Session *session, const ConsumerWait *wait)
{
	if (waiting_lacks_rights(session))
		return FINDING_DENIED_LATE;
	if (wait->is_away)
		return FINDING_AWAY_LATE;
	if (!wait->is_service)
		return wait->group != 0 ? FINDING_HELD_JOB : FINDING_CLIENT_LATE;
	if (session_inspect(session).kind == SESSION_EXPORT)
		return FINDING_EXPORT_LATE;

	Waiting queue = waiting_inspect(session);

	return queue.is_of_group && !queue.is_served ? FINDING_NO_MEMBER : FINDING_SERVICE_LATE;
}

static FindingKind
classify_full(Session *session, const ConsumerWait *wait)
{
	if (waiting_lacks_rights(session))
		return FINDING_DENIED_FULL;
	if (wait->is_away)
		return FINDING_AWAY_FULL;
	if (wait->is_service && session_inspect(session).kind == SESSION_EXPORT)
		return FINDING_EXPORT_FULL;
	return wait->is_service ? FINDING_SERVICE_FULL : FINDING_CLIENT_FULL;
}

static void
note(Sweep *sweep, FindingKind kind, const Session *session, uint32_t group)
{
	if (sweep->n[kind] < FINDINGS_SHOWN)
		sweep->reasons[kind][sweep->n[kind]++] = explain(kind, session, group);
}

static void
look_at(Sweep *sweep, Session *session)
{
	const Limits *limits = core_limits();
	ConsumerWait  wait = consumer_sample_wait(session, sweep->passed_ms);

	if (limits->health_max_wait_ms != 0 && wait.waited_ms > limits->health_max_wait_ms)
		note(sweep, classify_late(session, &wait), session, wait.group);
	if (limits->health_queue_percent != 0 && wait.waited_ms >= FULL_LEAST_MS &&
	    !wait.is_catching_up &&
	    waiting_inspect(session).percent >= limits->health_queue_percent)
		note(sweep, classify_full(session, &wait), session, 0);
}

static void
free_sweep(void *data)
{
	Sweep *sweep = data;

	for (FindingKind kind = 0; kind < N_FINDING_KINDS; kind++)
		for (unsigned i = 0; i < sweep->n[kind]; i++)
			g_free(sweep->reasons[kind][i]);
	g_free(sweep);
}

static void
on_done(void *data)
{
	Sweep *sweep = data;

	for (FindingKind kind = 0; kind < N_FINDING_KINDS; kind++)
		for (unsigned i = 0; i < sweep->n[kind]; i++)
			findings_add(kind, g_steal_pointer(&sweep->reasons[kind][i]));
	findings_end_sweep();
	is_running = false;
	free_sweep(sweep);
}

static void
on_step(void *data)
{
	Sweep   *sweep = data;
	unsigned worker = vmq_worker_here();
	uint64_t n = 0;
	Session *session;

	while ((session = sessions_next_with_groups(&sweep->position)) != NULL) {
		Expired expired = waiting_drop_expired(session);

		n += 1 + expired.n;
		/* Expired messages would make the consumer seem late, or nearly full. */
		if (expired.is_postponed)
			expiry_catch_up();
		else
			look_at(sweep, session);
		if (n >= LOOK_AT_ONCE) {
			vmq_invoke(worker, on_step, sweep, free_sweep);
			return;
		}
	}
	sweep->position = 0;
	if (worker + 1 < vmq_workers())
		vmq_invoke(worker + 1, on_step, sweep, free_sweep);
	else
		vmq_invoke(0, on_done, sweep, free_sweep);
}

void
sweep_begin(void)
{
	if (is_running)
		return;

	Sweep *sweep = g_new0(Sweep, 1);

	sweep->passed_ms = vmq_now_ms() - begun_ms;
	begun_ms = vmq_now_ms();
	is_running = true;
	if (queue_get_totals().n > 0 || vmq_counter_read(core.counters.in_flight) > 0)
		on_step(sweep);
	else
		on_done(sweep);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* startup.c - keeps a node from being ready until messages are queued for the clients of a plugin */
#include "startup.h"

#include <internal/survey.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

#define POLL_MS 10

/* A silent node must not keep the others from being asked again. */
#define ASK_AGAIN_MS 500

/* The longest wait, and the longest while no node says that it is about to subscribe. */
#define START_TIMEOUT_MS 10000
#define UNCLAIMED_MS     1000

struct Startup {
	const StartupKind *kind;

	VmqHost         *host;
	const GPtrArray *clients;
	VmqCounter       timeouts;
	VmqTimer        *timer;
	Survey          *survey;
	GHashTable      *queueing; /* the names of the clients that some node has reported so */
	int64_t          began_ms, asked_ms, claimed_ms;
};

static void
on_line(JsonObject *line, void *data)
{
	Startup    *startup = data;
	const char *name = line_optional(line, startup->kind->noun);

	if (name != NULL && line_switch(line, "queueing"))
		g_hash_table_add(startup->queueing, g_strdup(name));
	else if (json_object_has_member(line, "queueing"))
		startup->claimed_ms = vmq_now_ms();
}

static void
ask_nodes(Startup *startup)
{
	if (startup->survey != NULL && survey_get_lines(startup->survey) == NULL &&
	    vmq_now_ms() - startup->asked_ms < ASK_AGAIN_MS)
		return;
	survey_free(startup->survey);
	startup->survey = survey_new(0, startup->kind->command, NULL);
	survey_set_callbacks(startup->survey, on_line, NULL, startup);
	startup->asked_ms = vmq_now_ms();
}

/* Returns a client that is still waited for, or NULL. */
static const void *
find_missing(const Startup *startup)
{
	for (guint i = 0; i < startup->clients->len; i++) {
		const void *client = startup->clients->pdata[i];
		Queueing    queueing = startup->kind->get_queueing(client);

		if (queueing == QUEUEING_SOON ||
		    (queueing == QUEUEING_ELSEWHERE &&
		     !g_hash_table_contains(startup->queueing, startup->kind->get_name(client))))
			return client;
	}
	return NULL;
}

static void
check(void *data)
{
	Startup    *startup = data;
	const void *missing = find_missing(startup);

	if (missing != NULL && startup->kind->get_queueing(missing) == QUEUEING_SOON)
		startup->claimed_ms = vmq_now_ms();
	if (missing != NULL && vmq_now_ms() < MIN(startup->began_ms + START_TIMEOUT_MS,
	                                          startup->claimed_ms + UNCLAIMED_MS)) {
		ask_nodes(startup);
		vmq_timer_set(startup->timer, POLL_MS);
		vmq_set_waiting(startup->host, startup->kind->wait);
		return;
	}
	if (missing != NULL) {
		vmq_counter_add(startup->timeouts, 1);
		vmq_warn(startup->kind->noun,
		         "%s: no node has reported in time that it queues messages for this %s, "
		         "so the first ones may not be forwarded; check that all nodes have the "
		         "%s and a cluster secret",
		         startup->kind->get_name(missing), startup->kind->noun,
		         startup->kind->noun);
	}
	g_clear_pointer(&startup->survey, survey_free);
	if (startup->kind->on_over != NULL)
		startup->kind->on_over();
	vmq_set_waiting(startup->host, NULL);
}

Startup *
startup_new(VmqHost *host, const StartupKind *kind, const GPtrArray *clients, VmqCounter timeouts)
{
	Startup *startup = g_new0(Startup, 1);

	startup->kind = kind;
	startup->host = host;
	startup->clients = clients;
	startup->timeouts = timeouts;
	startup->timer = vmq_timer_new(check, startup);
	startup->queueing = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	startup->began_ms = startup->claimed_ms = vmq_now_ms();
	check(startup);
	return startup;
}

void
startup_free(Startup *startup)
{
	if (startup == NULL)
		return;
	survey_free(startup->survey);
	vmq_timer_free(startup->timer);
	g_hash_table_unref(startup->queueing);
	g_free(startup);
}

void
startup_describe(Queueing queueing, bool has_joined, VmqAnswer *answer)
{
	if (queueing != QUEUEING_NEEDLESS && (queueing != QUEUEING_ELSEWHERE || !has_joined))
		vmq_answer_switch(answer, "queueing", queueing == QUEUEING_HERE);
}

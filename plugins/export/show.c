/* SPDX-License-Identifier: Apache-2.0 */
/* show.c - the commands "export show" and "export queries" */
#include "show.h"

#include "digests.h"
#include "engine.h"

#include <internal/control.h>
#include <vibemq/loop.h>

/* Any other part of a URL may be a secret. Returns a new string, or NULL if the host is unknown. */
static char *
describe_target(const Settings *settings)
{
	if (settings->driver == &postgresql_driver) {
		g_autoptr(GPtrArray) hosts = g_ptr_array_new_with_free_func(g_free);

		g_free(digests_describe_target(settings, hosts));
		g_ptr_array_add(hosts, NULL);

		/* libpq takes the host of a service from a file. */
		return strstr(settings->target, "service=") == NULL
		               ? g_strjoinv(",", (char **) hosts->pdata)
		               : NULL;
	}
	if (settings->driver == &kafka_driver || settings->driver->republishes)
		return g_strdup(settings->target);

	g_autoptr(GUri) uri = g_uri_parse(settings->target, G_URI_FLAGS_ENCODED, NULL);

	return uri == NULL ? NULL
	                   : g_uri_join(G_URI_FLAGS_ENCODED, g_uri_get_scheme(uri), NULL,
	                                g_uri_get_host(uri), g_uri_get_port(uri), "", NULL, NULL);
}

/* A filter may contain commas, so each has its own line. */
static void
put_filters(VmqAnswer *answer, const char *name, const char *option, char **filters)
{
	for (; *filters != NULL; filters++) {
		vmq_answer_line(answer, "export_filter");
		vmq_answer_text(answer, "export", name);
		vmq_answer_text(answer, "option", option);
		vmq_answer_text(answer, "filter", *filters);
	}
}

static VmqAnswerState
run_show(void *state, G_GNUC_UNUSED const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	const GPtrArray *engines = state;

	for (guint i = 0; i < engines->len; i++) {
		const Settings  *settings = engine_get_settings(engines->pdata[i]);
		g_autofree char *target = describe_target(settings);
		int64_t          since_ms = engine_get_first_run_ms(engines->pdata[i]);

		vmq_answer_line(answer, "export_settings");
		vmq_answer_text(answer, "export", settings->name);
		vmq_answer_text(answer, "kind", settings->driver->name);
		vmq_answer_text(answer, "target", target);
		vmq_answer_switch(answer, "has_query", settings->select != NULL);
		if (since_ms != 0)
			vmq_answer_number(answer, "counted_for_s",
			                  (vmq_now_ms() - since_ms) / 1000);
		put_filters(answer, settings->name, "topics", settings->topics);
		put_filters(answer, settings->name, "exclude", settings->excluded);
	}
	return VMQ_ANSWER_DONE;
}

static VmqAnswerState
run_queries(void *state, G_GNUC_UNUSED const VmqRequest *request, VmqAnswer *answer,
            G_GNUC_UNUSED uint64_t *position)
{
	const GPtrArray *engines = state;

	for (guint i = 0; i < engines->len; i++) {
		vmq_answer_line(answer, "export_query");
		vmq_answer_text(answer, "export", engine_get_name(engines->pdata[i]));
		vmq_answer_text(answer, "select", engine_get_settings(engines->pdata[i])->select);
	}
	return VMQ_ANSWER_DONE;
}

/* A query may contain a secret, such as the value of a header, so its command is privileged. */
const VmqCommand show_commands[] = {
	{"export-show", "shows the topic filters and the target of each export", .run = run_show},
	{"export-queries", "shows the query of each export", .run = run_queries,
         .flags = VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_PRIVILEGED},
	{.name = NULL},
};

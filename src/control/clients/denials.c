/* SPDX-License-Identifier: Apache-2.0 */
/* denials.c - the commands denials and may-subscribe: who was denied lately, and why */
#include "control/clients/denials.h"

#include "control/clients/publisher.h"
#include "core/watch/denial_stats.h"
#include "session/inspect.h"

#include <vibemq/loop.h>

/* The most clients that a node lists for each action. */
#define MAX_CLIENTS 10

/* Logins come last, as they have a table of their own. */
static int
most_denied_first(gconstpointer a, gconstpointer b)
{
	const DeniedClient *one = a, *other = b;

	if ((one->action == DENIED_LOGIN) != (other->action == DENIED_LOGIN))
		return one->action == DENIED_LOGIN ? 1 : -1;
	if (one->n != other->n)
		return one->n > other->n ? -1 : 1;
	return (one->last_ms < other->last_ms) - (one->last_ms > other->last_ms);
}

static void
put_client(VmqAnswer *answer, const DeniedClient *client)
{
	bool is_login = client->action == DENIED_LOGIN;

	vmq_answer_line(answer, is_login ? "refused_login" : "denied");
	vmq_answer_text(answer, "client", client->id);
	vmq_answer_text(answer, "mount_point", client->mount);
	vmq_answer_text(answer, "user", *client->user != '\0' ? client->user : NULL);
	if (!is_login)
		vmq_answer_text(answer, "action",
		                client->action == DENIED_PUBLISH ? "publish" : "subscribe");
	vmq_answer_number(answer, is_login ? "refusals" : "denials", (int64_t) client->n);
	vmq_answer_number(answer, "ago_s", (vmq_now_ms() - client->last_ms) / 1000);
	vmq_answer_text(answer, is_login ? "why" : "topic", client->detail);
}

static VmqAnswerState
run_denials(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqRequest *request, VmqAnswer *answer,
            G_GNUC_UNUSED uint64_t *position)
{
	uint64_t totals[N_DENIED_ACTIONS];
	unsigned n_listed[N_DENIED_ACTIONS] = {0};
	g_autoptr(GArray) clients = denial_stats_list(totals);

	vmq_answer_line(answer, "denials");
	vmq_answer_number(answer, "messages", (int64_t) totals[DENIED_PUBLISH]);
	vmq_answer_number(answer, "subscriptions", (int64_t) totals[DENIED_SUBSCRIBE]);
	if (totals[DENIED_LOGIN] > 0)
		vmq_answer_number(answer, "logins", (int64_t) totals[DENIED_LOGIN]);
	g_array_sort(clients, most_denied_first);
	for (unsigned i = 0; i < clients->len; i++) {
		const DeniedClient *client = &g_array_index(clients, DeniedClient, i);

		if (n_listed[client->action]++ < MAX_CLIENTS)
			put_client(answer, client);
	}
	return VMQ_ANSWER_DONE;
}

/* `prefix` is that of the client's mount point, or NULL. */
static void
put_subscriber(const VmqRequest *request, VmqAnswer *answer, const char *prefix,
               Prediction prediction)
{
	size_t      group_size;
	const char *plain = vmq_filter_strip_share(vmq_request_get(request, "filter"), &group_size);
	g_autofree char *filter = g_strconcat(prefix != NULL ? prefix : "", plain, NULL);

	vmq_answer_line(answer, "subscriber");
	vmq_answer_text(answer, "client", vmq_request_get(request, "client"));
	vmq_answer_text(answer, "filter", filter);
	publisher_put_decision(answer, &prediction);
	publisher_put_remarks(answer, &prediction);
}

static VmqAnswerState
run_may_subscribe(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
                  uint64_t *position)
{
	const char *filter = vmq_request_get(request, "filter");
	const char *id = vmq_request_get(request, "client"),
		   *user = vmq_request_get(request, "user");

	if (!vmq_filter_is_valid(filter)) {
		vmq_answer_error(answer, "\"%s\" is not a topic filter", filter);
		return VMQ_ANSWER_DONE;
	}
	if (user != NULL && vmq_worker_here() == 0)
		put_subscriber(request, answer, NULL,
		               prediction_for_names(id, *user != '\0' ? user : NULL,
		                                    VMQ_ACCESS_SUBSCRIBE, filter));

	const Session *session = user == NULL ? sessions_next_of(id, position) : NULL;

	if (session == NULL)
		return VMQ_ANSWER_DONE;
	put_subscriber(request, answer, publisher_get_prefix(session_inspect(session).owner.mount),
	               prediction_for_session(session, VMQ_ACCESS_SUBSCRIBE, filter));
	return VMQ_ANSWER_MORE;
}

static const VmqArgument arguments[] = {
	{.name = "filter",
         .value = "FILTER",
         .is_first = true,
         .is_required = true,
         .help = "the topic filter"},
	{.name = "client", .value = "ID", .is_required = true, .help = "the client identifier"},
	{.name = "user",
         .value = "NAME",
         .help = "check it as this user, without its session; \"\" for none"},
	{.name = NULL},
};

const VmqCommand denials_commands[] = {
	{.name = "denials",
         .help = "lists the clients whose messages, subscriptions or logins were denied lately",
         .run = run_denials},
	{.name = "may-subscribe",
         .help = "tells whether a client may read all topics of a filter",
         .arguments = arguments,
         .flags = VMQ_COMMAND_EACH_WORKER,
         .run = run_may_subscribe},
	{.name = NULL},
};

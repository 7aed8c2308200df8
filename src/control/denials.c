/* SPDX-License-Identifier: Apache-2.0 */
/* denials.c - the commands denials and may-subscribe: who was denied lately, and why */
#include "control/denials.h"

#include "control/publisher.h"
#include "core/access.h"
#include "core/denial_stats.h"
#include "core/hooks.h"
#include "net/conn.h"
#include "session/inspect.h"

#include <internal/service_name.h>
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

static void
put_subscriber(VmqAnswer *answer, const VmqClient *client, const char *given, bool is_absent)
{
	size_t           group_size;
	const char      *prefix = publisher_get_prefix(client->mount);
	const char      *plain = vmq_filter_strip_share(given, &group_size);
	g_autofree char *filter = g_strconcat(prefix != NULL ? prefix : "", plain, NULL);
	g_autofree char *with_group =
		g_strdup_printf("%.*s%s", (int) (plain - given), given, filter);
	VmqAccess access = {.kind = VMQ_ACCESS_SUBSCRIBE, .topic = filter};
	VmqRuling ruling =
		access_ask(client, is_absent, &access) ? VMQ_RULING_ALLOW : VMQ_RULING_DENY;

	access.topic = with_group;
	if (ruling == VMQ_RULING_ALLOW && hooks_get_service() != NULL && !is_absent)
		ruling = conn_peek_ruling(client, &access);
	else if (ruling == VMQ_RULING_ALLOW &&
	         access_needs_service(client, access.kind, with_group))
		ruling = VMQ_RULING_UNKNOWN;
	vmq_answer_line(answer, "subscriber");
	vmq_answer_text(answer, "client", client->id);
	vmq_answer_text(answer, "filter", filter);
	vmq_answer_switch(answer, "allowed", ruling != VMQ_RULING_DENY);
	vmq_answer_text(answer, "why", ruling == VMQ_RULING_DENY ? access.why : NULL);
	if (ruling == VMQ_RULING_UNKNOWN) {
		vmq_answer_switch(answer, "service_decides", true);
		vmq_answer_text(answer, "service", vmq_rights_service_get_name());
	}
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
		put_subscriber(answer,
		               &(VmqClient){.id = id,
		                            .username = *user != '\0' ? user : NULL,
		                            .address = "-"},
		               filter, true);

	const Session *session = user == NULL ? sessions_next_of(id, position) : NULL;

	if (session == NULL)
		return VMQ_ANSWER_DONE;

	SessionInfo info = session_inspect(session);
	VmqClient   absent = {.id = id,
	                      .username = info.owner.username,
	                      .address = "-",
	                      .mount = info.owner.mount};

	put_subscriber(answer, info.client != NULL ? info.client : &absent, filter,
	               info.client == NULL);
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

/* SPDX-License-Identifier: Apache-2.0 */
/* denials.c - the command denials: the clients that were denied most in the last five minutes */
#include "control/denials.h"

#include "core/denial_stats.h"

#include <vibemq/loop.h>

/* The most clients that a node lists for each action. */
#define MAX_CLIENTS 10

static int
most_denied_first(gconstpointer a, gconstpointer b)
{
	const DeniedClient *one = a, *other = b;

	if (one->n != other->n)
		return one->n > other->n ? -1 : 1;
	return (one->last_ms < other->last_ms) - (one->last_ms > other->last_ms);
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
	g_array_sort(clients, most_denied_first);
	for (unsigned i = 0; i < clients->len; i++) {
		const DeniedClient *client = &g_array_index(clients, DeniedClient, i);

		if (n_listed[client->action]++ >= MAX_CLIENTS)
			continue;
		vmq_answer_line(answer, "denied");
		vmq_answer_text(answer, "client", client->id);
		vmq_answer_text(answer, "mount_point", client->mount);
		vmq_answer_text(answer, "user", *client->user != '\0' ? client->user : NULL);
		vmq_answer_text(answer, "action",
		                client->action == DENIED_PUBLISH ? "publish" : "subscribe");
		vmq_answer_number(answer, "denials", (int64_t) client->n);
		vmq_answer_number(answer, "ago_s", (vmq_now_ms() - client->last_ms) / 1000);
		vmq_answer_text(answer, "topic", client->topic);
	}
	return VMQ_ANSWER_DONE;
}

const VmqCommand denials_commands[] = {
	{.name = "denials",
         .help = "lists the clients whose messages or subscriptions were denied lately",
         .run = run_denials},
	{.name = NULL},
};

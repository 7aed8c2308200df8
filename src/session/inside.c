/* SPDX-License-Identifier: Apache-2.0 */
/* inside.c - removes what a plugin's session has left from earlier settings */
#include "session/inspect.h"
#include "session/session_priv.h"

#include <internal/inside.h>
#include <vibemq/hash.h>
#include <vibemq/loop.h>

typedef struct {
	char  *client_id;
	char **filters;
} Request;

static void
request_free(void *data)
{
	g_autofree Request *request = data;

	g_free(request->client_id);
	g_strfreev(request->filters);
}

static void
unsubscribe_others(Session *session, char **filters)
{
	g_autoptr(GHashTable) kept = g_hash_table_new(vmq_str_hash, g_str_equal);
	g_autofree char *last = NULL;
	SubscribeRequest next;

	for (char **filter = filters; *filter != NULL; filter++)
		g_hash_table_add(kept, *filter);
	while (session_next_filter(session, last, &next)) {
		g_free(last);
		last = g_strdup(next.filter);
		if (!g_hash_table_contains(kept, last))
			session_unsubscribe(session, last);
	}
}

static void
keep_filters(void *data)
{
	Request *request = data;
	Session *session = session_named(request->client_id, INSIDE_MOUNT);

	if (session != NULL && session->move == NULL && session->note == NULL) {
		SessionInfo info = session_inspect(session);

		if (info.n_filters > 0)
			unsubscribe_others(session, request->filters);
		else if (request->filters[0] == NULL && session->outlet == NULL &&
		         info.n_queued + info.n_in_flight + session->received.n == 0)
			session_end(session);
	}
	request_free(request);
}

void
vmq_inside_keep_filters(const char *client_id, char **filters)
{
	Request *request = g_new(Request, 1);

	*request = (Request){g_strdup(client_id), filters};
	vmq_invoke(session_worker_for(client_id), keep_filters, request, request_free);
}

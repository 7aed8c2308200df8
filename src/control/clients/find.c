/* SPDX-License-Identifier: Apache-2.0 */
/* find.c - the command find: clients, searched and sorted, a page at a time */
#include "control/clients/find.h"

#include "base/clock.h"
#include "control/clients/clients.h"
#include "control/common/paging.h"
#include "core/common/core.h"
#include "net/listener/recent.h"

#include <internal/control.h>
#include <vibemq/loop.h>

/* The steps for a connection that has ended recently. */
#define STEPS_PER_RECENT 4

/* A client with long names counts as one more for each of so many bytes. */
#define LOOK_BYTES 64

typedef enum {
	BY_CLIENT,
	BY_USER,
	BY_ADDRESS,
	BY_NODE,
	BY_CONNECTED,
	BY_SUBSCRIPTIONS,
	BY_QUEUED,
	BY_DROPPED,
	BY_RECEIVED,
	BY_SENT,
} Column;

static const char *const columns[] = {"client",    "user",          "address", "node",
                                      "connected", "subscriptions", "queued",  "dropped",
                                      "received",  "sent",          NULL};

typedef enum { STATE_ANY, STATE_CONNECTED, STATE_AWAY } State;

/* "offline" is another name for "away". */
static const char *const states[] = {"any", "connected", "away", "offline", NULL};

/* A session, or a copy of what is remembered of a client without one. */
typedef struct {
	VmqAddr     addr;
	const char *client_id; /* NULL: a session */
	const char *mount, *username, *address, *why;
	int64_t     at_ms;
	bool        was_refused;
	char        texts[];
} Item;

typedef struct {
	Paging  *paging; /* of Item */
	Column   column;
	State    state;
	uint64_t position; /* of sessions_next() */
	bool     has_seen_all, omits_exports;

	RecentCursor cursor;
	bool         has_seen_recent;
} Search;

/* The place of the argument's value among the choices, 0 without one; -1: it is none of them. */
static int
choose(const VmqRequest *request, VmqAnswer *answer, const char *name, const char *const *choices)
{
	const char *value = vmq_request_get(request, name);

	for (int i = 0; choices[i] != NULL; i++)
		if (value == NULL || g_str_equal(value, choices[i]))
			return i;

	g_autofree char *all = g_strjoinv(", ", (char **) choices);

	vmq_answer_error(answer, "%s: \"%s\" is none of %s", name, value, all);
	return -1;
}

/* Returns false if an argument is wrong. The answer then has the error. */
static bool
begin_search(Search *search, const VmqRequest *request, VmqAnswer *answer)
{
	int     column = choose(request, answer, "by", columns);
	int     state = column >= 0 ? choose(request, answer, "state", states) : -1;
	Paging *paging = state >= 0 ? paging_new(request, answer) : NULL;

	*search = (Search){.paging = paging,
	                   .column = (Column) column,
	                   .state = (State) MIN(state, STATE_AWAY)};
	search->omits_exports = vmq_request_get(request, "no_exports") != NULL;
	search->has_seen_recent =
		vmq_request_get(request, "recent") == NULL || search->state == STATE_CONNECTED;
	return paging != NULL;
}

static void
key_text(Paging *paging, const char *text)
{
	paging_key_text(paging, vmq_bytes(text != NULL ? text : ""));
}

/* In seconds of the wall clock, which nodes can compare; 0: it is not connected. */
static uint64_t
connected_at_s(const VmqClient *client)
{
	if (client == NULL)
		return 0;
	return (uint64_t) (clock_wall_ms() - clock_monotonic_ms() + client->connected_ms) / 1000;
}

static void
key_column(Paging *paging, Column column, const SessionInfo *info)
{
	const VmqClient *client = info->client;

	switch (column) {
	case BY_CLIENT:
		break;
	case BY_USER:
		key_text(paging, info->owner.username);
		break;
	case BY_ADDRESS:
		key_text(paging, client != NULL ? client->address : NULL);
		break;
	case BY_NODE:
		key_text(paging, core.node_id);
		break;
	case BY_CONNECTED:
		paging_key_number(paging, connected_at_s(client));
		break;
	case BY_SUBSCRIPTIONS:
		paging_key_number(paging, info->n_filters);
		break;
	case BY_QUEUED:
		paging_key_number(paging, info->n_queued);
		break;
	case BY_DROPPED:
		paging_key_number(paging, info->n_dropped);
		break;
	case BY_RECEIVED:
		paging_key_number(paging, client != NULL ? client->n_received : 0);
		break;
	case BY_SENT:
		paging_key_number(paging, client != NULL ? client->n_sent : 0);
		break;
	}
}

static bool
is_wanted(const Search *search, const SessionInfo *info, const char *text)
{
	if (search->omits_exports && info->kind == SESSION_EXPORT)
		return false;
	if (search->state != STATE_ANY && (search->state == STATE_AWAY) != (info->client == NULL))
		return false;
	return paging_matches(info->owner.client_id, text) ||
	       paging_matches(info->owner.username, text) ||
	       (info->client != NULL && paging_matches(info->client->address, text));
}

/* Returns the steps that it took. */
static size_t
look_at(Search *search, const Session *session, const char *text)
{
	SessionInfo info = session_inspect(session);
	Item        item = {.addr = session_addr(session)};
	size_t      size = strlen(info.owner.client_id) +
	              (info.owner.username != NULL ? strlen(info.owner.username) : 0);

	if (is_wanted(search, &info, text)) {
		key_column(search->paging, search->column, &info);
		key_text(search->paging, info.owner.client_id);
		key_text(search->paging, info.owner.mount);
		key_text(search->paging, core.node_id);
		if (paging_wants(search->paging))
			paging_add(search->paging, g_memdup2(&item, sizeof(item)));
	}
	return 1 + size / LOOK_BYTES;
}

static Item *
item_of_recent(const char *client_id, const RecentEnd *end)
{
	const char *texts[] = {client_id, end->mount, end->username, end->address, end->why};
	size_t      size = 0;

	for (unsigned i = 0; i < G_N_ELEMENTS(texts); i++)
		size += texts[i] != NULL ? strlen(texts[i]) + 1 : 0;

	Item        *item = g_malloc0(sizeof(Item) + size);
	const char **copies[] = {&item->client_id, &item->mount, &item->username, &item->address,
	                         &item->why};
	char        *at = item->texts;

	for (unsigned i = 0; i < G_N_ELEMENTS(texts); i++) {
		if (texts[i] == NULL)
			continue;
		*copies[i] = at;
		at = g_stpcpy(at, texts[i]) + 1;
	}
	item->at_ms = end->at_ms;
	item->was_refused = end->lasted_ms < 0;
	return item;
}

/* Whether look_at() has found the client already. It does not know the address of one that is offline. */
static bool
is_listed(const Search *search, const char *text)
{
	uint64_t position = 0;

	for (const Session *one;
	     (one = sessions_next_of(search->cursor.client_id, &position)) != NULL;) {
		SessionInfo info = session_inspect(one);

		if (g_strcmp0(info.owner.mount, search->cursor.mount) == 0)
			return info.client != NULL || is_wanted(search, &info, text);
	}
	return false;
}

static void
look_at_recent(Search *search, const RecentEnd *end, const char *text)
{
	const char *client_id = search->cursor.client_id;

	if ((!paging_matches(client_id, text) && !paging_matches(end->username, text) &&
	     !paging_matches(end->address, text)) ||
	    is_listed(search, text))
		return;
	if (search->column == BY_ADDRESS)
		key_text(search->paging, end->address);
	else
		key_column(search->paging, search->column,
		           &(SessionInfo){.owner.username = (char *) end->username});
	key_text(search->paging, client_id);
	key_text(search->paging, end->mount);
	key_text(search->paging, core.node_id);
	/* Other workers may know the client, too, and each line needs a key of its own. */
	paging_key_number(search->paging, vmq_worker_here());
	if (paging_wants(search->paging))
		paging_add(search->paging, item_of_recent(client_id, end));
}

static void
put_recent(VmqAnswer *answer, const Item *item)
{
	SessionInfo info = {.owner = {.client_id = (char *) item->client_id,
	                              .mount = (char *) item->mount,
	                              .username = (char *) item->username},
	                    .away_ms = vmq_now_ms() - item->at_ms};

	clients_put(answer, "client", &info);
	vmq_answer_text(answer, "address", item->address);
	vmq_answer_text(answer, "recent", item->was_refused ? "refused" : "disconnected");
	vmq_answer_text(answer, "why", item->why);
}

static VmqAnswerState
put_page(Search *search, VmqAnswer *answer)
{
	while (!vmq_answer_is_full(answer)) {
		const Item *item = paging_next(search->paging);

		if (item == NULL) {
			paging_put_total(search->paging, answer);
			return VMQ_ANSWER_DONE;
		}
		if (item->client_id != NULL) {
			put_recent(answer, item);
			paging_put_key(search->paging, answer);
			continue;
		}

		const Session *session = session_find_at(item->addr);

		if (session != NULL) {
			SessionInfo info = session_inspect(session);

			clients_put(answer, "client", &info);
			paging_put_key(search->paging, answer);
		}
	}
	return VMQ_ANSWER_MORE;
}

static void
clear_search(void *data)
{
	paging_free(((Search *) data)->paging);
	recent_cursor_clear(&((Search *) data)->cursor);
}

static VmqAnswerState
run_find(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
         G_GNUC_UNUSED uint64_t *position)
{
	const char *text = vmq_request_get(request, "text");
	Search     *search = vmq_request_get_state(request, sizeof(Search), clear_search);

	if (search->paging == NULL && !begin_search(search, request, answer))
		return VMQ_ANSWER_DONE;
	while (!search->has_seen_all && !vmq_answer_is_full(answer)) {
		const Session *session = sessions_next(&search->position);

		search->has_seen_all = session == NULL;
		if (session != NULL)
			vmq_answer_charge(answer, look_at(search, session, text));
	}
	if (!search->has_seen_all)
		return VMQ_ANSWER_MORE;
	while (!search->has_seen_recent && !vmq_answer_is_full(answer)) {
		const RecentEnd *end = recent_next(&search->cursor);

		search->has_seen_recent = end == NULL;
		if (end != NULL)
			look_at_recent(search, end, text);
		vmq_answer_charge(answer, STEPS_PER_RECENT);
	}
	return search->has_seen_recent ? put_page(search, answer) : VMQ_ANSWER_MORE;
}

static const VmqArgument arguments[] = {
	{.name = "text",
         .value = "TEXT",
         .is_first = true,
         .help = "only clients whose identifier, user or address has this text"},
	{.name = "state",
         .value = "STATE",
         .help = "only clients that are \"connected\", or \"offline\" (also \"away\")"},
	{.name = "by",
         .value = "COLUMN",
         .help = "the order: client, user, address, node, connected, subscriptions, queued, "
                 "dropped, received or sent"},
	{.name = "no_exports", .help = "leave out the sessions of exports"},
	{.name = "recent",
         .help = "also clients that have disconnected or were refused, and have no session"},
	PAGING_ARGUMENTS,
	{.name = NULL},
};

const VmqCommand find_commands[] = {
	{.name = "find",
         .help = "searches clients by identifier, user, address or state, and sorts them",
         .arguments = arguments,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_find},
	{.name = NULL},
};

/* SPDX-License-Identifier: Apache-2.0 */
/* clients.c - the routes of EMQX's API that list clients and end their sessions */
#include "clients.h"

#include "strict.h"

/* The longest pattern that the command "clients" takes. */
#define PATTERN_BYTES 256

typedef struct {
	/* The JSON of the matching clients up to the end of the page, sorted as text. */
	GSequence *items;
	guint64    count;
	unsigned   n_searches; /* one for each identifier in the query, or one for all clients */
	char      *mount;      /* of the first one */
	bool       has_other_mounts;
	CallFunc   on_done;
} Matches;

static void
free_matches(void *data)
{
	Matches *matches = data;

	g_sequence_free(matches->items);
	g_free(matches->mount);
	g_free(matches);
}

/* Returns the client's IP address, to be freed; NULL: it is offline, or at a Unix socket. */
static char *
read_ip(JsonObject *line)
{
	const char *address = line_text(line, "address"), *colon = strrchr(address, ':');

	if (colon == NULL)
		return NULL;

	g_autofree char *host = g_strndup(address, (gsize) (colon - address));
	g_autoptr(GInetAddress) ip =
		g_inet_address_new_from_string(g_strstrip(g_strdelimit(host, "[]", ' ')));

	return ip != NULL ? g_inet_address_to_string(ip) : NULL;
}

static void
put_text(GString *out, const char *name, const char *text)
{
	strict_put_name(out, name);
	if (text != NULL)
		strict_quote(out, text);
	else
		g_string_append(out, "null");
}

static char *
print_client(JsonObject *line, const char *ip, bool is_connected)
{
	GString *out = g_string_new("{");
	g_autoptr(GDateTime) time = g_date_time_new_from_unix_utc(
		g_get_real_time() / G_USEC_PER_SEC - line_number(line, "connected_for_s"));
	g_autofree char *since =
		is_connected && time != NULL ? g_date_time_format(time, "%FT%T.000+00:00") : NULL;

	put_text(out, "clientid", line_text(line, "client"));
	/* A quote sorts before null, so a connection comes before a leftover session of its client. */
	put_text(out, "connected_at", since);
	put_text(out, "username", line_optional(line, "user"));
	put_text(out, "node", call_get_node(line));
	put_text(out, "ip_address", ip);
	g_string_append_printf(out, ",\"port\":%s,\"connected\":%s}",
	                       ip != NULL ? strrchr(line_text(line, "address"), ':') + 1 : "null",
	                       is_connected ? "true" : "false");
	return g_string_free(out, FALSE);
}

static bool
is_among(GPtrArray *names, const char *name)
{
	return names->len == 0 ||
	       (name != NULL && g_ptr_array_find_with_equal_func(names, name, g_str_equal, NULL));
}

static int
compare_items(const void *a, const void *b, G_GNUC_UNUSED void *unused)
{
	return strcmp(a, b);
}

static void
on_client(Call *call, JsonObject *line)
{
	Matches         *matches = call->state;
	const Query     *query = &call->query;
	const char      *mount = line_text(line, "mount_point");
	bool             is_connected = line_switch(line, "connected");
	g_autofree char *ip = read_ip(line);

	if (line_is(line, "page"))
		matches->count += (guint64) line_number(line, "more");
	/* Only the sessions of exports, bridges, groups and dead letters have such a mount point. */
	if (*mount == '$' || !line_is(line, "client"))
		return;
	if (!is_among(query->client_ids, line_optional(line, "client")) ||
	    !is_among(query->usernames, line_optional(line, "user")) ||
	    query->conn_state == (is_connected ? CONN_DISCONNECTED : CONN_CONNECTED) ||
	    (query->ip_address != NULL && g_strcmp0(query->ip_address, ip) != 0))
		return;
	if (matches->mount == NULL)
		matches->mount = g_strdup(mount);
	matches->has_other_mounts |= !g_str_equal(matches->mount, mount);
	g_sequence_insert_sorted(matches->items, print_client(line, ip, is_connected),
	                         compare_items, NULL);
	matches->count++;
	if ((guint64) g_sequence_get_length(matches->items) > query->page * query->limit)
		g_sequence_remove(g_sequence_iter_prev(g_sequence_get_end_iter(matches->items)));
}

/* A node that is cut off takes the others for dead, so it has not asked them. */
static void
on_status(Call *call)
{
	if (line_has(call->first_line, "health", "not serving"))
		call_fail(call, FAIL_UNAVAILABLE, "this node does not serve: try another one");
	else
		((Matches *) call->state)->on_done(call);
}

/* As a pattern, a name matches itself and perhaps more. It only saves on_client() some work. */
static const char *
get_pattern(const GPtrArray *names)
{
	return names->len == 1 && strlen(names->pdata[0]) <= PATTERN_BYTES ? names->pdata[0] : NULL;
}

/*
 * The command "clients" looks an identifier up unless it has a wildcard. The command "client" takes any
 * identifier, but also lists the subscriptions.
 */
static void
continue_search(Call *call)
{
	const GPtrArray *ids = call->query.client_ids;
	unsigned         index = ((Matches *) call->state)->n_searches++;
	const char      *id = index < ids->len ? ids->pdata[index] : NULL;

	if (id == NULL && index > 0) {
		call_run_status(call, on_status);
		return;
	}
	if (id != NULL && (strlen(id) > PATTERN_BYTES || strpbrk(id, "*?") != NULL)) {
		call_begin(call, "client");
	} else {
		call_begin(call, "clients");
		call_add(call, "user", get_pattern(call->query.usernames));
		call_add(call, "address", call->query.ip_address);
	}
	call_add(call, "client", id);
	call_run(call, on_client, continue_search);
}

/* Any worker may have all clients up to the end of the page. It only counts its further ones. */
static void
search_first(Call *call)
{
	const Query *query = &call->query;
	g_autoptr(GString) users = g_string_new(NULL);

	for (unsigned i = 0; i < query->usernames->len; i++) {
		g_string_append_uri_escaped(users, query->usernames->pdata[i], NULL, TRUE);
		g_string_append_c(users, ',');
	}
	call_begin(call, "clients-first");
	call_add_number(call, "count", query->page * query->limit);
	call_add(call, "users", users->len > 0 ? users->str : NULL);
	call_add(call, "connected", query->conn_state == CONN_CONNECTED ? "true" : NULL);
	call_add(call, "away", query->conn_state == CONN_DISCONNECTED ? "true" : NULL);
	((Matches *) call->state)->n_searches++;
	call->flags |= VMQ_ASK_INTERNAL;
	call_run(call, on_client, continue_search);
}

static void
search(Call *call, CallFunc on_done)
{
	call->state = g_memdup2(&(Matches){.items = g_sequence_new(g_free), .on_done = on_done},
	                        sizeof(Matches));
	call->free_state = free_matches;
	if (call->name != NULL)
		g_ptr_array_add(call->query.client_ids, g_strdup(call->name));
	if (call->query.client_ids->len == 0 && call->query.ip_address == NULL)
		search_first(call);
	else
		continue_search(call);
}

static void
answer_page(Call *call)
{
	const Matches *matches = call->state;
	guint64        first = MIN((call->query.page - 1) * call->query.limit, matches->count);
	g_autoptr(GString) json = g_string_new(NULL);

	for (GSequenceIter *at = g_sequence_get_iter_at_pos(matches->items, (int) first);
	     !g_sequence_iter_is_end(at); at = g_sequence_iter_next(at))
		g_string_append_printf(json, "%s%s", json->len > 0 ? "," : "",
		                       (char *) g_sequence_get(at));
	call_answer_page(call, json->str, matches->count);
}

static void
answer_client(Call *call)
{
	const Matches *matches = call->state;

	if (matches->count == 0)
		call_fail(call, FAIL_NO_CLIENT, "there is no such client");
	else
		call_answer(call, "200 OK",
		            g_sequence_get(g_sequence_get_begin_iter(matches->items)));
}

static void
answer_kick(Call *call)
{
	if (call->first_line == NULL && ((const Matches *) call->state)->count == 0)
		call_fail(call, FAIL_NO_CLIENT, "there is no such client");
	else
		call_answer_empty(call);
}

/* Also if the search has found nothing, because only kick fails while a node with sessions is down. */
static void
end_session(Call *call)
{
	const Matches *matches = call->state;

	if (matches->has_other_mounts) {
		call_fail(call, FAIL_BAD_REQUEST,
		          "clients at several mount points have this identifier: use /api/v1/kick");
	} else {
		/* The mount point protects an export or a group that has the client's name. */
		call_begin(call, "kick");
		call_add(call, "client", call->name);
		call_add(call, "mount_point", matches->count > 0 ? matches->mount : "");
		call_add(call, "end_session", "true");
		call_run(call, NULL, answer_kick);
	}
}

void
clients_list(Call *call)
{
	search(call, answer_page);
}

void
clients_get(Call *call)
{
	search(call, answer_client);
}

void
clients_delete(Call *call)
{
	search(call, end_session);
}

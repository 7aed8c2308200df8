/* SPDX-License-Identifier: Apache-2.0 */
/*
 * first.c - the internal command clients-first, from which EMQX's API makes its pages of clients
 *
 * Each worker lists its first clients, and counts the others. The order is that of the identifiers as
 * JSON strings. Several mount points can have one identifier, and the API decides their order, so a
 * worker lists either all sessions with an identifier or none.
 *
 * A Paging does not fit here: these pages have numbers instead of keys, so `count` has no limit.
 */
#include "control/clients/first.h"

#include "base/json.h"
#include "control/clients/clients.h"
#include "control/common/commands.h"
#include "core/common/core.h"

#include <internal/control.h>
#include <vibemq/hash.h>

/* A long name counts as one more step for each of so many bytes. */
#define LOOK_BYTES 64

/* Writing the line of a client costs as much as looking at so many. */
#define LOOKS_PER_LINE 10

/* The line is written at once, so that a session which ends meanwhile leaves no gap in the page. */
typedef struct {
	char *key, *line;
} Item;

typedef struct {
	guint64     count;
	GHashTable *users; /* NULL: any user */
	bool        omits_connected, omits_away;
	GSequence  *items;    /* sorted by key */
	const char *last_key; /* of item number `count`; NULL: there are fewer */
	GString    *key;      /* of the session that is looked at */
	int64_t     n_more;   /* matching clients that are not among the items */
	bool        has_seen_all;
} Selection;

static void
free_item(void *data)
{
	Item *item = data;

	g_free(item->key);
	g_free(item->line);
	g_free(item);
}

static int
compare_items(const void *a, const void *b, G_GNUC_UNUSED void *unused)
{
	return strcmp(((const Item *) a)->key, ((const Item *) b)->key);
}

static void
clear_selection(void *data)
{
	Selection *selection = data;

	g_clear_pointer(&selection->users, g_hash_table_unref);
	g_clear_pointer(&selection->items, g_sequence_free);
	if (selection->key != NULL)
		g_string_free(selection->key, TRUE);
}

/* Returns false if an argument is wrong. Then `answer` has the error. */
static bool
read_arguments(Selection *selection, const VmqRequest *request, VmqAnswer *answer)
{
	const char *count = vmq_request_get(request, "count");
	const char *users = vmq_request_get(request, "users");
	g_auto(GStrv) names = g_strsplit(users != NULL ? users : "", ",", -1);

	if (!g_ascii_string_to_unsigned(count, 10, 1, G_MAXUINT64, &selection->count, NULL)) {
		vmq_answer_error(answer, "count: \"%s\" is not a number above 0", count);
		return false;
	}
	if (users != NULL)
		selection->users = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	for (char **name = names; *name != NULL && (**name != '\0' || name[1] != NULL); name++) {
		char *plain = g_uri_unescape_string(*name, NULL);

		if (plain == NULL) {
			vmq_answer_error(answer, "users: write a name with escapes such as %%2C");
			return false;
		}
		g_hash_table_add(selection->users, plain);
	}
	selection->omits_connected = vmq_request_get(request, "away") != NULL;
	selection->omits_away = vmq_request_get(request, "connected") != NULL;
	selection->items = g_sequence_new(free_item);
	selection->key = g_string_new(NULL);
	return true;
}

/* Only the sessions of exports, bridges, groups and dead letters have a mount point with "$". */
static bool
is_wanted(const Selection *selection, const SessionInfo *info)
{
	return (info->owner.mount == NULL || *info->owner.mount != '$') &&
	       !(info->client != NULL ? selection->omits_connected : selection->omits_away) &&
	       (selection->users == NULL ||
	        (info->owner.username != NULL &&
	         g_hash_table_contains(selection->users, info->owner.username)));
}

static const char *
get_key(GSequenceIter *at)
{
	return ((const Item *) g_sequence_get(at))->key;
}

/* Adds the client, and drops the items that it pushes out. */
static void
add_item(Selection *selection, const SessionInfo *info)
{
	Item     *item = g_new(Item, 1);
	VmqAnswer line;

	answer_begin(&line, core.node_id);
	clients_put(&line, "client", info);
	*item = (Item){g_strdup(selection->key->str),
	               g_strdup((const char *) answer_end(&line).data)};
	answer_clear(&line);
	g_sequence_insert_sorted(selection->items, item, compare_items, NULL);
	if ((guint64) g_sequence_get_length(selection->items) < selection->count)
		return;
	selection->last_key =
		get_key(g_sequence_get_iter_at_pos(selection->items, (int) selection->count - 1));
	for (;; selection->n_more++) {
		GSequenceIter *last =
			g_sequence_iter_prev(g_sequence_get_end_iter(selection->items));

		if (g_str_equal(get_key(last), selection->last_key))
			return;
		g_sequence_remove(last);
	}
}

/* Returns the steps that it took. */
static size_t
look_at(Selection *selection, const Session *session)
{
	SessionInfo info = session_inspect(session);

	if (!is_wanted(selection, &info))
		return 1;
	g_string_truncate(selection->key, 0);
	json_quote(selection->key, vmq_bytes(info.owner.client_id), JSON_ESCAPE_DEL);

	size_t n_steps = 1 + selection->key->len / LOOK_BYTES;

	if (selection->last_key != NULL && strcmp(selection->key->str, selection->last_key) > 0) {
		selection->n_more++;
		return n_steps;
	}
	add_item(selection, &info);
	return n_steps + LOOKS_PER_LINE;
}

static VmqAnswerState
put_items(Selection *selection, VmqAnswer *answer)
{
	while (!g_sequence_is_empty(selection->items)) {
		GSequenceIter *first = g_sequence_get_begin_iter(selection->items);

		if (vmq_answer_is_full(answer))
			return VMQ_ANSWER_MORE;
		g_string_append(answer->text, ((const Item *) g_sequence_get(first))->line);
		g_sequence_remove(first);
	}
	vmq_answer_line(answer, "page");
	vmq_answer_number(answer, "more", selection->n_more);
	return VMQ_ANSWER_DONE;
}

static VmqAnswerState
run_first(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
          uint64_t *position)
{
	Selection *selection = vmq_request_get_state(request, sizeof(Selection), clear_selection);

	if (selection->items == NULL && !read_arguments(selection, request, answer))
		return VMQ_ANSWER_DONE;
	while (!selection->has_seen_all && !vmq_answer_is_full(answer)) {
		const Session *session = sessions_next(position);

		selection->has_seen_all = session == NULL;
		if (session != NULL)
			vmq_answer_charge(answer, look_at(selection, session));
	}
	return selection->has_seen_all ? put_items(selection, answer) : VMQ_ANSWER_MORE;
}

static const VmqArgument arguments[] = {
	{.name = "count", .value = "NUMBER", .is_required = true, .help = "how many clients"},
	{.name = "users",
         .value = "NAME,...",
         .help = "only clients of these users; each name has URI escapes, and a comma follows it"},
	{.name = "connected", .help = "only clients that are connected"},
	{.name = "away", .help = "only clients that are not connected"},
	{.name = NULL},
};

const VmqCommand first_commands[] = {
	{.name = "clients-first",
         .help = "lists the first clients of each worker, and counts the others",
         .arguments = arguments,
         .flags = VMQ_COMMAND_EACH_WORKER | VMQ_COMMAND_INTERNAL | VMQ_COMMAND_NEEDS_ALL_NODES,
         .run = run_first},
	{.name = NULL},
};

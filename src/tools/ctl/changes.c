/* SPDX-License-Identifier: Apache-2.0 */
/* changes.c - says what a command has changed, and how to undo it */
#include "tools/ctl/changes.h"

#include "tools/ctl/nodes.h"
#include "tools/ctl/table.h"
#include "tools/ctl/terminal.h"

#include <inttypes.h>
#include <stdio.h>

#define FINAL " This cannot be undone."
#define UNDO  "\nTo undo this:"
#define WHOM  " =client +user +address +mount_point"

/*
 * The first row that fits the request counts. In `text`, # is the sum of `number` over the lines of the `type`, or
 * else the number of these lines, and ~ is the s of a plural.
 *
 * `next` is a command to suggest. =NAME stands for that argument of the request, and +NAME for it with its name.
 * <NAME is the earlier value of the user or role, and @node the node that has answered.
 *
 * "user add" and "user passwd --generate" get no text, because their last word may be the password.
 */
typedef struct {
	const char *command, *argument, *type, *number, *text, *next;
} Wording;

/* clang-format off */
static const Wording wordings[] = {
	{"ban", NULL, "changed", NULL, "The ban is in force." UNDO, "unban" WHOM},
	{"unban", NULL, "changed", NULL, "The ban is lifted.\nTo ban again, without a time limit:", "ban" WHOM},
	{"kick", "end_session", "kicked", NULL, "Ended # session~, with all subscriptions and messages." FINAL, NULL},
	{"kick", NULL, "kicked", "connection_closed", "Disconnected # client~. Clients may reconnect; \"vibemqctl ban ID\" keeps them out.", NULL},
	{"kick", NULL, "group_ended", "purged", "Ended the shared subscription, and deleted # message~." FINAL, NULL},
	{"drain", NULL, "draining", "clients", "The node is draining: it refuses new clients, and disconnects # client~." UNDO, "reload @node"},
	{"reload", NULL, "reloaded", NULL, "Reloaded the configuration. This also ends a drain.\nTo undo a change of the files, put the old ones back and reload again.", NULL},
	{"log", "debug", "log", NULL, "The log now has the debug lines of these areas.\nTo turn them off:", "log +node"},
	{"log", NULL, "log", NULL, "Debug lines are off. \"vibemqctl log AREAS\" turns them on.", NULL},
	{"retained", "clear", "retained", NULL, "Cleared # retained message~." FINAL "\nPublish them again, or restore a backup with --only retained.", NULL},
	{"publish", "delay_s", "published", NULL, "The message will be published after its delay.\n\"vibemqctl delayed cancel ID\" deletes it before that.", NULL},
	{"publish", "retain", "published", "payload_bytes", "Published # byte~, in place of any earlier retained message." FINAL "\nTo clear the topic:", "retained =topic --clear"},
	{"publish", NULL, "published", NULL, "Published the message." FINAL, NULL},
	{"bulk-publish", NULL, "published", NULL, "Published # message~." FINAL, NULL},
	{"queue-purge", NULL, "purged", "purged", "Deleted # message~." FINAL, NULL},
	{"delayed-cancel", NULL, "cancelled", "cancelled", "Cancelled # delayed message~." FINAL, NULL},
	{"withdraw", "dry_run", "withdrawn", "withdrawn", "Would withdraw # message~. Nothing was changed.", NULL},
	{"withdraw", NULL, "withdrawn", "withdrawn", "Withdrew # message~." FINAL, NULL},
	{"dead-letters-resend", NULL, "resending", "resending", "Resending # dead letter~ in the background." FINAL "\nTo see the progress:", "dead-letters"},
	{"dead-letters-discard", NULL, "discarded", "discarded", "Deleted # dead letter~." FINAL, NULL},
	{"confirm-damage", NULL, "damage", NULL, "The damage no longer affects the health status. Nothing was repaired." FINAL, NULL},
	{"user-passwd", NULL, "changed", NULL, "Changed the password. To undo this, set the old one again.", NULL},
	{"user-roles", NULL, "changed", NULL, "Replaced the user's roles." UNDO, "user roles =user <roles"},
	{"user-console", NULL, "changed", NULL, "Replaced the user's rights at the console." UNDO, "user console =user <rights"},
	{"user-remove", NULL, "changed", NULL, "Removed the user, and disconnected its clients.\nTo add it again, with a new password and no rights at the console:", "user add =user <roles"},
	{"role-set", NULL, "changed", NULL, "The role is in force." UNDO, "role set =role <publish <subscribe <deny"},
	{"role-remove", NULL, "changed", NULL, "Removed the role." UNDO, "role set =role <publish <subscribe <deny"},
	{"cluster-freeze", "cancel", "stop", NULL, "Nodes fail over again." UNDO, "cluster freeze"},
	{"cluster-freeze", NULL, "stop", NULL, "The cluster is prepared for a stop, and no node fails over." UNDO, "cluster freeze --cancel"},
	{"cluster-remove", NULL, "removed", NULL, "These nodes no longer count as members." FINAL, NULL},
	{"cluster-found", NULL, "founded", NULL, "This node founds a new cluster." FINAL, NULL},
	{"cluster-restore", NULL, "map", NULL, "Put the cluster map back." FINAL, NULL},
};

/* These depend on more than the request's arguments. */
static const Wording replaced_ban =
	{"ban", NULL, "changed", NULL, "The ban is in force, and has replaced an earlier one." UNDO, "ban" WHOM};
static const Wording cleared_topic =
	{"publish", NULL, "published", NULL, "Published an empty message, which clears the topic's retained message." FINAL, NULL};
/* clang-format on */

struct Change {
	JsonObject *request;
	GPtrArray  *before; /* the clients that a ban hits, or the user or role that is changed */
	bool        is_partial; /* `before` may lack some */
	JsonObject *old_ban;    /* the one that a ban replaces, or NULL */
	const Wording *wording; /* NULL until a line reports the change */
	JsonObject    *line;    /* the first such line */
	int64_t        n;
};

static bool
differs(JsonObject *request, JsonObject *line, const char *key)
{
	return json_object_has_member(request, key) &&
	       !g_str_equal(line_text(request, key), line_text(line, key));
}

/* Asks `list` for the lines whose `key` is exactly that of the request. */
static void
look_before(Change *change, Connection *connection, const char *list, const char *key)
{
	JsonObject *request = change->request;
	g_autoptr(JsonObject) query = nodes_request(list, NULL);
	bool is_network = g_str_equal(key, "address");

	nodes_set_pattern(query, key, line_text(request, key));

	g_autoptr(GPtrArray) lines = nodes_collect_answer(connection, query, NULL);

	for (unsigned i = 0; lines != NULL && i < lines->len; i++) {
		JsonObject *line = lines->pdata[i];

		change->is_partial |= line_is(line, "error");
		if (json_object_has_member(line, key) &&
		    (is_network || !differs(request, line, key)) &&
		    !differs(request, line, "mount_point") &&
		    !json_object_has_member(line, "away_s") &&
		    !g_str_equal(line_text(line, "mount_point"), "$inside"))
			g_ptr_array_add(change->before, json_object_ref(line));
	}
}

static JsonObject *
find_ban(Connection *connection, JsonObject *request, const char *kind)
{
	g_autoptr(JsonObject) query = nodes_request("bans", NULL);

	nodes_set_pattern(query, "name", line_text(request, kind));

	g_autoptr(GPtrArray) lines = nodes_collect_answer(connection, query, NULL);

	for (unsigned i = 0; lines != NULL && i < lines->len; i++) {
		JsonObject *line = lines->pdata[i];

		if (g_str_equal(line_text(line, "kind"), kind) &&
		    g_str_equal(line_text(line, "name"), line_text(request, kind)) &&
		    g_str_equal(line_text(line, "mount_point"), line_text(request, "mount_point")))
			return json_object_ref(line);
	}
	return NULL;
}

Change *
change_new(Connection *connection, JsonObject *request)
{
	const char *command = line_text(request, "command");
	const char *kind = json_object_has_member(request, "user")      ? "user"
	                   : json_object_has_member(request, "address") ? "address"
	                                                                : "client";

	if (g_str_equal(command, "user-add") || line_switch(request, "generate"))
		return NULL;

	Change *change = g_new0(Change, 1);

	change->request = request;
	change->before = g_ptr_array_new_with_free_func((GDestroyNotify) json_object_unref);
	if (g_str_equal(command, "ban")) {
		look_before(change, connection, "clients", kind);
		change->old_ban = find_ban(connection, request, kind);
	} else if (g_regex_match_simple("^user-(roles|console|remove)$", command, 0, 0)) {
		look_before(change, connection, "user-list", "user");
	} else if (g_regex_match_simple("^role-(set|remove)$", command, 0, 0)) {
		look_before(change, connection, "role-list", "role");
	}
	return change;
}

void
change_free(Change *change)
{
	g_ptr_array_unref(change->before);
	g_clear_pointer(&change->line, json_object_unref);
	g_clear_pointer(&change->old_ban, json_object_unref);
	g_free(change);
}

void
change_see(Change *change, JsonObject *line)
{
	if (change->old_ban != NULL && line_is(line, "changed"))
		change->wording = &replaced_ban;
	if (line_is(line, "published") && line_switch(change->request, "retain") &&
	    line_number(line, "payload_bytes") == 0 && !json_object_has_member(line, "delayed_id"))
		change->wording = &cleared_topic;
	for (const Wording *at = wordings;
	     change->wording == NULL && at < wordings + G_N_ELEMENTS(wordings); at++) {
		if (g_str_equal(at->command, line_text(change->request, "command")) &&
		    line_is(line, at->type) &&
		    (at->argument == NULL ||
		     json_object_has_member(change->request, at->argument))) {
			change->wording = at;
			change->line = json_object_ref(line);
		}
	}
	if (change->wording != NULL && line_is(line, change->wording->type))
		change->n += change->wording->number != NULL
		                     ? line_number(line, change->wording->number)
		                     : 1;
}

static void
append_argument(GString *out, const char *name, const char *value, bool is_named)
{
	g_autofree char *option = g_strdelimit(g_strdup(name), "_", '-');

	/* As a word of its own, a value that begins with a hyphen would be taken for an option. */
	if (is_named || *value == '-')
		g_string_append_printf(out, " --%s%c", option, *value == '-' ? '=' : ' ');
	else
		g_string_append_c(out, ' ');
	terminal_append_quoted(out, value);
}

static void
append_command(GString *out, const Change *change, const char *socket)
{
	bool is_new_role =
		g_str_equal(change->wording->command, "role-set") && change->before->len == 0;
	g_auto(GStrv) words =
		g_strsplit(is_new_role ? "role remove =role" : change->wording->next, " ", -1);

	g_string_append(out, " vibemqctl");
	if (socket != NULL)
		append_argument(out, "socket", socket, true);
	for (char **word = words; *word != NULL; word++) {
		const char *name = *word + 1;
		JsonObject *from = **word == '@' ? change->line : change->request;

		if (strchr("=+<@", **word) == NULL)
			g_string_append_printf(out, " %s", *word);
		else if (**word == '<' && change->before->len > 0)
			append_argument(out, name,
			                line_text(change->before->pdata[0],
			                          g_str_equal(name, "rights") ? "console" : name),
			                true);
		else if (**word != '<' && json_object_has_member(from, name))
			append_argument(out, g_str_equal(name, "topic") ? "filter" : name,
			                line_text(from, name), **word != '=');
	}
	if (change->old_ban != NULL && json_object_has_member(change->old_ban, "left_s"))
		g_string_append_printf(out, " --for %" PRId64 "s",
		                       MAX(line_number(change->old_ban, "left_s"), 1));
	if (change->old_ban != NULL && *line_text(change->old_ban, "reason") != '\0')
		append_argument(out, "reason", line_text(change->old_ban, "reason"), true);
}

/* Prints the clients as a table, and appends their number to `notes`. */
static void
list_disconnected(const Change *change, GString *notes)
{
	static const char *const shown[] = {"type", "node",    "client", "mount_point",
	                                    "user", "address", NULL};

	Table   *table = table_new(NULL, UINT_MAX);
	unsigned n = change->before->len;

	if (n > 0)
		putchar('\n');
	for (unsigned i = 0; i < n; i++) {
		JsonObject *row = change->before->pdata[i];
		g_autoptr(GList) keys = json_object_get_members(row);

		for (const GList *key = keys; key != NULL; key = key->next)
			if (!g_strv_contains(shown, key->data))
				json_object_remove_member(row, key->data);
		table_add(table, row, false);
	}
	table_end(table, NULL);
	g_string_append_printf(notes, "Disconnected %u client%s.\n", n, n == 1 ? "" : "s");
	if (change->is_partial)
		g_string_append(notes, "A node has not answered, so there may be more.\n");
}

void
change_describe(const Change *change, const char *socket, GString *notes)
{
	if (change->wording == NULL)
		return;

	g_autoptr(GString) text = g_string_new(change->wording->text);
	g_autofree char *number = g_strdup_printf("%" PRId64, change->n);

	g_string_replace(text, "#", number, 0);
	g_string_replace(text, "~", change->n == 1 ? "" : "s", 0);
	if (change->is_partial && strchr(change->wording->next, '<') != NULL)
		g_string_append(text, " set the earlier values, which could not be read.");
	else if (change->wording->next != NULL)
		append_command(text, change, socket);
	if (g_str_equal(change->wording->command, "ban"))
		list_disconnected(change, notes);
	g_string_append_printf(notes, "%s\n", text->str);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * help.c - explains commands to people: their groups, usage, arguments and examples
 *
 * The broker describes its commands and their arguments. The groups and the examples are here,
 * because VmqCommand is a released struct that has no room for them.
 */
#include "tools/ctl/help.h"

#include "tools/ctl/password.h"

#include <internal/json_line.h>
#include <internal/text.h>

#define USAGE_COLUMNS 80

/* clang-format off */
/* Between the first and the last group, the order is that of the console's menu. */
static const struct {
	const char *title, *names;
} groups[] = {
	{"Start here", "status health clients publish trace"},
	{"Overview, cluster and history",
	 "top listeners counters cluster peers cluster-remove cluster-freeze cluster-found "
	 "cluster-restore timeline history charts"},
	{"Clients, queues and topics",
	 "client find kick subscriptions groups queues queue-show queue-purge withdraw retained topics "
	 "traffic recent bulk-publish request delayed delayed-cancel"},
	{"Troubleshooting", "why may-publish may-subscribe receipts refused denials flapping log"},
	{"Users and roles (with the plugin auth), and bans",
	 "user-list user-add user-passwd user-roles user-console user-remove user-import role-list "
	 "role-set role-remove auth-status bans ban unban"},
	{"Bridges, exports and dead letters",
	 "bridges exports export-show export-queries export-try dead-letters dead-letters-show "
	 "dead-letters-resend dead-letters-discard"},
	{"Configuration and maintenance",
	 "config limits reload drain rebalance backup restore confirm-damage commands help"},
};

/* A broker has the plugin if it knows the command `sign`. */
static const struct {
	const char *plugin, *sign, *names;
} plugins[] = {
	{"auth", "user-list", "^(user|role|auth)s?(-|$)"},
	{"bridge", "bridges", "^bridges?$"},
	{"cluster", "peers", "^(cluster(-|$)|peers$)"},
	{"export", "exports", "^exports?(-|$)"},
	{"receipts", "receipts", "^receipts$"},
};

/* tests/cluster/help.py runs each of them. */
static const struct {
	const char *name, *arguments, *purpose;
} examples[] = {
	{"clients", "'sensor*'", "List the clients whose identifier begins with \"sensor\""},
	{"client", "sensor12", "Show the subscriptions and the last connections of a client"},
	{"find", "--state connected", "List only the clients that are connected now"},
	{"subscriptions", "--client sensor12", "List the subscriptions of a client"},
	{"kick", "sensor12", "Disconnect a client, which keeps its session and may return"},
	{"publish", "alarms/door --payload open --qos 1 --retain", "Publish a retained message"},
	{"trace", "--topic 'alarms/#' --values", "Watch the messages of some topics, until Ctrl-C"},
	{"why", "alarms/door --to sensor12", "Check whether a topic would reach a client"},
	{"retained", "'alarms/#' --values", "List retained messages with their payloads"},
	{"retained", "alarms/door --clear", "Delete the retained message of a topic"},
	{"queues", "--by messages --count 5", "List the five longest queues"},
	{"queue-show", "sensor12 --values", "Show the messages that wait for a client"},
	{"withdraw", "'firmware/v2/#' --dry-run", "Count the queued messages that would be withdrawn"},
	{"role-set", "sensors --publish 'alarms/#'", "Make a role that may publish to some topics"},
	{"user-add", "ann --roles sensors", "Make a user with a role of \"role set\"; asks for the password"},
	{"ban", "sensor12 --for 30m", "Keep a client out for half an hour"},
	{"config", "--written", "List only the options that the configuration sets"},
	{"reload", "--all", "Apply the changed configuration on all nodes"},
	{"drain", "--node node2", "Empty a node before you stop it; \"reload --node node2\" undoes that"},
	{"backup", "vibemq.backup", "Save the data of all nodes"},
	{"restore", "vibemq.backup --only retained", "Put back only the retained messages"},
};
/* clang-format on */

char *
help_get_words(const char *name)
{
	char *words = g_strdup(name);

	/* This hyphen is part of a word; the others stand before verbs. */
	g_strdelimit(words + (g_str_has_prefix(name, "dead-") ? strlen("dead-") : 0), "-", ' ');
	return words;
}

const char *
help_find_missing_plugin(JsonObject *known, const char *name)
{
	for (size_t i = 0; i < G_N_ELEMENTS(plugins); i++)
		if (g_regex_match_simple(plugins[i].names, name, 0, 0) &&
		    (known == NULL || !json_object_has_member(known, plugins[i].sign)))
			return plugins[i].plugin;
	return NULL;
}

static void
print_examples(const char *name, const char *title, int indent)
{
	g_autofree char *words = help_get_words(name);

	for (size_t i = 0; i < G_N_ELEMENTS(examples); i++)
		if (g_str_equal(examples[i].name, name))
			printf("%s%*s# %s.\n%*svibemqctl %s %s\n", title, indent, "",
			       examples[i].purpose, indent, "", words, examples[i].arguments);
}

/* ---- all commands ---- */

void
help_print_row(const char *name, const char *description)
{
	g_autofree char *words = help_get_words(name);

	printf("  %-20s %s\n", words, description);
}

void
help_print_groups(JsonObject *known)
{
	g_autoptr(GList) left = json_object_get_members(known);

	for (size_t i = 0; i < G_N_ELEMENTS(groups); i++) {
		g_auto(GStrv) names = g_strsplit(groups[i].names, " ", -1);

		printf("%s%s:\n", i > 0 ? "\n" : "", groups[i].title);
		for (char **name = names; *name != NULL; name++) {
			GList *found = g_list_find_custom(left, *name, (GCompareFunc) g_strcmp0);

			if (found == NULL)
				continue;
			help_print_row(*name, line_text(known, *name));
			left = g_list_delete_link(left, found);
		}
	}
	if (left != NULL)
		puts("\nCommands of other plugins:");
	for (const GList *at = left; at != NULL; at = at->next)
		help_print_row(at->data, line_text(known, at->data));
	putchar('\n');
}

void
help_print_offline(const char *name)
{
	g_autofree char *prefix = g_strconcat(name != NULL ? name : "", "-", NULL);

	for (size_t i = 0; i < G_N_ELEMENTS(groups); i++) {
		g_auto(GStrv) names = g_strsplit(groups[i].names, " ", -1);

		if (name == NULL)
			printf("%s:\n", groups[i].title);
		for (char **at = names; *at != NULL; at++) {
			if (name != NULL && !g_str_equal(*at, name) &&
			    !g_str_has_prefix(*at, prefix))
				continue;

			const char      *plugin = help_find_missing_plugin(NULL, *at);
			g_autofree char *words = help_get_words(*at);

			printf(plugin != NULL ? "  %-20s (plugin %s)\n" : "  %s\n", words, plugin);
			print_examples(*at, "", 6);
		}
		if (name == NULL)
			putchar('\n');
	}
}

char *
help_find_nearest(JsonObject *known, const char *typed)
{
	g_autoptr(GList) names = json_object_get_members(known);
	g_autoptr(GPtrArray) choices = g_ptr_array_new_with_free_func(g_free);

	for (const GList *at = names; at != NULL; at = at->next) {
		char *words = help_get_words(at->data);

		g_ptr_array_add(choices, words);
		g_ptr_array_add(choices, g_strndup(words, strcspn(words, " ")));
	}
	g_ptr_array_add(choices, NULL);
	return g_strdup(text_find_nearest(typed, (const char *const *) choices->pdata));
}

/* ---- one command ---- */

JsonObject *
help_add_argument(JsonArray *arguments, const char *argument, const char *value,
                  const char *description)
{
	JsonObject *line = json_object_new();

	json_object_set_string_member(line, "argument", argument);
	if (value != NULL)
		json_object_set_string_member(line, "value", value);
	json_object_set_string_member(line, "help", description);
	json_array_add_object_element(arguments, line);
	return line;
}

/* Returns the argument as it is typed, or NULL for a password, which is asked for. */
static char *
format_argument(JsonObject *argument)
{
	const char      *value = line_text(argument, "value");
	g_autofree char *name = g_strdelimit(g_strdup(line_text(argument, "argument")), "_", '-');

	if (line_switch(argument, "first"))
		return g_strdup(value);
	if (g_str_equal(value, PASSWORD_VALUE))
		return NULL;
	return g_strdup_printf("--%s %s", name, value);
}

/* The completion for bash reads these rows for the commands that the broker does not know. */
static void
print_arguments(JsonArray *arguments)
{
	for (unsigned i = 0; i < json_array_get_length(arguments); i++) {
		JsonObject      *argument = json_array_get_object_element(arguments, i);
		g_autofree char *text = format_argument(argument);

		printf("  %-22s %s\n", text != NULL ? text : "(password)",
		       line_text(argument, "help"));
	}
}

void
help_print_usage(FILE *out, const char *name, JsonArray *arguments)
{
	g_autofree char *words = help_get_words(name);
	/* Only one verb can be typed as a word of its own. */
	bool             has_more_verbs = strchr(words, ' ') != strrchr(words, ' ');
	int column = fprintf(out, "Usage: vibemqctl %s", has_more_verbs ? name : words);

	for (unsigned i = 0; i < json_array_get_length(arguments); i++) {
		JsonObject      *argument = json_array_get_object_element(arguments, i);
		g_autofree char *text = format_argument(argument);

		if (text == NULL)
			continue;
		if (column + (int) (strlen(g_strchomp(text)) + strlen(" []")) > USAGE_COLUMNS)
			column = fprintf(out, "\n        ") - 1;
		column += fprintf(out, line_switch(argument, "required") ? " %s" : " [%s]", text);
	}
	fputc('\n', out);
}

void
help_print_command(const char *name, const char *description, JsonArray *arguments)
{
	g_autofree char *words = help_get_words(name);

	printf("%s - %s\n\n", words, description);
	help_print_usage(stdout, name, arguments);
	if (json_array_get_length(arguments) > 0)
		puts("\nArguments:");
	print_arguments(arguments);
	print_examples(name, "\nExample:\n", 2);
}

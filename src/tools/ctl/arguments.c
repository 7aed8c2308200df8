/* SPDX-License-Identifier: Apache-2.0 */
/* arguments.c - reads the arguments of a command that has a FILE and runs in this program */
#include "tools/ctl/arguments.h"

#include <stdio.h>
#include <stdlib.h>

int
arguments_refuse(const char *command, const char *why)
{
	fprintf(stderr, "vibemqctl: %s: %s\n", command, why);
	return EXIT_USAGE;
}

/* As for the commands of the broker; completion reads this. */
static void
print_help(const GOptionEntry *entries)
{
	printf("  %-22s %s\n", "FILE", "the path of the file; - stands for a pipe");
	for (const GOptionEntry *at = entries; at->long_name != NULL; at++) {
		const char      *value = at->arg_description != NULL ? at->arg_description : "";
		g_autofree char *text = g_strdup_printf("--%s %s", at->long_name, value);

		printf("  %-22s %s\n", text, at->description);
	}
}

char *
arguments_read(const char *command, char **words, const GOptionEntry *entries, int *status)
{
	g_autoptr(GOptionContext) context = g_option_context_new(NULL);
	g_autoptr(GStrvBuilder) builder = g_strv_builder_new();
	g_autoptr(GError) error = NULL;
	g_auto(GStrv) all = NULL;

	*status = EXIT_SUCCESS;
	if (g_strv_contains((const char *const *) words, "--help")) {
		print_help(entries);
		return NULL;
	}
	g_strv_builder_add(builder, command);
	g_strv_builder_addv(builder, (const char **) words);
	all = g_strv_builder_end(builder);
	g_option_context_set_help_enabled(context, FALSE);
	g_option_context_add_main_entries(context, entries, NULL);
	if (!g_option_context_parse_strv(context, &all, &error))
		*status = arguments_refuse(command, error->message);
	else if (g_strv_length(all) != 2 || *all[1] == '\0')
		*status = arguments_refuse(command, "name one FILE");
	return *status == EXIT_SUCCESS ? g_strdup(all[1]) : NULL;
}

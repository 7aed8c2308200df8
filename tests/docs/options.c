/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.c - prints the tables of options of the broker and of other plugins, for manual.py
 *
 * It is a plugin, because only the broker has the functions without which plugins cannot be loaded.
 */
#include "daemon/settings.h"

#include <vibemq/plugin.h>

#include <dlfcn.h>
#include <stdio.h>

static const char *const types[] = {
	[VMQ_OPTION_STRING] = "text",     [VMQ_OPTION_BOOL] = "boolean",
	[VMQ_OPTION_INT] = "number",      [VMQ_OPTION_DURATION] = "duration",
	[VMQ_OPTION_SIZE] = "size",       [VMQ_OPTION_ADDRESS] = "address",
	[VMQ_OPTION_ENUM] = "enum",       [VMQ_OPTION_LIST] = "list",
	[VMQ_OPTION_SECTION] = "section", [VMQ_OPTION_SECTIONS] = "section",
};

/* A reload that can change a section can change everything in it. */
static void
/* NOLINTNEXTLINE(misc-no-recursion): the tables are constants, and a few levels deep */
print_table(const char *owner, const VmqOption *table, bool reload)
{
	for (const VmqOption *option = table; option != NULL && option->key != NULL; option++) {
		printf("option\t%s\t%s\t%s\t%s\t%lld\t%lld\t%d\t%d\t", owner, option->key,
		       types[option->type], option->fallback != NULL ? option->fallback : "",
		       (long long) option->min, (long long) option->max, option->required,
		       reload || option->reload);
		for (unsigned i = 0; option->choices != NULL && option->choices[i] != NULL; i++)
			printf("%s ", option->choices[i]);
		printf("\n");
		print_table(owner, option->section, reload || option->reload);
	}
}

static bool
on_check(const VmqConf *conf, GError **error)
{
	const VmqConf *files = vmq_conf_get(conf, "files");

	print_table("vibemqd", settings_options, false);
	for (unsigned i = 0; i < vmq_conf_length(files); i++) {
		void            *library = dlopen(vmq_conf_scalar(vmq_conf_at(files, i)), RTLD_NOW);
		const VmqPlugin *plugin = library != NULL ? dlsym(library, "vmq_plugin") : NULL;

		if (plugin == NULL) {
			vmq_conf_set_error(conf, error, "files", "%s", dlerror());
			return false;
		}
		print_table(plugin->name, plugin->options, false);
	}
	return fflush(stdout) == 0;
}

static void *
options_init(VmqHost *host, const VmqConf *conf, GError **error)
{
	(void) conf;
	(void) error;
	return host;
}

static const VmqOption options[] = {
	{.key = "files", .type = VMQ_OPTION_LIST, .required = true, .help = "the other plugins"},
	VMQ_OPTIONS_END,
};

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_check = on_check};

VMQ_PLUGIN_DEFINE(options, "Prints tables of options", options, &hooks, options_init, NULL);

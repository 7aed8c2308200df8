/* SPDX-License-Identifier: Apache-2.0 */
/* odd_table.c - has mistakes in its table of options, each in a part that the configuration may use */
#include <vibemq/plugin.h>

#define NAME                                             \
	{                                                \
		.key = "name", .type = VMQ_OPTION_STRING \
	}

static const VmqOption list[] = {
	NAME,
	{.key = "filters", .type = VMQ_OPTION_LIST, .fallback = "inbox/#"},
	VMQ_OPTIONS_END,
};
static const VmqOption section[] = {
	NAME,
	{.key = "inner", .type = VMQ_OPTION_SECTIONS, .section = list, .fallback = "[]"},
	VMQ_OPTIONS_END,
};
static const VmqOption no_table[] = {
	NAME, {.key = "inner", .type = VMQ_OPTION_SECTION}, VMQ_OPTIONS_END};
static const VmqOption endless[] = {
	NAME,
	{.key = "again", .type = VMQ_OPTION_SECTION, .section = endless},
	VMQ_OPTIONS_END,
};

static const VmqOption options[] = {
	{.key = "list", .type = VMQ_OPTION_SECTIONS, .section = list},
	{.key = "section", .type = VMQ_OPTION_SECTIONS, .section = section},
	{.key = "no_table", .type = VMQ_OPTION_SECTIONS, .section = no_table},
	{.key = "endless", .type = VMQ_OPTION_SECTIONS, .section = endless},
	{.key = "no_choices", .type = VMQ_OPTION_ENUM},
	{.key = "no_type", .type = (VmqOptionType) (VMQ_OPTION_SECTIONS + 1)},
	{.key = "wait", .type = VMQ_OPTION_DURATION, .fallback = "\"30s\"", .reload = true},
	{.key = "reads_in", .type = VMQ_OPTION_STRING, .fallback = "nothing"},
	VMQ_OPTIONS_END,
};

static void
read_wait(const VmqConf *conf, const char *function)
{
	if (g_str_equal(vmq_conf_get_string(conf, "reads_in"), function))
		vmq_info("tiny", "wait=%" G_GINT64_FORMAT, vmq_conf_get_int(conf, "wait"));
}

static bool
on_check(const VmqConf *conf, G_GNUC_UNUSED GError **error)
{
	read_wait(conf, "on_check");
	return true;
}

static void *
odd_init(VmqHost *host, const VmqConf *conf, G_GNUC_UNUSED GError **error)
{
	read_wait(conf, "init");
	return host;
}

static void
on_reload(G_GNUC_UNUSED void *state, const VmqConf *conf)
{
	read_wait(conf, "on_reload");
}

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_check = on_check, .on_reload = on_reload};

VMQ_PLUGIN_DEFINE(odd_table, "A tiny plugin", options, &hooks, odd_init, NULL);

/* SPDX-License-Identifier: Apache-2.0 */
/* own_config.c - a plugin with a command that is named "config", or as its option says */
#include <vibemq/control.h>
#include <vibemq/plugin.h>

static VmqAnswerState
run(G_GNUC_UNUSED void *state, G_GNUC_UNUSED const VmqRequest *request, VmqAnswer *answer,
    G_GNUC_UNUSED uint64_t *position)
{
	vmq_info("own", "its command runs");
	vmq_answer_line(answer, "own");
	return VMQ_ANSWER_DONE;
}

static const VmqArgument arguments[] = {{"what", "WHAT", "", .is_first = true}, {.name = NULL}};

static const VmqOption options[] = {
	{.key = "command", .type = VMQ_OPTION_STRING, .fallback = "config", .help = "its name"},
	VMQ_OPTIONS_END,
};

static void *
init(VmqHost *host, const VmqConf *conf, G_GNUC_UNUSED GError **error)
{
	VmqCommand *commands = g_new0(VmqCommand, 2);

	commands[0] = (VmqCommand){g_intern_string(vmq_conf_get_string(conf, "command")), "",
	                           arguments, .run = run};
	vmq_commands_add(host, commands, NULL);
	return commands;
}

VMQ_PLUGIN_DEFINE(own_config, "has a command of its own", options, NULL, init, g_free);

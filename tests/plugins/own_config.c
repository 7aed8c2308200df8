/* SPDX-License-Identifier: Apache-2.0 */
/* own_config.c - a plugin for 0.5.0, which was free to name a command "config" */
#include <vibemq/control.h>
#include <vibemq/plugin.h>

static VmqAnswerState
run(G_GNUC_UNUSED void *state, G_GNUC_UNUSED const VmqRequest *request, VmqAnswer *answer,
    G_GNUC_UNUSED uint64_t *position)
{
	vmq_answer_line(answer, "own");
	return VMQ_ANSWER_DONE;
}

static const VmqCommand commands[] = {{.name = "config", .help = "", .run = run}, {.name = NULL}};

static void *
init(VmqHost *host, G_GNUC_UNUSED const VmqConf *conf, G_GNUC_UNUSED GError **error)
{
	vmq_commands_add(host, commands, NULL);
	return host;
}

VMQ_PLUGIN_DEFINE(own_config, "has a command of its own", NULL, NULL, init, NULL);

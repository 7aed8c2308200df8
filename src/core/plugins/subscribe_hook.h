/* SPDX-License-Identifier: Apache-2.0 */
/*
 * subscribe_hook.h - passes one filter to the hooks on_subscribe and on_unsubscribe of all plugins
 *
 * Threads: the client's worker.
 */
#pragma once

#include <vibemq/subscribe.h>

/*
 * `asked.filter` still has its "$share/group/". Returns the QoS that the plugins grant, or a failure.
 * A failure is counted and logged, and sets *why to a text that names the plugin; the caller frees it.
 * It also sets *refuser to the name of that plugin, as HookCall has it.
 */
VmqReason subscribe_hook_run(VmqSubscribe asked, char **why, const char **refuser);

void subscribe_hook_tell_removed(const VmqClient *client, const char *filter);

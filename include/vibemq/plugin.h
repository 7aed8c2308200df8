/* SPDX-License-Identifier: Apache-2.0 */
/*
 * plugin.h - the description of a plugin, which the broker reads when it loads the plugin
 *
 * A plugin is a shared object with one VmqPlugin, defined by VMQ_PLUGIN_DEFINE. It includes only
 * the headers in <vibemq/> and has no global variables. vibemq_plugin(3) has an example.
 *
 * init() returns the state of the plugin, which is the first argument of every hook. If it returns
 * NULL and sets `error`, the broker does not start. No hook is called before the init() of every
 * plugin has returned.
 *
 * exit() frees the state. By then no hook is running or will be called, and all calls that were
 * given to vmq_invoke() and vmq_offload() are done, except some that begin while the broker ends
 * (loop.h). Plugins are ended in the reverse order of their start. A plugin is not unloaded while
 * the broker runs.
 *
 * Threads: init() and exit() run on the control thread, while the other workers run.
 */
#pragma once

#include <vibemq/broker.h>
#include <vibemq/client.h>
#include <vibemq/conf.h>
#include <vibemq/group.h>
#include <vibemq/hooks.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/message.h>
#include <vibemq/metrics.h>
#include <vibemq/property.h>
#include <vibemq/publish.h>
#include <vibemq/sink.h>
#include <vibemq/stream.h>
#include <vibemq/subscribe.h>

G_BEGIN_DECLS

typedef struct {
	uint32_t    abi;  /* VMQ_ABI_VERSION */
	uint32_t    size; /* of this struct */
	const char *name;
	const char *summary;

	/* The options of the plugin's section, besides `name` and `file`; NULL: none. */
	const VmqOption *options;

	const VmqHooks *hooks; /* NULL: none */
	void *(*init)(VmqHost *host, const VmqConf *conf, GError **error);
	void (*exit)(void *state); /* NULL: there is nothing to free */
} VmqPlugin;

#define VMQ_PLUGIN_DEFINE(name_, summary_, options_, hooks_, init_, exit_) \
	extern const VmqPlugin     vmq_plugin;                             \
	VMQ_EXPORT const VmqPlugin vmq_plugin = {                          \
		.abi = VMQ_ABI_VERSION,                                    \
		.size = sizeof(VmqPlugin),                                 \
		.name = #name_,                                            \
		.summary = (summary_),                                     \
		.options = (options_),                                     \
		.hooks = (hooks_),                                         \
		.init = (init_),                                           \
		.exit = (exit_),                                           \
	}

G_END_DECLS

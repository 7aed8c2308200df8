/* SPDX-License-Identifier: Apache-2.0 */
/*
 * no_wait.c - with this in LD_PRELOAD, SUBACK does not wait for other nodes
 *
 * The broker has no switch for that. The plugin cluster loses its hook when it is loaded.
 */
#include "lockstep.h"

#include <vibemq/plugin.h>

REPLACED(gboolean, g_module_symbol, void *module, const char *name, const VmqPlugin **symbol)
{
	static VmqPlugin plugin;
	static VmqHooks  hooks;

	if (!real_g_module_symbol()(module, name, symbol))
		return FALSE;
	if (g_str_equal(name, "vmq_plugin") && g_str_equal((*symbol)->name, "cluster")) {
		plugin = **symbol;
		hooks = *plugin.hooks;
		hooks.on_subscribed = NULL;
		plugin.hooks = &hooks;
		*symbol = &plugin;
	}
	return TRUE;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* own.c - tells the plugins that come with vibemq from those of other authors */
#include "plugin/own.h"

/*
 * Up to 0.8.0, our plugins lack the symbol of <internal/own_plugin.h>. Other authors may use the
 * same names, so the summary must match, too. It is equal in all of those releases.
 */
static const struct {
	const char *name, *summary;
} unmarked[] = {
	{"auth", "Who may connect, publish and subscribe"},
	{"bridge", "Forwards messages between this broker and others"},
	{"cluster", "Gossip, relay and retained messages between nodes"},
	{"export", "Writes messages to databases, web services and Kafka"},
	{"http", "metrics, health checks, commands and a console over HTTP"},
	{"persist", "Sessions and messages survive a restart"},
	{"sparkplug", "Keeps birth certificates of Sparkplug"},
};

const char *
own_plugin_get_version(GModule *module, const VmqPlugin *plugin)
{
	gpointer version = NULL;

	if (g_module_symbol(module, "vmq_own_plugin_version", &version))
		return version;
	for (size_t i = 0; i < G_N_ELEMENTS(unmarked); i++)
		if (g_strcmp0(plugin->name, unmarked[i].name) == 0 &&
		    g_strcmp0(plugin->summary, unmarked[i].summary) == 0)
			return "0.8.0 or earlier";
	return NULL;
}

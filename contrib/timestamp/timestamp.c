/* SPDX-License-Identifier: Apache-2.0 */
/* timestamp.c - an example plugin: adds the time of its arrival to each message */
#include <vibemq/plugin.h>

/* Runs once for each message, on the node of its publisher, and on several threads at a time. */
static VmqVerdict
on_publish(void *state, VmqPublish *publish)
{
	const char     *name = state;
	const VmqDraft *draft = publish->draft;
	char            now_ms[24];

	/* A will would get the time of its CONNECT. An empty retained message only clears a topic. */
	if (draft->is_will || (draft->retain && draft->payload.size == 0))
		return VMQ_NEXT;
	g_snprintf(now_ms, sizeof(now_ms), "%" G_GINT64_FORMAT, g_get_real_time() / 1000);
	vmq_publish_add_user_property(publish, vmq_bytes(name), vmq_bytes(now_ms));
	return VMQ_NEXT;
}

/* The state is the name of the property. It never changes, so all threads may read it. */
static void *
timestamp_init(VmqHost *host, const VmqConf *conf, GError **error)
{
	(void) host;
	(void) error;
	return g_strdup(vmq_conf_get_string(conf, "property"));
}

static const VmqOption options[] = {
	{.key = "property",
         .type = VMQ_OPTION_STRING,
         .fallback = "timestamp",
         .help = "the name of the User Property"},
	VMQ_OPTIONS_END,
};

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_publish = on_publish};

VMQ_PLUGIN_DEFINE(timestamp, "Adds the time to messages", options, &hooks, timestamp_init, g_free);

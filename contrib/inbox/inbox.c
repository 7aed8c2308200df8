/* SPDX-License-Identifier: Apache-2.0 */
/* inbox.c - an example plugin: subscribes each client to inbox/ID/#, where ID is its identifier */
#include <vibemq/plugin.h>

#include <string.h>

/* Runs for each connection. A session that has the subscription already stays unchanged. */
static void
on_client_online(void *state, const VmqClient *client)
{
	const char *prefix = state, *id = vmq_client_get_id(client);

	if (g_strcmp0(vmq_client_get_listener(client), "inside") == 0)
		return; /* a bridge or an export */

	/* A client chooses its identifier. With "+" or "anna/x" it would read the inbox of others. */
	if (strpbrk(id, "+#/") != NULL) {
		vmq_warn_limited(10000, "inbox",
		                 "client=%s gets no inbox: its identifier has +, # or /", id);
		return;
	}

	g_autofree char *filter = g_strconcat(vmq_client_get_mount(client), prefix, id, "/#", NULL);

	vmq_client_subscribe(client, filter, 1); /* the broker logs a failure */
}

/* The state is the prefix. It never changes, so all threads may read it. */
static void *
inbox_init(VmqHost *host, const VmqConf *conf, GError **error)
{
	const char *prefix = vmq_conf_get_string(conf, "prefix");

	(void) host;
	if (!vmq_topic_is_valid(vmq_bytes(prefix)) || *prefix == '$') {
		vmq_conf_set_error(conf, error, "prefix", "prefix must be a topic such as inbox/");
		return NULL;
	}
	return g_strdup(prefix);
}

static const VmqOption options[] = {
	{.key = "prefix",
         .type = VMQ_OPTION_STRING,
         .fallback = "inbox/",
         .help = "what comes before the client identifier"},
	VMQ_OPTIONS_END,
};

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_client_online = on_client_online};

VMQ_PLUGIN_DEFINE(inbox, "Subscribes clients to their inbox", options, &hooks, inbox_init, g_free);

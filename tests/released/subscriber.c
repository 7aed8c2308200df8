/* SPDX-License-Identifier: Apache-2.0 */
/* subscriber.c - a plugin with the hooks and functions for subscriptions, and labelled counters */
#include <vibemq/plugin.h>

typedef struct {
	VmqCounter granted, refused;
} Counters;

static void
send_text(const VmqClient *client, const char *topic, const char *text)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.topic = vmq_bytes(topic);
	draft.payload = vmq_bytes(text);
	vmq_client_send(client, &draft);
}

static VmqVerdict
on_subscribe(void *state, VmqSubscribe *subscribe)
{
	const Counters *counters = state;

	if (g_str_equal(subscribe->filter, "refused")) {
		vmq_counter_add(counters->refused, 1);
		return vmq_subscribe_refuse(subscribe, VMQ_REASON_QUOTA_EXCEEDED, "too many");
	}

	g_autofree char *text =
		g_strdup_printf("%s %s %u %d %d", subscribe->filter,
	                        subscribe->group != NULL ? subscribe->group : "-", subscribe->qos,
	                        subscribe->is_new, subscribe->is_restricted);

	vmq_counter_add(counters->granted, 1);
	send_text(subscribe->client, "subscribed", text);
	subscribe->qos = MIN(subscribe->qos, 1);
	return VMQ_NEXT;
}

static void
on_unsubscribe(G_GNUC_UNUSED void *state, const VmqSubscribe *subscribe)
{
	send_text(subscribe->client, "unsubscribed", subscribe->filter);
	vmq_client_unsubscribe(subscribe->client, "news");
}

static void
on_client_online(G_GNUC_UNUSED void *state, const VmqClient *client)
{
	vmq_client_subscribe(client, "news", 0);
}

static void *
init(G_GNUC_UNUSED VmqHost *host, G_GNUC_UNUSED const VmqConf *conf, G_GNUC_UNUSED GError **error)
{
	Counters *counters = g_new0(Counters, 1);

	counters->granted = vmq_counter_register("filters_total{result=\"granted\"}", "Filters");
	counters->refused = vmq_counter_register("filters_total{result=\"refused\"}", "Filters");
	return counters;
}

static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_subscribe = on_subscribe,
                               .on_unsubscribe = on_unsubscribe,
                               .on_client_online = on_client_online};

VMQ_PLUGIN_DEFINE(subscriber, "Checks subscriptions", NULL, &hooks, init, g_free);

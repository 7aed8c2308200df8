/* SPDX-License-Identifier: Apache-2.0 */
/* subscribe_hook.c - passes one filter to the hooks on_subscribe and on_unsubscribe of all plugins */
#include "core/plugins/subscribe_hook.h"

#include "base/container.h"
#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/plugins/publish_hook.h"
#include "mqtt/reason.h"

#include <vibemq/broker.h>
#include <vibemq/log.h>

#define LOG_MS 10000

static struct {
	VmqLogLimit faults, refusals;
} log_limits[HOOKS_MAX_PLUGINS];

typedef struct {
	VmqSubscribe for_plugin;
	VmqReason    reason;
	char        *why;
} Answer;

VmqVerdict
vmq_subscribe_refuse(VmqSubscribe *subscribe, VmqReason reason, const char *why)
{
	Answer *answer = container_of(subscribe, Answer, for_plugin);

	answer->reason = reason;
	g_free(answer->why);
	answer->why = publish_hook_clean_text(why);
	return VMQ_DENY;
}

/* Removes "$share/group/" from *filter. Returns a copy of the group's name, or NULL. */
static char *
take_group(const char **filter)
{
	const char *whole = *filter;
	size_t      size;

	*filter = vmq_filter_strip_share(whole, &size);
	return *filter != whole ? g_strndup(whole + strlen("$share/"), size) : NULL;
}

static const char *
find_mistake(VmqVerdict verdict, VmqReason reason)
{
	if (verdict != VMQ_DENY)
		return "on_subscribe failed: it must return VMQ_NEXT or VMQ_DENY";
	if (!vmq_reason_is_failure(reason) || reason > UINT8_MAX ||
	    !mqtt_reason_is_legal_from_server(MQTT_SUBACK, reason))
		return "on_subscribe failed: its reason code is not a failure that SUBACK can have";
	return NULL;
}

/* The result is that of subscribe_hook_run(). */
static VmqReason
ask(int plugin, const VmqSubscribe *asked, char **why)
{
	Answer           answer = {*asked, VMQ_REASON_NOT_AUTHORIZED, NULL};
	VmqVerdict       verdict = hooks_subscribe(plugin, &answer.for_plugin);
	g_autofree char *given = answer.why;

	if (verdict == VMQ_NEXT || verdict == VMQ_ALLOW) {
		if (answer.for_plugin.qos > asked->qos)
			vmq_log_limited(
				&log_limits[plugin].faults, LOG_MS, VMQ_LOG_WARN, "plugin",
				"plugin %s: on_subscribe cannot raise the QoS, so it stays %u",
				hooks_plugin(plugin), asked->qos);
		return (VmqReason) MIN(answer.for_plugin.qos, asked->qos);
	}

	const char *mistake = find_mistake(verdict, answer.reason);
	const char *text = mistake != NULL ? mistake : given;

	*why = g_strdup_printf("plugin %s: %s", hooks_plugin(plugin),
	                       text != NULL ? text : vmq_reason_name(answer.reason));
	vmq_counter_add(core.counters.plugin_refused_filters, 1);
	vmq_log_limited(mistake != NULL ? &log_limits[plugin].faults : &log_limits[plugin].refusals,
	                LOG_MS, mistake != NULL ? VMQ_LOG_ERROR : VMQ_LOG_WARN, "plugin",
	                "subscription refused by %s: client=%s filter=%s", *why, asked->client->id,
	                asked->filter);
	return mistake != NULL ? VMQ_REASON_IMPLEMENTATION_SPECIFIC : answer.reason;
}

VmqReason
subscribe_hook_run(VmqSubscribe asked, char **why, const char **refuser)
{
	g_autofree char *group = take_group(&asked.filter);

	hooks_tell_of_sessions();
	asked.group = group;
	for (int plugin = -1; hooks_next_subscribe(&plugin);) {
		VmqReason reason = ask(plugin, &asked, why);

		if (vmq_reason_is_failure(reason)) {
			*refuser = hooks_plugin(plugin);
			return reason;
		}
		asked.qos = (uint8_t) reason;
	}
	return (VmqReason) asked.qos;
}

void
subscribe_hook_tell_removed(const VmqClient *client, const char *filter)
{
	g_autofree char *group = take_group(&filter);

	hooks_tell_of_sessions();
	hooks_unsubscribe(&(VmqSubscribe){.client = client, .filter = filter, .group = group});
}

/* SPDX-License-Identifier: Apache-2.0 */
/* publish_hook.c - passes one message to the hook on_publish of all plugins, and keeps the result */
#include "core/plugins/publish_hook.h"

#include "base/container.h"
#include "core/common/client.h"
#include "core/common/core.h"
#include "core/common/hooks.h"
#include "core/watch/trace.h"
#include "mqtt/property.h"
#include "mqtt/reason.h"
#include "mqtt/topic.h"
#include "mqtt/utf8.h"

#include <vibemq/log.h>

#define WHY_BYTES 200
#define LOG_MS    10000

/* Each plugin has its own limits, so that the lines about one cannot hide those about another. */
static struct {
	VmqLogLimit faults, refusals, wills;
} log_limits[HOOKS_MAX_PLUGINS];

static bool
is_same(VmqBytes a, VmqBytes b)
{
	return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

static VmqBytes
copy(HookedMessage *message, VmqBytes bytes)
{
	if (bytes.size == 0)
		return vmq_bytes("");
	message->copies = g_slist_prepend(message->copies, g_memdup2(bytes.data, bytes.size));
	return (VmqBytes){message->copies->data, bytes.size};
}

/* ---- the functions for plugins ---- */

static HookedMessage *
begin_change(VmqPublish *publish)
{
	HookedMessage *message = container_of(publish, HookedMessage, for_plugins);

	message->is_changed = true;
	return message;
}

void
vmq_publish_set_topic(VmqPublish *publish, VmqBytes topic)
{
	HookedMessage *message = begin_change(publish);

	message->draft.topic = copy(message, topic);
}

void
vmq_publish_set_payload(VmqPublish *publish, VmqBytes payload)
{
	HookedMessage *message = begin_change(publish);

	message->draft.payload = copy(message, payload);
}

void
vmq_publish_set_properties(VmqPublish *publish, VmqBytes properties)
{
	HookedMessage *message = begin_change(publish);

	message->draft.properties = copy(message, properties);
}

void
vmq_publish_set_retain(VmqPublish *publish, bool retain)
{
	begin_change(publish)->draft.retain = retain;
}

void
vmq_publish_set_expiry(VmqPublish *publish, uint32_t expiry_s)
{
	VmqDraft *draft = &begin_change(publish)->draft;

	draft->expiry_s = expiry_s;
	draft->has_longest_expiry = 0;
}

void
vmq_publish_add_user_property(VmqPublish *publish, VmqBytes name, VmqBytes value)
{
	HookedMessage *message = begin_change(publish);
	Buf            all = {0};

	if (MAX(name.size, value.size) > MQTT_MAX_STRING) {
		message->fault = "the name or value of a User Property is longer than 65535 bytes";
		return;
	}
	buf_append_bytes(&all, message->draft.properties);
	mqtt_property_append_user(&all, name, value);
	message->draft.properties = copy(message, buf_bytes(&all));
	buf_free(&all);
}

char *
publish_hook_clean_text(const char *why)
{
	if (why == NULL)
		return NULL;

	g_autofree char *valid = g_utf8_make_valid(why, (gssize) strnlen(why, WHY_BYTES));
	GString         *clean = g_string_new(NULL);

	/* A client may close the connection for these characters (MQTT 5.0, 1.5.4). */
	for (const char *at = valid; *at != '\0'; at = g_utf8_next_char(at)) {
		gunichar c = g_utf8_get_char(at);
		bool     is_noncharacter = (c >= 0xfdd0 && c <= 0xfdef) || (c & 0xfffe) == 0xfffe;

		g_string_append_unichar(clean, g_unichar_iscntrl(c) || is_noncharacter ? ' ' : c);
	}
	return g_string_free(clean, FALSE);
}

VmqVerdict
vmq_publish_refuse(VmqPublish *publish, VmqReason reason, const char *why)
{
	HookedMessage *message = container_of(publish, HookedMessage, for_plugins);

	message->reason = reason;
	g_free(message->why);
	message->why = publish_hook_clean_text(why);
	return VMQ_DENY;
}

/* ---- checking what a plugin has done: each function returns the mistake, or NULL ---- */

static const char *
check_topic(VmqBytes topic, VmqBytes mount)
{
	if (!mqtt_topic_is_valid(topic))
		return "the new topic is not a valid topic name";
	if (topic.size <= mount.size || memcmp(topic.data, mount.data, mount.size) != 0)
		return "the new topic is not below the client's mount point";

	VmqBytes own = {topic.data + mount.size, topic.size - mount.size};

	if (topic.data[0] == '$' || own.data[0] == '$')
		return "the new topic begins with $";
	if (!core_limits()->allow_control_characters && mqtt_utf8_has_control(own))
		return "the new topic has a control character (limits.allow_control_characters)";
	if (mqtt_topic_levels(own) > core_limits()->max_topic_levels)
		return "the new topic has more levels than limits.max_topic_levels";
	return NULL;
}

const char *
publish_hook_check_properties(VmqBytes block)
{
	MqttProperties properties;

	if (mqtt_properties_read(block, MQTT_PUBLISH, &properties) != VMQ_REASON_SUCCESS ||
	    (properties.present & ~MQTT_PROPS_FORWARDED) != 0)
		return "a property is malformed, is not UTF-8, or is not one that subscribers get";
	if (!core_limits()->allow_control_characters && mqtt_properties_find_control(&properties))
		return "a property has a control character (limits.allow_control_characters)";
	return NULL;
}

static bool
has_wrong_format(const VmqDraft *draft)
{
	MqttProperties properties;

	return mqtt_properties_read(draft->properties, MQTT_PUBLISH, &properties) == 0 &&
	       mqtt_has(&properties, MQTT_PROP_PAYLOAD_FORMAT) && properties.payload_format == 1 &&
	       !mqtt_utf8_is_text(draft->payload);
}

static size_t
get_size(const VmqDraft *draft)
{
	return draft->topic.size + draft->properties.size + draft->payload.size;
}

/* A plugin is not blamed for what the publisher was allowed to send. */
static const char *
check_changes(const HookedMessage *message)
{
	const VmqDraft *draft = &message->draft, *original = &message->original;
	const char     *mount = message->for_plugins.client->mount, *mistake = NULL;
	const Limits   *limits = core_limits();

	if (!is_same(draft->topic, original->topic))
		mistake = check_topic(draft->topic, vmq_bytes(mount != NULL ? mount : ""));
	if (mistake != NULL || (mistake = publish_hook_check_properties(draft->properties)) != NULL)
		return mistake;
	if (has_wrong_format(draft) && !has_wrong_format(original))
		return "the payload is not UTF-8, though its Payload Format Indicator says so";
	if (draft->retain && !original->retain && !limits->retained_available)
		return "no message can be retained (limits.retained_available)";
	if (!limits_allow_payload(limits, draft->payload.size))
		return "the payload is larger than limits.max_payload_size";
	if (get_size(draft) > MAX(limits->max_packet_size, get_size(original)))
		return "the message is larger than limits.max_packet_size";
	return NULL;
}

static const char *
check_answer(const HookedMessage *message, unsigned verdict)
{
	if (verdict == VMQ_DENY)
		return vmq_reason_is_failure(message->reason) && message->reason <= UINT8_MAX &&
		                       mqtt_reason_is_legal_from_server(MQTT_PUBACK,
		                                                        message->reason)
		               ? NULL
		               : "its reason code is not a failure that PUBACK can have";
	if (verdict == VMQ_TAKE && !message->original.is_will)
		return NULL;
	if (verdict != VMQ_NEXT && verdict != VMQ_ALLOW && verdict != VMQ_TAKE)
		return "it must return VMQ_NEXT, VMQ_DENY or VMQ_TAKE";
	if (message->draft.qos != message->original.qos)
		return "the QoS cannot change";
	return message->fault == NULL && message->is_changed ? check_changes(message)
	                                                     : message->fault;
}

/* ---- asking the plugins ---- */

static void
report(const HookedMessage *message, VmqCounter counter, const char *what, const char *detail)
{
	vmq_counter_add(counter, 1);
	if (trace_is_on())
		trace(&(TraceEvent){.client = message->for_plugins.client->id,
		                    .what = what,
		                    .topic = message->original.topic,
		                    .qos = message->original.qos,
		                    .payload_size = message->original.payload.size,
		                    .detail = detail});
}

/* `mistake` is NULL if the plugin has meant to refuse the message. */
static void
refuse(HookedMessage *message, int plugin, const char *mistake)
{
	g_autofree char *given = g_steal_pointer(&message->why);
	const VmqDraft  *draft = &message->original;
	VmqLogLimit     *limit = mistake != NULL  ? &log_limits[plugin].faults
	                         : draft->is_will ? &log_limits[plugin].wills
	                                          : &log_limits[plugin].refusals;

	if (mistake != NULL)
		message->reason = VMQ_REASON_IMPLEMENTATION_SPECIFIC;
	message->outcome = HOOKED_REFUSED;
	message->why = g_strdup_printf("plugin %s: %s%s", hooks_plugin(plugin),
	                               mistake != NULL ? "on_publish failed: " : "",
	                               mistake != NULL ? mistake
	                               : given != NULL ? given
	                                               : vmq_reason_name(message->reason));
	vmq_counter_add(core.counters.publishes_refused, 1);
	report(message, core.counters.plugin_refused, "refused", message->why);
	vmq_log_limited(limit, LOG_MS, mistake != NULL ? VMQ_LOG_ERROR : VMQ_LOG_WARN, "plugin",
	                "%s by %s: client=%s topic=%.*s",
	                draft->is_will ? "a will is discarded: it was refused" : "publish refused",
	                message->why, message->for_plugins.client->id, (int) draft->topic.size,
	                (const char *) draft->topic.data);
}

static void
take(HookedMessage *message, int plugin)
{
	if (message->original.is_will) {
		vmq_log_limited(&log_limits[plugin].faults, LOG_MS, VMQ_LOG_ERROR, "plugin",
		                "plugin %s: a will cannot be taken, so it is kept: client=%s",
		                hooks_plugin(plugin), message->for_plugins.client->id);
		return;
	}
	message->outcome = HOOKED_TAKEN;
	report(message, core.counters.plugin_taken, "taken", hooks_plugin(plugin));
}

HookedMessage *
publish_hook_run(const VmqDraft *draft)
{
	static const VmqClient operator_client = {
		.id = TRACE_OPERATOR, .address = "-", .protocol = MQTT_V5};

	HookedMessage *message = g_new(HookedMessage, 1);
	VmqPublish     publish = {&message->draft, &operator_client, VMQ_PUBLISHER_OPERATOR};

	if (draft->client != NULL)
		publish = (VmqPublish){&message->draft, draft->client,
		                       client_is_inside(draft->client) ? VMQ_PUBLISHER_BRIDGE
		                                                       : VMQ_PUBLISHER_CLIENT};
	*message = (HookedMessage){.original = *draft, .draft = *draft};
	for (int plugin = -1; message->outcome == HOOKED_PASSED && hooks_next_publish(&plugin);) {
		message->for_plugins = publish;
		message->is_changed = false;
		vmq_publish_refuse(&message->for_plugins, VMQ_REASON_NOT_AUTHORIZED, NULL);

		unsigned verdict = hooks_publish(plugin, &message->for_plugins);

		message->for_plugins = publish; /* the plugin can write there */

		const char *mistake = check_answer(message, verdict);

		if (mistake != NULL || verdict == VMQ_DENY)
			refuse(message, plugin, mistake);
		else if (verdict == VMQ_TAKE)
			take(message, plugin);
	}
	return message;
}

bool
publish_hook_needs_rights(const HookedMessage *message)
{
	return message->draft.retain != message->original.retain ||
	       !is_same(message->draft.topic, message->original.topic);
}

static void
keep_part(HookedMessage *message, VmqBytes *original, VmqBytes *now)
{
	bool is_shared = now->data == original->data;

	*original = copy(message, *original);
	if (is_shared)
		*now = *original;
}

void
publish_hook_keep(HookedMessage *message)
{
	if (message->is_kept)
		return;
	message->is_kept = true;
	keep_part(message, &message->original.topic, &message->draft.topic);
	keep_part(message, &message->original.payload, &message->draft.payload);
	keep_part(message, &message->original.properties, &message->draft.properties);
}

void
publish_hook_free(HookedMessage *message)
{
	if (message == NULL)
		return;
	g_slist_free_full(message->copies, g_free);
	g_free(message->why);
	g_free(message);
}

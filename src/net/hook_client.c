/* SPDX-License-Identifier: Apache-2.0 */
/* hook_client.c - the functions of <vibemq/subscribe.h> with which a hook acts for its own client */
#include "net/conn_priv.h"

#include "base/container.h"
#include "core/common/hooks.h"
#include "mqtt/topic.h"
#include "mqtt/utf8.h"
#include "net/listener/mount.h"
#include "session/for_plugins.h"
#include "session/rights/rights.h"
#include "session/tentative.h"

#include <vibemq/broker.h>
#include <vibemq/log.h>
#include <vibemq/subscribe.h>

#define LOG_MS 10000

typedef struct {
	VmqReason   reason;
	const char *why; /* of a failure; NULL: the name of the reason says enough */
} Result;

typedef struct {
	const char *name;
	Result (*run)(Conn *conn, const HookCall *call, const void *argument);
	VmqLogLimit misuses, failures;
} Function;

#define NOT_FOR_CLIENT "is invalid, exceeds a limit, or is not below the client's mount point"

/* Whether the client itself could use this topic, or this filter without a group. */
static bool
is_for_client(const Conn *conn, VmqBytes name)
{
	return !tap_owns(name) && mount_strip(conn->mount, &name) &&
	       !conn_has_too_many_levels(name) &&
	       (core_limits()->allow_control_characters || !mqtt_utf8_has_control(name));
}

static bool
is_filter_for_client(const Conn *conn, const char *filter)
{
	size_t group_size;

	return filter != NULL && mqtt_filter_is_valid(vmq_bytes(filter)) &&
	       !tap_owns_filter(filter) &&
	       is_for_client(conn, vmq_bytes(vmq_filter_strip_share(filter, &group_size)));
}

static Result
run_send(Conn *conn, const HookCall *call, const void *argument)
{
	const VmqDraft *given = argument;

	if (given == NULL || !mqtt_topic_is_valid(given->topic) ||
	    !is_for_client(conn, given->topic))
		return (Result){VMQ_REASON_TOPIC_NAME_INVALID, "the topic " NOT_FOR_CLIENT};

	const char *mistake = given->qos > 2 ? "the QoS is above 2"
	                                     : publish_hook_check_properties(given->properties);
	VmqDraft    draft = {.topic = given->topic,
	                     .payload = given->payload,
	                     .properties = given->properties,
	                     .expiry_s = given->expiry_s,
	                     .qos = MIN(given->qos, conn->max_qos)};

	if (mistake != NULL)
		return (Result){VMQ_REASON_PROTOCOL_ERROR, mistake};
	if (draft.payload.size + draft.properties.size > core_limits()->max_packet_size)
		return (Result){VMQ_REASON_QUOTA_EXCEEDED, "limits.max_packet_size"};
	/* A plugin that answers a subscription with current values must not bypass the ACL. */
	if (call->restricted != NULL && vmq_filter_matches(call->restricted, draft.topic) &&
	    !rights_may_answer(conn->session, draft.topic))
		return (Result){VMQ_REASON_NOT_AUTHORIZED, "the client may not read that topic"};
	return (Result){session_send_direct(conn->session, &draft), NULL};
}

static Result
run_subscribe(Conn *conn, G_GNUC_UNUSED const HookCall *call, const void *argument)
{
	SubscribeRequest request = *(const SubscribeRequest *) argument;
	FilterRight      right;

	if (!is_filter_for_client(conn, request.filter))
		return (Result){VMQ_REASON_TOPIC_FILTER_INVALID, "the filter " NOT_FOR_CLIENT};
	if (request.qos > 2)
		return (Result){VMQ_REASON_PROTOCOL_ERROR, "the QoS is above 2"};
	if (session_has_filter(conn->session, request.filter)) {
		tentative_note_filter(conn->session, request.filter, false);
		return (Result){VMQ_REASON_SUCCESS, NULL};
	}
	request.qos = MIN(request.qos, conn->max_qos);
	if (conn->is_bridge && !g_str_has_prefix(request.filter, "$share/")) /* prevents loops */
		request.flags = VMQ_GRANT_NO_LOCAL | VMQ_GRANT_RETAIN_AS_PUBLISHED;

	VmqAccess access = {.kind = VMQ_ACCESS_SUBSCRIBE,
	                    .client = &conn->client,
	                    .topic = request.filter,
	                    .qos = request.qos};
	VmqRuling ruling = hooks_look_up(NULL, &access);

	if (ruling == VMQ_RULING_DENY ||
	    !session_authorize_filter(conn->session, &request, &right) ||
	    (right.is_denied && !right.access.is_partial))
		return (Result){VMQ_REASON_NOT_AUTHORIZED, "the client may not subscribe to that"};
	if (!session_admit_filter(conn->session, &request, &right))
		return (Result){VMQ_REASON_QUOTA_EXCEEDED,
		                "limits.max_subscriptions, or memory or the disk is full"};
	tentative_note_filter(conn->session, request.filter, true);
	session_subscribe_authorized(conn->session, &request, &right);
	if (ruling != VMQ_RULING_ALLOW)
		rights_await_first_answer(conn->session, request.filter);
	else if (hooks_get_service() != NULL)
		inquiry_plan_recheck(conn_get_inquiry(conn), conn->session);
	session_pump_later(conn->session); /* for retained messages */
	return (Result){VMQ_REASON_SUCCESS, NULL};
}

static Result
run_unsubscribe(Conn *conn, G_GNUC_UNUSED const HookCall *call, const void *filter)
{
	if (!is_filter_for_client(conn, filter))
		return (Result){VMQ_REASON_TOPIC_FILTER_INVALID, "the filter " NOT_FOR_CLIENT};
	if (session_is_frozen(conn->session, filter))
		return (Result){VMQ_REASON_QUOTA_EXCEEDED, "the disk is full"};
	tentative_note_filter(conn->session, filter, session_has_filter(conn->session, filter));
	return (Result){session_unsubscribe(conn->session, filter), NULL};
}

/* `client` may have been freed, so it is read only if it is that of the running hook. */
static VmqReason
run_in_hook(Function *function, const VmqClient *client, const void *argument)
{
	const HookCall *call = hooks_call;

	if (call == NULL || call->client != client) {
		vmq_log_limited(&function->misuses, LOG_MS, VMQ_LOG_ERROR, "plugin",
		                "%s() failed: call it only in on_client_online, on_subscribe, "
		                "on_unsubscribe or on_publish, for the hook's own connected client",
		                function->name);
		return VMQ_REASON_IMPLEMENTATION_SPECIFIC;
	}

	Result result = {VMQ_REASON_IMPLEMENTATION_SPECIFIC, "the client is a bridge or an export"};

	hooks_call = NULL;
	if (!client_is_inside(client)) {
		Conn *conn = container_of((VmqClient *) client, Conn, client);

		if (call->precedes_suback)
			tentative_begin_call(conn->session, call->plugin);
		result = function->run(conn, call, argument);
	}
	hooks_call = call;
	if (vmq_reason_is_failure(result.reason))
		vmq_log_limited(&function->failures, LOG_MS, VMQ_LOG_WARN, "plugin",
		                "plugin %s: %s() failed: %s: client=%s", call->plugin,
		                function->name,
		                result.why != NULL ? result.why : vmq_reason_name(result.reason),
		                client->id);
	return result.reason;
}

VmqReason
vmq_client_send(const VmqClient *client, const VmqDraft *draft)
{
	static Function function = {.name = "vmq_client_send", .run = run_send};

	return run_in_hook(&function, client, draft);
}

VmqReason
vmq_client_subscribe(const VmqClient *client, const char *filter, uint8_t qos)
{
	static Function function = {.name = "vmq_client_subscribe", .run = run_subscribe};

	return run_in_hook(&function, client, &(SubscribeRequest){.filter = filter, .qos = qos});
}

VmqReason
vmq_client_unsubscribe(const VmqClient *client, const char *filter)
{
	static Function function = {.name = "vmq_client_unsubscribe", .run = run_unsubscribe};

	return run_in_hook(&function, client, filter);
}

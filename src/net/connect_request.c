/* SPDX-License-Identifier: Apache-2.0 */
/* connect_request.c - the contents of a CONNECT packet */
#include "net/connect_request.h"

#include "base/buf.h"
#include "core/common/client.h"
#include "core/common/core.h"
#include "core/message/message.h"
#include "mqtt/property.h"
#include "mqtt/topic.h"
#include "net/listener/mount.h"
#include "net/prefixes.h"

#include <string.h>
#include <sys/random.h>

#include <vibemq/log.h>

static char *
copy_text(VmqBytes bytes)
{
	return g_strndup((const char *) bytes.data, bytes.size);
}

/* ---- client identifier ---- */

/* 128 random bits, so that no other client has the same one. */
static char *
make_client_id(const char *prefix)
{
	uint8_t  random[16];
	GString *id = g_string_new(prefix);

	if (getrandom(random, sizeof(random), 0) != sizeof(random))
		g_error("getrandom failed");
	for (unsigned i = 0; i < sizeof(random); i++)
		g_string_append_printf(id, "%02x", random[i]);
	return g_string_free(id, FALSE);
}

static VmqReason
read_client_id(ConnectRequest *request, const MqttConnect *connect, const ListenerOptions *options)
{
	if (connect->client_id.size > 0) {
		/*
		 * MQTT 3.1 allows 23 characters, but devices use more, and all brokers accept it.
		 */
		request->client_id = copy_text(connect->client_id);
		return VMQ_REASON_SUCCESS;
	}
	/* Empty: not allowed in MQTT 3.1; in 3.1.1 only with Clean Session [MQTT-3.1.3-8]. */
	if (connect->level == 3 || (connect->level == 4 && !connect->clean_start) ||
	    !options->allow_empty_client_id)
		return VMQ_REASON_CLIENT_ID_NOT_VALID;
	request->client_id = make_client_id(options->id_prefix);
	request->has_assigned_id = true;
	return VMQ_REASON_SUCCESS;
}

/* ---- will ---- */

/* Stores the will. `topic` is its topic, with the mount point. */
static void
copy_will(ConnectRequest *request, const MqttConnect *connect, VmqBytes topic)
{
	const MqttProperties *properties = &connect->will.properties;
	bool                  has_delay = mqtt_has(properties, MQTT_PROP_WILL_DELAY);
	Buf                   scratch = {0};
	VmqDraft              draft = VMQ_DRAFT_INIT;
	VmqClient             client = {.id = request->client_id,
	                                .username = request->username,
	                                .protocol = connect->level};

	draft.client = &client;
	draft.topic = topic;
	draft.payload = connect->will.payload;
	draft.qos = connect->will.qos;
	draft.retain = connect->will.retain;
	draft.properties = mqtt_properties_forwardable(properties->raw, &scratch);
	if (mqtt_has(properties, MQTT_PROP_MESSAGE_EXPIRY))
		draft_set_expiry(&draft, properties->expiry_s);
	request->will = will_new(&draft, has_delay ? properties->will_delay_s : 0);
	request->will_topic = copy_text(topic);
	request->will_qos = connect->will.qos;
	request->will_retain = connect->will.retain;
	buf_free(&scratch);
}

static VmqReason
read_will(ConnectRequest *request, const MqttConnect *connect, const ListenerOptions *options)
{
	const Limits *limits = core_limits();
	VmqBytes      topic = connect->will.topic;
	Buf           mounted = {0};
	VmqReason     reason = VMQ_REASON_SUCCESS;

	if (!connect->has_will)
		return VMQ_REASON_SUCCESS;
	if (connect->will.qos > MIN(options->max_qos, limits->max_qos))
		return VMQ_REASON_QOS_NOT_SUPPORTED; /* [MQTT-3.2.2-12] */
	if (connect->will.retain && !limits->retained_available)
		return VMQ_REASON_RETAIN_NOT_SUPPORTED; /* [MQTT-3.2.2-13] */
	if (!limits_allow_payload(limits, connect->will.payload.size)) {
		vmq_counter_add(core.counters.payloads_too_large, 1);
		vmq_warn_limited(10000, "conn",
		                 "connection refused: client=%s has a will whose payload of %zu "
		                 "bytes is larger than limits.max_payload_size",
		                 request->client_id, connect->will.payload.size);
		return VMQ_REASON_PACKET_TOO_LARGE;
	}

	if (!mqtt_topic_is_valid(topic) || mqtt_topic_levels(topic) > limits->max_topic_levels ||
	    !mount_topic(options->mount, &topic, &mounted))
		reason = VMQ_REASON_TOPIC_NAME_INVALID;
	else if (topic_is_sys(topic) || prefixes_imitate_event(connect->will.topic))
		/* The will is ignored, as bridges of mosquitto publish their state below $SYS. */
		vmq_counter_add(core.counters.publishes_refused, 1);
	else
		copy_will(request, connect, topic);
	buf_free(&mounted);
	return reason;
}

/* ---- properties ---- */

static void
read_properties(ConnectRequest *request, const MqttConnect *connect)
{
	const MqttProperties *properties = &connect->properties;

	request->receive_maximum = UINT16_MAX;
	request->max_packet_size = UINT32_MAX;
	request->wants_problem_info = true;
	if (connect->level < MQTT_V5) {
		request->expiry_s = connect->clean_start ? 0 : UINT32_MAX;
		return;
	}
	if (mqtt_has(properties, MQTT_PROP_SESSION_EXPIRY))
		request->expiry_s = properties->session_expiry_s;
	request->has_receive_maximum = mqtt_has(properties, MQTT_PROP_RECEIVE_MAXIMUM);
	if (request->has_receive_maximum)
		request->receive_maximum = properties->receive_maximum;
	if (mqtt_has(properties, MQTT_PROP_MAXIMUM_PACKET_SIZE))
		request->max_packet_size = properties->maximum_packet_size;
	if (mqtt_has(properties, MQTT_PROP_TOPIC_ALIAS_MAXIMUM))
		request->alias_maximum = properties->topic_alias_maximum;
	if (mqtt_has(properties, MQTT_PROP_REQUEST_PROBLEM_INFO))
		request->wants_problem_info = properties->request_problem_info;
	if (mqtt_has(properties, MQTT_PROP_REQUEST_RESPONSE_INFO))
		request->wants_response_info = properties->request_response_info;
	if (mqtt_has(properties, MQTT_PROP_AUTH_METHOD))
		request->auth_method = copy_text(properties->auth_method);
	if (mqtt_has(properties, MQTT_PROP_AUTH_DATA))
		request->auth_data =
			g_bytes_new(properties->auth_data.data, properties->auth_data.size);
}

ConnectRequest *
connect_request_new(const MqttConnect *connect, const ListenerOptions *options, const char *user,
                    VmqReason *reason)
{
	ConnectRequest *request = g_new0(ConnectRequest, 1);
	/* Many programs send the empty fields of their form when they mean none. */
	bool            is_blank = connect->has_username && connect->username.size == 0;

	request->clean_start = connect->clean_start;
	request->keep_alive_s = connect->keep_alive_s;
	request->mounts_user = !options->literal_mount_point && mount_names_user(options->mount);
	read_properties(request, connect);
	if (user != NULL)
		request->username = g_strdup(user);
	else if (connect->has_username && !is_blank)
		request->username = copy_text(connect->username);
	if (connect->has_password && !(is_blank && connect->password.size == 0))
		request->password = g_bytes_new(connect->password.data, connect->password.size);

	*reason = read_client_id(request, connect, options);
	if (options->username_as_client_id && request->username != NULL) {
		g_free(request->client_id);
		request->client_id = g_strdup(request->username);
	}
	if (!vmq_reason_is_failure(*reason))
		*reason = read_will(request, connect, options);
	if (vmq_reason_is_failure(*reason))
		g_clear_pointer(&request, connect_request_free);
	return request;
}

/* Overwrites a secret before its memory is freed. accepts NULL. */
static void
free_secret(GBytes *secret)
{
	gsize       size;
	const void *data;

	if (secret == NULL)
		return;
	data = g_bytes_get_data(secret, &size);
	if (size > 0)
		explicit_bzero((void *) data, size);
	g_bytes_unref(secret);
}

void
connect_request_free(ConnectRequest *request)
{
	if (request == NULL)
		return;
	free_secret(request->password);
	free_secret(request->auth_data);
	will_free(request->will);
	g_free(request->client_id);
	g_free(request->username);
	g_free(request->will_topic);
	g_free(request->auth_method);
	g_free(request->for_event);
	g_free(request);
}

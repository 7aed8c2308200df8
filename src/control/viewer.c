/* SPDX-License-Identifier: Apache-2.0 */
/* viewer.c - the message stream: the lines of "trace --values" */
#include "control/viewer.h"

#include "control/history.h"
#include "control/value.h"
#include "core/core.h"
#include "core/trace.h"
#include "mqtt/property.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>

/* The line "stream" says how many messages were left out, at most this often. */
#define REPORT_MS 1000

/* That line also comes first, and after this time, so that no proxy closes a quiet stream. */
#define HEARTBEAT_MS 15000

struct Viewer {
	Watcher *watcher;
	Capture *capture; /* The watcher owns it. */
	int64_t  reported_ms;
};

Viewer *
viewer_new(const char *pattern, const char *filter, VmqAnswer *answer)
{
	uint32_t most = core_limits()->max_viewers;
	size_t   group_size;

	if (!history_has_begun()) /* in a stand-in, whose end would look like a failure */
		return NULL;
	if (most != 0 && trace_n_viewers >= most) {
		vmq_counter_add(core.counters.viewers_refused, 1);
		vmq_warn_limited(60000, "control",
		                 "a viewer of messages was refused: limits.max_viewers is reached");
		vmq_answer_error(answer, "too many viewers watch messages: close one of them, or "
		                         "raise limits.max_viewers");
		vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
		return NULL;
	}
	if (filter != NULL)
		filter = vmq_filter_strip_share(filter, &group_size);

	Viewer *viewer = g_new(Viewer, 1);

	viewer->capture = capture_new();
	viewer->watcher = watcher_new(pattern, filter, viewer->capture);
	viewer->reported_ms = vmq_now_ms() - HEARTBEAT_MS;
	return viewer;
}

void
viewer_free(Viewer *viewer)
{
	watcher_free(viewer->watcher);
	g_free(viewer);
}

/* Appends a name or value of a list "NAME=VALUE,...", and the separator behind it. */
static void
append_list_item(GString *list, VmqBytes text, char separator)
{
	for (size_t i = 0; i < text.size; i++) {
		if (strchr("%,=", text.data[i]) != NULL)
			g_string_append_printf(list, "%%%02X", text.data[i]);
		else
			g_string_append_c(list, (char) text.data[i]);
	}
	g_string_append_c(list, separator);
}

static void
put_correlation_data(VmqAnswer *answer, VmqBytes data)
{
	if (g_utf8_validate_len((const char *) data.data, data.size, NULL)) {
		vmq_answer_bytes(answer, "correlation_data", data);
	} else {
		g_autofree char *encoded = g_base64_encode(data.data, data.size);

		vmq_answer_text(answer, "correlation_data_base64", encoded);
	}
}

static void
put_properties(VmqAnswer *answer, VmqBytes rest)
{
	g_autoptr(GString) pairs = g_string_new(NULL);
	MqttProperty property;

	while (mqtt_property_next(&rest, &property)) {
		if (property.id == MQTT_PROP_PAYLOAD_FORMAT) {
			vmq_answer_switch(answer, "utf8", property.number != 0);
		} else if (property.id == MQTT_PROP_CONTENT_TYPE) {
			vmq_answer_bytes(answer, "content_type", property.value);
		} else if (property.id == MQTT_PROP_RESPONSE_TOPIC) {
			vmq_answer_bytes(answer, "response_topic", property.value);
		} else if (property.id == MQTT_PROP_CORRELATION_DATA) {
			put_correlation_data(answer, property.value);
		} else if (property.id == MQTT_PROP_USER) {
			append_list_item(pairs, property.name, '=');
			append_list_item(pairs, property.value, ',');
		}
	}
	if (pairs->len > 0)
		vmq_answer_text(answer, "user_properties",
		                g_string_truncate(pairs, pairs->len - 1)->str);
}

static void
put_message(const VmqRequest *request, VmqAnswer *answer, const CapturedMessage *message)
{
	vmq_answer_line(answer, "message");
	vmq_answer_number(answer, "at_ms", message->at_ms);
	if (message->client.size > 0)
		vmq_answer_bytes(answer, "client", message->client);
	if (message->user.size > 0)
		vmq_answer_bytes(answer, "user", message->user);
	vmq_answer_bytes(answer, "topic", message->topic);
	vmq_answer_number(answer, "qos", message->qos);
	vmq_answer_switch(answer, "retain", message->retain);
	if (message->is_will)
		vmq_answer_switch(answer, "will", true);
	if (message->expiry_s != VMQ_NO_EXPIRY)
		vmq_answer_number(answer, "expiry_s", message->expiry_s);
	put_properties(answer, message->properties);
	if (message->is_header_cut)
		vmq_answer_switch(answer, "header_is_cut", true);
	vmq_answer_number(answer, "payload_bytes", message->payload_size);
	value_put(request, answer, message->payload, message->payload_size, message->payload.size);
}

void
viewer_put_news(Viewer *viewer, const VmqRequest *request, VmqAnswer *answer)
{
	int64_t  passed_ms = vmq_now_ms() - viewer->reported_ms;
	uint64_t n_left_out = passed_ms >= REPORT_MS ? capture_take_left_out(viewer->capture) : 0;

	if (n_left_out > 0 || passed_ms >= HEARTBEAT_MS) {
		vmq_answer_line(answer, "stream");
		vmq_answer_number(answer, "left_out", (int64_t) n_left_out);
		viewer->reported_ms = vmq_now_ms();
	}
	while (!vmq_answer_is_full(answer)) {
		g_autofree CapturedMessage *message = capture_take(viewer->capture);

		if (message == NULL)
			return;
		put_message(request, answer, message);
	}
}

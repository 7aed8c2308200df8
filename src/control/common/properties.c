/* SPDX-License-Identifier: Apache-2.0 */
/* properties.c - the properties of a message as members of a line */
#include "control/common/properties.h"

#include "mqtt/property.h"

#include <internal/tap.h>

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

void
properties_put(VmqAnswer *answer, VmqBytes rest)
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

void
properties_put_original(const VmqRequest *request, VmqAnswer *answer, VmqBytes rest)
{
	MqttProperty label, publisher, address;

	if (vmq_request_get(request, VMQ_ARGUMENT_VALUES) == NULL ||
	    !mqtt_property_next(&rest, &label) || label.name.size < VMQ_TAP_LABEL_SIZE ||
	    !mqtt_property_next(&rest, &publisher) || !mqtt_property_next(&rest, &address))
		return;
	if (publisher.name.size > 0)
		vmq_answer_bytes(answer, "client", publisher.name);
	if (publisher.value.size > 0)
		vmq_answer_bytes(answer, "user", publisher.value);
	vmq_answer_number(answer, "published_qos",
	                  (label.name.data[VMQ_TAP_ID_SIZE] - '0') & ~VMQ_TAP_RESENT);
	vmq_answer_switch(answer, "retain", label.name.data[VMQ_TAP_ID_SIZE + 1] & 1);
	properties_put(answer, rest);
}

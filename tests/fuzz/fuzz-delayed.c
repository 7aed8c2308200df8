/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-delayed.c - the prefix "$delayed/SECONDS/", and the label of a delayed message, which a backup may bring */
#include "mqtt/property.h"
#include "session/delayed/label.h"
#include "session/delayed/prefix.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define NOW_MS INT64_C(1800000000123)

static void
check_prefix(VmqBytes given)
{
	VmqBytes topic = given;
	int64_t  due_ms = delayed_parse_prefix(&topic, NOW_MS);

	g_assert(topic.data + topic.size == given.data + given.size);
	if (due_ms == 0) {
		g_assert(topic.size == given.size);
		return;
	}
	g_assert(due_ms >= NOW_MS && due_ms <= NOW_MS + DELAYED_MAX_S * INT64_C(1000));
	g_assert(topic.size > 0 && topic.data[0] != '$' && topic.data[-1] == '/');
}

static bool
is_valid(VmqBytes properties)
{
	return mqtt_properties_read(properties, MQTT_PUBLISH, &(MqttProperties){0}) ==
	       VMQ_REASON_SUCCESS;
}

/* What was read can be stored again, and any bytes can be the name of its sender. */
static void
check_label(VmqBytes properties)
{
	g_autoptr(VmqMsg) stored =
		vmq_msg_new(&(VmqDraft){.topic = vmq_bytes("a"), .properties = properties});
	g_autofree char *name = g_strndup((const char *) properties.data, properties.size);
	Delayed          one, again;

	if (!delayed_unpack(stored, &one))
		return;
	g_assert(is_valid(one.draft.properties) && one.draft.qos <= 2);

	g_autoptr(VmqMsg) packed = delayed_pack(&one.draft, one.id, name);

	g_assert(is_valid(msg_properties(packed)) && delayed_unpack(packed, &again));
	g_assert(again.id.due_ms == one.id.due_ms && again.id.serial == one.id.serial);
	g_assert(again.draft.qos == one.draft.qos && again.draft.retain == one.draft.retain &&
	         again.draft.expiry_s == one.draft.expiry_s &&
	         again.draft.properties.size == one.draft.properties.size);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	check_prefix((VmqBytes){data, size});
	if (is_valid((VmqBytes){data, size}))
		check_label((VmqBytes){data, size});
	return 0;
}

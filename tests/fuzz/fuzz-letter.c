/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-letter.c - the properties of a dead letter, which a backup may bring */
#include "mqtt/property.h"
#include "session/dead_letters.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool
is_valid(VmqBytes properties)
{
	return mqtt_properties_read(properties, MQTT_PUBLISH, &(MqttProperties){0}) ==
	       VMQ_REASON_SUCCESS;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	VmqDraft draft = {.topic = vmq_bytes("$export/a"), .properties = {data, size}};

	if (!is_valid(draft.properties))
		return 0;

	g_autoptr(VmqMsg) msg = vmq_msg_new(&draft);
	DeadLetter letter = dead_letter_read(msg);

	g_assert(is_valid(letter.properties) && letter.time_ms >= 0);
	g_assert(letter.id.size + letter.reason.size <= size);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-salvage.c - reads any bytes as a PUBLISH that a bridge has to acknowledge
 *
 * What is found lies within the packet. If the codec accepts the packet, both agree about it.
 */
#include "common/message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	VmqBytes         bytes = {data, size};
	Message          message, unused;
	MqttPacket       packet;
	VmqReason        reason;
	size_t           used = 0, decoded = 0;
	MqttDecodeStatus status = message_salvage(bytes, &message, &used);

	if (status == MQTT_DECODED) {
		size_t head = (size_t) (message.topic.data - data) + message.topic.size +
		              (message.qos > 0 ? 2 : 0);

		g_assert(head <= MIN(used, size));
		g_assert(message.qos <= 2 && (message.qos > 0) == (message.packet_id != 0));
		g_assert(message_salvage((VmqBytes){data, head - 1}, &unused, &decoded) ==
		         MQTT_NEED_MORE);
	}
	if (mqtt_decode_from_server(bytes, MQTT_V3_1_1, 0, &packet, &decoded, &reason) ==
	            MQTT_DECODED &&
	    packet.type == MQTT_PUBLISH) {
		g_assert(status == MQTT_DECODED && used == decoded);
		g_assert(message.qos == packet.publish.qos &&
		         message.topic.size == packet.publish.topic.size);
		g_assert(message.qos == 0 || message.packet_id == packet.publish.packet_id);
	}
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * decode.h - decodes packets
 *
 * A decoded packet obeys all rules of the standard that concern a single packet. The caller checks
 * what depends on the connection, such as packet identifiers in use and topic aliases. The
 * functions allocate no memory and have no state.
 *
 * Memory:  the packet points into the bytes that it was decoded from.
 * Fails:   with the reason code for DISCONNECT or CONNACK.
 */
#pragma once

#include "mqtt/packet.h"

typedef enum {
	MQTT_DECODED,
	MQTT_NEED_MORE,
	MQTT_BAD,
} MqttDecodeStatus;

/*
 * Decodes the first packet of `in`, which a client has sent. `protocol` is the protocol level of
 * the connection, or 0 before CONNECT. `max_packet_size` includes the fixed header; 0: no limit.
 * Returns:
 *
 *	MQTT_DECODED	*out is the packet, and *used its size.
 *	MQTT_NEED_MORE	The packet is incomplete. At least *used more bytes are missing.
 *	MQTT_BAD	The packet is wrong, and *reason and out->fault say why. out->type is its type. For a
 *			CONNECT, out->connect.level and .is_mqtt are valid, too. The level is 0 if
 *			it could not be read.
 *
 * Errors in the fixed header (type, flags, size) are found before the rest of the packet has
 * arrived.
 */
MqttDecodeStatus mqtt_decode(VmqBytes in, uint8_t protocol, uint32_t max_packet_size,
                             MqttPacket *out, size_t *used, VmqReason *reason);

/* The same for a packet that a server has sent. `protocol` must not be 0. */
MqttDecodeStatus mqtt_decode_from_server(VmqBytes in, uint8_t protocol, uint32_t max_packet_size,
                                         MqttPacket *out, size_t *used, VmqReason *reason);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conn_large.c - reads a large PUBLISH into the memory of its message
 *
 * The packet is placed so that its payload is where a VmqMsg has it. If the topic or the properties turn out
 * to have another size in the message, as with a Topic Alias, the payload is copied like that of a small one.
 */
#include "net/conn_priv.h"

#include "core/memory/memory.h"

/* In the first byte of PUBLISH. */
#define QOS_FLAGS 0x06

void
conn_expect_large(Conn *conn, VmqBytes bytes, size_t size)
{
	if (conn->state != CONN_ACTIVE || bytes.data[0] >> 4 != MQTT_PUBLISH)
		return;

	/* The Remaining Length of a large packet has three or four bytes. */
	size_t fixed_header = bytes.data[3] & 0x80 ? 5 : 4;
	size_t packet_id = bytes.data[0] & QOS_FLAGS ? 2 : 0;
	size_t mount = conn->mount != NULL ? strlen(conn->mount) : 0;
	size_t properties_length = conn->client.protocol == MQTT_V5 ? 0 : 1;
	size_t headroom = sizeof(VmqMsg) + mount + properties_length - fixed_header - packet_id;

	stream_expect_packet(conn->stream,
	                     (InputPlan){(uint32_t) size, (uint32_t) headroom, MSG_TAILROOM});
}

void
conn_dispatch_large(Conn *conn, MqttPacket *packet, void (*dispatch)(Conn *, const MqttPacket *))
{
	MqttPublish *publish = &packet->publish;
	Buf          block = stream_take_packet(conn->stream);

	/* The message overwrites what comes before the payload, and these are still needed after that. */
	g_autofree uint8_t *topic = g_memdup2(publish->topic.data, publish->topic.size);
	g_autofree uint8_t *properties =
		g_memdup2(publish->properties.raw.data, publish->properties.raw.size);

	publish->topic.data = topic;
	publish->properties.raw.data = properties;
	block.start = block.end - MIN(block.end, publish->payload.size);
	memory_keep_blocks(publish->payload.size);
	msg_offer_block(block);
	dispatch(conn, packet);
	msg_end_offer();
}

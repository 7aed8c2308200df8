/* SPDX-License-Identifier: Apache-2.0 */
/* conn_trace.c - tells operators who watch which packets a client sends and gets */
#include "net/conn_priv.h"

/* The packet may name its topic by an alias. */
static VmqBytes
get_topic(const Conn *conn, const MqttPublish *publish)
{
	uint16_t alias = publish->properties.topic_alias;

	if (publish->topic.size > 0 || alias == 0 || alias > conn->rare->n_aliases ||
	    conn->rare->aliases[alias - 1] == NULL)
		return publish->topic;
	return vmq_bytes(conn->rare->aliases[alias - 1]);
}

static const char *
describe(VmqReason reason)
{
	return reason != VMQ_REASON_SUCCESS ? vmq_reason_name(reason) : NULL;
}

void
conn_trace_received(const Conn *conn, const MqttPacket *packet)
{
	TraceEvent event = {.client = conn->client.id,
	                    .what = "received",
	                    .packet = mqtt_type_name(packet->type)};

	switch (packet->type) {
	case MQTT_PUBLISH:
		event.packet_id = packet->publish.packet_id;
		event.topic = get_topic(conn, &packet->publish);
		event.qos = packet->publish.qos;
		event.payload_size = packet->publish.payload.size;
		event.detail = packet->publish.retain ? "retain" : NULL;
		break;
	case MQTT_PUBACK:
	case MQTT_PUBREC:
	case MQTT_PUBREL:
	case MQTT_PUBCOMP:
		event.packet_id = packet->ack.packet_id;
		event.detail = describe(packet->ack.reason);
		break;
	case MQTT_SUBSCRIBE:
	case MQTT_UNSUBSCRIBE:
		event.packet_id = packet->subscribe.packet_id;
		break;
	default:
		break;
	}
	trace(&event);
}

void
conn_trace_sent(const Conn *conn, MqttType type, uint16_t packet_id, VmqReason reason)
{
	trace(&(TraceEvent){.client = conn->client.id,
	                    .what = "sent",
	                    .packet = mqtt_type_name(type),
	                    .packet_id = packet_id,
	                    .detail = describe(reason)});
}

void
conn_trace_publish(const Conn *conn, const Delivery *delivery, uint16_t packet_id, bool dup)
{
	trace(&(TraceEvent){.client = conn->client.id,
	                    .what = "sent",
	                    .packet = mqtt_type_name(MQTT_PUBLISH),
	                    .packet_id = packet_id,
	                    .topic = trace_get_topic(delivery->msg),
	                    .qos = delivery->qos,
	                    .payload_size = delivery->msg->payload_size,
	                    .detail = dup ? "again" : NULL});
}

void
conn_trace_connected(const Conn *conn, bool is_resumed)
{
	g_autofree char *detail = g_strdup_printf("from %s, %s session", conn->client.address,
	                                          is_resumed ? "resumed" : "new");

	trace(&(TraceEvent){.client = conn->client.id, .what = "connected", .detail = detail});
}

void
conn_trace_filter(const Conn *conn, VmqBytes filter, uint8_t qos, VmqReason reason)
{
	bool is_refused = vmq_reason_is_failure(reason);

	trace(&(TraceEvent){.client = conn->client.id,
	                    .what = is_refused ? "refused" : "subscribed",
	                    .topic = filter,
	                    .is_filter = true,
	                    .qos = qos,
	                    .detail = is_refused ? vmq_reason_name(reason) : NULL});
}

void
conn_trace_closed(const Conn *conn, const char *why)
{
	trace(&(TraceEvent){.client = conn->client.id, .what = "closed", .detail = why});
}

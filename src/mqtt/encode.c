/* SPDX-License-Identifier: Apache-2.0 */
/* encode.c - encodes packets */
#include "mqtt/encode.h"

#include "mqtt/reason.h"
#include "mqtt/writer.h"

/* Of PUBREL, SUBSCRIBE and UNSUBSCRIBE [MQTT-3.6.1-1], [MQTT-3.8.1-1], [MQTT-3.10.1-1]. */
#define FLAGS_RESERVED 0x02

/* Appends the fixed header: the first byte, and the length of what follows. */
static void
append_header(Buf *out, unsigned first, size_t remaining)
{
	g_assert(remaining <= MQTT_MAX_REMAINING);
	buf_append_u8(out, (uint8_t) first);
	writer_append_varint(out, (uint32_t) remaining);
}

/* The size of the properties with their length in front. Before MQTT 5 there are none. */
static size_t
properties_size(uint8_t protocol, const MqttProperties *properties)
{
	size_t size = properties->raw.size;

	g_assert(size <= MQTT_MAX_REMAINING);
	return protocol == MQTT_V5 ? writer_varint_size((uint32_t) size) + size : 0;
}

static void
append_properties(Buf *out, uint8_t protocol, const MqttProperties *properties)
{
	if (protocol < MQTT_V5)
		return;
	writer_append_varint(out, (uint32_t) properties->raw.size);
	buf_append_bytes(out, properties->raw);
}

/* ---- PUBLISH ---- */

/* The size of the properties without their length; 0 before MQTT 5. */
static size_t
publish_properties_size(const MqttPublishHead *head)
{
	size_t size = head->properties.size;

	if (head->protocol < MQTT_V5)
		return 0;
	if (head->has_expiry || head->expiry_s != VMQ_NO_EXPIRY)
		size += 5;
	if (head->topic_alias != 0)
		size += 3;
	for (unsigned i = 0; i < head->n_ids; i++)
		size += 1 + writer_varint_size(head->ids[i]);
	return size;
}

static size_t
publish_remaining(const MqttPublishHead *head, size_t properties)
{
	size_t size = 2 + head->topic.size + (head->qos > 0 ? 2 : 0) + head->payload.size;

	if (head->protocol == MQTT_V5)
		size += writer_varint_size((uint32_t) properties) + properties;
	return size;
}

size_t
mqtt_publish_size(const MqttPublishHead *head)
{
	size_t remaining = publish_remaining(head, publish_properties_size(head));

	return 1 + writer_varint_size((uint32_t) MIN(remaining, MQTT_MAX_REMAINING)) + remaining;
}

static uint8_t *
put_publish_properties(uint8_t *at, const MqttPublishHead *head, size_t size)
{
	at = writer_put_varint(at, (uint32_t) size);
	if (head->has_expiry || head->expiry_s != VMQ_NO_EXPIRY) {
		*at++ = MQTT_PROP_MESSAGE_EXPIRY;
		at = writer_put_be32(at, head->expiry_s); /* [MQTT-3.3.2-6] */
	}
	if (head->topic_alias != 0) {
		*at++ = MQTT_PROP_TOPIC_ALIAS;
		at = writer_put_be16(at, head->topic_alias);
	}
	for (unsigned i = 0; i < head->n_ids; i++) { /* [MQTT-3.3.4-3] */
		*at++ = MQTT_PROP_SUBSCRIPTION_ID;
		at = writer_put_varint(at, head->ids[i]);
	}
	/* Unaltered and in their order [MQTT-3.3.2-4], [MQTT-3.3.2-17], [MQTT-3.3.2-18] */
	return writer_put_bytes(at, head->properties);
}

/* Appends all but the payload, and makes room for `more` bytes after that. */
static void
append_publish_head(Buf *out, const MqttPublishHead *head, size_t more)
{
	size_t   properties = publish_properties_size(head);
	size_t   remaining = publish_remaining(head, properties);
	size_t   most = 1 + WRITER_VARINT_MAX + remaining - head->payload.size + more;
	uint8_t *start = buf_reserve(out, most), *at = start;

	g_assert(remaining <= MQTT_MAX_REMAINING && head->topic.size <= MQTT_MAX_STRING);
	*at++ = (uint8_t) (MQTT_PUBLISH << 4 | head->dup << 3 | head->qos << 1 | head->retain);
	at = writer_put_varint(at, (uint32_t) remaining);
	at = writer_put_be16(at, (uint16_t) head->topic.size);
	at = writer_put_bytes(at, head->topic);
	if (head->qos > 0) /* [MQTT-2.2.1-2] */
		at = writer_put_be16(at, head->packet_id);
	if (head->protocol == MQTT_V5)
		at = put_publish_properties(at, head, properties);
	buf_added(out, (size_t) (at - start));
}

void
mqtt_encode_publish_head(Buf *out, const MqttPublishHead *head)
{
	append_publish_head(out, head, 0);
}

void
mqtt_encode_publish(Buf *out, const MqttPublishHead *head)
{
	append_publish_head(out, head, head->payload.size);
	buf_append_bytes(out, head->payload);
}

void
mqtt_encode_publish_fields(Buf *out, unsigned flags, VmqBytes topic, uint16_t packet_id, VmqBytes rest)
{
	size_t   remaining = topic.size + (packet_id != 0 ? 2 : 0) + rest.size;
	uint8_t *start = buf_reserve(out, 1 + WRITER_VARINT_MAX + remaining), *at = start;

	*at++ = (uint8_t) (MQTT_PUBLISH << 4 | flags);
	at = writer_put_varint(at, (uint32_t) remaining);
	at = writer_put_bytes(at, topic);
	if (packet_id != 0) /* [MQTT-2.2.1-2] */
		at = writer_put_be16(at, packet_id);
	at = writer_put_bytes(at, rest);
	buf_added(out, (size_t) (at - start));
}

/* ---- other packets of servers ---- */

bool
mqtt_encode_connack(Buf *out, uint8_t protocol, const MqttConnack *connack)
{
	int  code = protocol == MQTT_V5 ? (int) connack->reason
	                                : mqtt_reason_to_return_code(connack->reason);
	/* MQTT 3.1 has no such flag, and it is 0 in a refusal [MQTT-3.2.2-6]. */
	bool is_present = connack->session_present && protocol > MQTT_V3_1 && code == 0;

	if (code < 0)
		return false;
	append_header(out, MQTT_CONNACK << 4, 2 + properties_size(protocol, &connack->properties));
	buf_append_u8(out, is_present);
	buf_append_u8(out, (uint8_t) code);
	append_properties(out, protocol, &connack->properties);
	return true;
}

void
mqtt_encode_suback(Buf *out, uint8_t protocol, const MqttSuback *suback)
{
	VmqBytes reasons = suback->reasons;

	append_header(out, MQTT_SUBACK << 4,
	              2 + properties_size(protocol, &suback->properties) + reasons.size);
	buf_append_be16(out, suback->packet_id);
	append_properties(out, protocol, &suback->properties);
	if (protocol == MQTT_V5)
		buf_append_bytes(out, reasons);
	else
		for (size_t i = 0; i < reasons.size; i++)
			buf_append_u8(out, mqtt_reason_to_suback_code(reasons.data[i]));
}

void
mqtt_encode_unsuback(Buf *out, uint8_t protocol, const MqttSuback *unsuback)
{
	/* In MQTT 3 an UNSUBACK has no payload (3.11.3 there). */
	VmqBytes reasons = protocol == MQTT_V5 ? unsuback->reasons : (VmqBytes){0};

	append_header(out, MQTT_UNSUBACK << 4,
	              2 + properties_size(protocol, &unsuback->properties) + reasons.size);
	buf_append_be16(out, unsuback->packet_id);
	append_properties(out, protocol, &unsuback->properties);
	buf_append_bytes(out, reasons);
}

void
mqtt_encode_pingresp(Buf *out)
{
	append_header(out, MQTT_PINGRESP << 4, 0);
}

/* ---- packets of both sides ---- */

/* The size of the reason and the properties. Those that say nothing are left out. */
static size_t
reason_size(VmqReason reason, const MqttProperties *properties)
{
	if (properties->raw.size > 0)
		return 1 + properties_size(MQTT_V5, properties);
	return reason == VMQ_REASON_SUCCESS ? 0 : 1;
}

static void
append_reason(Buf *out, VmqReason reason, const MqttProperties *properties)
{
	size_t size = reason_size(reason, properties);

	if (size > 0)
		buf_append_u8(out, (uint8_t) reason);
	if (size > 1)
		append_properties(out, MQTT_V5, properties);
}

void
mqtt_encode_ack(Buf *out, uint8_t protocol, MqttType type, const MqttAck *ack)
{
	unsigned first = type << 4 | (type == MQTT_PUBREL ? FLAGS_RESERVED : 0);

	if (protocol < MQTT_V5 || reason_size(ack->reason, &ack->properties) == 0) {
		uint8_t *at = buf_reserve(out, 4);

		at[0] = (uint8_t) first;
		at[1] = 2;
		writer_put_be16(at + 2, ack->packet_id);
		buf_added(out, 4);
		return;
	}
	append_header(out, first, 2 + reason_size(ack->reason, &ack->properties));
	buf_append_be16(out, ack->packet_id);
	append_reason(out, ack->reason, &ack->properties);
}

void
mqtt_encode_disconnect(Buf *out, uint8_t protocol, const MqttDisconnect *disconnect)
{
	if (protocol < MQTT_V5) {
		append_header(out, MQTT_DISCONNECT << 4, 0);
		return;
	}
	append_header(out, MQTT_DISCONNECT << 4,
	              reason_size(disconnect->reason, &disconnect->properties));
	append_reason(out, disconnect->reason, &disconnect->properties);
}

void
mqtt_encode_auth(Buf *out, const MqttAuth *auth)
{
	bool is_short = auth->reason == VMQ_REASON_SUCCESS && auth->properties.raw.size == 0;

	append_header(out, MQTT_AUTH << 4,
	              is_short ? 0 : 1 + properties_size(MQTT_V5, &auth->properties));
	if (is_short)
		return;
	buf_append_u8(out, (uint8_t) auth->reason);
	append_properties(out, MQTT_V5, &auth->properties);
}

/* ---- packets of clients ---- */

static uint8_t
connect_flags(const MqttConnect *connect)
{
	unsigned flags = (unsigned) connect->clean_start << 1 | (unsigned) connect->has_will << 2 |
	                 (unsigned) connect->has_password << 6 |
	                 (unsigned) connect->has_username << 7;

	if (connect->has_will)
		flags |= (unsigned) connect->will.qos << 3 | (unsigned) connect->will.retain << 5;
	return (uint8_t) flags;
}

static size_t
connect_payload_size(const MqttConnect *connect)
{
	size_t size = 2 + connect->client_id.size;

	if (connect->has_will)
		size += properties_size(connect->level, &connect->will.properties) + 2 +
		        connect->will.topic.size + 2 + connect->will.payload.size;
	if (connect->has_username)
		size += 2 + connect->username.size;
	if (connect->has_password)
		size += 2 + connect->password.size;
	return size;
}

void
mqtt_encode_connect(Buf *out, const MqttConnect *connect)
{
	uint8_t  level = connect->level;
	VmqBytes name = vmq_bytes(level == MQTT_V3_1 ? "MQIsdp" : "MQTT");

	append_header(out, MQTT_CONNECT << 4,
	              2 + name.size + 4 + properties_size(level, &connect->properties) +
	                      connect_payload_size(connect));
	writer_append_binary(out, name);
	buf_append_u8(out, connect->is_bridge ? level | MQTT_BRIDGE_BIT : level);
	buf_append_u8(out, connect_flags(connect));
	buf_append_be16(out, connect->keep_alive_s);
	append_properties(out, level, &connect->properties);
	/* The payload, in this order [MQTT-3.1.3-1]. */
	writer_append_binary(out, connect->client_id);
	if (connect->has_will) {
		append_properties(out, level, &connect->will.properties);
		writer_append_binary(out, connect->will.topic);
		writer_append_binary(out, connect->will.payload);
	}
	if (connect->has_username)
		writer_append_binary(out, connect->username);
	if (connect->has_password)
		writer_append_binary(out, connect->password);
}

static void
append_filters(Buf *out, uint8_t protocol, MqttType type, const MqttSubscribe *packet)
{
	append_header(out, type << 4 | FLAGS_RESERVED,
	              2 + properties_size(protocol, &packet->properties) + packet->filters.size);
	buf_append_be16(out, packet->packet_id);
	append_properties(out, protocol, &packet->properties);
	buf_append_bytes(out, packet->filters);
}

void
mqtt_encode_subscribe(Buf *out, uint8_t protocol, const MqttSubscribe *subscribe)
{
	append_filters(out, protocol, MQTT_SUBSCRIBE, subscribe);
}

void
mqtt_encode_unsubscribe(Buf *out, uint8_t protocol, const MqttUnsubscribe *unsubscribe)
{
	append_filters(out, protocol, MQTT_UNSUBSCRIBE, unsubscribe);
}

void
mqtt_encode_pingreq(Buf *out)
{
	append_header(out, MQTT_PINGREQ << 4, 0);
}

void
mqtt_subscribe_append(Buf *filters, uint8_t protocol, const MqttSubscription *subscription)
{
	unsigned options = subscription->qos;

	if (protocol == MQTT_V5)
		options |= (unsigned) subscription->no_local << 2 |
		           (unsigned) subscription->retain_as_published << 3 |
		           (unsigned) subscription->retain_handling << 4;
	writer_append_binary(filters, subscription->filter);
	buf_append_u8(filters, (uint8_t) options);
}

void
mqtt_unsubscribe_append(Buf *filters, VmqBytes filter)
{
	writer_append_binary(filters, filter);
}

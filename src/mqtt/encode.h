/* SPDX-License-Identifier: Apache-2.0 */
/*
 * encode.h - encodes packets
 *
 * Each function appends one packet to `out`, as the protocol level `protocol` has it. Of
 * MqttProperties only `raw` is used, which the functions of property.h build. It is left out before
 * MQTT 5.
 *
 * Fails: never. A packet larger than MQTT_MAX_REMAINING, or a string longer than MQTT_MAX_STRING,
 *        is a bug.
 */
#pragma once

#include "mqtt/packet.h"

#include <vibemq/message.h>

/* The fields of a PUBLISH. */
typedef struct {
	uint8_t         protocol;
	uint8_t         qos;
	bool            retain, dup;
	bool            has_expiry;  /* `expiry_s` is sent even if it is VMQ_NO_EXPIRY */
	uint16_t        packet_id;   /* with QoS 1 and 2 */
	uint16_t        topic_alias; /* 0: none */
	VmqBytes        topic;       /* may be empty with an alias */
	VmqBytes        payload;
	VmqBytes        properties; /* from mqtt_properties_forwardable() */
	uint32_t        expiry_s;   /* or VMQ_NO_EXPIRY */
	const uint32_t *ids;        /* subscription identifiers, 1..268435455 */
	unsigned        n_ids;
} MqttPublishHead;

/* The size of the packet, to compare it with the client's Maximum Packet Size [MQTT-3.1.2-24]. */
size_t mqtt_publish_size(const MqttPublishHead *head);

void mqtt_encode_publish(Buf *out, const MqttPublishHead *head);

/* The packet without its payload, which the caller sends separately. */
void mqtt_encode_publish_head(Buf *out, const MqttPublishHead *head);

/*
 * Makes a PUBLISH from fields that are encoded already, since it is sent to many clients. `topic`
 * includes its length. `rest` is everything after the packet identifier, which is left out if it is
 * 0. `flags` are the lower four bits of the first byte.
 */
void mqtt_encode_publish_fields(Buf *out, unsigned flags, VmqBytes topic, uint16_t packet_id,
                                VmqBytes rest);

/*
 * Packets of servers. If MQTT 3 has no return code for the reason, mqtt_encode_connack() appends
 * nothing and returns false: the caller closes the connection without a CONNACK [MQTT-3.2.2-6 of
 * 3.1.1].
 */
bool mqtt_encode_connack(Buf *out, uint8_t protocol, const MqttConnack *connack);
void mqtt_encode_suback(Buf *out, uint8_t protocol, const MqttSuback *suback);
void mqtt_encode_unsuback(Buf *out, uint8_t protocol, const MqttSuback *unsuback);
void mqtt_encode_pingresp(Buf *out);

/* Packets of both sides. `type` is MQTT_PUBACK, _PUBREC, _PUBREL or _PUBCOMP. */
void mqtt_encode_ack(Buf *out, uint8_t protocol, MqttType type, const MqttAck *ack);
void mqtt_encode_disconnect(Buf *out, uint8_t protocol, const MqttDisconnect *disconnect);
void mqtt_encode_auth(Buf *out, const MqttAuth *auth);

/*
 * Packets of clients. mqtt_subscribe_append() and mqtt_unsubscribe_append() build their `filters`.
 */
void mqtt_encode_connect(Buf *out, const MqttConnect *connect);
void mqtt_encode_subscribe(Buf *out, uint8_t protocol, const MqttSubscribe *subscribe);
void mqtt_encode_unsubscribe(Buf *out, uint8_t protocol, const MqttUnsubscribe *unsubscribe);
void mqtt_encode_pingreq(Buf *out);

void mqtt_subscribe_append(Buf *filters, uint8_t protocol, const MqttSubscription *subscription);
void mqtt_unsubscribe_append(Buf *filters, VmqBytes filter);

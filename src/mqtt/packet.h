/* SPDX-License-Identifier: Apache-2.0 */
/*
 * packet.h - the control packets of MQTT 3.1, 3.1.1 and 5.0
 *
 * Section numbers and statements such as [MQTT-3.1.2-2] are those of MQTT 5.0, unless the comment
 * names another version.
 *
 * Memory:  decoded packets point into the bytes that they were decoded from.
 */
#pragma once

#include "mqtt/property.h"
#include "mqtt/types.h"

#include <vibemq/types.h>

typedef struct {
	VmqBytes       topic;
	VmqBytes       payload;
	uint8_t        qos;
	bool           retain;
	MqttProperties properties;
} MqttWill;

typedef struct {
	uint8_t        level; /* MQTT_V3_1, MQTT_V3_1_1 or MQTT_V5 */
	bool           is_mqtt; /* the protocol name is valid, whatever the level is */
	bool           is_bridge; /* MQTT 3 only: the client says so with MQTT_BRIDGE_BIT */
	bool           clean_start;
	bool           has_will, has_username, has_password;
	uint16_t       keep_alive_s;
	VmqBytes       client_id; /* may be empty */
	VmqBytes       username;
	VmqBytes       password;
	MqttWill       will; /* only if has_will */
	MqttProperties properties;
} MqttConnect;

typedef struct {
	bool           session_present;
	VmqReason      reason; /* also for the return codes of MQTT 3 */
	MqttProperties properties;
} MqttConnack;

typedef struct {
	VmqBytes       topic; /* empty only with a topic alias */
	VmqBytes       payload;
	uint16_t       packet_id; /* 0 with QoS 0 */
	uint8_t        qos;
	bool           retain, dup;
	bool           has_plain_topic; /* decoding has found mqtt_topic_is_plain() */
	MqttProperties properties;
} MqttPublish;

/* PUBACK, PUBREC, PUBREL and PUBCOMP */
typedef struct {
	uint16_t       packet_id;
	VmqReason      reason;
	MqttProperties properties;
} MqttAck;

typedef struct {
	VmqBytes filter;
	uint8_t  qos;             /* 0..2 */
	uint8_t  retain_handling; /* 0 send, 1 send if new, 2 do not send (3.8.3.1) */
	bool     no_local;
	bool     retain_as_published;
} MqttSubscription;

/* SUBSCRIBE and UNSUBSCRIBE. mqtt_subscribe_next() and mqtt_unsubscribe_next() read the filters. */
typedef struct {
	uint16_t       packet_id;
	unsigned       n_filters; /* at least 1, but 0 is possible in MQTT 3.1 */
	VmqBytes       filters;   /* encoded, and checked */
	MqttProperties properties;
} MqttSubscribe;

typedef MqttSubscribe MqttUnsubscribe;

/* SUBACK and UNSUBACK: one byte for each filter, none in an UNSUBACK of MQTT 3. */
typedef struct {
	uint16_t       packet_id;
	VmqBytes       reasons; /* reason codes, each one byte */
	MqttProperties properties;
} MqttSuback;

/* DISCONNECT and AUTH */
typedef struct {
	VmqReason      reason;
	MqttProperties properties;
} MqttDisconnect;

typedef MqttDisconnect MqttAuth;

typedef struct {
	MqttType  type;
	MqttFault fault; /* only of a packet that the decoder has refused */
	union {
		MqttConnect     connect;
		MqttConnack     connack;
		MqttPublish     publish;
		MqttAck         ack;
		MqttSubscribe   subscribe;
		MqttUnsubscribe unsubscribe;
		MqttSuback      suback; /* UNSUBACK too */
		MqttDisconnect  disconnect;
		MqttAuth        auth;
	}; /* PINGREQ and PINGRESP have no fields */
} MqttPacket;

/* "PUBLISH", for example; "reserved" for an unknown type. */
const char *mqtt_type_name(MqttType type);

/*
 * Read the next filter of a decoded packet, and return false at the end:
 *
 *	for (VmqBytes rest = packet->filters; mqtt_subscribe_next(&rest, protocol, &subscription);)
 */
bool mqtt_subscribe_next(VmqBytes *rest, uint8_t protocol, MqttSubscription *subscription);
bool mqtt_unsubscribe_next(VmqBytes *rest, VmqBytes *filter);

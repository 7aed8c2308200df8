/* SPDX-License-Identifier: Apache-2.0 */
/* types.h - the versions, packet types and limits of MQTT */
#pragma once

/* Protocol levels [MQTT-3.1.2-2]. A later version has a higher level. */
#define MQTT_V3_1 3
#define MQTT_V3_1_1 4
#define MQTT_V5 5

/* mosquitto sets this bit of the protocol level of MQTT 3 if the client is a bridge. */
#define MQTT_BRIDGE_BIT 0x80

#define MQTT_MAX_REMAINING 268435455u /* the largest number in four length bytes (1.5.5) */
#define MQTT_MAX_PACKET (MQTT_MAX_REMAINING + 5u)
#define MQTT_MAX_STRING 65535u

typedef enum {
	MQTT_CONNECT = 1,
	MQTT_CONNACK,
	MQTT_PUBLISH,
	MQTT_PUBACK,
	MQTT_PUBREC,
	MQTT_PUBREL,
	MQTT_PUBCOMP,
	MQTT_SUBSCRIBE,
	MQTT_SUBACK,
	MQTT_UNSUBSCRIBE,
	MQTT_UNSUBACK,
	MQTT_PINGREQ,
	MQTT_PINGRESP,
	MQTT_DISCONNECT,
	MQTT_AUTH,
} MqttType;

/* What is wrong with a packet, for people: "its" `part` `problem`. The strings are static. */
typedef struct {
	const char *part;    /* "will topic" */
	const char *problem; /* "is not valid UTF-8" */
} MqttFault;

#define MQTT_N_TYPES 16 /* for arrays indexed by type */

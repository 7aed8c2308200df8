/* SPDX-License-Identifier: Apache-2.0 */
/*
 * property.h - the properties of MQTT 5.0 (2.2.2)
 *
 * A block is a sequence of encoded properties, without the Property Length in front. The blocks of
 * decoded packets have been checked: the packet may have these properties, none appears twice,
 * values are in range and strings are UTF-8.
 *
 * Memory:  values point into the block that they were read from.
 * Fails:   only mqtt_properties_read() and _check() can fail. The other functions need a block that was checked.
 */
#pragma once

#include "base/buf.h"
#include "mqtt/types.h"

#include <vibemq/types.h>

typedef enum {
	MQTT_PROP_PAYLOAD_FORMAT = 1,
	MQTT_PROP_MESSAGE_EXPIRY = 2,
	MQTT_PROP_CONTENT_TYPE = 3,
	MQTT_PROP_RESPONSE_TOPIC = 8,
	MQTT_PROP_CORRELATION_DATA = 9,
	MQTT_PROP_SUBSCRIPTION_ID = 11,
	MQTT_PROP_SESSION_EXPIRY = 17,
	MQTT_PROP_ASSIGNED_CLIENT_ID = 18,
	MQTT_PROP_SERVER_KEEP_ALIVE = 19,
	MQTT_PROP_AUTH_METHOD = 21,
	MQTT_PROP_AUTH_DATA = 22,
	MQTT_PROP_REQUEST_PROBLEM_INFO = 23,
	MQTT_PROP_WILL_DELAY = 24,
	MQTT_PROP_REQUEST_RESPONSE_INFO = 25,
	MQTT_PROP_RESPONSE_INFO = 26,
	MQTT_PROP_SERVER_REFERENCE = 28,
	MQTT_PROP_REASON_STRING = 31,
	MQTT_PROP_RECEIVE_MAXIMUM = 33,
	MQTT_PROP_TOPIC_ALIAS_MAXIMUM = 34,
	MQTT_PROP_TOPIC_ALIAS = 35,
	MQTT_PROP_MAXIMUM_QOS = 36,
	MQTT_PROP_RETAIN_AVAILABLE = 37,
	MQTT_PROP_USER = 38,
	MQTT_PROP_MAXIMUM_PACKET_SIZE = 39,
	MQTT_PROP_WILDCARD_AVAILABLE = 40,
	MQTT_PROP_SUBSCRIPTION_ID_AVAILABLE = 41,
	MQTT_PROP_SHARED_AVAILABLE = 42,
} MqttPropertyId;

#define MQTT_PROP_BIT(id) (UINT64_C(1) << (id))

/* The properties of a PUBLISH or will that subscribers get [MQTT-3.3.2-4, -15..-18, -20]. */
#define MQTT_PROPS_FORWARDED                                                                   \
	(MQTT_PROP_BIT(MQTT_PROP_PAYLOAD_FORMAT) | MQTT_PROP_BIT(MQTT_PROP_CONTENT_TYPE) |     \
	 MQTT_PROP_BIT(MQTT_PROP_RESPONSE_TOPIC) | MQTT_PROP_BIT(MQTT_PROP_CORRELATION_DATA) | \
	 MQTT_PROP_BIT(MQTT_PROP_USER))

/* How the value of a property is encoded. */
typedef enum {
	MQTT_FORM_NONE, /* no such property */
	MQTT_FORM_U8,
	MQTT_FORM_U16,
	MQTT_FORM_U32,
	MQTT_FORM_VARINT,
	MQTT_FORM_STRING,
	MQTT_FORM_BINARY,
	MQTT_FORM_PAIR,
} MqttPropertyForm;

/* `present` and `raw` are always set. A value is set only if mqtt_has() returns true for it. */
typedef struct {
	uint64_t present; /* the MQTT_PROP_BIT() of each property in the block */
	VmqBytes raw;     /* the block; the encoder uses only this */

	uint32_t expiry_s;
	uint32_t session_expiry_s;
	uint32_t will_delay_s;
	uint32_t maximum_packet_size;
	uint32_t subscription_id; /* the first one; mqtt_property_next() finds others */
	uint16_t server_keep_alive_s;
	uint16_t receive_maximum;
	uint16_t topic_alias_maximum;
	uint16_t topic_alias;
	uint8_t  payload_format;
	uint8_t  maximum_qos;
	bool     request_problem_info;
	bool     request_response_info;
	bool     retain_available;
	bool     wildcard_available;
	bool     subscription_id_available;
	bool     shared_available;
	VmqBytes content_type;
	VmqBytes response_topic;
	VmqBytes correlation_data;
	VmqBytes assigned_client_id;
	VmqBytes auth_method;
	VmqBytes auth_data;
	VmqBytes response_info;
	VmqBytes server_reference;
	VmqBytes reason_string;
} MqttProperties;

static inline bool
mqtt_has(const MqttProperties *properties, MqttPropertyId id)
{
	return (properties->present & MQTT_PROP_BIT(id)) != 0;
}

/* The `type` of the properties of a will, which are a block of their own within CONNECT. */
#define MQTT_WILL_PROPERTIES 0u

/* Checks and reads the block of a packet of this type. */
VmqReason mqtt_properties_read(VmqBytes block, unsigned type, MqttProperties *out);

/* The same, and on failure `fault` says what is wrong. */
VmqReason mqtt_properties_check(VmqBytes block, unsigned type, MqttProperties *out,
                                MqttFault *fault);

/* The name of the first property of a message for which mqtt_utf8_has_control() holds, or NULL. */
const char *mqtt_properties_find_control(const MqttProperties *properties);

const char *mqtt_property_name(unsigned id); /* "Content Type" */

/* The MQTT_PROP_BIT() of each property that a packet of this type may have (2.2.2.2). */
uint64_t mqtt_properties_legal(unsigned type);

MqttPropertyForm mqtt_property_form(unsigned id);

/* One property. Depending on its form it has a number, a value, or a name and a value. */
typedef struct {
	MqttPropertyId id;
	uint32_t       number;
	VmqBytes       name, value;
} MqttProperty;

/* Reads the next property, and returns false at the end. Start with `rest` = properties.raw. */
bool mqtt_property_next(VmqBytes *rest, MqttProperty *out);

/*
 * Returns the properties of a PUBLISH or will that subscribers get, MQTT_PROPS_FORWARDED, in their
 * order. If they are next to each other, the result points into `block`. Otherwise they are copied
 * to the end of `scratch`, which the caller must not change while it uses the result.
 */
VmqBytes mqtt_properties_forwardable(VmqBytes block, Buf *scratch);

void mqtt_property_append_u8(Buf *block, MqttPropertyId id, uint8_t value);
void mqtt_property_append_u16(Buf *block, MqttPropertyId id, uint16_t value);
void mqtt_property_append_u32(Buf *block, MqttPropertyId id, uint32_t value);
void mqtt_property_append_varint(Buf *block, MqttPropertyId id, uint32_t value);
void mqtt_property_append_string(Buf *block, MqttPropertyId id, VmqBytes value); /* or binary */
void mqtt_property_append_user(Buf *block, VmqBytes name, VmqBytes value);

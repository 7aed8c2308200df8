/* SPDX-License-Identifier: Apache-2.0 */
/* decode.c - decodes packets */
#include "mqtt/decode.h"

#include "mqtt/reader.h"
#include "mqtt/reason.h"
#include "mqtt/topic.h"
#include "mqtt/utf8.h"

/* Connect Flags (3.1.2.3) */
#define CONNECT_RESERVED    0x01
#define CONNECT_CLEAN_START 0x02
#define CONNECT_WILL        0x04
#define CONNECT_WILL_QOS    0x18
#define CONNECT_WILL_RETAIN 0x20
#define CONNECT_PASSWORD    0x40
#define CONNECT_USER_NAME   0x80

#define CONNACK_SESSION_PRESENT 0x01

/* Subscription Options (3.8.3.1) */
#define OPTION_QOS                 0x03
#define OPTION_NO_LOCAL            0x04
#define OPTION_RETAIN_AS_PUBLISHED 0x08
#define OPTION_RETAIN_HANDLING     0x30

typedef enum { SENDER_CLIENT, SENDER_SERVER } Sender;

/* What is known of the connection. */
typedef struct {
	Sender   sender;
	uint8_t  protocol;        /* 0: not known before CONNECT */
	uint32_t max_packet_size; /* 0: no limit */
} Dialect;

/* The fixed header (2.1). */
typedef struct {
	uint8_t  type, flags;
	bool     is_padded; /* Remaining Length has more bytes than it needs */
	uint32_t remaining;
	size_t   size; /* of the header itself */
} Header;

/* ---- parts of several packets ---- */

static VmqReason
malformed(const Reader *in, const char *part, const char *problem)
{
	return reader_refuse(in, VMQ_REASON_MALFORMED_PACKET, part, problem);
}

static VmqReason
forbidden(const Reader *in, const char *part, const char *problem)
{
	return reader_refuse(in, VMQ_REASON_PROTOCOL_ERROR, part, problem);
}

/* The properties of a packet, which exist since MQTT 5. */
static VmqReason
read_properties(Reader *in, uint8_t protocol, unsigned type, MqttProperties *out)
{
	uint32_t size;
	VmqBytes block;

	out->present = 0;
	out->raw = (VmqBytes){0};
	if (protocol < MQTT_V5)
		return VMQ_REASON_SUCCESS;
	if (!reader_varint(in, &size) || !reader_take(in, size, &block))
		return malformed(in, "property length", "is missing or wrong");
	return size == 0 ? VMQ_REASON_SUCCESS : mqtt_properties_check(block, type, out, in->fault);
}

static VmqReason
read_packet_id(Reader *in, uint16_t *packet_id)
{
	if (!reader_be16(in, packet_id))
		return malformed(in, "packet identifier", READER_CUT_OFF);
	/* [MQTT-2.2.1-3] */
	return *packet_id != 0 ? VMQ_REASON_SUCCESS : forbidden(in, "packet identifier", "is 0");
}

static VmqReason
read_string(Reader *in, const char *part, VmqBytes *string)
{
	if (!reader_binary(in, string))
		return malformed(in, part, READER_CUT_OFF);
	return mqtt_utf8_is_valid(*string) ? VMQ_REASON_SUCCESS
	                                   : malformed(in, part, READER_NOT_UTF8);
}

static VmqReason
check_topic(const Reader *in, const char *part, VmqBytes topic)
{
	if (mqtt_topic_is_valid(topic))
		return VMQ_REASON_SUCCESS;
	/*
	 * Bad UTF-8 makes the packet malformed [MQTT-1.5.4-1], wildcards the topic invalid
	 * [MQTT-3.3.2-2].
	 */
	if (!mqtt_utf8_is_valid(topic))
		return malformed(in, part, READER_NOT_UTF8);
	return reader_refuse(in, VMQ_REASON_TOPIC_NAME_INVALID, part,
	                     topic.size == 0 ? "is empty" : "has a wildcard, + or #");
}

static bool
reason_is_legal(const Dialect *dialect, MqttType type, uint8_t code)
{
	return dialect->sender == SENDER_CLIENT ? mqtt_reason_is_legal_from_client(type, code)
	                                        : mqtt_reason_is_legal_from_server(type, code);
}

/*
 * Failures that the standard does not list for an acknowledgement. If they ended the connection, the
 * same exchange would end each later one. mosquitto answers so above its message_size_limit, also as
 * a bridge.
 */
static bool
is_tolerated_failure(Sender sender, MqttType type, uint8_t code)
{
	if (sender == SENDER_SERVER)
		return type != MQTT_DISCONNECT && vmq_reason_is_failure(code);
	return (type == MQTT_PUBACK || type == MQTT_PUBREC) && code == VMQ_REASON_PACKET_TOO_LARGE;
}

/* The end of PUBACK, PUBREC, PUBREL, PUBCOMP and DISCONNECT, which may be left out. */
static VmqReason
read_reason(Reader *in, const Dialect *dialect, MqttType type, VmqReason *reason,
            MqttProperties *properties)
{
	uint8_t code = VMQ_REASON_SUCCESS;

	properties->present = 0;
	properties->raw = (VmqBytes){0};
	*reason = VMQ_REASON_SUCCESS;
	if (dialect->protocol < MQTT_V5 || !reader_u8(in, &code))
		return VMQ_REASON_SUCCESS;
	/* [MQTT-3.4.2-1], [MQTT-3.5.2-1], [MQTT-3.6.2-1], [MQTT-3.7.2-1], [MQTT-3.14.2-1] */
	if (!reason_is_legal(dialect, type, code) &&
	    !is_tolerated_failure(dialect->sender, type, code))
		return forbidden(in, "reason code", "is not allowed there");
	*reason = code;
	return reader_left(in) == 0 ? VMQ_REASON_SUCCESS
	                            : read_properties(in, dialect->protocol, type, properties);
}

/* ---- CONNECT (3.1) ---- */

/* Protocol Name and Protocol Version (3.1.2.1, 3.1.2.2). */
static VmqReason
read_protocol(Reader *in, MqttConnect *out)
{
	VmqBytes name;
	uint8_t  level;

	if (!reader_binary(in, &name) || !reader_u8(in, &level))
		return malformed(in, "protocol name or level", READER_CUT_OFF);

	bool is_mqtt = name.size == 4 && memcmp(name.data, "MQTT", 4) == 0;
	bool is_old = name.size == 6 && memcmp(name.data, "MQIsdp", 6) == 0; /* MQTT 3.1 */

	if (!is_mqtt && !is_old) /* [MQTT-3.1.2-1] */
		return reader_refuse(in, VMQ_REASON_UNSUPPORTED_PROTOCOL_VERSION, "protocol name",
		                     "is neither MQTT nor MQIsdp");
	out->is_mqtt = true;
	out->is_bridge =
		level == (MQTT_V3_1 | MQTT_BRIDGE_BIT) || level == (MQTT_V3_1_1 | MQTT_BRIDGE_BIT);
	if (out->is_bridge)
		level &= (uint8_t) ~MQTT_BRIDGE_BIT;
	out->level = level;
	/* [MQTT-3.1.2-2] */
	if (is_mqtt ? level != MQTT_V3_1_1 && level != MQTT_V5 : level != MQTT_V3_1)
		return reader_refuse(in, VMQ_REASON_UNSUPPORTED_PROTOCOL_VERSION, "protocol level",
		                     is_mqtt ? "is not 4 or 5, as the name MQTT requires"
		                             : "is not 3, as the name MQIsdp requires");
	return VMQ_REASON_SUCCESS;
}

static VmqReason
check_connect_flags(const Reader *in, uint8_t flags, uint8_t protocol)
{
	uint8_t qos = (flags & CONNECT_WILL_QOS) >> 3;

	if (qos == 3 && (flags & CONNECT_WILL) != 0) /* [MQTT-3.1.2-12] */
		return malformed(in, "will QoS", "is 3");
	if (protocol == MQTT_V3_1) /* which ignores the other flags (3.1 there) */
		return VMQ_REASON_SUCCESS;
	if ((flags & CONNECT_RESERVED) != 0) /* [MQTT-3.1.2-3] */
		return malformed(in, "reserved flag", "is set");
	/* [MQTT-3.1.2-11], [MQTT-3.1.2-13] */
	if ((flags & CONNECT_WILL) == 0 && (flags & (CONNECT_WILL_QOS | CONNECT_WILL_RETAIN)) != 0)
		return malformed(in, "will QoS or will retain flag", "is set without a will");
	return VMQ_REASON_SUCCESS;
}

/* 3.1.3.2 to 3.1.3.4 */
static VmqReason
read_will(Reader *in, uint8_t flags, uint8_t protocol, MqttWill *out)
{
	VmqReason reason = read_properties(in, protocol, MQTT_WILL_PROPERTIES, &out->properties);

	out->qos = (flags & CONNECT_WILL_QOS) >> 3;
	out->retain = (flags & CONNECT_WILL_RETAIN) != 0;
	if (reason != VMQ_REASON_SUCCESS)
		return reason;
	if (!reader_binary(in, &out->topic))
		return malformed(in, "will topic", READER_CUT_OFF);
	reason = check_topic(in, "will topic", out->topic); /* [MQTT-3.1.3-11] */
	if (reason == VMQ_REASON_SUCCESS && !reader_binary(in, &out->payload))
		reason = malformed(in, "will payload", READER_CUT_OFF);
	return reason;
}

/* 3.1.3.5 and 3.1.3.6 */
static VmqReason
read_credentials(Reader *in, uint8_t flags, MqttConnect *out)
{
	/* In MQTT 3.1 a flag may be set and its string be missing: "the Remaining Length field from
	 * the fixed header takes precedence" (3.1 there). */
	bool may_be_missing = out->level == MQTT_V3_1;

	out->has_username = (flags & CONNECT_USER_NAME) != 0;
	if (out->has_username && may_be_missing && reader_left(in) == 0)
		out->has_username = false;
	if (out->has_username && read_string(in, "user name", &out->username) != VMQ_REASON_SUCCESS)
		return VMQ_REASON_MALFORMED_PACKET; /* [MQTT-3.1.3-12] */

	out->has_password = (flags & CONNECT_PASSWORD) != 0;
	if (out->has_password && may_be_missing && reader_left(in) == 0)
		out->has_password = false;
	/* Before MQTT 5 there is no password without a user name [MQTT-3.1.2-22 of 3.1.1]. */
	if (out->has_password && !out->has_username && out->level < MQTT_V5)
		return malformed(in, "password",
		                 "comes without a user name, which only MQTT 5 allows");
	if (out->has_password && !reader_binary(in, &out->password))
		return malformed(in, "password", READER_CUT_OFF); /* [MQTT-3.1.2-19] */
	return VMQ_REASON_SUCCESS;
}

static VmqReason
read_connect(Reader *in, MqttConnect *out)
{
	VmqReason reason = read_protocol(in, out);
	uint8_t   flags;

	if (reason != VMQ_REASON_SUCCESS)
		return reason;
	if (!reader_u8(in, &flags) || !reader_be16(in, &out->keep_alive_s))
		return malformed(in, "keep alive", READER_CUT_OFF);
	reason = check_connect_flags(in, flags, out->level);
	out->clean_start = (flags & CONNECT_CLEAN_START) != 0;
	out->has_will = (flags & CONNECT_WILL) != 0;

	if (reason == VMQ_REASON_SUCCESS)
		reason = read_properties(in, out->level, MQTT_CONNECT, &out->properties);
	/* The payload, in this order [MQTT-3.1.3-1]. */
	if (reason == VMQ_REASON_SUCCESS) /* [MQTT-3.1.3-3], [MQTT-3.1.3-4] */
		reason = read_string(in, "client identifier", &out->client_id);
	if (reason == VMQ_REASON_SUCCESS && out->has_will)
		reason = read_will(in, flags, out->level, &out->will);
	if (reason == VMQ_REASON_SUCCESS)
		reason = read_credentials(in, flags, out);
	return reason;
}

/* 3.2 */
static VmqReason
read_connack(Reader *in, uint8_t protocol, MqttConnack *out)
{
	uint8_t flags, code;

	if (!reader_u8(in, &flags) || !reader_u8(in, &code))
		return malformed(in, "reason code", READER_CUT_OFF);
	if (protocol == MQTT_V3_1) /* "not used" there (3.2) */
		flags = 0;
	if ((flags & ~CONNACK_SESSION_PRESENT) != 0) /* [MQTT-3.2.2-1] */
		return malformed(in, "reserved flags", "are set");
	if (protocol < MQTT_V5 && code > 5) /* 3.1.1, 3.2.2.3 */
		return malformed(in, "return code", "is unknown");
	/* [MQTT-3.2.2-8] */
	if (protocol == MQTT_V5 && !mqtt_reason_is_legal_from_server(MQTT_CONNACK, code))
		return forbidden(in, "reason code", "is not allowed there");
	out->session_present = (flags & CONNACK_SESSION_PRESENT) != 0;
	out->reason = protocol < MQTT_V5 ? mqtt_reason_from_return_code(code) : code;
	/* [MQTT-3.2.2-6] */
	if (out->session_present && out->reason != VMQ_REASON_SUCCESS)
		return forbidden(in, "session present flag", "is set in a refusal");
	return read_properties(in, protocol, MQTT_CONNACK, &out->properties);
}

/* ---- PUBLISH and its acknowledgements ---- */

/* 3.3 */
static VmqReason
read_publish(Reader *in, uint8_t flags, const Dialect *dialect, MqttPublish *out)
{
	VmqReason reason = VMQ_REASON_SUCCESS;

	out->dup = (flags & 0x08) != 0;
	out->qos = flags >> 1 & 0x03;
	out->retain = (flags & 0x01) != 0;
	out->packet_id = 0;
	/* [MQTT-3.3.1-2] */
	if (out->dup && out->qos == 0 && dialect->protocol > MQTT_V3_1)
		return malformed(in, "DUP flag", "is set with QoS 0");
	if (!reader_binary(in, &out->topic))
		return malformed(in, "topic", READER_CUT_OFF);
	if (out->qos > 0)
		reason = read_packet_id(in, &out->packet_id);
	if (reason == VMQ_REASON_SUCCESS)
		reason = read_properties(in, dialect->protocol, MQTT_PUBLISH, &out->properties);
	if (reason != VMQ_REASON_SUCCESS)
		return reason;
	out->payload = reader_rest(in);
	in->at = in->end;

	/* [MQTT-3.3.4-6] */
	if (dialect->sender == SENDER_CLIENT &&
	    mqtt_has(&out->properties, MQTT_PROP_SUBSCRIPTION_ID))
		return forbidden(in, "Subscription Identifier", "may be sent by servers only");
	out->has_plain_topic = mqtt_topic_is_plain(out->topic);
	if (out->has_plain_topic)
		return VMQ_REASON_SUCCESS;
	/* "It is a Protocol Error if the Topic Name is zero length and there is no Topic Alias"
	 * (3.3.2.1) */
	if (out->topic.size == 0 && dialect->protocol == MQTT_V5)
		return mqtt_has(&out->properties, MQTT_PROP_TOPIC_ALIAS)
		               ? VMQ_REASON_SUCCESS
		               : forbidden(in, "topic", "is empty, and has no Topic Alias");
	return check_topic(in, "topic", out->topic);
}

/* 3.4 to 3.7 */
static VmqReason
read_ack(Reader *in, const Dialect *dialect, MqttType type, MqttAck *out)
{
	VmqReason reason = read_packet_id(in, &out->packet_id);

	return reason != VMQ_REASON_SUCCESS
	               ? reason
	               : read_reason(in, dialect, type, &out->reason, &out->properties);
}

/* ---- SUBSCRIBE and UNSUBSCRIBE, and their acknowledgements ---- */

static VmqReason
check_options(const Reader *in, uint8_t options, VmqBytes filter, uint8_t protocol)
{
	uint8_t reserved = protocol == MQTT_V5 ? 0xC0 : 0xFC;

	/* [MQTT-3.8.3-5], [MQTT-3-8.3-4 of 3.1.1]; MQTT 3.1 calls them "not used" */
	if ((options & reserved) != 0 && protocol > MQTT_V3_1)
		return malformed(in, "subscription options", "have reserved bits set");
	/* "It is a Protocol Error if the Maximum QoS field has the value 3" (3.8.3.1) */
	if ((options & OPTION_QOS) == 3)
		return protocol == MQTT_V5 ? forbidden(in, "QoS", "is 3")
		                           : malformed(in, "QoS", "is 3");
	if (protocol < MQTT_V5)
		return VMQ_REASON_SUCCESS;
	/* "It is a Protocol Error to send a Retain Handling value of 3" (3.8.3.1) */
	if ((options & OPTION_RETAIN_HANDLING) == OPTION_RETAIN_HANDLING)
		return forbidden(in, "Retain Handling", "is 3");
	/* [MQTT-3.8.3-4] */
	if ((options & OPTION_NO_LOCAL) != 0 && mqtt_filter_strip_share(&filter).size > 0)
		return forbidden(in, "No Local flag", "is set for a shared subscription");
	return VMQ_REASON_SUCCESS;
}

/* 3.8 and 3.10. In a SUBSCRIBE, options follow each filter. */
static VmqReason
read_subscribe(Reader *in, uint8_t protocol, MqttType type, MqttSubscribe *out)
{
	VmqReason reason = read_packet_id(in, &out->packet_id);

	if (reason == VMQ_REASON_SUCCESS)
		reason = read_properties(in, protocol, type, &out->properties);
	out->filters = reader_rest(in);
	for (out->n_filters = 0; reason == VMQ_REASON_SUCCESS && reader_left(in) > 0;
	     out->n_filters++) {
		VmqBytes filter;
		uint8_t  options;

		/* [MQTT-3.8.3-1], [MQTT-3.10.3-1] */
		reason = read_string(in, "topic filter", &filter);
		if (reason == VMQ_REASON_SUCCESS && !mqtt_filter_is_valid(filter))
			reason = reader_refuse(
				in, VMQ_REASON_TOPIC_FILTER_INVALID, "topic filter",
				"is empty, or has a wildcard or $share in a wrong way");
		if (reason == VMQ_REASON_SUCCESS && type == MQTT_SUBSCRIBE)
			reason = reader_u8(in, &options)
			                 ? check_options(in, options, filter, protocol)
			                 : malformed(in, "QoS", READER_CUT_OFF);
	}
	/* [MQTT-3.8.3-2], [MQTT-3.10.3-2]; MQTT 3.1 allows it */
	if (reason == VMQ_REASON_SUCCESS && out->n_filters == 0 && protocol > MQTT_V3_1)
		reason = forbidden(in, "topic filter", "is missing");
	return reason;
}

/* 3.9 and 3.11. An UNSUBACK of MQTT 3 has no payload (3.11.3 there). */
static VmqReason
read_suback(Reader *in, uint8_t protocol, MqttType type, MqttSuback *out)
{
	VmqReason reason = read_packet_id(in, &out->packet_id);

	if (reason == VMQ_REASON_SUCCESS)
		reason = read_properties(in, protocol, type, &out->properties);
	out->reasons = (VmqBytes){0};
	if (reason != VMQ_REASON_SUCCESS || (type == MQTT_UNSUBACK && protocol < MQTT_V5))
		return reason;

	out->reasons = reader_rest(in);
	in->at = in->end;
	if (out->reasons.size == 0) /* one for each filter, so at least one */
		return forbidden(in, "reason code", "is missing");
	for (size_t i = 0; i < out->reasons.size; i++) {
		uint8_t code = out->reasons.data[i];

		if (is_tolerated_failure(SENDER_SERVER, type, code))
			continue;
		if (protocol == MQTT_V5 ? !mqtt_reason_is_legal_from_server(type, code)
		                        : code > 2) /* [MQTT-3.9.3-2 of 3.1.1] */
			return forbidden(in, "reason code", "is not allowed there");
	}
	return VMQ_REASON_SUCCESS;
}

/* ---- DISCONNECT and AUTH ---- */

/* 3.14 */
static VmqReason
read_disconnect(Reader *in, const Dialect *dialect, MqttDisconnect *out)
{
	/* Only a client may send Session Expiry Interval [MQTT-3.14.2-2], and only a server Server
	 * Reference. */
	MqttPropertyId illegal = dialect->sender == SENDER_SERVER ? MQTT_PROP_SESSION_EXPIRY
	                                                          : MQTT_PROP_SERVER_REFERENCE;
	/* In MQTT 3 only clients send DISCONNECT. */
	if (dialect->sender == SENDER_SERVER && dialect->protocol < MQTT_V5)
		return forbidden(in, "type", "is not for servers before MQTT 5");

	VmqReason reason =
		read_reason(in, dialect, MQTT_DISCONNECT, &out->reason, &out->properties);

	if (reason != VMQ_REASON_SUCCESS)
		return reason;
	if (mqtt_has(&out->properties, illegal))
		return forbidden(in, mqtt_property_name(illegal), "is for the other direction");
	return VMQ_REASON_SUCCESS;
}

/* 3.15 */
static VmqReason
read_auth(Reader *in, const Dialect *dialect, MqttAuth *out)
{
	bool    is_empty = reader_left(in) == 0; /* which means Success, without properties */
	uint8_t code = VMQ_REASON_SUCCESS;

	out->properties.present = 0;
	out->properties.raw = (VmqBytes){0};
	reader_u8(in, &code);
	out->reason = code;
	if (!reason_is_legal(dialect, MQTT_AUTH, code)) /* [MQTT-3.15.2-1] */
		return forbidden(in, "reason code", "is not allowed there");
	if (is_empty)
		return VMQ_REASON_SUCCESS;

	VmqReason reason = read_properties(in, dialect->protocol, MQTT_AUTH, &out->properties);

	if (reason != VMQ_REASON_SUCCESS)
		return reason;
	/* "It is a Protocol Error to omit the Authentication Method" (3.15.2.2.2) */
	return mqtt_has(&out->properties, MQTT_PROP_AUTH_METHOD)
	               ? VMQ_REASON_SUCCESS
	               : forbidden(in, "Authentication Method", "is missing");
}

/* ---- any packet ---- */

static VmqReason
read_body(Reader *in, uint8_t flags, const Dialect *dialect, MqttPacket *out)
{
	switch (out->type) {
	case MQTT_CONNECT:
		return read_connect(in, &out->connect);
	case MQTT_CONNACK:
		return read_connack(in, dialect->protocol, &out->connack);
	case MQTT_PUBLISH:
		return read_publish(in, flags, dialect, &out->publish);
	case MQTT_PUBACK:
	case MQTT_PUBREC:
	case MQTT_PUBREL:
	case MQTT_PUBCOMP:
		return read_ack(in, dialect, out->type, &out->ack);
	case MQTT_SUBSCRIBE:
	case MQTT_UNSUBSCRIBE:
		return read_subscribe(in, dialect->protocol, out->type, &out->subscribe);
	case MQTT_SUBACK:
	case MQTT_UNSUBACK:
		return read_suback(in, dialect->protocol, out->type, &out->suback);
	case MQTT_PINGREQ:
	case MQTT_PINGRESP:
		return VMQ_REASON_SUCCESS;
	case MQTT_DISCONNECT:
		return read_disconnect(in, dialect, &out->disconnect);
	case MQTT_AUTH:
		return read_auth(in, dialect, &out->auth);
	}
	g_assert_not_reached(); /* check_first_byte() has refused other types */
}

/* Checks the type and flags of a packet (2.1.2, 2.1.3). */
static VmqReason
check_first_byte(const Reader *in, const Header *header, const Dialect *dialect)
{
#define BIT(type) (1u << MQTT_##type)
#define BOTH                                                                                       \
	(BIT(PUBLISH) | BIT(PUBACK) | BIT(PUBREC) | BIT(PUBREL) | BIT(PUBCOMP) | BIT(DISCONNECT) | \
	 BIT(AUTH))
	static const unsigned legal_types[] = {
		/* Table 2-1 */
		[SENDER_CLIENT] =
			BOTH | BIT(CONNECT) | BIT(SUBSCRIBE) | BIT(UNSUBSCRIBE) | BIT(PINGREQ),
		[SENDER_SERVER] = BOTH | BIT(CONNACK) | BIT(SUBACK) | BIT(UNSUBACK) | BIT(PINGRESP),
	};
#undef BOTH
#undef BIT
	uint8_t type = header->type, flags = header->flags;

	/* [MQTT-3.1.0-1] */
	if (dialect->protocol == 0 && type != MQTT_CONNECT)
		return forbidden(in, "type", "is not CONNECT, which must come first");
	/* Type 0 is reserved, and so is 15 before MQTT 5. */
	if (type == 0 || (type == MQTT_AUTH && dialect->protocol < MQTT_V5))
		return malformed(in, "type", "is reserved");
	if (type == MQTT_PUBLISH) {
		if ((flags & 0x06) == 0x06) /* QoS 3 [MQTT-3.3.1-4] */
			return malformed(in, "QoS", "is 3");
	} else if (dialect->protocol != MQTT_V3_1 && dialect->protocol != 0) {
		/* The flags are reserved [MQTT-2.1.3-1]. In MQTT 3.1 they are DUP and QoS without a
		 * meaning (2.1 there), and devices send either QoS. */
		bool is_two =
			type == MQTT_PUBREL || type == MQTT_SUBSCRIBE || type == MQTT_UNSUBSCRIBE;

		if (flags != (is_two ? 0x02 : 0x00))
			return malformed(in, "fixed header", "has wrong flags");
	}
	return (legal_types[dialect->sender] >> type & 1) != 0
	               ? VMQ_REASON_SUCCESS
	               : forbidden(in, "type", "is for the other direction");
}

/* Remaining Length (2.1.4). MQTT_NEED_MORE: its last byte has not arrived yet. */
static MqttDecodeStatus
read_remaining(VmqBytes in, Header *header)
{
	header->remaining = 0;
	for (unsigned i = 0; i < 4; i++) {
		if (1 + i == in.size)
			return MQTT_NEED_MORE;

		uint8_t byte = in.data[1 + i];

		header->remaining |= (uint32_t) (byte & 0x7F) << 7 * i;
		if (byte < 0x80) {
			header->size = 2 + i;
			header->is_padded = byte == 0 && i > 0;
			return MQTT_DECODED;
		}
	}
	return MQTT_BAD;
}

/*
 * Only in MQTT 3.1 may a CONNECT have flags in its fixed header, which are "not used" (3.1 there). Whether
 * the bytes that have come of its body can be of that version.
 */
static bool
may_be_version_3_1(const Reader *body)
{
	static const char name[8] = "\0\6MQIsdp";

	return memcmp(body->at, name, MIN(reader_left(body), sizeof(name))) == 0;
}

/* Reads the fixed header, and reports errors in it before the rest of the packet has arrived. */
static MqttDecodeStatus
read_header(VmqBytes in, const Dialect *dialect, Header *header, size_t *used, VmqReason *reason,
            MqttFault *fault)
{
	Reader body = {.fault = fault};

	*reason = VMQ_REASON_SUCCESS;
	if (in.size == 0) {
		*used = 2;
		return MQTT_NEED_MORE;
	}
	header->type = in.data[0] >> 4;
	header->flags = in.data[0] & 0x0F;
	*reason = check_first_byte(&body, header, dialect);
	if (*reason != VMQ_REASON_SUCCESS)
		return MQTT_BAD;

	MqttDecodeStatus status = read_remaining(in, header);

	*used = 1;
	/* [MQTT-1.5.5-1]; MQTT 3 does not forbid padding */
	if (status == MQTT_BAD || (header->is_padded && dialect->protocol == MQTT_V5)) {
		*reason = malformed(&body, "remaining length", "has too many bytes");
		return MQTT_BAD;
	}
	if (status != MQTT_DECODED)
		return status;

	size_t size = header->size + header->remaining;

	body.at = in.data + header->size;
	body.end = in.data + MIN(in.size, size);
	if (dialect->protocol == 0 && header->flags != 0 && !may_be_version_3_1(&body))
		*reason = malformed(&body, "fixed header", "has wrong flags"); /* [MQTT-2.1.3-1] */
	else if (dialect->max_packet_size > 0 &&
	         size > dialect->max_packet_size) /* [MQTT-3.2.2-15] */
		*reason = reader_refuse(&body, VMQ_REASON_PACKET_TOO_LARGE, "size", "is too large");
	if (*reason != VMQ_REASON_SUCCESS)
		return MQTT_BAD;
	*used = in.size < size ? size - in.size : size;
	return in.size < size ? MQTT_NEED_MORE : MQTT_DECODED;
}

static MqttDecodeStatus
decode(VmqBytes bytes, const Dialect *dialect, MqttPacket *out, size_t *used, VmqReason *reason)
{
	Header           header = {0};
	MqttDecodeStatus status = read_header(bytes, dialect, &header, used, reason, &out->fault);

	out->type = header.type;
	/* The caller looks at these when a CONNECT is bad. Other packets overwrite them. */
	out->connect.level = 0;
	out->connect.is_mqtt = false;
	if (status != MQTT_DECODED)
		return status;

	const uint8_t *body = bytes.data + header.size;
	Reader         in = {body, body + header.remaining, &out->fault};

	*reason = read_body(&in, header.flags, dialect, out);
	if (*reason != VMQ_REASON_SUCCESS)
		return MQTT_BAD;
	/* There must be no bytes after the last field. The length of a CONNECT of MQTT 5 must not be
	 * padded either [MQTT-1.5.5-1], but its version was not known before. */
	if (reader_left(&in) > 0 ||
	    (header.is_padded && out->type == MQTT_CONNECT && out->connect.level == MQTT_V5)) {
		*reason = malformed(&in, "remaining length",
		                    reader_left(&in) > 0 ? "is longer than its fields"
		                                         : "has too many bytes");
		return MQTT_BAD;
	}
	return MQTT_DECODED;
}

/* Every packet of a client comes here. Inlined, the dialect and the reader can stay in registers. */
__attribute__((flatten)) MqttDecodeStatus
mqtt_decode(VmqBytes in, uint8_t protocol, uint32_t max_packet_size, MqttPacket *out, size_t *used,
            VmqReason *reason)
{
	Dialect dialect = {SENDER_CLIENT, protocol, max_packet_size};

	return decode(in, &dialect, out, used, reason);
}

MqttDecodeStatus
mqtt_decode_from_server(VmqBytes in, uint8_t protocol, uint32_t max_packet_size, MqttPacket *out,
                        size_t *used, VmqReason *reason)
{
	Dialect dialect = {SENDER_SERVER, protocol, max_packet_size};

	return decode(in, &dialect, out, used, reason);
}

/* ---- filters of a decoded packet ---- */

bool
mqtt_subscribe_next(VmqBytes *rest, uint8_t protocol, MqttSubscription *subscription)
{
	Reader  in = reader_of(*rest);
	uint8_t options;

	if (!reader_binary(&in, &subscription->filter) || !reader_u8(&in, &options))
		return false;
	if (protocol < MQTT_V5)
		options &= OPTION_QOS;
	subscription->qos = options & OPTION_QOS;
	subscription->no_local = (options & OPTION_NO_LOCAL) != 0;
	subscription->retain_as_published = (options & OPTION_RETAIN_AS_PUBLISHED) != 0;
	subscription->retain_handling = (options & OPTION_RETAIN_HANDLING) >> 4;
	*rest = reader_rest(&in);
	return true;
}

bool
mqtt_unsubscribe_next(VmqBytes *rest, VmqBytes *filter)
{
	Reader in = reader_of(*rest);

	if (!reader_binary(&in, filter))
		return false;
	*rest = reader_rest(&in);
	return true;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* handshake.c - CONNECT, CONNACK and DISCONNECT of a bridge */
#include "setup/handshake.h"

#include "mqtt/encode.h"

/* The closed connections before the first probe, and the same if the level of bridges has worked. */
#define CLOSES          2
#define CLOSES_IF_KNOWN 10

#define PROOFS 2

/* After this time, the next connection tries the level of bridges again. */
#define PLAIN_MS 3600000

/* What the services document; 0: no limit. The rate is for each connection. */
typedef struct {
	RemoteLimits limits;
	uint32_t     topic_size, topic_levels;
	uint16_t     keep_alive_s;
	uint8_t      max_qos, subscriptions;
	uint32_t     byte_rate, request_rate, inflight_bytes;

	RetainedLimits retained;
	PropertyLimits properties;
} ServiceLimits;

#define KB     1000
#define KIB    1024
#define MB     1000000
#define WEEK_S (7 * 24 * 3600)
#define YEAR_S (365 * 24 * 3600)

static const ServiceLimits services[] = {
	[SERVICE_AUTO] = {.max_qos = 2},
	[SERVICE_AWS] = {.limits = {.payload_size = 128 * KIB, .rate = 100},
                         .topic_size = 256,
                         .topic_levels = 8,
                         .keep_alive_s = 1200,
                         .max_qos = 1,
                         .subscriptions = 50,
                         .byte_rate = 512 * KIB,
                         .retained = {.is_spaced = true},
                         .properties = {.correlation = 8 * KIB,
                                        .user = 8 * KIB,
                                        .expiry_s = WEEK_S}},
	[SERVICE_AZURE] = {.limits = {.packet_size = 512 * KIB, .rate = 1000},
                           .topic_size = 256,
                           .topic_levels = 15,
                           .keep_alive_s = 1160,
                           .max_qos = 1,
                           .subscriptions = 50,
                           .byte_rate = MB,
                           .request_rate = 5,
                           .inflight_bytes = 64 * KB,
                           .retained = {.payload_size = 64 * KIB, .expiry_s = YEAR_S},
                           .properties = {.text = 256, .correlation = 256, .user = 32 * KIB}},
	[SERVICE_OTHER] = {.max_qos = 2},
};

/* AWS IoT Core announces this Maximum Packet Size, also under the domain of a customer. */
#define AWS_PACKET_SIZE 149504

static bool
is_cloud(Service service)
{
	return service == SERVICE_AWS || service == SERVICE_AZURE;
}

/* The stricter one of two limits, of which 0 is none. */
static uint32_t
stricter(uint32_t one, uint32_t other)
{
	return one == 0 || other == 0 ? one + other : MIN(one, other);
}

/* ---- the protocol level ---- */

static bool
has_choice(const RemoteSettings *settings)
{
	return settings->protocol < MQTT_V5 && settings->tries_private &&
	       !is_cloud(settings->service);
}

void
handshake_choose_level(Level *level, const RemoteSettings *settings, int64_t now_ms)
{
	if (!has_choice(settings))
		level->kind = LEVEL_PLAIN;
	else if (level->kind == LEVEL_PLAIN && now_ms - level->plain_ms >= PLAIN_MS)
		*level = (Level){.kind = LEVEL_BRIDGE};
}

void
handshake_closed(Level *level, const RemoteSettings *settings)
{
	if (!has_choice(settings))
		return;
	if (level->kind == LEVEL_PROBE) /* so it is the network */
		*level = (Level){.kind = LEVEL_BRIDGE, .is_known = level->is_known};
	else if (level->kind == LEVEL_BRIDGE &&
	         ++level->n_closes >= (level->is_known ? CLOSES_IF_KNOWN : CLOSES))
		level->kind = LEVEL_PROBE;
}

bool
handshake_answered(Level *level, const RemoteSettings *settings, VmqReason reason, int64_t now_ms)
{
	bool is_unknown = reason == VMQ_REASON_UNSUPPORTED_PROTOCOL_VERSION;

	if (!has_choice(settings))
		return false;
	if (level->kind == LEVEL_BRIDGE) {
		*level = (Level){.kind = is_unknown ? LEVEL_PLAIN : LEVEL_BRIDGE,
		                 .is_known = !is_unknown,
		                 .plain_ms = now_ms};
		return is_unknown;
	}
	if (is_unknown) {
		*level = (Level){.kind = LEVEL_BRIDGE};
	} else if (level->kind == LEVEL_PROBE) {
		level->kind = ++level->n_proofs >= PROOFS ? LEVEL_PLAIN : LEVEL_BRIDGE;
		level->plain_ms = now_ms;
		return level->kind == LEVEL_BRIDGE && !vmq_reason_is_failure(reason);
	}
	return false;
}

/* ---- the will ---- */

WillForm
handshake_will(const RemoteSettings *settings)
{
	if (settings->state_topic == NULL)
		return (WillForm){0};
	return (WillForm){.qos = MIN(settings->max_qos, 1), .retain = settings->may_retain};
}

bool
handshake_adapt_will(WillForm *will, VmqReason reason)
{
	if (reason == VMQ_REASON_QOS_NOT_SUPPORTED && will->qos > 0) /* [MQTT-3.2.2-12] */
		will->qos = 0;
	else if (reason == VMQ_REASON_RETAIN_NOT_SUPPORTED && will->retain) /* [MQTT-3.2.2-13] */
		will->retain = false;
	else
		return false;
	return true;
}

const char *
handshake_advise_will(WillForm will)
{
	return will.retain || will.qos > 0 ? " (if it refuses the will for state_topic, set "
	                                     "retain: false or max_qos: 0)"
	                                   : "";
}

/* ---- CONNECT ---- */

/* Frees the properties. */
static void
encode(Buf *out, MqttConnect *connect, Buf *properties)
{
	if (!connect->clean_start)
		mqtt_property_append_u32(properties, MQTT_PROP_SESSION_EXPIRY, UINT32_MAX);
	connect->properties.raw = buf_bytes(properties);
	mqtt_encode_connect(out, connect);
	buf_free(properties);
}

void
handshake_connect_here(Buf *out, const char *name, bool is_clean)
{
	g_autofree char *id = g_strconcat(LOCAL_ID_PREFIX, name, NULL);
	MqttConnect      connect = {
		     .level = MQTT_V5, .clean_start = is_clean, .client_id = vmq_bytes(id)};
	Buf properties = {0};

	mqtt_property_append_u16(&properties, MQTT_PROP_RECEIVE_MAXIMUM, MAX_INFLIGHT);
	encode(out, &connect, &properties);
}

static uint16_t
get_keep_alive_s(const RemoteSettings *settings)
{
	return (uint16_t) stricter(settings->keep_alive_s,
	                           services[settings->service].keep_alive_s);
}

void
handshake_connect_there(Buf *out, const RemoteSettings *settings, const Level *level, WillForm will,
                        const BrokerTerms *here)
{
	MqttConnect connect = {.level = settings->protocol,
	                       .is_bridge = level->kind == LEVEL_BRIDGE,
	                       .clean_start = settings->is_clean,
	                       .client_id = vmq_bytes(settings->client_id),
	                       .keep_alive_s = get_keep_alive_s(settings),
	                       .has_will = settings->state_topic != NULL,
	                       .has_username = settings->username != NULL,
	                       .has_password = settings->password != NULL};
	Buf         properties = {0};

	if (connect.has_will)
		connect.will = (MqttWill){.topic = vmq_bytes(settings->state_topic),
		                          .payload = vmq_bytes("0"),
		                          .qos = will.qos,
		                          .retain = will.retain};
	if (connect.has_username)
		connect.username = vmq_bytes(settings->username);
	if (connect.has_password)
		connect.password = vmq_bytes(settings->password);
	/* Only on request: a larger message then vanishes unseen, and cannot be told from a cleared one. */
	if (settings->max_incoming_size != 0)
		mqtt_property_append_u32(&properties, MQTT_PROP_MAXIMUM_PACKET_SIZE,
		                         settings->max_incoming_size);
	mqtt_property_append_u16(&properties, MQTT_PROP_RECEIVE_MAXIMUM, here->receive_maximum);
	encode(out, &connect, &properties);
}

/* ---- CONNACK ---- */

static BrokerTerms
read_terms(const MqttConnack *connack, uint8_t protocol)
{
	const MqttProperties *properties = &connack->properties;
	BrokerTerms           terms = {.protocol = protocol,
	                               .max_qos = 2,
	                               .may_retain = true,
	                               .has_session = connack->session_present,
	                               .receive_maximum = UINT16_MAX,
	                               .max_packet_size = UINT32_MAX};

	if (protocol < MQTT_V5)
		return terms;
	if (mqtt_has(properties, MQTT_PROP_MAXIMUM_QOS))
		terms.max_qos = properties->maximum_qos;
	if (mqtt_has(properties, MQTT_PROP_RETAIN_AVAILABLE))
		terms.may_retain = properties->retain_available;
	if (mqtt_has(properties, MQTT_PROP_RECEIVE_MAXIMUM))
		terms.receive_maximum = properties->receive_maximum;
	if (mqtt_has(properties, MQTT_PROP_MAXIMUM_PACKET_SIZE))
		terms.max_packet_size = properties->maximum_packet_size;
	if (mqtt_has(properties, MQTT_PROP_SERVER_KEEP_ALIVE))
		terms.keep_alive_s = properties->server_keep_alive_s;
	return terms;
}

BrokerTerms
handshake_terms_here(const MqttConnack *connack)
{
	return read_terms(connack, MQTT_V5);
}

BrokerTerms
handshake_terms_there(const MqttConnack *connack, const RemoteSettings *settings,
                      const Level *level)
{
	BrokerTerms terms = read_terms(connack, settings->protocol);
	Service     service = settings->service;

	if (service == SERVICE_AUTO && terms.max_packet_size == AWS_PACKET_SIZE &&
	    terms.max_qos == 1)
		service = SERVICE_AWS;

	const ServiceLimits *known = &services[service];

	/* Services, which have no QoS 2, need not list retained messages for a filter with wildcards. */
	terms.max_qos = MIN(terms.max_qos, known->max_qos);
	terms.lists_retained = terms.max_qos == 2;
	terms.max_qos = MIN(terms.max_qos, settings->max_qos);
	terms.has_ids = settings->protocol == MQTT_V5 &&
	                (!mqtt_has(&connack->properties, MQTT_PROP_SUBSCRIPTION_ID_AVAILABLE) ||
	                 connack->properties.subscription_id_available) &&
	                service != SERVICE_AWS;
	terms.may_retain &= settings->may_retain;
	terms.echoes = settings->protocol < MQTT_V5 && level->kind != LEVEL_BRIDGE;
	terms.receive_maximum = MIN(terms.receive_maximum, settings->max_inflight);
	terms.keep_alive_s = (uint16_t) stricter(terms.keep_alive_s, get_keep_alive_s(settings));
	if (terms.max_packet_size == UINT32_MAX) /* a size that it announces may have been raised */
		terms.max_packet_size = stricter(UINT32_MAX, known->limits.packet_size);
	terms.max_packet_size = stricter(terms.max_packet_size, settings->limits.packet_size);
	terms.max_payload_size =
		stricter(settings->limits.payload_size, known->limits.payload_size);
	terms.max_topic_size = known->topic_size;
	terms.max_topic_levels = known->topic_levels;
	terms.max_subscriptions = known->subscriptions;
	terms.max_byte_rate = known->byte_rate;
	terms.max_request_rate = known->request_rate;
	terms.max_inflight_bytes = known->inflight_bytes;
	terms.retained = known->retained;
	terms.properties = known->properties;
	terms.max_rate = settings->has_max_rate ? settings->limits.rate : known->limits.rate;
	return terms;
}

const char *
handshake_advise(MqttType type, uint8_t protocol)
{
	if (type != MQTT_CONNACK)
		return "; its answer is not MQTT: check the port, and whether it needs mqtts://";
	return protocol == MQTT_V5 ? "; its answer is not MQTT 5.0: try protocol_version: 3.1.1"
	                           : "";
}

/* ---- DISCONNECT ---- */

Blame
handshake_blame(VmqReason reason)
{
	switch (reason) {
	case VMQ_REASON_MALFORMED_PACKET:
	case VMQ_REASON_TOPIC_NAME_INVALID:
	case VMQ_REASON_PACKET_TOO_LARGE:
	case VMQ_REASON_PAYLOAD_FORMAT_INVALID:
	case VMQ_REASON_RETAIN_NOT_SUPPORTED:
	case VMQ_REASON_QOS_NOT_SUPPORTED:
		return BLAME_NAMED;
	case VMQ_REASON_QUOTA_EXCEEDED:
		return BLAME_QUOTA;
	case VMQ_REASON_SERVER_BUSY:
	case VMQ_REASON_SERVER_SHUTTING_DOWN:
	case VMQ_REASON_SERVER_UNAVAILABLE:
	case VMQ_REASON_KEEP_ALIVE_TIMEOUT:
	case VMQ_REASON_SESSION_TAKEN_OVER:
	case VMQ_REASON_RECEIVE_MAXIMUM_EXCEEDED:
	case VMQ_REASON_MESSAGE_RATE_TOO_HIGH:
	case VMQ_REASON_ADMINISTRATIVE_ACTION:
	case VMQ_REASON_USE_ANOTHER_SERVER:
	case VMQ_REASON_SERVER_MOVED:
	case VMQ_REASON_CONNECTION_RATE_EXCEEDED:
	case VMQ_REASON_MAXIMUM_CONNECT_TIME:
		return BLAME_NONE;
	default: /* such as "Not authorized", which may be about a topic, or about the user */
		return BLAME_CLOSED;
	}
}

/* SPDX-License-Identifier: Apache-2.0 */
/* client.c - an MQTT client in the same thread as the broker */
#include "cost/client.h"

#include "cost/cost.h"
#include "mqtt/decode.h"
#include "mqtt/encode.h"
#include "mqtt/property.h"
#include "net/conn.h"
#include "net/listener/listener.h"
#include "net/stream/stream.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

/* ---- a listener, which replaces listener.c ---- */

struct Listener {
	ListenerOptions options;
	unsigned      n_conns;
};

static Listener listener = {.options = {.topic_alias_maximum = UINT16_MAX,
                                        .topic_alias_maximum_out = UINT16_MAX,
                                        .protocol_levels = 1 << 5,
                                        .max_qos = 2,
                                        .is_open = true}};

bool
listeners_get(G_GNUC_UNUSED unsigned i, G_GNUC_UNUSED ListenerInfo *info)
{
	return false;
}

bool
listeners_is_full(G_GNUC_UNUSED const char *address)
{
	return false;
}

bool
listeners_use_mounts(void)
{
	return false;
}

const ListenerOptions *
listener_options(const Listener *given)
{
	return &given->options;
}

const char *
listener_find_revocation(const Listener *given, const TlsCredential *credential)
{
	(void) given, (void) credential;
	return NULL;
}

bool
listener_is_withdrawn(const Listener *given)
{
	(void) given;
	return false;
}

bool
listener_has_proxy(const Listener *given)
{
	(void) given;
	return false;
}

bool
listener_trusts_forwarder(const Listener *given, const char *address)
{
	(void) given, (void) address;
	return false;
}

const char *
listener_address(const Listener *given)
{
	(void) given;
	return "127.0.0.1:1883";
}

unsigned
listener_count(Listener *given, int step)
{
	return given->n_conns += (unsigned) step;
}

/* ---- packets ---- */

static void
append_user_properties(Buf *properties, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		mqtt_property_append_user(properties, vmq_bytes("name"), vmq_bytes("value"));
}

void
packet_connect(Buf *out, const Login *login)
{
	Buf         properties = {0}, of_will = {0};
	MqttConnect connect = {.level = MQTT_V5,
	                       .clean_start = !login->resumes,
	                       .client_id = vmq_bytes(login->client_id),
	                       .has_will = login->n_properties > 0,
	                       .will = {.topic = vmq_bytes("will"), .payload = vmq_bytes("gone")}};

	if (login->persists)
		mqtt_property_append_u32(&properties, MQTT_PROP_SESSION_EXPIRY, UINT32_MAX);
	if (login->alias_maximum != 0)
		mqtt_property_append_u16(&properties, MQTT_PROP_TOPIC_ALIAS_MAXIMUM,
		                         login->alias_maximum);
	append_user_properties(&properties, login->n_properties);
	append_user_properties(&of_will, login->n_properties);
	connect.properties.raw = buf_bytes(&properties);
	connect.will.properties.raw = buf_bytes(&of_will);
	mqtt_encode_connect(out, &connect);
	buf_free(&properties);
	buf_free(&of_will);
}

void
packet_subscribe(Buf *out, const GPtrArray *filters, unsigned options, uint32_t id)
{
	Buf           texts = {0}, properties = {0};
	MqttSubscribe subscribe = {.packet_id = 1};

	for (guint i = 0; i < filters->len; i++) {
		MqttSubscription subscription = {.filter = vmq_bytes(filters->pdata[i]),
		                                 .qos = options & 3,
		                                 .no_local = options & NO_LOCAL};

		mqtt_subscribe_append(&texts, MQTT_V5, &subscription);
	}
	if (id != 0)
		mqtt_property_append_varint(&properties, MQTT_PROP_SUBSCRIPTION_ID, id);
	subscribe.filters = buf_bytes(&texts);
	subscribe.properties.raw = buf_bytes(&properties);
	mqtt_encode_subscribe(out, MQTT_V5, &subscribe);
	buf_free(&texts);
	buf_free(&properties);
}

void
packet_unsubscribe(Buf *out, const GPtrArray *filters)
{
	Buf             texts = {0};
	MqttUnsubscribe unsubscribe = {.packet_id = 1};

	for (guint i = 0; i < filters->len; i++)
		mqtt_unsubscribe_append(&texts, vmq_bytes(filters->pdata[i]));
	unsubscribe.filters = buf_bytes(&texts);
	mqtt_encode_unsubscribe(out, MQTT_V5, &unsubscribe);
	buf_free(&texts);
}

static void
append_publish(Buf *out, const char *topic, const char *payload, unsigned options,
               uint16_t packet_id, uint16_t alias)
{
	MqttPublishHead head = {.protocol = MQTT_V5,
	                        .qos = options & 3,
	                        .retain = options & RETAIN,
	                        .packet_id = packet_id,
	                        .topic_alias = alias,
	                        .topic = vmq_bytes(topic),
	                        .payload = vmq_bytes(payload),
	                        .expiry_s = VMQ_NO_EXPIRY};

	mqtt_encode_publish(out, &head);
}

void
packet_publish(Buf *out, const char *topic, unsigned options, uint16_t packet_id, uint16_t alias)
{
	append_publish(out, topic, "x", options, packet_id, alias);
}

void
packet_clear(Buf *out, const char *topic)
{
	append_publish(out, topic, "", RETAIN, 0, 0);
}

void
packet_ack(Buf *out, unsigned type, uint16_t packet_id)
{
	mqtt_encode_ack(out, MQTT_V5, type, &(MqttAck){.packet_id = packet_id});
}

/* ---- the connection ---- */

void
client_open(Client *client)
{
	int     fds[2];
	Address address;

	*client = (Client){.packet_ids = g_array_new(FALSE, FALSE, sizeof(uint16_t))};
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds) != 0)
		g_error("socketpair: %s", g_strerror(errno));
	client->fd = fds[0];
	if (!address_parse("192.0.2.1:49152", &address, NULL))
		g_assert_not_reached();

	VmqStream *stream = stream_new(fds[1], &address);

	stream_arrive(stream);
	conn_accept(stream, &listener);
}

void
client_close(Client *client)
{
	close(client->fd);
	buf_free(&client->in);
	g_array_unref(client->packet_ids);
	cost_turn();
	cost_turn();
}

void
client_write(Client *client, Buf *packets)
{
	VmqBytes bytes = buf_bytes(packets);
	ssize_t  size = bytes.size > 0 ? send(client->fd, bytes.data, bytes.size, MSG_NOSIGNAL) : 0;

	if (size < 0 && errno != EAGAIN)
		g_error("send: %s", g_strerror(errno));
	if (size > 0)
		buf_consume(packets, (size_t) size);
}

static void
take_packet(Client *client, const MqttPacket *packet)
{
	switch (packet->type) {
	case MQTT_PUBLISH:
		client->n_publishes++;
		if (packet->publish.qos > 0)
			g_array_append_val(client->packet_ids, packet->publish.packet_id);
		break;
	case MQTT_PINGRESP:
		client->n_pings++;
		break;
	case MQTT_DISCONNECT:
		g_error("the broker has sent DISCONNECT: %s",
		        vmq_reason_name(packet->disconnect.reason));
	default:
		break;
	}
}

static void
read_some(Client *client)
{
	enum { ROOM = 256 * 1024 };
	MqttPacket packet;
	size_t     used;
	VmqReason  reason;
	ssize_t    size;

	while ((size = recv(client->fd, buf_reserve(&client->in, ROOM), ROOM, 0)) > 0)
		buf_added(&client->in, (size_t) size);
	if (size == 0)
		g_error("the broker has closed the connection");
	while (mqtt_decode_from_server(buf_bytes(&client->in), MQTT_V5, 0, &packet, &used,
	                               &reason) == MQTT_DECODED) {
		take_packet(client, &packet);
		buf_consume(&client->in, used);
	}
}

void
client_send(Client *client, Buf *packets)
{
	unsigned n_pings = client->n_pings;

	mqtt_encode_pingreq(packets);
	while (client->n_pings == n_pings) {
		client_write(client, packets);
		cost_turn();
		read_some(client);
	}
	buf_free(packets);
}

void
client_wait_for(Client *client, unsigned n_publishes)
{
	for (read_some(client); client->n_publishes < n_publishes; read_some(client))
		cost_turn();
}

void
client_login(Client *client, const Login *login)
{
	Buf packets = {0};

	client_open(client);
	packet_connect(&packets, login);
	client_send(client, &packets);
}

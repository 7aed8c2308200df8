/* SPDX-License-Identifier: Apache-2.0 */
/* remote.c - a bridge to one other broker */
#include "remote.h"

#include "lookup.h"
#include "relay.h"

#include "mqtt/decode.h"
#include "mqtt/encode.h"

#include <vibemq/hooks.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>

/*
 * After a failure the next attempt follows after a random part of this time, but at least half of it.
 * It doubles with each failure.
 */
#define RETRY_MIN_MS 1000
#define RETRY_MAX_MS 30000

/* An attempt must succeed in this time. In a cluster, connecting here can take its claim_timeout. */
#define ATTEMPT_MS 30000

/* While it is connected, and while another node is. */
#define CHECK_MS 1000

/*
 * When so much waits to be sent to the other broker, nothing more is read from this one, which queues
 * it. In the other direction reading never stops, as both could wait for each other then. Messages
 * with QoS 0 are dropped instead; all others wait for their acknowledgement.
 */
#define UNSENT_BYTES     (1024 * 1024)
#define MAX_UNSENT_BYTES (16 * 1024 * 1024)

/*
 * The most messages with QoS 1 and 2 that are on their way to the other broker. With more, mosquitto closes
 * the connection, and it can tell that only clients of MQTT 5. Other brokers may accept fewer.
 */
#define WINDOW 20

#define SUBSCRIBE_ID UINT16_MAX

typedef enum {
	STAGE_WAITING,     /* for the next attempt */
	STAGE_LOCAL,       /* for CONNACK of this broker */
	STAGE_REMOTE,      /* for the address, and CONNACK of the other broker */
	STAGE_SUBSCRIBING, /* for its SUBACK; from now on it may send messages */
	STAGE_CONNECTED,
} Stage;

typedef struct {
	Remote    *remote;
	SideName   side;
	VmqStream *stream;   /* NULL: none */
	bool       has_sent; /* anything since the last PINGREQ */
} End;

struct Remote {
	VmqHost              *host;
	RemoteSettings       *settings;
	const BridgeCounters *counters;
	Relay                *relay;
	VmqTimer             *timer; /* of the stage */
	Lookup               *lookup;
	End                   ends[N_SIDES];
	Stage                 stage;
	unsigned              retry_ms;
	unsigned              n_attempts;
	int64_t               connected_ms, ping_ms;
	uint16_t              window; /* WINDOW, or what the other broker accepts if that is less */
	bool                  hides_type; /* the other broker does not know MQTT_BRIDGE_BIT */
	bool                  has_subscribed; /* there, with these settings */
	char                 *last_why;   /* of the last failure, NULL: it was connected since */
};

/* ---- sending ---- */

static void
send_buf(End *end, Buf *out)
{
	if (end->stream != NULL && buf_size(out) > 0)
		vmq_stream_write(end->stream, buf_bytes(out));
	buf_clear(out);
}

static void
send_all(Remote *remote)
{
	for (SideName side = 0; side < N_SIDES; side++)
		send_buf(&remote->ends[side], &remote->relay->sides[side].out);
	if (remote->stage == STAGE_CONNECTED &&
	    vmq_stream_get_unsent(remote->ends[SIDE_REMOTE].stream) > UNSENT_BYTES)
		vmq_stream_set_reading(remote->ends[SIDE_LOCAL].stream, false);
}

/* The client identifier at this broker, as its log names it. */
static char *
make_local_id(const char *name)
{
	return g_strconcat("bridge.", name, NULL);
}

static void
send_connect(End *end)
{
	const Remote         *remote = end->remote;
	const RemoteSettings *settings = remote->settings;
	bool                  is_local = end->side == SIDE_LOCAL;
	MqttConnect           connect = {.level = is_local ? MQTT_V5 : settings->protocol,
	                                 .clean_start = settings->is_clean};
	g_autofree char      *local_id = make_local_id(settings->name);
	Buf                   properties = {0}, packet = {0};

	if (is_local) {
		connect.client_id = vmq_bytes(local_id);
		mqtt_property_append_u16(&properties, MQTT_PROP_RECEIVE_MAXIMUM, remote->window);
	} else {
		connect.client_id = vmq_bytes(settings->client_id);
		connect.keep_alive_s = settings->keep_alive_s;
		connect.is_bridge = settings->protocol < MQTT_V5 && !remote->hides_type;
		connect.has_username = settings->username != NULL;
		connect.has_password = settings->password != NULL;
		if (connect.has_username)
			connect.username = vmq_bytes(settings->username);
		if (connect.has_password)
			connect.password = vmq_bytes(settings->password);
		mqtt_property_append_u16(&properties, MQTT_PROP_RECEIVE_MAXIMUM,
		                         remote->relay->sides[SIDE_LOCAL].terms.receive_maximum);
		mqtt_property_append_u32(&properties, MQTT_PROP_MAXIMUM_PACKET_SIZE,
		                         remote->relay->sides[SIDE_LOCAL].terms.max_packet_size);
	}
	if (!settings->is_clean)
		mqtt_property_append_u32(&properties, MQTT_PROP_SESSION_EXPIRY, UINT32_MAX);
	connect.properties.raw = buf_bytes(&properties);
	mqtt_encode_connect(&packet, &connect);
	send_buf(end, &packet);
	buf_free(&properties);
	buf_free(&packet);
}

/* False: there is nothing to subscribe to. */
static bool
send_subscribe(End *end)
{
	const GPtrArray *topics = end->remote->settings->topics;
	uint8_t protocol = end->side == SIDE_LOCAL ? MQTT_V5 : end->remote->settings->protocol;
	MqttSubscribe subscribe = {.packet_id = SUBSCRIBE_ID};
	Buf           filters = {0}, packet = {0};

	for (guint i = 0; i < topics->len; i++) {
		const Topic *topic = topics->pdata[i];

		if (topic->is_from[end->side])
			mqtt_subscribe_append(
				&filters, protocol,
				&(MqttSubscription){.filter = vmq_bytes(topic->filters[end->side]),
			                            .qos = topic->qos,
			                            .retain_handling = 1,
			                            .no_local = true,
			                            .retain_as_published = true});
	}
	subscribe.filters = buf_bytes(&filters);

	bool has_any = buf_size(&filters) > 0;

	if (has_any)
		mqtt_encode_subscribe(&packet, protocol, &subscribe);
	send_buf(end, &packet);
	buf_free(&filters);
	buf_free(&packet);
	return has_any;
}

/* ---- the state of the bridge ---- */

/* As mosquitto has it: "1" or "0". An empty `state` removes it. */
static void
publish_state(VmqHost *host, const char *name, const char *state)
{
	VmqDraft         draft = VMQ_DRAFT_INIT;
	g_autofree char *topic = g_strdup_printf("$SYS/broker/connection/%s/state", name);

	draft.topic = vmq_bytes(topic);
	draft.payload = vmq_bytes(state);
	draft.retain = true;
	vmq_publish(host, &draft);
}

static void
set_stage(Remote *remote, Stage stage, unsigned timeout_ms)
{
	bool was_connected = remote->stage == STAGE_CONNECTED;
	bool is_connected = stage == STAGE_CONNECTED;

	remote->stage = stage;
	vmq_timer_set(remote->timer, timeout_ms);
	if (was_connected == is_connected)
		return;
	vmq_counter_add(remote->counters->connected, is_connected ? 1 : -1);
	publish_state(remote->host, remote->settings->name, is_connected ? "1" : "0");
}

static void
close_ends(Remote *remote)
{
	static const uint8_t disconnect[] = {MQTT_DISCONNECT << 4, 0};

	lookup_cancel(g_steal_pointer(&remote->lookup));
	for (SideName side = 0; side < N_SIDES; side++) {
		VmqStream *stream = g_steal_pointer(&remote->ends[side].stream);

		if (stream == NULL)
			continue;
		vmq_stream_write(stream, (VmqBytes){disconnect, sizeof(disconnect)});
		vmq_stream_flush(stream);
		vmq_stream_free(stream);
	}
}

/* The bridges of several nodes, or to several brokers, should not all come back at the same moment. */
static void
fail(Remote *remote, const char *why)
{
	bool was_connected = remote->stage == STAGE_CONNECTED;
	bool was_stable = was_connected && vmq_now_ms() - remote->connected_ms > remote->retry_ms;

	if (was_stable || remote->retry_ms == 0)
		remote->retry_ms = RETRY_MIN_MS;

	unsigned wait_ms = remote->retry_ms / 2 +
	                   (unsigned) g_random_int_range(0, (gint32) remote->retry_ms / 2 + 1);

	if (was_connected || g_strcmp0(why, remote->last_why) != 0)
		vmq_warn("bridge", "%s: %s %s: %s; until it is connected, messages are %s",
		         remote->settings->name,
		         was_connected ? "lost the connection to" : "cannot connect to",
		         remote->settings->address, why,
		         remote->settings->is_clean ? "lost (clean_session)" : "queued");
	else
		vmq_debug("bridge", "%s: still not connected: %s", remote->settings->name, why);
	g_free(remote->last_why);
	remote->last_why = g_strdup(why);
	close_ends(remote);
	set_stage(remote, STAGE_WAITING, wait_ms);
	remote->retry_ms = MIN(remote->retry_ms * 2, RETRY_MAX_MS);
}

static void
on_connected(Remote *remote)
{
	vmq_info("bridge", "%s: connected to %s at %s", remote->settings->name,
	         remote->settings->address,
	         vmq_stream_get_address(remote->ends[SIDE_REMOTE].stream));
	g_clear_pointer(&remote->last_why, g_free);
	remote->connected_ms = remote->ping_ms = vmq_now_ms();
	set_stage(remote, STAGE_CONNECTED, CHECK_MS);
	vmq_stream_set_reading(remote->ends[SIDE_LOCAL].stream, true);
}

/* One of the brokers has closed its connection. */
static void
on_end(End *end, const char *why)
{
	g_autofree char *text =
		g_strconcat("this broker closed the connection inside: ", why, NULL);

	fail(end->remote, end->side == SIDE_LOCAL ? text : why);
}

/* ---- packets ---- */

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

static void connect_remote(Remote *remote);
static void begin_attempt(Remote *remote);

static void
on_remote_connack(Remote *remote)
{
	const BrokerTerms *terms = &remote->relay->sides[SIDE_REMOTE].terms;

	/* This broker must not send more at a time, so it has to know before. */
	if (terms->receive_maximum < remote->window) {
		remote->window = terms->receive_maximum;
		close_ends(remote);
		begin_attempt(remote);
		return;
	}
	relay_begin(remote->relay);

	/* With MQTT 3, all retained messages would come again. */
	bool is_subscribed = terms->has_session && remote->has_subscribed;

	if (!is_subscribed && send_subscribe(&remote->ends[SIDE_REMOTE]))
		set_stage(remote, STAGE_SUBSCRIBING, ATTEMPT_MS);
	else
		on_connected(remote);
}

static void
on_connack(End *end, const MqttConnack *connack)
{
	Remote *remote = end->remote;
	uint8_t protocol = end->side == SIDE_LOCAL ? MQTT_V5 : remote->settings->protocol;

	if (remote->stage != (end->side == SIDE_LOCAL ? STAGE_LOCAL : STAGE_REMOTE)) {
		fail(remote, "a second CONNACK");
	} else if (vmq_reason_is_failure(connack->reason)) {
		g_autofree char *why = g_strconcat(
			end->side == SIDE_LOCAL ? "this broker refuses the bridge: " : "",
			vmq_reason_name(connack->reason), NULL);

		remote->hides_type ^= connack->reason == VMQ_REASON_UNSUPPORTED_PROTOCOL_VERSION;
		fail(remote, why);
	} else {
		BrokerTerms terms = read_terms(connack, protocol);

		relay_set_terms(remote->relay, end->side, &terms);
		if (end->side == SIDE_LOCAL)
			connect_remote(remote);
		else
			on_remote_connack(remote);
	}
}

static void
on_suback(End *end, const MqttSuback *suback)
{
	Remote          *remote = end->remote;
	const GPtrArray *topics = remote->settings->topics;
	size_t           n = 0;

	for (guint i = 0; i < topics->len; i++) {
		const Topic *topic = topics->pdata[i];

		if (!topic->is_from[end->side] || n == suback->reasons.size)
			continue;

		VmqReason reason = suback->reasons.data[n++];

		if (vmq_reason_is_failure(reason))
			vmq_error("bridge", "%s: %s refuses the subscription to %s: %s",
			          remote->settings->name,
			          end->side == SIDE_LOCAL ? "this broker"
			                                  : remote->settings->address,
			          topic->filters[end->side], vmq_reason_name(reason));
	}
	if (remote->stage == STAGE_SUBSCRIBING && end->side == SIDE_REMOTE) {
		remote->has_subscribed = true;
		on_connected(remote);
	}
}

/* Whether a message must be dropped because this broker reads too slowly. */
static bool
is_too_much(const End *end, const MqttPacket *packet)
{
	return end->side == SIDE_REMOTE && packet->type == MQTT_PUBLISH &&
	       packet->publish.qos == 0 &&
	       vmq_stream_get_unsent(end->remote->ends[SIDE_LOCAL].stream) > MAX_UNSENT_BYTES;
}

static void
on_disconnect(End *end, VmqReason reason)
{
	if (end->side == SIDE_LOCAL && reason == VMQ_REASON_SERVER_SHUTTING_DOWN) {
		close_ends(end->remote);
		set_stage(end->remote, STAGE_WAITING, RETRY_MAX_MS);
	} else {
		on_end(end, vmq_reason_name(reason));
	}
}

static void
on_packet(End *end, const MqttPacket *packet)
{
	Remote     *remote = end->remote;
	const char *why = NULL;

	switch (packet->type) {
	case MQTT_CONNACK:
		on_connack(end, &packet->connack);
		return;
	case MQTT_SUBACK:
		on_suback(end, &packet->suback);
		return;
	case MQTT_PINGRESP:
		return;
	case MQTT_DISCONNECT:
		on_disconnect(end, packet->disconnect.reason);
		return;
	default:
		if (remote->stage < STAGE_SUBSCRIBING)
			why = "a packet before CONNACK";
		else if (is_too_much(end, packet))
			vmq_counter_add(remote->counters->dropped, 1);
		else
			why = relay_receive(remote->relay, end->side, packet);
		if (why != NULL)
			fail(remote, why);
	}
}

/* From this broker nothing but CONNACK is read before the other one is ready. */
static bool
may_read(const End *end)
{
	const Remote *remote = end->remote;

	return end->stream != NULL && (end->side == SIDE_REMOTE || remote->stage == STAGE_LOCAL ||
	                               remote->stage == STAGE_CONNECTED);
}

static size_t
on_bytes(void *data, VmqBytes bytes)
{
	End    *end = data;
	Remote *remote = end->remote;
	uint8_t protocol = end->side == SIDE_LOCAL ? MQTT_V5 : remote->settings->protocol;
	size_t  all = bytes.size;

	end->has_sent = true;
	while (bytes.size > 0 && may_read(end)) {
		MqttPacket packet;
		size_t     used;
		VmqReason  reason;

		switch (mqtt_decode_from_server(bytes, protocol, 0, &packet, &used, &reason)) {
		case MQTT_NEED_MORE:
			send_all(remote);
			return all - bytes.size;
		case MQTT_BAD:
			fail(remote,
			     remote->stage == STAGE_REMOTE && protocol == MQTT_V5
			             ? "its answer is not MQTT 5.0: try protocol_version: 3.1.1"
			             : vmq_reason_name(reason));
			return all;
		case MQTT_DECODED:
			bytes.data += used;
			bytes.size -= used;
			on_packet(end, &packet);
		}
	}
	send_all(remote);
	return all - bytes.size;
}

static void
on_closed(void *data, const char *why)
{
	End *end = data;

	/* Some brokers close the connection when they do not know the protocol level. */
	if (end->side == SIDE_REMOTE && end->remote->stage == STAGE_REMOTE)
		end->remote->hides_type = !end->remote->hides_type;
	on_end(end, why);
}

static void
on_open(void *data)
{
	send_connect(data);
}

static void
on_drained(void *data)
{
	const End *end = data;

	if (end->side == SIDE_REMOTE && end->remote->stage == STAGE_CONNECTED)
		vmq_stream_set_reading(end->remote->ends[SIDE_LOCAL].stream, true);
}

static const VmqStreamEvents events = {
	.on_bytes = on_bytes,
	.on_connected = on_open,
	.on_closed = on_closed,
	.on_drained = on_drained,
};

/* ---- connecting ---- */

static void
on_found(const GPtrArray *addresses, const char *why, void *data)
{
	Remote *remote = data;
	End    *end = &remote->ends[SIDE_REMOTE];
	g_autoptr(GError) error = NULL;

	remote->lookup = NULL;
	if (addresses->len == 0) {
		fail(remote, why);
		return;
	}
	end->stream = vmq_stream_connect(addresses->pdata[remote->n_attempts++ % addresses->len],
	                                 &events, end, &error);
	if (end->stream == NULL)
		fail(remote, error->message);
	else if (remote->settings->tls != NULL)
		vmq_stream_start_tls(end->stream, remote->settings->tls, VMQ_TLS_CONNECT);
}

static void
connect_remote(Remote *remote)
{
	vmq_stream_set_reading(remote->ends[SIDE_LOCAL].stream, false);
	set_stage(remote, STAGE_REMOTE, ATTEMPT_MS);
	remote->lookup =
		lookup_new(remote->settings->host, remote->settings->port, on_found, remote);
}

static void
begin_attempt(Remote *remote)
{
	End *end = &remote->ends[SIDE_LOCAL];
	g_autoptr(GError) error = NULL;

	end->stream = vmq_stream_connect_inside(&events, end, &error);
	if (end->stream == NULL) {
		fail(remote, error->message);
		return;
	}
	set_stage(remote, STAGE_LOCAL, ATTEMPT_MS);
	send_connect(end);
	send_subscribe(end);
}

/* ---- while it is connected ---- */

static bool
runs_here(const Remote *remote)
{
	VmqVerdict verdict = vmq_choose_node(remote->settings->name);

	if (verdict == VMQ_ALLOW && remote->settings->has_host_id)
		vmq_error_limited(3600000, "bridge",
		                  "%s: set client_id: without it, each node of a cluster has a "
		                  "session of its own at %s",
		                  remote->settings->name, remote->settings->address);
	return verdict != VMQ_DENY;
}

/* Both brokers may have a keep alive, and the shorter one suits both. */
static int64_t
ping_interval_ms(const Remote *remote)
{
	int64_t shortest_s = remote->settings->keep_alive_s;

	for (SideName side = 0; side < N_SIDES; side++) {
		uint16_t wanted_s = remote->relay->sides[side].terms.keep_alive_s;

		if (wanted_s != 0)
			shortest_s = MIN(shortest_s, wanted_s);
	}
	return shortest_s * 1000;
}

static void
check_connection(Remote *remote)
{
	Buf packet = {0};

	vmq_timer_set(remote->timer, CHECK_MS);
	if (vmq_now_ms() - remote->ping_ms < ping_interval_ms(remote))
		return;
	if (!remote->ends[SIDE_REMOTE].has_sent) {
		fail(remote, "it does not answer");
		return;
	}
	remote->ping_ms = vmq_now_ms();
	for (SideName side = 0; side < N_SIDES; side++) {
		remote->ends[side].has_sent = false;
		mqtt_encode_pingreq(&packet);
		send_buf(&remote->ends[side], &packet);
	}
	buf_free(&packet);
}

static void
on_timer(void *data)
{
	Remote *remote = data;

	if (!runs_here(remote)) {
		if (remote->stage != STAGE_WAITING)
			vmq_info("bridge", "%s: another node connects to %s from now on",
			         remote->settings->name, remote->settings->address);
		close_ends(remote);
		set_stage(remote, STAGE_WAITING, CHECK_MS);
	} else if (remote->stage == STAGE_WAITING) {
		begin_attempt(remote);
	} else if (remote->stage == STAGE_CONNECTED) {
		check_connection(remote);
	} else {
		fail(remote, remote->stage == STAGE_LOCAL ? "this broker does not answer"
		                                          : "it does not answer");
	}
}

/* ---- creating ---- */

void
remote_forget(VmqHost *host, const char *name)
{
	static const uint8_t disconnect[] = {MQTT_DISCONNECT << 4, 0};
	g_autofree char     *id = make_local_id(name);
	MqttConnect connect = {.level = MQTT_V5, .clean_start = true, .client_id = vmq_bytes(id)};
	VmqStream  *stream = vmq_stream_connect_inside(&events, NULL, NULL);
	Buf         packets = {0};

	publish_state(host, name, "");
	if (stream == NULL)
		return;
	mqtt_encode_connect(&packets, &connect);
	buf_append(&packets, disconnect, sizeof(disconnect));
	vmq_stream_write(stream, buf_bytes(&packets));
	vmq_stream_flush(stream);
	vmq_stream_free(stream);
	buf_free(&packets);
}

Remote *
remote_new(VmqHost *host, RemoteSettings *settings, const BridgeCounters *counters)
{
	Remote *remote = g_new0(Remote, 1);

	remote->host = host;
	remote->settings = settings;
	remote->counters = counters;
	remote->relay =
		relay_new(settings->name, settings->topics, counters->sent, counters->dropped);
	remote->window = WINDOW;
	for (SideName side = 0; side < N_SIDES; side++)
		remote->ends[side] = (End){.remote = remote, .side = side};
	remote->timer = vmq_timer_new(on_timer, remote);
	publish_state(host, settings->name, "0");
	vmq_timer_set(remote->timer, 0);
	return remote;
}

void
remote_free(Remote *remote)
{
	if (remote == NULL)
		return;
	close_ends(remote);
	if (remote->stage == STAGE_CONNECTED)
		vmq_counter_add(remote->counters->connected, -1);
	vmq_timer_free(remote->timer);
	relay_free(remote->relay);
	remote_settings_free(remote->settings);
	g_free(remote->last_why);
	g_free(remote);
}

const char *
remote_name(const Remote *remote)
{
	return remote->settings->name;
}

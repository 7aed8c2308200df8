/* SPDX-License-Identifier: Apache-2.0 */
/* conn_in.c - the packets that a client sends; new connections */
#include "net/conn_priv.h"

#include "base/container.h"
#include "base/metrics.h"
#include "core/access.h"
#include "core/core.h"
#include "core/denial_stats.h"
#include "core/memory.h"
#include "core/publish.h"
#include "core/tap.h"
#include "mqtt/decode.h"
#include "mqtt/encode.h"
#include "mqtt/topic.h"
#include "net/admission.h"
#include "net/mount.h"
#include "net/prefixes.h"

#include <vibemq/log.h>

/* ---- PUBLISH ---- */

static void
set_alias(Conn *conn, uint16_t alias, VmqBytes topic)
{
	ConnRare *rare = conn_change_rare(conn);

	if (alias > rare->n_aliases) {
		rare->aliases = g_renew(char *, rare->aliases, alias);
		memset(rare->aliases + rare->n_aliases, 0,
		       (alias - rare->n_aliases) * sizeof(char *));
		rare->n_aliases = alias;
	}
	g_free(rare->aliases[alias - 1]);
	rare->aliases[alias - 1] = g_strndup((const char *) topic.data, topic.size);
}

/* Finds the topic, which the packet may name by an alias. */
static VmqReason
resolve_topic(Conn *conn, const MqttPublish *publish, VmqBytes *topic)
{
	*topic = publish->topic;
	if (!mqtt_has(&publish->properties, MQTT_PROP_TOPIC_ALIAS))
		return topic->size > 0 ? VMQ_REASON_SUCCESS : VMQ_REASON_PROTOCOL_ERROR;

	uint16_t alias = publish->properties.topic_alias;

	if (alias == 0 || alias > conn->alias_maximum)
		return VMQ_REASON_TOPIC_ALIAS_INVALID; /* [MQTT-3.3.2-8], [MQTT-3.3.2-9] */
	if (topic->size > 0)
		set_alias(conn, alias, *topic);
	else if (alias > conn->rare->n_aliases || conn->rare->aliases[alias - 1] == NULL)
		return VMQ_REASON_PROTOCOL_ERROR;
	else
		*topic = vmq_bytes(conn->rare->aliases[alias - 1]);
	return VMQ_REASON_SUCCESS;
}

/*
 * Finds the topic and adds the mount point, using the memory of `mounted`. A failure ends the
 * connection. Failures that concern only this message are found later, and acknowledged.
 */
static VmqReason
check_publish(Conn *conn, const MqttPublish *publish, VmqBytes *topic, Buf *mounted)
{
	if (mqtt_has(&publish->properties, MQTT_PROP_SUBSCRIPTION_ID))
		return VMQ_REASON_PROTOCOL_ERROR; /* [MQTT-3.3.4-6] */
	if (publish->qos > conn->max_qos)
		return VMQ_REASON_QOS_NOT_SUPPORTED; /* [MQTT-3.2.2-11] */
	if (publish->retain && !conn->may_retain)
		return VMQ_REASON_RETAIN_NOT_SUPPORTED; /* [MQTT-3.2.2-14] */

	VmqReason reason = resolve_topic(conn, publish, topic);

	if (vmq_reason_is_failure(reason))
		return reason;
	return mount_topic(conn->mount, topic, mounted) ? VMQ_REASON_SUCCESS
	                                                : VMQ_REASON_TOPIC_NAME_INVALID;
}

static VmqReason
refuse_control(const Conn *conn, VmqBytes topic, const char *part)
{
	vmq_counter_add(core.counters.publishes_refused, 1);
	vmq_warn_limited(10000, "conn",
	                 "publish refused: client=%s at %s: its %s has a control character "
	                 "(limits.allow_control_characters): topic=%.*s",
	                 conn->client.id, conn->client.address, part, (int) topic.size,
	                 (const char *) topic.data);
	return conn_reason_for_control(topic);
}

static void
count_refusal(const Conn *conn, const VmqDraft *draft, const char *why)
{
	vmq_counter_add(core.counters.publishes_refused, 1);
	if (trace_is_on())
		trace(&(TraceEvent){.client = conn->client.id,
		                    .what = "refused",
		                    .topic = draft->topic,
		                    .qos = draft->qos,
		                    .payload_size = draft->payload.size,
		                    .detail = why});
}

static VmqReason
refuse_by_ruling(const Conn *conn, const VmqDraft *draft)
{
	bool        is_denied = conn->rare->ruling == VMQ_RULING_DENY;
	const char *why = is_denied ? "the client may not publish there" : CONN_NO_RULING;

	count_refusal(conn, draft, conn->rare->ruling_why != NULL ? conn->rare->ruling_why : why);
	return is_denied ? VMQ_REASON_NOT_AUTHORIZED : VMQ_REASON_UNSPECIFIED;
}

#define PAYLOAD_TOO_LARGE "the payload is larger than limits.max_payload_size"

static VmqReason
refuse_payload(const Conn *conn, const VmqDraft *draft)
{
	count_refusal(conn, draft, PAYLOAD_TOO_LARGE);
	vmq_counter_add(core.counters.payloads_too_large, 1);
	vmq_warn_limited(
		10000, "conn",
		"publish refused: client=%s at %s: its payload of %zu bytes is larger than "
		"limits.max_payload_size: topic=%.*s",
		conn->client.id, conn->client.address, draft->payload.size, (int) draft->topic.size,
		(const char *) draft->topic.data);
	return VMQ_REASON_PACKET_TOO_LARGE;
}

static VmqReason
receive_publish(const Conn *conn, const VmqDraft *draft, const MqttPublish *publish)
{
	VmqBytes topic = draft->topic;

	mount_strip(conn->mount, &topic); /* it is not the client's */
	if (G_UNLIKELY(topic.data[0] == '$')) {
		prefixes_warn(&conn->client, topic);
		if (conn->mount != NULL && prefixes_imitate_event(topic)) {
			vmq_counter_add(core.counters.publishes_refused, 1);
			return VMQ_REASON_NOT_AUTHORIZED;
		}
	}

	const char *part = conn_find_control(topic, &publish->properties);

	if (part != NULL)
		return refuse_control(conn, topic, part);
	/* A repeated message with QoS 2 may have been accepted before the limit was lowered. */
	if (G_UNLIKELY(!limits_allow_payload(core_limits(), draft->payload.size)) &&
	    !(draft->qos == 2 && session_has_published(conn->session, draft, publish->packet_id)))
		return refuse_payload(conn, draft);
	if (!conn_has_too_many_levels(topic))
		return G_LIKELY(conn->rare->ruling == VMQ_RULING_ALLOW)
		               ? session_recv_publish(conn->session, draft, publish->packet_id)
		               : refuse_by_ruling(conn, draft);
	vmq_counter_add(core.counters.publishes_refused, 1);
	vmq_info_limited(10000, "conn", "publish refused: client=%s at %s: limits.max_topic_levels",
	                 conn->client.id, conn->client.address);
	return VMQ_REASON_TOPIC_NAME_INVALID;
}

static void
note_refusal(Conn *conn, VmqBytes topic, VmqReason reason)
{
	if (conn->rare->refusals == NULL)
		conn_change_rare(conn)->refusals = g_new0(ConnRefusals, 1);

	ConnRefusals *refusals = conn->rare->refusals;
	const char   *text = (const char *) topic.data, *end;

	g_utf8_validate_len(text, MIN(topic.size, sizeof(refusals->topic) - 1), &end);
	*refusals = (ConnRefusals){.n = MIN(refusals->n, UINT32_MAX - 1) + 1,
	                           .reason = reason,
	                           .why = conn->rare->ruling_why};
	memcpy(refusals->topic, text, (size_t) (end - text));
	mount_strip(conn->mount, &topic);
	if (reason == VMQ_REASON_NOT_AUTHORIZED)
		denial_stats_add(DENIED_PUBLISH, &conn->client, topic);
}

static VmqReason
answer_publish(Conn *conn, const MqttPublish *publish, VmqReason reason, bool is_written)
{
	Promise     promise = {.packet_id = publish->packet_id};
	const char *why = NULL;

	/* To a client of MQTT 3 an acknowledgement would mean success. */
	if (reason == VMQ_REASON_UNSPECIFIED && conn->rare->ruling == VMQ_RULING_FAILED) {
		if (conn->client.protocol != MQTT_V5)
			return reason;
		why = CONN_NO_RULING;
	} else if (reason == VMQ_REASON_QUOTA_EXCEEDED) {
		if (conn->client.protocol != MQTT_V5)
			return reason;
		why = journal_is_full() ? "the disk is full"
		      : publish->retain ? "no more messages can be retained"
		                        : "memory for the queues of absent clients is used up";
	} else if (reason == VMQ_REASON_PACKET_TOO_LARGE) {
		/* MQTT does not allow that code in an acknowledgement [MQTT-3.4.2-1]. */
		reason = VMQ_REASON_IMPLEMENTATION_SPECIFIC;
		why = PAYLOAD_TOO_LARGE;
	} else if (publish->qos == 2) { /* it may be a repetition */
		promise.unit = session_promised(conn->session);
	} else if (is_written) {
		promise.unit = session_unit(conn->session);
	}
	conn_send_ack(conn, publish->qos == 1 ? MQTT_PUBACK : MQTT_PUBREC, promise, reason, why);
	return VMQ_REASON_SUCCESS;
}

static VmqReason
on_publish(Conn *conn, const MqttPacket *packet)
{
	const MqttPublish *publish = &packet->publish;
	Buf                scratch = {0}, mounted = {0};
	VmqBytes           topic;
	uint64_t           n_written = journal_bytes();
	VmqReason          reason = check_publish(conn, publish, &topic, &mounted);

	conn->client.n_received++;
	metrics_add(core.counters.publishes_in, 1);
	metrics_add(core.counters.payload_in, (int64_t) publish->payload.size);
	if (vmq_reason_is_failure(reason))
		return reason;

	VmqDraft draft = {
		.topic = topic,
		.payload = publish->payload,
		.expiry_s = VMQ_NO_EXPIRY,
		.qos = publish->qos,
		.retain = publish->retain,
		.publisher = session_addr(conn->session),
		.client = &conn->client,
	};

	if (publish->properties.present != 0) {
		draft.properties = mqtt_properties_forwardable(publish->properties.raw, &scratch);
		if (mqtt_has(&publish->properties, MQTT_PROP_MESSAGE_EXPIRY))
			draft_set_expiry(&draft, publish->properties.expiry_s);
	}
	publish_set_resent(publish->dup);
	reason = receive_publish(conn, &draft, publish);
	publish_set_resent(false);
	if (G_UNLIKELY(conn->rare->gate != NULL))
		gate_finish(conn->rare->gate, journal_bytes() != n_written);
	if (G_UNLIKELY(vmq_reason_is_failure(reason)))
		note_refusal(conn, topic, reason);
	buf_free(&scratch);
	buf_free(&mounted);

	if (reason == VMQ_REASON_RECEIVE_MAXIMUM_EXCEEDED)
		return reason;
	if (publish->qos == 0)
		return VMQ_REASON_SUCCESS;
	return answer_publish(conn, publish, reason, journal_bytes() != n_written);
}

/* ---- acknowledgements ---- */

/* An unknown packet identifier is no error: the session to which it belonged may have ended. */
static VmqReason
ignore_unknown_id(VmqReason reason)
{
	return reason == VMQ_REASON_PACKET_ID_NOT_FOUND ? VMQ_REASON_SUCCESS : reason;
}

static VmqReason
on_puback(Conn *conn, const MqttPacket *packet)
{
	return ignore_unknown_id(session_recv_puback(conn->session, packet->ack.packet_id));
}

static VmqReason
on_pubrec(Conn *conn, const MqttPacket *packet)
{
	VmqReason reason =
		session_recv_pubrec(conn->session, packet->ack.packet_id, packet->ack.reason);

	if (reason == VMQ_REASON_PROTOCOL_ERROR)
		return reason;
	/* A PUBREC with a failure ends the exchange [MQTT-4.3.3-4]. */
	if (!vmq_reason_is_failure(packet->ack.reason))
		conn_send_step(conn, MQTT_PUBREL, packet->ack.packet_id, reason);
	return VMQ_REASON_SUCCESS;
}

static VmqReason
on_pubrel(Conn *conn, const MqttPacket *packet)
{
	VmqReason reason = session_recv_pubrel(conn->session, packet->ack.packet_id);

	conn_send_step(conn, MQTT_PUBCOMP, packet->ack.packet_id, reason); /* [MQTT-4.3.3-11] */
	return VMQ_REASON_SUCCESS;
}

static VmqReason
on_pubcomp(Conn *conn, const MqttPacket *packet)
{
	return ignore_unknown_id(session_recv_pubcomp(conn->session, packet->ack.packet_id));
}

/* ---- SUBSCRIBE ---- */

static void on_next_turn(TurnTask *task);

/* Reads nothing from the client until other clients have had their turn. */
static void
wait_for_next_turn(Conn *conn)
{
	TurnTask *task = &conn_change_rare(conn)->next_turn;

	task->run = on_next_turn;
	conn_pause(conn, PAUSE_TURN);
	worker_take_steps(worker_here(), WORKER_STEPS); /* no task of this turn has steps left */
	worker_at_turn_end(worker_here(), TURN_WORK, task);
}

static void
subscribe_later(Conn *conn)
{
	if (!pause_has(conn->paused, PAUSE_RIGHTS)) {
		wait_for_next_turn(conn);
		return;
	}
	conn_change_rare(conn)->next_turn.run = on_next_turn; /* when it has its ruling */
	conn_pause(conn, PAUSE_TURN);
}

static void
on_next_turn(TurnTask *task)
{
	Conn        *conn = container_of(task, ConnRare, next_turn)->conn;
	Subscribing *work = conn->rare->subscribing;

	if (work != NULL) {
		VmqBytes rest = buf_bytes(&work->filters);
		bool     is_done = conn_subscribe_some(conn, work, &rest);

		buf_consume(&work->filters, buf_size(&work->filters) - rest.size);
		if (!is_done) {
			subscribe_later(conn);
			return;
		}
		subscribing_clear(work);
		g_clear_pointer(&conn_change_rare(conn)->subscribing, g_free);
	}
	conn_resume(conn, PAUSE_TURN);
}

static VmqReason
on_subscribe(Conn *conn, const MqttPacket *packet)
{
	const MqttSubscribe *subscribe = &packet->subscribe;
	VmqBytes             rest = subscribe->filters;
	VmqReason            reason = conn_check_subscribe(conn, subscribe);
	Subscribing work = {.packet_id = subscribe->packet_id, .epoch = access_get_epoch()};

	if (vmq_reason_is_failure(reason))
		return reason;
	if (mqtt_has(&subscribe->properties, MQTT_PROP_SUBSCRIPTION_ID))
		work.id = subscribe->properties.subscription_id;
	if (hooks_get_service() != NULL)
		work.n_unruled = rest.size;
	if (!conn_subscribe_some(conn, &work, &rest)) {
		buf_append_bytes(&work.filters, rest);
		conn_change_rare(conn)->subscribing = g_memdup2(&work, sizeof(work));
		subscribe_later(conn);
	}
	return VMQ_REASON_SUCCESS;
}

/* ---- PINGREQ and DISCONNECT ---- */

static VmqReason
on_pingreq(Conn *conn, const MqttPacket *packet)
{
	(void) packet;
	if (!pause_take_answered_ping(conn->rare->watch))
		conn_send_pingresp(conn); /* [MQTT-3.12.4-1] */
	return VMQ_REASON_SUCCESS;
}

static VmqReason
on_disconnect(Conn *conn, const MqttPacket *packet)
{
	const MqttDisconnect *disconnect = &packet->disconnect;

	if (conn->session != NULL && mqtt_has(&disconnect->properties, MQTT_PROP_SESSION_EXPIRY)) {
		/* A session that was to end with its connection cannot be kept [MQTT-3.1.2-23]. */
		if (session_get_expiry(conn->session) == 0 &&
		    disconnect->properties.session_expiry_s != 0)
			return VMQ_REASON_PROTOCOL_ERROR;
		session_set_expiry(conn->session, disconnect->properties.session_expiry_s);
		journal_hurry();
	}
	if (conn->has_events)
		conn_change_rare(conn)->for_event = conn_events_describe(&disconnect->properties);
	conn->normal_end = disconnect->reason == VMQ_REASON_SUCCESS; /* [MQTT-3.14.4-3] */
	conn_close(conn, VMQ_REASON_SUCCESS, "disconnected by the client");
	return VMQ_REASON_SUCCESS;
}

/* ---- any packet ---- */

/* If it returns a failure, the connection is closed with this reason. */
typedef VmqReason (*Handler)(Conn *conn, const MqttPacket *packet);

/* A packet that has no handler in the state of its connection is a protocol error. */
static const Handler handlers[CONN_N_STATES][MQTT_N_TYPES] = {
	[CONN_AWAITING_CONNECT][MQTT_CONNECT] = conn_on_connect, /* [MQTT-3.1.0-1] */

	[CONN_AWAITING_AUTH][MQTT_AUTH] = conn_on_auth,
	[CONN_AWAITING_AUTH][MQTT_DISCONNECT] = on_disconnect,

	[CONN_ACTIVE][MQTT_PUBLISH] = on_publish,
	[CONN_ACTIVE][MQTT_PUBACK] = on_puback,
	[CONN_ACTIVE][MQTT_PUBREC] = on_pubrec,
	[CONN_ACTIVE][MQTT_PUBREL] = on_pubrel,
	[CONN_ACTIVE][MQTT_PUBCOMP] = on_pubcomp,
	[CONN_ACTIVE][MQTT_SUBSCRIBE] = on_subscribe,
	[CONN_ACTIVE][MQTT_UNSUBSCRIBE] = conn_on_unsubscribe,
	[CONN_ACTIVE][MQTT_PINGREQ] = on_pingreq,
	[CONN_ACTIVE][MQTT_DISCONNECT] = on_disconnect,
	[CONN_ACTIVE][MQTT_AUTH] = conn_on_auth,
};

/* Of a handler, where the name of the reason does not say which field is wrong. */
static const char *
explain_failure(MqttType type, VmqReason reason)
{
	if (reason == VMQ_REASON_UNSPECIFIED && type == MQTT_PUBLISH)
		return CONN_NO_RULING;
	if (reason != VMQ_REASON_PROTOCOL_ERROR)
		return vmq_reason_name(reason);
	switch ((unsigned) type) {
	case MQTT_PUBLISH:
		return "bad PUBLISH packet: its Topic Alias was never given a topic";
	case MQTT_DISCONNECT:
		return "bad DISCONNECT packet: it has a Session Expiry Interval, but CONNECT had "
		       "none";
	case MQTT_AUTH:
		return "bad AUTH packet: its Authentication Method or reason code is not expected "
		       "now";
	case MQTT_PUBACK:
	case MQTT_PUBREC:
	case MQTT_PUBCOMP:
		return "bad acknowledgement: the message with its packet identifier needs another "
		       "one";
	default:
		return vmq_reason_name(reason);
	}
}

static void
dispatch(Conn *conn, const MqttPacket *packet)
{
	Handler handler = handlers[conn->state][packet->type];

	metrics_add(core.counters.packets_in, 1);
	if (handler == NULL) {
		g_autofree char *why = g_strdup_printf("a packet that is not allowed now: %s",
		                                       mqtt_type_name(packet->type));

		vmq_counter_add(core.counters.malformed, 1);
		conn_close(conn, VMQ_REASON_PROTOCOL_ERROR, why);
		return;
	}
	if (trace_is_on())
		conn_trace_received(conn, packet);

	VmqReason reason = handler(conn, packet);

	if (vmq_reason_is_failure(reason))
		conn_close(conn, reason, explain_failure(packet->type, reason));
}

/* Load balancers and health checks connect every few seconds, so this logs only a debug line. */
static void
close_probe(Conn *conn, const char *why)
{
	conn->is_probe = true;
	vmq_counter_add(core.counters.probes, 1);
	conn_close(conn, VMQ_REASON_SUCCESS, why);
}

/* No version of MQTT has this protocol level. A health check that sends it needs no password. */
#define PROBE_LEVEL 0

/* Names the protocol of a client that has probably connected to the wrong port. */
static const char *
name_mistake(VmqBytes first, const char *otherwise)
{
	if (first.data[0] == 0x16) /* a handshake */
		return "it began with TLS, which the listener does not expect (tls)";
	if (first.size >= 4 && memcmp(first.data, "GET ", 4) == 0)
		return "it sent an HTTP request, which the listener does not expect (websocket)";
	if (first.size >= 6 &&
	    (memcmp(first.data, "PROXY ", 6) == 0 || memcmp(first.data, "\r\n\r\n", 4) == 0))
		return "it sent the header of a proxy, which the listener does not expect "
		       "(proxy_protocol)";
	return otherwise;
}

/* Closes the connection: the packet is malformed, too large or of an unknown version. */
static void
reject_packet(Conn *conn, VmqBytes bytes, const MqttPacket *packet, VmqReason reason)
{
	bool             is_first = conn->state == CONN_AWAITING_CONNECT;
	g_autofree char *fault = g_strdup_printf("%s%sbad %s packet: its %s %s",
	                                         is_first ? vmq_reason_name(reason) : "",
	                                         is_first ? ": " : "", mqtt_type_name(packet->type),
	                                         packet->fault.part, packet->fault.problem);
	const char      *why = fault;

	if (is_first) {
		bool    is_connect = packet->type == MQTT_CONNECT && packet->connect.is_mqtt;
		uint8_t level = packet->connect.level;

		why = name_mistake(bytes, fault);

		/*
		 * Other packets get no answer: the other side may not speak MQTT at all. MQTT 5
		 * allows an answer to a malformed CONNECT, but not MQTT 3 [MQTT-3.1.4-1 of 3.1.1].
		 */
		if (is_connect &&
		    (reason == VMQ_REASON_UNSUPPORTED_PROTOCOL_VERSION || level == MQTT_V5)) {
			conn->client.protocol = MIN(level, MQTT_V5);
			conn_send_refusal(conn, reason);
		}
		if (is_connect && level == PROBE_LEVEL) {
			close_probe(conn, "a health check");
			return;
		}
	}
	if (reason == VMQ_REASON_PACKET_TOO_LARGE) {
		vmq_counter_add(core.counters.packets_too_large, 1);
		why = conn->state == CONN_ACTIVE ? "limits.max_packet_size"
		                                 : "limits.max_connect_size";
	}
	vmq_counter_add(core.counters.malformed, 1);
	conn_close(conn, is_first ? VMQ_REASON_SUCCESS : reason, why);
}

/* ---- bytes ---- */

/* The most publish_steps() of one client before others are served: about a millisecond. */
#define MAX_CLIENT_STEPS 20000

/* The most publish_steps() of all clients of a worker in one turn. */
#define MAX_TURN_STEPS (4 * MAX_CLIENT_STEPS)

static bool
is_reading(const Conn *conn)
{
	return !pause_has_any(conn->paused) &&
	       (conn->state == CONN_AWAITING_CONNECT || conn->state == CONN_AWAITING_AUTH ||
	        conn->state == CONN_ACTIVE);
}

/* Processes the packets that `bytes` begin with, and returns their size. */
static size_t
process_packets(Conn *conn, VmqBytes bytes)
{
	const Limits *limits = core_limits();
	size_t        all = bytes.size;
	uint64_t      first_step = publish_steps();
	bool          has_rulings = hooks_get_service() != NULL || conn->rare->inquiry != NULL;

	if (conn->state == CONN_AWAITING_CONNECT)
		conn->client.connect_size = (uint32_t) all;
	while (bytes.size > 0 && is_reading(conn)) {
		bool     is_active = conn->state == CONN_ACTIVE;
		uint32_t max_size =
			is_active ? conn->max_packet_in
				  : MIN(limits->max_connect_size, limits->max_packet_size);
		MqttPacket packet;
		size_t     used;
		VmqReason  reason;

		if (G_UNLIKELY(conn->subacks != NULL) &&
		    !subacks_let_pass(conn->subacks, bytes.data[0] >> 4)) {
			conn_pause(conn, PAUSE_SUBACK);
			break;
		}
		/* Other packets, such as PINGREQ, are processed in this turn. */
		if (is_active && bytes.data[0] >> 4 == MQTT_PUBLISH &&
		    worker_steps_left(worker_here()) == 0) {
			wait_for_next_turn(conn);
			break;
		}
		switch (mqtt_decode(bytes, conn->client.protocol, max_size, &packet, &used,
		                    &reason)) {
		case MQTT_NEED_MORE:
			if (bytes.size + used >= MSG_LARGE_BYTES)
				conn_expect_large(conn, bytes, bytes.size + used);
			if (bytes.size >= GATE_LARGE_BYTES)
				conn_admit_large(conn, bytes, bytes.size + used);
			return all - bytes.size;
		case MQTT_BAD:
			reject_packet(conn, bytes, &packet, reason);
			return all;
		case MQTT_DECODED:
			if (G_UNLIKELY(has_rulings) && !conn_rights_admit(conn, &packet))
				return all - bytes.size;
			if (used >= GATE_LARGE_BYTES && !conn_admit_large(conn, bytes, used))
				return all - bytes.size;
			if (G_UNLIKELY(limits->has_publish_rate) && is_active &&
			    packet.type == MQTT_PUBLISH && !conn_rate_admit(conn, used))
				return all - bytes.size;
			bytes.data += used;
			bytes.size -= used;
			if (G_UNLIKELY(used >= MSG_LARGE_BYTES) && packet.type == MQTT_PUBLISH)
				conn_dispatch_large(conn, &packet, dispatch);
			else
				dispatch(conn, &packet);
			if (publish_steps() - first_step > MAX_CLIENT_STEPS &&
			    conn->state == CONN_ACTIVE)
				wait_for_next_turn(conn);
			break;
		}
	}
	return all - bytes.size;
}

/* While memory is short, a client has to wait with the rest of a large packet. */
static void
check_memory(Conn *conn, size_t incomplete)
{
	if (incomplete < MEMORY_SHORT_BYTES)
		return;
	memory_allocated(incomplete / 2); /* about what the last read has added */
	if (!memory_is_short())
		return;
	conn_pause(conn, PAUSE_MEMORY);
	conn_set_timer(conn);
	vmq_counter_add(core.counters.starved, 1);
	vmq_warn_limited(10000, "conn",
	                 "a large packet waits for memory: client=%s at %s (limits.memory_limit)",
	                 conn->client.id, conn->client.address);
}

/* Unsent answers may exceed limits.max_unsent_bytes by this and by max_packet_size. */
#define ANSWER_BYTES (64 * 1024)

/* A client that does not read its answers has to read all of them before it can send more. */
static void
check_unread_answers(Conn *conn)
{
	const Limits *limits = core_limits();
	uint64_t      most =
		memory_bound(limits->max_unsent_bytes) + limits->max_packet_size + ANSWER_BYTES;

	/* During a stall the messages in flight may be held for long. They have their own limits. */
	if (buf_size(&conn->held) >=
	    most + (journal_is_stalled() ? session_in_flight_bytes(conn->session) : 0))
		conn_pause(conn, PAUSE_HELD);
	if (vmq_stream_get_unsent(conn->stream) < most)
		return;
	conn_pause(conn, PAUSE_UNREAD);
	stream_want_drained(conn->stream);
	vmq_counter_add(core.counters.clients_not_reading, 1);
	vmq_warn_limited(10000, "conn",
	                 "nothing is read from client=%s at %s until it has read its answers "
	                 "(limits.max_unsent_bytes)",
	                 conn->client.id, conn->client.address);
}

static size_t
on_bytes(void *data, VmqBytes bytes)
{
	Conn    *conn = data;
	uint64_t first_step = publish_steps();
	size_t   used = process_packets(conn, bytes);
	uint64_t steps = MIN(publish_steps() - first_step, MAX_TURN_STEPS);

	/* Clients that have used all MAX_TURN_STEPS leave no steps for others in this turn. */
	worker_take_steps(worker_here(), (unsigned) (steps * WORKER_STEPS / MAX_TURN_STEPS));
	if (used > 0)
		conn->last_seen_ms = vmq_now_ms(); /* conn.c looks at incomplete packets */
	metrics_add(core.counters.bytes_in, (int64_t) used);

	/* Both may pause the client, which is useless when the connection is lost. */
	if (conn->state == CONN_ACTIVE && stream_is_open(conn->stream)) {
		check_memory(conn, bytes.size - used);
		check_unread_answers(conn);
	}
	return used;
}

static void
on_closed(void *data, const char *why)
{
	Conn *conn = data;
	bool  has_sent = conn->last_seen_ms != 0 || stream_get_incomplete(conn->stream) > 0 ||
	                stream_was_refused(conn->stream);

	if (has_sent)
		conn_close(conn, VMQ_REASON_SUCCESS, why);
	else
		close_probe(conn, why);
}

static void
on_drained(void *data)
{
	Conn *conn = data;

	if (conn->state != CONN_ACTIVE)
		return;
	conn_resume(conn, PAUSE_UNREAD);
	session_pump(conn->session);
}

/* A proxy has told the address of the client. */
static void
on_address(void *data)
{
	Conn       *conn = data;
	const char *address = vmq_stream_get_address(conn->stream);

	if (!admission_change_address(conn->listener, conn->client.address, address)) {
		conn_close(conn, VMQ_REASON_SUCCESS, "too many connections from its address");
		return;
	}
	g_free((char *) conn->client.address);
	conn->client.address = g_strdup(address);
}

/* How often a connection with PAUSE_TAPS checks whether it may go on. */
#define TAPS_CHECK_MS 20

static void
on_taps_timer(Timer *timer)
{
	if (taps_hold_clients())
		worker_set_timer(worker_here(), timer, vmq_now_ms() + TAPS_CHECK_MS);
	else
		conn_resume(container_of(timer, ConnRare, taps_timer)->conn, PAUSE_TAPS);
}

/* See vmq_taps_hold_clients(). */
static void
await_taps(Conn *conn)
{
	if (!taps_hold_clients() || client_is_inside(&conn->client))
		return;

	Timer *timer = &conn_change_rare(conn)->taps_timer;

	conn_pause(conn, PAUSE_TAPS);
	timer->func = on_taps_timer;
	on_taps_timer(timer);
}

void
conn_accept(VmqStream *stream, void *listener)
{
	static const VmqStreamEvents events = {
		.on_bytes = on_bytes,
		.on_closed = on_closed,
		.on_drained = on_drained,
	};

	if (!admission_acquire(listener, vmq_stream_get_address(stream))) {
		vmq_stream_free(stream);
		return;
	}

	Conn *conn = conn_new(stream, listener);

	vmq_stream_set_events(stream, &events, conn);
	stream_set_on_address(stream, on_address);
	stream_set_rationed(stream, true); /* until conn_allow() */
	stream_read_after_reset(stream);
	stream_count_sent(stream, &core.counters.bytes_out);
	/* Packets that follow CONNECT are kept until the client is connected: this limits them. */
	stream_set_max_read(stream, core_limits()->max_connect_size);
	await_taps(conn);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conn_rights.c - packets of an active client that wait for the rights service
 *
 * Such a packet has no effect until it has its ruling, and nothing behind it is read. A PUBLISH or
 * UNSUBSCRIBE stays in the stream meanwhile. The filters of a SUBSCRIBE wait in conn_filters.c.
 */
#include "net/conn_priv.h"

#include "core/message/message.h"
#include "mqtt/decode.h"
#include "mqtt/topic.h"
#include "net/listener/mount.h"
#include "net/pings.h"
#include "session/delayed/prefix.h"
#include "session/inspect.h"

/* Only the first filters of each SUBSCRIBE are candidates for an early question. */
#define LATER_FILTERS 16

static void
add_later_filters(const Conn *conn, VmqBytes filters, LaterTopics *later)
{
	MqttSubscription asked;

	for (unsigned i = 0;
	     i < LATER_FILTERS && mqtt_subscribe_next(&filters, conn->client.protocol, &asked);
	     i++) {
		g_autofree char *filter = mount_filter(conn->mount, asked.filter);

		if (filter != NULL && mqtt_filter_is_valid(vmq_bytes(filter)))
			later_topics_add(later, g_steal_pointer(&filter),
			                 MIN(asked.qos, conn->max_qos), false);
	}
}

static void
add_later_subscribe(Conn *conn, const MqttPacket *packet, void *later)
{
	add_later_filters(conn, packet->subscribe.filters, later);
}

static void
resume(void *data)
{
	Conn *conn = data;

	conn_resume(conn, PAUSE_RIGHTS);
	if (conn->rare->subscribing != NULL)
		worker_at_turn_end(worker_here(), TURN_WORK, &conn_change_rare(conn)->next_turn);
}

/*
 * A filter whose question has failed closes the connection, and would close the next one, too. So this
 * asks about a later filter first. Returns whether the connection waits for that.
 */
static bool
ask_about_later_filter(Conn *conn)
{
	Inquiry           *inquiry = conn_get_inquiry(conn);
	const Subscribing *work = conn->rare->subscribing;

	if (work == NULL || !conn_is_patient(conn) || conn_has_left(conn) ||
	    !inquiry_has_just_failed(inquiry) || inquiry_is_retry(inquiry))
		return false;

	LaterTopics *later = inquiry_begin_ahead(inquiry, VMQ_ACCESS_SUBSCRIBE);
	VmqBytes     all = buf_bytes(&work->filters);

	if (later == NULL)
		return false;
	add_later_filters(conn, (VmqBytes){all.data + all.size - work->n_unruled, work->n_unruled},
	                  later);
	conn_look_ahead(conn, MQTT_SUBSCRIBE, add_later_subscribe, later);
	return inquiry_ask_ahead(inquiry, later, resume);
}

static void
on_wake(void *conn)
{
	if (!ask_about_later_filter(conn))
		resume(conn);
}

/* For a client that has gone. Bytes that are still in its socket may end with DISCONNECT. */
static bool
is_will_due(const Conn *conn)
{
	return session_inspect(conn->session).has_will && stream_ends_within(conn->stream, 0) &&
	       pings_count_packets(conn->stream, MQTT_DISCONNECT) == 0;
}

/*
 * Returns the topic without the mount point and without "$delayed/SECONDS/". It is empty if the
 * packet breaks the protocol, or if that prefix is malformed.
 */
static VmqBytes
find_topic(const Conn *conn, const MqttPublish *publish)
{
	uint16_t alias = publish->properties.topic_alias;
	VmqBytes topic = publish->topic;

	if (topic.size == 0 && mqtt_has(&publish->properties, MQTT_PROP_TOPIC_ALIAS) && alias > 0 &&
	    alias <= conn->rare->n_aliases && conn->rare->aliases[alias - 1] != NULL)
		topic = vmq_bytes(conn->rare->aliases[alias - 1]);
	if (G_UNLIKELY(topic.size > 0 && topic.data[0] == '$') && delayed_has_prefix(topic) &&
	    delayed_take_prefix(&topic) == 0)
		topic.size = 0;
	return topic;
}

static void
add_later_topic(Conn *conn, const MqttPacket *packet, void *later)
{
	VmqBytes topic = find_topic(conn, &packet->publish);
	Buf      mounted = {0};

	if (topic.size > 0 && mount_topic(conn->mount, &topic, &mounted) && !topic_is_sys(topic))
		later_topics_add(later, g_strndup((const char *) topic.data, topic.size),
		                 packet->publish.qos, packet->publish.retain);
	buf_free(&mounted);
}

static void
ask_about_later_topic(Conn *conn, Inquiry *inquiry)
{
	LaterTopics *later = inquiry_begin_ahead(inquiry, VMQ_ACCESS_PUBLISH);

	if (later == NULL)
		return;
	conn_look_ahead(conn, MQTT_PUBLISH, add_later_topic, later);
	inquiry_ask_ahead(inquiry, later, NULL);
}

VmqRuling
conn_decide_then(Conn *conn, VmqAccess *access, InquiryWake wake)
{
	Inquiry *inquiry = conn_get_inquiry(conn);

	/* Each packet that a client has left behind would wait for a timeout, and its will for all. */
	if (G_UNLIKELY(inquiry_has_just_failed(inquiry)) && conn_has_left(conn) &&
	    (!inquiry_is_retry(inquiry) || is_will_due(conn)))
		wake = NULL;

	bool is_patient = conn_is_patient(conn) && access->kind == VMQ_ACCESS_PUBLISH &&
	                  access->qos > 0 && !conn_has_left(conn);
	VmqRuling ruling = inquiry_decide(
		inquiry, access, is_patient ? VMQ_ASK_PATIENTLY : VMQ_ASK_FOR_PACKET, wake);

	if (ruling != VMQ_RULING_UNKNOWN)
		return ruling;
	if (is_patient && inquiry_is_retry(inquiry))
		ask_about_later_topic(conn, inquiry);
	conn_pause(conn, PAUSE_RIGHTS);
	return ruling;
}

VmqRuling
conn_decide(Conn *conn, VmqAccess *access, bool may_ask)
{
	return conn_decide_then(conn, access, may_ask ? on_wake : NULL);
}

/* What the broker itself refuses is denied without a question. */
static VmqRuling
decide_publish(Conn *conn, const MqttPublish *publish, VmqAccess *access, VmqBytes mounted)
{
	if (mounted.size > MQTT_MAX_STRING || topic_is_sys(mounted))
		return VMQ_RULING_DENY;
	if (publish->qos == 2 &&
	    session_has_published(conn->session,
	                          &(VmqDraft){.topic = mounted, .payload = publish->payload},
	                          publish->packet_id))
		return VMQ_RULING_ALLOW; /* it only gets its PUBREC again */
	return conn_decide(conn, access, true);
}

static bool
admit_publish(Conn *conn, const MqttPublish *publish)
{
	/* The service needs a string. Only a long topic needs an allocation for it. */
	VmqBytes         topic = find_topic(conn, publish);
	size_t           at = conn->mount != NULL ? strlen(conn->mount) : 0;
	char             on_stack[256];
	g_autofree char *on_heap =
		at + topic.size >= sizeof(on_stack) ? g_malloc(at + topic.size + 1) : NULL;
	char     *name = on_heap != NULL ? on_heap : on_stack;
	VmqAccess access = {.kind = VMQ_ACCESS_PUBLISH,
	                    .topic = name,
	                    .qos = publish->qos,
	                    .retain = publish->retain};

	if (at > 0)
		memcpy(name, conn->mount, at);
	if (topic.size > 0)
		memcpy(name + at, topic.data, topic.size);
	name[at + topic.size] = '\0';

	VmqBytes  mounted = {(const uint8_t *) name, at + topic.size};
	VmqRuling ruling =
		topic.size > 0 ? decide_publish(conn, publish, &access, mounted) : VMQ_RULING_DENY;
	ConnRare *rare = conn_change_rare(conn);

	conn_get_inquiry(
		conn); /* so that the next PUBLISH comes here, too, whatever a reload does */
	rare->ruling = (uint8_t) ruling;
	rare->ruling_why = access.why;
	return ruling != VMQ_RULING_UNKNOWN;
}

bool
conn_rights_admit(Conn *conn, const MqttPacket *packet)
{
	if ((packet->type != MQTT_PUBLISH && packet->type != MQTT_UNSUBSCRIBE) ||
	    conn->state != CONN_ACTIVE)
		return true;
	if (packet->type == MQTT_PUBLISH)
		return admit_publish(conn, &packet->publish);
	/* What becomes of the messages for a filter depends on whether that is still granted. */
	if (!inquiry_await_revalidation(conn_get_inquiry(conn), on_wake))
		return true;
	conn_pause(conn, PAUSE_RIGHTS);
	return false;
}

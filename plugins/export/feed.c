/* SPDX-License-Identifier: Apache-2.0 */
/* feed.c - the client that reads the queue of an export */
#include "feed.h"

#include "mqtt/decode.h"

#include <vibemq/plugin.h>

#define CHECK_MS         500
#define MAX_UNSENT_BYTES ((size_t) 1024 * 1024)

struct Feed {
	char             *id; /* of the client, and the topic of its messages */
	uint16_t          window;
	const FeedEvents *events;
	void             *data;
	VmqStream        *stream; /* NULL: it is not connected */
	bool              is_subscribed, needs_pings;
	bool              is_resizing; /* DISCONNECT is sent, and the broker is to close */
	VmqTimer         *timer;
	Buf               out;

	/* What CONNACK allows for publishing. */
	uint32_t max_packet_size;
	uint16_t receive_maximum;
	bool     may_retain;

	bool awaits_room; /* MAX_UNSENT_BYTES was reached */
};

static void
send_out(Feed *feed)
{
	vmq_stream_write(feed->stream, buf_bytes(&feed->out));
	buf_clear(&feed->out);
}

static void
disconnect(Feed *feed)
{
	if (feed->stream == NULL)
		return;
	mqtt_encode_disconnect(&feed->out, MQTT_V5, &(MqttDisconnect){0});
	send_out(feed);
	vmq_stream_flush(feed->stream);
	g_clear_pointer(&feed->stream, vmq_stream_free);
}

static void
on_closed(void *data, const char *why)
{
	Feed *feed = data;

	g_clear_pointer(&feed->stream, vmq_stream_free);
	if (feed->is_resizing)
		vmq_timer_set(feed->timer, 0);
	else
		feed->events->on_lost(feed->data, why);
	feed->is_subscribed = feed->needs_pings = feed->is_resizing = false;
}

static void
read_connack(Feed *feed, const MqttProperties *given)
{
	feed->needs_pings = mqtt_has(given, MQTT_PROP_SERVER_KEEP_ALIVE);
	feed->max_packet_size = mqtt_has(given, MQTT_PROP_MAXIMUM_PACKET_SIZE)
	                                ? given->maximum_packet_size
	                                : MQTT_MAX_REMAINING;
	feed->receive_maximum =
		mqtt_has(given, MQTT_PROP_RECEIVE_MAXIMUM) ? given->receive_maximum : UINT16_MAX;
	feed->may_retain = !mqtt_has(given, MQTT_PROP_RETAIN_AVAILABLE) || given->retain_available;
}

static VmqReason
on_packet(Feed *feed, const MqttPacket *packet)
{
	switch (packet->type) {
	case MQTT_PUBLISH:
		if (packet->publish.qos > 0) /* no copy has less */
			feed->events->on_item(feed->data, item_new(&packet->publish));
		return VMQ_REASON_SUCCESS;
	case MQTT_PUBACK:
		feed->events->on_puback(feed->data, &packet->ack);
		return VMQ_REASON_SUCCESS;
	case MQTT_CONNACK:
		read_connack(feed, &packet->connack.properties);
		return packet->connack.reason;
	case MQTT_SUBACK:
		feed->is_subscribed = true;
		return packet->suback.reasons.data[0];
	case MQTT_DISCONNECT:
		return packet->disconnect.reason;
	default:
		return VMQ_REASON_SUCCESS;
	}
}

static size_t
on_bytes(void *data, VmqBytes bytes)
{
	Feed  *feed = data;
	size_t at = 0;

	if (feed->is_resizing)
		return bytes.size;
	for (size_t used = 0; at < bytes.size; at += used) {
		MqttPacket       packet;
		VmqReason        reason;
		MqttDecodeStatus status =
			mqtt_decode_from_server((VmqBytes){bytes.data + at, bytes.size - at},
		                                MQTT_V5, 0, &packet, &used, &reason);

		if (status == MQTT_NEED_MORE)
			break;
		if (status == MQTT_DECODED)
			reason = on_packet(feed, &packet);
		if (vmq_reason_is_failure(reason)) {
			bool is_usual = reason == VMQ_REASON_SERVER_SHUTTING_DOWN ||
			                reason == VMQ_REASON_SESSION_TAKEN_OVER;

			on_closed(feed, is_usual ? NULL : vmq_reason_name(reason));
			return bytes.size;
		}
	}
	feed->events->on_read(feed->data);
	return at;
}

static void
on_drained(void *data)
{
	Feed *feed = data;

	if (!feed->awaits_room || feed->is_resizing)
		return;
	feed->awaits_room = false;
	feed->events->on_read(feed->data);
}

static void
connect_here(Feed *feed)
{
	static const VmqStreamEvents events = {
		.on_bytes = on_bytes, .on_closed = on_closed, .on_drained = on_drained};
	g_autoptr(GError) error = NULL;
	Buf part = {0};

	feed->stream = vmq_stream_connect_inside(&events, feed, &error);
	if (feed->stream == NULL) {
		on_closed(feed, error->message);
		return;
	}
	mqtt_property_append_u16(&part, MQTT_PROP_RECEIVE_MAXIMUM, feed->window);
	mqtt_property_append_u32(&part, MQTT_PROP_SESSION_EXPIRY, UINT32_MAX);
	mqtt_encode_connect(&feed->out, &(MqttConnect){.level = MQTT_V5,
	                                               .client_id = vmq_bytes(feed->id),
	                                               .properties.raw = buf_bytes(&part)});
	buf_clear(&part);
	mqtt_subscribe_append(
		&part, MQTT_V5,
		&(MqttSubscription){.filter = vmq_bytes(feed->id), .qos = 1, .retain_handling = 2});
	mqtt_encode_subscribe(
		&feed->out, MQTT_V5,
		&(MqttSubscribe){.packet_id = 1, .n_filters = 1, .filters = buf_bytes(&part)});
	buf_free(&part);
	send_out(feed);
}

void
feed_check(Feed *feed)
{
	bool is_chosen = vmq_choose_node(feed->id) != VMQ_DENY;

	vmq_timer_set(feed->timer, CHECK_MS);
	if (is_chosen && feed->stream == NULL && !vmq_stop_is_requested()) {
		connect_here(feed);
	} else if (!is_chosen && feed->stream != NULL) {
		disconnect(feed);
		feed->is_resizing = false;
		on_closed(feed, NULL);
	} else if (feed->needs_pings) {
		mqtt_encode_pingreq(&feed->out);
		send_out(feed);
	}
}

static void
on_timer(void *feed)
{
	feed_check(feed);
}

Feed *
feed_new(const char *name, uint16_t window, const FeedEvents *events, void *data)
{
	Feed *feed = g_new(Feed, 1);

	*feed = (Feed){.id = g_strconcat(VMQ_TAP_PREFIX, name, NULL),
	               .window = window,
	               .events = events,
	               .data = data};
	feed->timer = vmq_timer_new(on_timer, feed);
	vmq_timer_set(feed->timer, 0);
	return feed;
}

void
feed_free(Feed *feed)
{
	disconnect(feed);
	vmq_timer_free(feed->timer);
	buf_free(&feed->out);
	g_free(feed->id);
	g_free(feed);
}

/* A new connection could overtake the last acknowledgements, so the old one has to end first. */
void
feed_resize(Feed *feed, uint16_t window)
{
	feed->window = window;
	if (feed->stream == NULL || feed->is_resizing)
		return;
	feed->is_resizing = true;
	mqtt_encode_disconnect(&feed->out, MQTT_V5, &(MqttDisconnect){0});
	send_out(feed);
}

bool
feed_has_room(Feed *feed, unsigned n_unacknowledged)
{
	feed->awaits_room = vmq_stream_get_unsent(feed->stream) >= MAX_UNSENT_BYTES;
	return !feed->awaits_room && n_unacknowledged < feed->receive_maximum;
}

const char *
feed_publish(Feed *feed, const MqttPublishHead *head)
{
	if (mqtt_publish_size(head) > feed->max_packet_size)
		return "it is larger than limits.max_packet_size";
	if (head->retain && !feed->may_retain)
		return "no message can be retained (limits.retained_available)";
	mqtt_encode_publish(&feed->out, head);
	send_out(feed);
	return NULL;
}

void
feed_acknowledge(Feed *feed, const Item *item)
{
	mqtt_encode_ack(&feed->out, MQTT_V5, MQTT_PUBACK, &(MqttAck){.packet_id = item->packet_id});
	send_out(feed);
}

Queueing
feed_get_queueing(const Feed *feed)
{
	if (feed->is_subscribed)
		return QUEUEING_HERE;
	return vmq_choose_node(feed->id) == VMQ_DENY ? QUEUEING_ELSEWHERE : QUEUEING_SOON;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conn_ahead.c - the acknowledgements and pings behind a PUBLISH that waits in an outage
 *
 * An outage can last for hours. If these packets waited, too, the client would get no more
 * messages, and its queue would overflow. So the connection reads ahead, and takes them out of the
 * stream. All other packets keep their order; that includes PUBREL, which must follow its PUBLISH.
 */
#include "net/conn_priv.h"

#include "base/container.h"
#include "core/memory/memory.h"
#include "mqtt/decode.h"
#include "mqtt/reader.h"

/* When this many bytes wait, the connection reads no further. The last read may double that. */
#define AHEAD_BYTES ((size_t) 1024 * 1024)

/* One turn reads about this many bytes more. */
#define STEP_BYTES ((size_t) 16 * 1024)

/* conn_look_ahead() decodes at most this many packets. */
#define LOOK_PACKETS 4096

/* The other pauses mean that memory is short, or that the answers to these packets would pile up. */
static bool
may_read_ahead(const Conn *conn)
{
	if (!conn_waits_in_outage(conn) || pause_has(conn->paused, PAUSE_UNREAD) ||
	    pause_has(conn->paused, PAUSE_HELD) || pause_has(conn->paused, PAUSE_MEMORY))
		return false;
	return pause_has(conn->paused, PAUSE_DISK) || inquiry_is_retry(conn->rare->inquiry);
}

/* Returns the size of the first packet, or 0 if it is incomplete. */
static size_t
measure_packet(VmqBytes bytes)
{
	Reader   in = reader_of(bytes);
	uint8_t  first_byte;
	uint32_t size;
	VmqBytes body;

	if (!reader_u8(&in, &first_byte) || !reader_varint(&in, &size) ||
	    !reader_take(&in, size, &body))
		return 0;
	return (size_t) (body.data - bytes.data) + size;
}

void
conn_look_ahead(Conn *conn, MqttType type, ConnAheadFunc func, void *data)
{
	VmqBytes   rest = stream_get_kept(conn->stream);
	MqttPacket packet;
	size_t     used;
	VmqReason  reason;

	for (unsigned i = 0; i < LOOK_PACKETS && rest.size > 0 &&
	                     mqtt_decode(rest, conn->client.protocol, conn->max_packet_in, &packet,
	                                 &used, &reason) == MQTT_DECODED;
	     i++) {
		if (packet.type == type)
			func(conn, &packet, data);
		rest = (VmqBytes){rest.data + used, rest.size - used};
		worker_take_steps(worker_here(), 1);
	}
}

/* Returns whether the packet may overtake, and has been processed. */
static bool
take_packet(Conn *conn, VmqBytes bytes)
{
	MqttType   type = bytes.data[0] >> 4;
	bool       is_ack = type == MQTT_PUBACK || type == MQTT_PUBREC || type == MQTT_PUBCOMP;
	MqttPacket packet;
	size_t     used;
	VmqReason  reason;

	if (!(is_ack || type == MQTT_PINGREQ) ||
	    mqtt_decode(bytes, conn->client.protocol, conn->max_packet_in, &packet, &used,
	                &reason) != MQTT_DECODED)
		return false;
	if (is_ack && conn->rare->disk_wait != NULL)
		conn->rare->disk_wait->drained_ms = vmq_now_ms();
	vmq_counter_add(core.counters.bytes_in, (int64_t) used);
	conn->rare->ahead.dispatch(conn, &packet);
	return true;
}

static void
take_packets(Conn *conn, ConnAhead *ahead)
{
	Buf     *in = stream_change_kept(conn->stream);
	uint8_t *data = in->data + in->start;
	size_t   from = ahead->n_seen, size;

	while ((size = measure_packet((VmqBytes){data + from, buf_size(in) - from})) != 0) {
		if (!take_packet(conn, (VmqBytes){data + from, size})) {
			memmove(data + ahead->n_seen, data + from, size);
			ahead->n_seen += size;
		} else if (conn->state != CONN_ACTIVE) {
			return;
		}
		from += size;
		worker_take_steps(worker_here(), 1);
	}
	memmove(data + ahead->n_seen, data + from, buf_size(in) - from);
	in->end -= from - ahead->n_seen;
}

static void
on_ahead(TurnTask *task)
{
	Conn  *conn = container_of(task, ConnRare, ahead.task)->conn;
	size_t most = memory_is_pressed() ? 0 : AHEAD_BYTES;

	if (!may_read_ahead(conn))
		return;
	/* If this reads something, conn_read_ahead() is called again. */
	stream_read_ahead(conn->stream,
	                  MIN(stream_get_incomplete(conn->stream) + STEP_BYTES, most));
	if (stream_get_incomplete(conn->stream) > 0)
		take_packets(conn, &conn_change_rare(conn)->ahead);
	if (conn->state == CONN_ACTIVE && stream_get_incomplete(conn->stream) < most)
		stream_watch_ahead(conn->stream);
}

void
conn_read_ahead(Conn *conn, void (*dispatch)(Conn *, const MqttPacket *))
{
	ConnAhead *ahead = &conn_change_rare(conn)->ahead;

	ahead->dispatch = dispatch;
	ahead->task.run = on_ahead;
	worker_at_turn_end(worker_here(), TURN_WORK, &ahead->task);
}

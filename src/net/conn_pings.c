/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conn_pings.c - answers PINGREQ, also for a client whose packets are read late
 *
 * The PINGREQ of a slowed client waits behind its messages, and a client that gets no answer gives the
 * connection up with all that is in it. So the broker reads ahead, and answers each PINGREQ that it finds.
 *
 * If the client has sent more than that, a PINGREQ may be out of sight, perhaps still in the client's own
 * socket. Then limits.unasked_pingresp decides whether it gets PINGRESP anyway.
 */
#include "net/conn_priv.h"

#include "core/memory.h"
#include "mqtt/encode.h"
#include "mqtt/reader.h"

/* How far the broker reads ahead. The last read may double that. */
#define AHEAD_BYTES (64 * 1024)

/* Some clients wait only three seconds for PINGRESP, whatever their keep alive is. */
#define LOOK_MS 1000

static void
send_pingresp(Conn *conn)
{
	Buf packet = worker_take_buf(worker_here());

	mqtt_encode_pingresp(&packet);
	conn_send(conn, &packet);
}

void
conn_answer_ping(Conn *conn)
{
	if (conn->rare->pings.n_answered > 0)
		conn_change_rare(conn)->pings.n_answered--;
	else
		send_pingresp(conn); /* [MQTT-3.12.4-1] */
}

static unsigned
count_pings(VmqBytes packets)
{
	Reader   in = reader_of(packets);
	unsigned n = 0;
	uint8_t  first_byte;
	uint32_t size;
	VmqBytes rest;

	while (reader_u8(&in, &first_byte) && reader_varint(&in, &size) &&
	       reader_take(&in, size, &rest))
		n += first_byte == MQTT_PINGREQ << 4 && size == 0;
	return n;
}

static void
plan_look(const Conn *conn, ConnPings *pings)
{
	pings->look_ms = vmq_now_ms() + MIN(conn->keep_alive_s * 500, LOOK_MS);
}

void
conn_pings_begin(Conn *conn)
{
	ConnPings *pings = &conn_change_rare(conn)->pings;

	pings->unasked_ms = vmq_now_ms() + conn->keep_alive_s * INT64_C(500);
	plan_look(conn, pings);
}

void
conn_pings_look(Conn *conn)
{
	ConnPings *pings = &conn_change_rare(conn)->pings;

	if (conn->state != CONN_ACTIVE || conn->keep_alive_s == 0 ||
	    conn->rare->slowed_ms < pings->look_ms)
		return;
	plan_look(conn, pings);

	bool     has_all = stream_read_ahead(conn->stream, memory_is_pressed() ? 0 : AHEAD_BYTES);
	unsigned n = count_pings(stream_get_kept(conn->stream));

	if (n <= pings->n_answered && !has_all && vmq_now_ms() >= pings->unasked_ms &&
	    core_limits()->unasked_pingresp)
		send_pingresp(conn);
	for (; pings->n_answered < n; pings->n_answered++)
		send_pingresp(conn);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* conn_gate.c - lets a client's large messages wait at the gate (core/flow/gate.h) */
#include "net/conn_priv.h"

/* In the first byte of PUBLISH: QoS and RETAIN. Without these, no journal or spool keeps the message. */
#define KEPT_FLAGS 0x07

static void
on_turn(void *conn)
{
	conn_resume(conn, PAUSE_GATE);
}

bool
conn_admit_large(Conn *conn, VmqBytes bytes, size_t size)
{
	if (conn->state != CONN_ACTIVE || bytes.data[0] >> 4 != MQTT_PUBLISH ||
	    (bytes.data[0] & KEPT_FLAGS) == 0 || !stream_is_open(conn->stream))
		return true;
	if (conn->rare->gate == NULL) {
		if (!gate_is_needed(true))
			return true;
		conn_change_rare(conn)->gate =
			gate_ticket_new(session_addr(conn->session), on_turn, conn);
	}
	if (gate_ask(conn->rare->gate, (uint32_t) size, bytes.size >= size))
		return true;
	conn_pause(conn, PAUSE_GATE);
	return false;
}

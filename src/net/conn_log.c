/* SPDX-License-Identifier: Apache-2.0 */
/* conn_log.c - the log lines about a connection */
#include "base/log.h"
#include "core/common/core.h"
#include "net/conn_priv.h"

/*
 * By default, systemd drops all further lines of a service that writes 10,000 in 30 s. Lines about clients
 * must leave room for others.
 */
static LogBurst clients = {.most = 2000, .interval_ms = 5};

/* Connections that do not succeed may go on for ever: a scanner, or a client with a wrong password. */
static LogBurst failures = {.most = 100, .interval_ms = 10000};

static const char *
text_or_dash(const char *text)
{
	return text != NULL ? text : "-";
}

static const char *
name_protocol(const Conn *conn)
{
	switch (conn->client.protocol) {
	case MQTT_V5:
		return "5.0";
	case MQTT_V3_1_1:
		return "3.1.1";
	default:
		return "3.1";
	}
}

void
conn_log_connected(const Conn *conn, bool is_resumed)
{
	const VmqClient *client = &conn->client;

	log_burst(core_limits()->log_connections ? &clients : NULL, "conn",
	          "connected: client=%s at %s, user=%s, MQTT %s, listener %s, %s", client->id,
	          client->address, text_or_dash(client->username), name_protocol(conn),
	          text_or_dash(client->listener), is_resumed ? "session resumed" : "new session");
}

void
conn_log_end(const Conn *conn, VmqReason reason, const char *why)
{
	const VmqClient *client = &conn->client;
	bool             has_failed = reason != VMQ_REASON_SUCCESS ||
	                  (conn->state == CONN_AWAITING_CONNECT && !conn->is_probe);
	LogBurst        *burst = has_failed ? &failures : NULL;
	const char      *name = vmq_reason_name(reason);
	g_autofree char *code = reason == VMQ_REASON_SUCCESS || g_str_equal(why, name)
	                                ? g_strdup("")
	                                : g_strdup_printf(" (%s)", name);

	if (conn->state != CONN_ACTIVE) {
		log_burst(burst, "conn", "closed: client=%s at %s: %s%s", text_or_dash(client->id),
		          client->address, why, code);
		return;
	}
	if (core_limits()->log_connections)
		burst = &clients;
	log_burst(burst, "conn",
	          "disconnected: client=%s at %s: %s%s; connected for %" G_GINT64_FORMAT
	          " s, %" G_GUINT64_FORMAT " messages received, %" G_GUINT64_FORMAT " sent",
	          client->id, client->address, why, code,
	          (vmq_now_ms() - conn->client.connected_ms) / 1000, conn->client.n_received,
	          conn->client.n_sent);
}

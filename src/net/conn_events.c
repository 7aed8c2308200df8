/* SPDX-License-Identifier: Apache-2.0 */
/* conn_events.c - describes a connection for client events, with the members that EMQX has */
#include "net/conn_priv.h"

#include "base/json.h"
#include "net/stream/stream_priv.h"
#include "net/transport/address.h"

#include <netinet/in.h>

/* ---- JSON ---- */

static void
append_member(GString *json, const char *key, const char *text)
{
	g_autofree char *valid = text != NULL ? g_utf8_make_valid(text, -1) : NULL;

	g_string_append_printf(json, ",\"%s\":", key);
	if (valid != NULL)
		json_quote(json, vmq_bytes(valid), 0);
	else
		g_string_append(json, "null");
}

char *
conn_events_describe(const MqttProperties *properties)
{
	GString     *json = g_string_new("{\"User-Property\":{");
	size_t       empty = json->len;
	MqttProperty one;

	for (VmqBytes rest = properties->raw; mqtt_property_next(&rest, &one);) {
		if (one.id != MQTT_PROP_USER)
			continue;
		if (json->len > empty)
			g_string_append_c(json, ',');
		json_quote(json, one.name, 0);
		g_string_append_c(json, ':');
		json_quote(json, one.value, 0);
	}
	g_string_append_c(json, '}');
	for (VmqBytes rest = properties->raw; mqtt_property_next(&rest, &one);) {
		if (one.id == MQTT_PROP_USER || one.id == MQTT_PROP_AUTH_DATA) /* a secret */
			continue;

		g_autofree char *key = g_strdelimit(g_strdup(mqtt_property_name(one.id)), " ", '-');

		g_string_append_printf(json, ",\"%s\":", key);
		if (mqtt_property_form(one.id) == MQTT_FORM_STRING)
			json_quote(json, one.value, 0);
		else
			g_string_append_printf(json, "%u", one.number);
	}
	g_string_append_c(json, '}');
	return g_string_free(json, FALSE);
}

/* ---- the events ---- */

/* Without port and brackets. */
static char *
get_host(const char *address)
{
	const char *colon = strrchr(address, ':');

	if (colon == NULL || address_unix_name(address) != NULL)
		return g_strdup(address);
	return *address == '[' ? g_strndup(address + 1, strcspn(address + 1, "]"))
	                       : g_strndup(address, (size_t) (colon - address));
}

/* 0: it has none. The listener's address does not tell a port that the kernel has chosen. */
static unsigned
get_own_port(const VmqStream *stream)
{
	Address own = {.size = sizeof(own.storage)};

	if (stream->transport == NULL ||
	    getsockname(stream->transport->fd, (struct sockaddr *) &own.storage, &own.size) != 0)
		return 0;
	if (own.storage.ss_family == AF_INET)
		return ntohs(((const struct sockaddr_in *) &own.storage)->sin_port);
	if (own.storage.ss_family == AF_INET6)
		return ntohs(((const struct sockaddr_in6 *) &own.storage)->sin6_port);
	return 0;
}

void
conn_events_begin(Conn *conn, const ConnectRequest *request)
{
	const VmqClient *client = &conn->client;
	g_autoptr(GString) both = g_string_new(NULL);
	g_autofree char *host = get_host(client->address);
	g_autofree char *connected = g_strdup_printf(
		",\"keepalive\":%u,\"clean_start\":%s,\"expiry_interval\":%" G_GUINT64_FORMAT
		",\"receive_maximum\":%u,\"conn_props\":%s",
		(unsigned) conn->keep_alive_s, request->clean_start ? "true" : "false",
		(uint64_t) session_get_expiry(conn->session) * 1000,
		(unsigned) request->receive_maximum, request->for_event);

	append_member(both, "clientid", client->id);
	append_member(both, "username", client->username);
	if (conn->mount != NULL)
		append_member(both, "mountpoint", conn->mount);
	append_member(both, "ipaddress", host);
	append_member(both, "protocol", "mqtt");
	append_member(both, "proto_name", client->protocol == 3 ? "MQIsdp" : "MQTT");
	g_string_append_printf(both, ",\"proto_ver\":%u,\"sockport\":%u,\"client_attrs\":{}",
	                       (unsigned) client->protocol, get_own_port(conn->stream));
	conn->has_events = true;
	events_begin(conn->session, both->str, connected);
}

static const char *
name_reason(const Conn *conn, VmqReason reason)
{
	switch ((unsigned) reason) {
	case VMQ_REASON_SUCCESS:
		if (conn->rare->for_event != NULL)
			return "normal";
		return listener_options(conn->listener)->has_tls ? "ssl_closed" : "tcp_closed";
	case VMQ_REASON_KEEP_ALIVE_TIMEOUT:
		return "keepalive_timeout";
	case VMQ_REASON_ADMINISTRATIVE_ACTION:
		return "kicked";
	case VMQ_REASON_SESSION_TAKEN_OVER:
		return "takenover";
	default:
		return vmq_reason_name(reason);
	}
}

void
conn_events_end(const Conn *conn, Announcement *announcement, VmqReason reason)
{
	g_autofree char *word = g_ascii_strdown(name_reason(conn, reason), -1);

	events_end(announcement, g_strdelimit(word, " -", '_'), conn->rare->for_event);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* micro_client.h - clients that have functions that count, instead of a connection */
#pragma once

#include "mqtt/packet.h"
#include "session/session.h"

typedef struct {
	Session *session;
	uint64_t n_published, n_bytes, n_released;
	uint16_t packet_id; /* of the last message */
} Client;

static inline OutletResult
on_publish(void *conn, const Delivery *delivery, uint16_t packet_id, bool dup)
{
	Client *client = conn;

	(void) dup;
	client->n_published++;
	client->n_bytes += delivery->msg->payload_size;
	client->packet_id = packet_id;
	return OUTLET_SENT;
}

static inline void
on_pubrel(void *conn, uint16_t packet_id)
{
	(void) conn;
	(void) packet_id;
}

static inline bool
on_has_room(void *conn)
{
	(void) conn;
	return true;
}

static inline void
on_set_throttled(void *conn, bool is_throttled)
{
	(void) conn;
	(void) is_throttled;
}

static inline bool
on_is_held_up(G_GNUC_UNUSED void *conn)
{
	return false;
}

static inline void
on_close(void *conn, VmqReason reason, const char *why)
{
	(void) why;
	(void) conn;
	(void) reason;
	g_assert_not_reached();
}

static inline void
on_evict(void *conn)
{
	(void) conn;
	g_assert_not_reached();
}

static const SessionOutlet outlet = {
	.publish = on_publish,
	.pubrel = on_pubrel,
	.has_room = on_has_room,
	.set_throttled = on_set_throttled,
	.is_held_up = on_is_held_up,
	.close = on_close,
	.evict = on_evict,
};

static inline void
connect_lasting_client(Client *client, const char *id, uint32_t expiry_s)
{
	static const VmqClient known = {"client", NULL, "192.0.2.1:49152", MQTT_V5, false};
	SessionTerms           terms = {
			  .client = &known, .expiry_s = expiry_s, .receive_maximum = UINT16_MAX};
	bool present;

	*client = (Client){.session = session_claim(&(SessionOwner){id}, true, &present)};
	session_attach(client->session, client, &outlet, &terms);
	session_resume(client->session);
}

static inline void
connect_client(Client *client, const char *id)
{
	connect_lasting_client(client, id, 0);
}

/* Returns whether the session has ended with the connection, as it should. */
static inline bool
disconnect_client(Client *client)
{
	return session_detach(client->session, WILL_DROPPED, UINT64_MAX);
}

static inline bool
subscribe(Client *client, const char *filter, uint8_t qos)
{
	SubscribeRequest request = {.filter = filter, .qos = qos};
	VmqReason        reason = session_subscribe(client->session, &request);

	session_pump(client->session);
	return reason == (VmqReason) qos;
}

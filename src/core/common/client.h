/* SPDX-License-Identifier: Apache-2.0 */
/* client.h - a client as plugins see it: <vibemq/client.h>. A connection has one. */
#pragma once

#include <vibemq/client.h>

struct VmqClient {
	const char *id;
	const char *username; /* NULL: none */
	const char *address;
	uint8_t     protocol;
	bool        clean_start;
	bool        is_certified; /* the user name is that of its certificate */

	/* 1 + the number of the plugin that has let it in, or 0; and VmqConnect.checked_by. */
	uint16_t admitted_by, checked_by;

	uint32_t hash_digest, connect_size; /* see <internal/logins.h> */

	int64_t     connected_ms;       /* when it was let in */
	uint64_t    n_received, n_sent; /* PUBLISH packets */
	uint64_t    received_bytes, sent_bytes; /* their payloads */
	const char *listener;           /* its address as configured, interned; NULL: not known */
	const char *mount;              /* see vmq_client_get_mount() */

	/* VmqConnect.client_data, and the number of the plugin that has set it (hooks.h). */
	void          *data;
	GDestroyNotify free_data;
	int            data_plugin;
	bool           has_lost_data; /* the client has gone, and its data was freed */
	bool           is_narrowed;   /* see vmq_client_set_narrowed() */
	bool           has_verified_name; /* see vmq_client_set_verified_name() */
	bool           keeps_will;        /* see vmq_client_keep_will() */

	struct VmqKeptLogin *login; /* see <internal/logins.h> */
};

/* Whether a plugin may have granted it something by data that end with the connection. */
static inline bool
client_has_own_grants(const VmqClient *client)
{
	return (client->data != NULL && !client->is_narrowed) || client->has_lost_data;
}

/* In place of a listener's address: the client is a plugin, vmq_stream_connect_inside(). */
#define CLIENT_INSIDE "inside"

/*
 * The mount point of the sessions of such clients. No listener has it, so that no other client can take them over.
 * Nothing is added to their topics.
 */
#define INSIDE_MOUNT "$inside"

/* Nobody is asked whether such a client may do something. */
static inline bool
client_is_inside(const VmqClient *client)
{
	return client->listener != NULL && strcmp(client->listener, CLIENT_INSIDE) == 0;
}

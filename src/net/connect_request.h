/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connect_request.h - the contents of a CONNECT packet
 *
 * They are copied: a plugin may answer later, and the connection may move to another worker.
 *
 * Owner:   a connection, until its client is connected.
 */
#pragma once

#include "mqtt/packet.h"
#include "net/listener/listener.h"
#include "session/will.h"

typedef struct {
	char    *client_id;
	char    *username;   /* NULL: none */
	GBytes  *password;   /* NULL: none; overwritten when freed */
	char    *will_topic; /* with the listener's mount point; NULL: no will */
	Will    *will;
	uint8_t  will_qos;
	bool     will_retain;
	char    *auth_method; /* NULL: none */
	GBytes  *auth_data;   /* NULL: none; overwritten when freed */
	char    *for_event;   /* its properties as JSON; NULL: the client causes no events */
	uint32_t expiry_s;    /* Session Expiry Interval */
	uint32_t max_packet_size;
	uint16_t receive_maximum;
	bool     has_receive_maximum;
	uint16_t alias_maximum;
	uint16_t keep_alive_s;
	bool     clean_start;
	bool has_assigned_id; /* the client sent no client identifier, and the broker made one */
	bool mounts_user;     /* the mount point of its listener needs the user name */
	bool wants_problem_info;
	bool wants_response_info;

	bool is_will_hooked; /* the hook on_publish has had the will */
	bool ends_durable; /* its Clean Start found a session that is in the journal */

	const char *added_mount; /* of vmq_client_add_mount(), interned; NULL: none */
} ConnectRequest;

/*
 * Returns NULL, and sets `reason`, if the packet must be refused before plugins are asked. `user`
 * is the name that a transport knows of the client, or NULL.
 */
ConnectRequest *connect_request_new(const MqttConnect *connect, const ListenerOptions *options,
                                    const char *user, VmqReason *reason);
void            connect_request_free(ConnectRequest *request); /* accepts NULL */

G_DEFINE_AUTOPTR_CLEANUP_FUNC(ConnectRequest, connect_request_free)

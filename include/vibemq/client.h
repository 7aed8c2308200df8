/* SPDX-License-Identifier: Apache-2.0 */
/*
 * client.h - read what is known of a client
 *
 * Threads: the worker that called the hook with this client, until the hook returns.
 * Memory:  strings live as long as the client's connection.
 */
#pragma once

#include <vibemq/types.h>

G_BEGIN_DECLS

typedef struct VmqClient VmqClient;

VMQ_EXPORT const char *vmq_client_get_id(const VmqClient *client);
VMQ_EXPORT const char *vmq_client_get_username(const VmqClient *client); /* NULL: none */

/* "192.0.2.1:49152", or "unix:pid=812,uid=1000" if it has connected to a Unix socket. */
VMQ_EXPORT const char *vmq_client_get_address(const VmqClient *client);

/* The address of the client's listener as the configuration has it; NULL: not known. */
VMQ_EXPORT const char *vmq_client_get_listener(const VmqClient *client);

VMQ_EXPORT uint8_t     vmq_client_get_protocol(const VmqClient *client); /* 3, 4 or 5 */
VMQ_EXPORT bool        vmq_client_is_clean_start(const VmqClient *client);

/* Whether the user name comes from the client's certificate or pre-shared key: it needs no password. */
VMQ_EXPORT bool vmq_client_is_certified(const VmqClient *client);

/* VmqConnect.checked_by, as the plugin that has let the client in has set it; 0: not known. */
VMQ_EXPORT uint16_t vmq_client_get_checked_by(const VmqClient *client);

/*
 * The mount point of a connected client, with which its topics begin; "" if it has none. It is also "" once
 * the client has gone, except in on_authorize for its will. Until the login ends it may have "%u". The string
 * is never freed.
 */
VMQ_EXPORT const char *vmq_client_get_mount(const VmqClient *client);

typedef enum { VMQ_KICK_WITH_WILL, VMQ_KICK_WITHOUT_WILL } VmqKickWill;

/*
 * Disconnects the client with this identifier and mount point (NULL or "": none) with Administrative
 * action, if it is connected to this node. Its session stays, and it may connect again. If one of
 * the client's own hooks calls this, no further packet is read from it. Bridges are never disconnected.
 *
 * Threads: any, at any time.
 */
VMQ_EXPORT void vmq_client_kick(const char *client_id, const char *mount, VmqKickWill will);

typedef struct {
	uint64_t messages, bytes; /* UINT64_MAX: only a large default limits them, or nothing */
} VmqRoom;

/*
 * For a plugin that can choose when messages of other nodes (VmqDraft.origin) come: how much each
 * connected client can still queue. Both are 0 while such messages have filled more than half of the
 * queue of a client that keeps reading. Clients that have read nothing for `stuck_timeout_ms`, or lose
 * messages already, do not count, nor do messages that are still on their way to another worker.
 *
 * Threads: any worker, at any time.
 */
VMQ_EXPORT VmqRoom vmq_clients_get_room(unsigned stuck_timeout_ms);

G_END_DECLS

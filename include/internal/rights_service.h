/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rights_service.h - a service outside the broker that has to agree to what clients do
 *
 * It only narrows what on_authorize allows, and its answers take time. The broker asks it about a
 * subscription, a will or a PUBLISH of a connected client, but never about a delivery. Nobody asks it if
 * a plugin before its own has answered VMQ_ALLOW.
 *
 * Threads: the functions of the table run on the client's worker.
 */
#pragma once

#include <vibemq/hooks.h>

typedef enum {
	VMQ_RULING_ALLOW,
	VMQ_RULING_DENY,
	VMQ_RULING_FAILED,  /* there was no useful answer, which is no denial */
	VMQ_RULING_UNKNOWN, /* it has not answered yet */
} VmqRuling;

/* `why` is NULL with VMQ_RULING_ALLOW, and else a static string that names the service. */
typedef void (*VmqRulingFunc)(void *data, VmqRuling ruling, const char *why);

/* What the plugin keeps for one connection, until that ends, moves to another worker, or a reload comes. */
typedef struct VmqAsker VmqAsker;

typedef struct {
	void *state; /* that of the plugin's hooks */

	/* What is known without a question. Sets access->why with a denial. `asker` may be NULL. */
	VmqRuling (*look_up)(void *state, VmqAsker *asker, VmqAccess *access);

	/*
	 * Makes *asker if that is NULL, and calls done() in a later turn. An asker has one question at a
	 * time. done() may ask the next one, or free the asker.
	 */
	void (*ask)(void *state, VmqAsker **asker, const VmqAccess *access, VmqRulingFunc done,
	            void *data);

	void (*free)(VmqAsker *asker); /* and cancels its question */

	void (*note_denial)(const VmqAccess *access); /* logs and counts it */
} VmqRightsService;

/* In init() or on_reload. The table must stay valid until exit(). NULL: there is no service. */
VMQ_EXPORT void vmq_rights_service_set(const VmqRightsService *service);

/* In on_connect, with VMQ_ALLOW: the client_data only take rights away, so they do not cause has_lost_data. */
VMQ_EXPORT void vmq_client_set_narrowed(VmqConnect *connect);

/* The mount point of a connection, which is never freed; empty: none. Until the login ends it may have "%u". */
VMQ_EXPORT const char *vmq_client_get_mount(const VmqClient *client);

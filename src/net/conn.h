/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conn.h - the connection of an MQTT client
 *
 * A connection waits for CONNECT and asks the plugins. Then it moves to the worker that the client
 * identifier determines, and is attached to its session, which may outlive it.
 *
 * A client inside the broker, such as an export or a bridge, is never disconnected to take load off
 * the node. It cannot go elsewhere, so it would return at once and repeat its unfinished work.
 *
 * Owner:   itself. Each worker has a list of its connections.
 * Threads: the worker that accepted it, later the one of its client.
 */
#pragma once

#include "net/transport/transport.h"

#include <internal/rights_service.h>
#include <vibemq/client.h>
#include <vibemq/stream.h>

/* The messages of a connection that the broker has refused, and the last of them. */
typedef struct {
	uint32_t  n;
	VmqReason reason;
	const char *why; /* what the rights service or a plugin has to do with it; NULL: nothing */
	char      topic[128]; /* or its beginning */
} ConnRefusals;

typedef struct {
	bool is_slowed; /* by a rate or a slow receiver, now or within the last second */
	const char         *paused_by; /* see pause_get_cause(); NULL: nothing */
	const ConnRefusals *refusals; /* NULL: none; valid until the end of the turn */
	const Certificate  *certificate; /* NULL: none; valid as long */
	uint16_t            keep_alive_s;
} ConnInfo;

/* For the client of a session that is connected, on its worker. */
ConnInfo conn_inspect(const VmqClient *client);

/*
 * For listeners_open(): takes over a stream that was accepted at `listener`, which is a Listener.
 */
void conn_accept(VmqStream *stream, void *listener);

/*
 * Reads each connection of this worker for the last time, and refuses new ones with `reason`. All workers
 * do this before any calls conns_close_all(), so that the messages still find their subscribers.
 */
void conns_stop_reading(VmqReason reason);

/*
 * The broker is stopping: closes all connections of this worker with `reason`, and each one that
 * moves here later. Wills are published.
 */
void conns_close_all(VmqReason reason);

/*
 * Closes the connections of up to `n` clients of this worker that have been connected longest, because the
 * broker will stop soon. Shared groups keep a member for a while (route/last_member.h). Returns how many
 * it has closed.
 */
unsigned conns_close_oldest(unsigned n, VmqReason reason);

/* The same for clients that can reach another node. */
unsigned conns_send_elsewhere(unsigned n);

/* Counts the connected clients of all workers, without those inside the broker. Any thread. */
unsigned conns_count_outside(void);

/*
 * While the node is cut off from its cluster, clients whose sessions outlive their connections are
 * disconnected and refused. Called on control, for all workers.
 */
void conns_set_cut_off(bool is_cut_off);
bool conns_are_cut_off(void); /* any thread */

/* Disconnects the clients that a reload of the listeners has shut out. On control, for all workers. */
void conns_check_listeners(void);

/*
 * Memory is short: frees `bytes`, a size in a pointer, on this worker. Closes connections whose
 * client is not let in yet, the oldest first, and then those that use most memory, but none that
 * uses little.
 */
void conns_shed(void *bytes);

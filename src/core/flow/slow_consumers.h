/* SPDX-License-Identifier: Apache-2.0 */
/*
 * slow_consumers.h - connected clients whose queue fills with messages of other nodes
 *
 * A client is a *slow consumer* while its queue is more than half full and has not lost messages
 * yet. What other nodes have kept for this one waits for such a client, as long as that takes
 * messages: see vmq_clients_get_room().
 *
 * Threads: the worker of the session.
 * Memory:  at most one entry for each slot of a worker.
 */
#pragma once

#include <vibemq/types.h>

/* A message of another node was queued for a slow consumer. */
void slow_consumers_add(VmqAddr session);

/* The client has taken messages from its queue, or the queue has lost one. */
void slow_consumers_update(VmqAddr session, bool is_slow);

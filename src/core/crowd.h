/* SPDX-License-Identifier: Apache-2.0 */
/*
 * crowd.h - connected clients whose queue fills with messages of other nodes
 *
 * A queue is *crowded* while it is more than half full and has not lost messages yet. What other
 * nodes have kept for this one waits for such a client, as long as that takes messages: see
 * vmq_clients_get_room().
 *
 * Threads: the worker of the session.
 * Memory:  at most one entry for each slot of a worker.
 */
#pragma once

#include <vibemq/types.h>

/* A message of another node was queued, and the queue is crowded. */
void crowd_join(VmqAddr session);

/* The client has taken messages from its queue, or the queue has lost one. */
void crowd_update(VmqAddr session, bool is_crowded);

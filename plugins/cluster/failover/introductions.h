/* SPDX-License-Identifier: Apache-2.0 */
/*
 * introductions.h - tells the failover agent (agent.h) which nodes gossip has discovered
 *
 * The *seeds* are the configured addresses through which a node finds its cluster. The agent must
 * know who answers there before it may found a new cluster. A *mapless* node has options with
 * which it runs without the cluster map (store/map.h), and takes no part in failover.
 *
 * Owner: the Member (member.h). Threads: the control (main) thread.
 */
#pragma once

#include "agent/agent.h"
#include "failover/contacts.h"

typedef struct Introductions Introductions;

Introductions *introductions_new(Cluster *cluster);
void           introductions_free(Introductions *introductions); /* accepts NULL */

/* Sets the seeds after a DNS lookup. `unknown` (a strv) lists the names that never resolved. */
void introductions_set_seeds(Introductions *introductions, const NodeAddress *seeds, unsigned n,
                             char *const *unknown);

/*
 * Notes which node is behind a seed. A gossip datagram has come from the address `from`, and its
 * sender advertises the address `sender`. `is_own` means that this node sent it to itself.
 */
void introductions_note_sender(Introductions *introductions, const NodeAddress *from,
                               const NodeAddress *sender, bool is_own);

/* Tells the agent who answers at each seed. Call it periodically until the agent has a map. */
void introductions_tell_seeds(const Introductions *introductions, Agent *agent);

/* These dial the agent of one node, or the agents of all live nodes. */
void introductions_meet(const Node *node, Contacts *contacts);
void introductions_meet_all(const Introductions *introductions, Contacts *contacts);

/*
 * Appends the processes (uint64_t) of the other nodes that use a map. Returns false if the list may
 * be incomplete, because a seed has not answered.
 */
bool introductions_list(const Introductions *introductions, GArray *processes);

/* Returns the name of a recently seen node that runs without a map, or NULL. */
const char *introductions_find_mapless(const Introductions *introductions);

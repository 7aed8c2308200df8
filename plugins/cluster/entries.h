/* SPDX-License-Identifier: Apache-2.0 */
/*
 * entries.h - replicates the registry of users, roles and bans (<vibemq/registry.h>)
 *
 * A change at this node goes to all peers at once. Besides, two nodes compare checksums when their links
 * come up, soon after each change, and once a minute, and send each other the parts that differ. So an
 * entry also reaches a node that was away, or that only a third node can reach.
 *
 * All of it needs encrypted links.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

Entries *entries_new(Cluster *cluster);
void     entries_free(Entries *entries); /* accepts NULL; after the peers */

/* Whether the peer can send its entries, and has not sent all of them since this node started. */
bool entries_are_awaited(const Entries *entries, const Peer *peer);

/* Call it before each round. After a long gap, the peers are asked for what this node has missed. */
void entries_note_gossip_round(Entries *entries);

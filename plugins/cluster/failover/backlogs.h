/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backlogs.h - connects the segment replicator (segments/replicator.h) to the rest of the node
 *
 * A *segment* is an immutable file that holds a part of a long message queue. This module passes
 * the queues' requests to the replicator, and gives that the local disk and the links to other
 * nodes. store/map.h and agent.h define the other terms.
 *
 * Owner: the Member (member.h). Threads: the control (main) thread.
 */
#pragma once

#include "agent/agent.h"
#include "failover/contacts.h"
#include "failover/disk_watch.h"
#include "segments/replicator.h"

typedef struct Backlogs Backlogs;

/*
 * Takes the broker's segments over; call it in the plugin's init(). `contacts` points to the
 * caller's variable for the links, which may be NULL while there are none.
 */
Backlogs   *backlogs_new(Cluster *cluster, uint64_t process, unsigned n_copies,
                         Contacts *const *contacts, DiskWatch *disk_watch);
void        backlogs_free(Backlogs *backlogs);
Replicator *backlogs_get_replicator(const Backlogs *backlogs);

/*
 * Updates and runs the replicator. Call it before each agent_tick(), and when the agent has saved a
 * map. `old_node` names a node that runs without a map, or is NULL. While there is one, queues
 * write no new segments.
 */
void backlogs_tick(Backlogs *backlogs, Agent *agent, const char *old_node);

/*
 * Replaces backlogs_new() on a node that runs without a map. If sessions can move between nodes,
 * queues then only read local segments, and write no new ones.
 */
void backlogs_do_without_member(const Cluster *cluster);

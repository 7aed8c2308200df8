/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backlogs.h - connects the segment replicator (segments/replicator.h) to the rest of the node
 *
 * This module passes the queues' requests to the replicator, and does the replicator's I/O on the
 * local disk and the links. replicator.h, store/map.h and agent.h define the terms.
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
 * Makes the broker store its segments through this module. Call it in the plugin's init().
 * `contacts` points to a variable that may still be NULL, so it is read again for each send.
 */
Backlogs   *backlogs_new(Cluster *cluster, uint64_t process, unsigned n_copies,
                         Contacts *const *contacts, DiskWatch *disk_watch);
void        backlogs_free(Backlogs *backlogs);
Replicator *backlogs_get_replicator(const Backlogs *backlogs);

/*
 * Updates and runs the replicator. Call it before each agent_tick(), and when the agent has saved a
 * map. `mapless_node` names a node that runs without a map, or is NULL. While such a node exists,
 * queues write no new segments.
 */
void backlogs_tick(Backlogs *backlogs, Agent *agent, const char *mapless_node);

/*
 * Call this instead of backlogs_new() on a node that runs without a map. Queues then read local
 * segments, but write no new ones. If move_sessions is off, this does nothing.
 */
void backlogs_do_without_member(const Cluster *cluster);

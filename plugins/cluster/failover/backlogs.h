/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backlogs.h - gives the replicator (segments/replicator.h) the shelf, the queues of the broker, and the agent's links
 *
 * Owner:   the member.        Threads: control.
 */
#pragma once

#include "failover/agent.h"
#include "failover/contacts.h"
#include "failover/disk_watch.h"
#include "segments/replicator.h"

typedef struct Backlogs Backlogs;

/* In init(). `*contacts` is NULL while there are none. */
Backlogs *backlogs_new(Cluster *cluster, uint64_t process, unsigned n_copies,
                       Contacts *const *contacts, DiskWatch *disk_watch);
void      backlogs_free(Backlogs *backlogs);
Replicator *backlogs_get_replicator(const Backlogs *backlogs);

/* Before each agent_tick(), and when the agent has saved a map. `old_node` has no map, or is NULL. */
void backlogs_tick(Backlogs *backlogs, Agent *agent, const char *old_node);

/* In init(), for a stand-in, or a node without a map. */
void backlogs_do_without_member(const Cluster *cluster);

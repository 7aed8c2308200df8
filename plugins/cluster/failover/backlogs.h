/* SPDX-License-Identifier: Apache-2.0 */
/*
 * backlogs.h - gives the depot (segments/depot.h) the shelf, the queues of the broker, and the agent's links
 *
 * Owner:   the member.        Threads: control.
 */
#pragma once

#include "failover/agent.h"
#include "failover/contacts.h"
#include "failover/disk_watch.h"
#include "segments/depot.h"

typedef struct Backlogs Backlogs;

/* In init(). `*contacts` is NULL while there are none. */
Backlogs *backlogs_new(Cluster *cluster, uint64_t process, unsigned n_copies,
                       Contacts *const *contacts, DiskWatch *disk_watch);
void      backlogs_free(Backlogs *backlogs);
Depot    *backlogs_get_depot(const Backlogs *backlogs);

/* Before each agent_tick(), and when the agent has saved a map. `old_node` has no map, or is NULL. */
void backlogs_tick(Backlogs *backlogs, Agent *agent, const char *old_node);

/* In init(), for a stand-in, or a node without a map. */
void backlogs_do_without_member(const Cluster *cluster);

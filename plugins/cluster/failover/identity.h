/* SPDX-License-Identifier: Apache-2.0 */
/*
 * identity.h - decides at the start whether this node's disk may keep its ID
 *
 * The cluster map (store/map.h) names disks by random IDs, and trusts each disk to have all
 * acknowledged data of the journals for which it is listed. So if the node's saved state or own
 * journal is missing or damaged, it must join with a new disk ID. It still keeps its journal, in
 * case no other node has a better copy. A damaged replica stays until its writer replaces it.
 *
 * Threads: the control (main) thread, while the broker waits to restore its journal.
 */
#pragma once

#include "agent/agent.h"
#include "replication/keeper.h"

#include <internal/journal_identity.h>

/* Describes the *found* journal: the one that was on the disk when the broker started. */
typedef struct {
	uint64_t        found;     /* its ID; 0 if no journal exists, or a replica replaces it */
	bool            is_marked; /* It stores its ID, so a member of a map wrote it. */
	JournalIdentity stored;
} Identity;

typedef struct {
	bool     has_state;             /* The agent's saved state exists. */
	bool     has_lost_replica;      /* A replica kept in memory over a restart is incomplete. */
	uint64_t expected;              /* our journal's ID according to the saved state, or 0 */
	uint64_t found;                 /* the ID of the found journal; 0: there is none */
	bool     is_marked, is_damaged; /* These describe the found journal. */
	unsigned n_listed;              /* its listed copies; 0 if ours is not one of them */

	/* Whether `expected` or `found` is also stored here as a replica, as after a failover. */
	bool is_expected_replica, is_found_replica;
} DiskFacts;

/* With any result but DISK_SAME, the node joins with a new disk ID. */
typedef enum {
	DISK_SAME,
	DISK_WITHOUT_STATE,
	DISK_REPLICA_INCOMPLETE,
	DISK_JOURNAL_WITHOUT_MAP,
	DISK_JOURNAL_MISSING,
	DISK_JOURNAL_DAMAGED,
} DiskDecision;

/* Returns DISK_SAME, or the reason why the disk needs a new ID. It has no side effects. */
DiskDecision identity_decide(const DiskFacts *facts);

/* Returns a random ID >= 2^32. Lower IDs are for journals that peers address by node name. */
uint64_t identity_draw(void);

/* Returns the ID for a journal that node `name` wrote without a map: a hash of that name. */
uint64_t identity_of_mapless_journal(const char *name);

/*
 * Examines the disk, fills in `identity` and the disk's fields of `setup`, and creates the agent.
 * Returns NULL if agent_new() fails. A saved state that agent_new() rejects is left unchanged.
 */
Agent *identity_make_agent(VmqHost *host, Keeper *keeper, AgentSetup *setup, const AgentOps *ops,
                           void *data, Identity *identity, GError **error);

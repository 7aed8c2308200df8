/* SPDX-License-Identifier: Apache-2.0 */
/*
 * identity.h - decides at the start whether this node's disk may keep its ID
 *
 * The cluster map (store/map.h) names disks by random IDs, and relies on each to have all
 * acknowledged data of certain journals. If the node's state or its own journal is missing or
 * damaged, the node must join with a new disk ID. It keeps that journal even then, in case no other
 * node has a better copy. A damaged replica stays until its writer replaces it.
 *
 * Threads: the control (main) thread, while the broker waits to restore its journal.
 */
#pragma once

#include "agent/agent.h"
#include "replication/keeper.h"

#include <internal/journal_identity.h>

/* Describes the *found* journal: the one that was on the disk when the broker started. */
typedef struct {
	uint64_t        found;     /* its ID; 0: there is none, or a replica has replaced it */
	bool            is_marked; /* The journal stores its ID, so it was written with a map. */
	JournalIdentity stored;
} Identity;

typedef struct {
	bool     has_state;        /* The agent's saved state exists. */
	bool     has_lost_replica; /* A replica that was handed over in memory is incomplete. */
	uint64_t expected;         /* the node's own journal according to its state; 0: none */
	uint64_t found;            /* the ID of the found journal; 0: there is none */
	bool     is_marked, is_damaged; /* These describe the found journal. */
	unsigned n_listed;              /* the copies of the found journal that the map lists */

	/* Whether the keeper has a replica of `expected`, and of `found`, as after a failover. */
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

/* Returns a random ID of more than 32 bits. Smaller IDs mark journals known by a node's name. */
uint64_t identity_draw(void);

/*
 * Returns the ID for a journal that the node `name` wrote without a map. It is a hash of the name,
 * so all nodes compute the same ID.
 */
uint64_t identity_of_old_journal(const char *name);

/*
 * Examines the disk, fills in `identity` and the disk's fields of `setup`, and creates the agent.
 * Returns NULL if agent_new() fails. If that refuses the saved state, the state is not changed.
 */
Agent *identity_make_agent(VmqHost *host, Keeper *keeper, AgentSetup *setup, const AgentOps *ops,
                           void *data, Identity *identity, GError **error);

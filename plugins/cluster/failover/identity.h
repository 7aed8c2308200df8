/* SPDX-License-Identifier: Apache-2.0 */
/*
 * identity.h - decides at the start whether this node's disk may keep its ID
 *
 * The *cluster map* (store/map.h) is the agreed list of the member nodes, and of the writer and the
 * replicas of each *journal*, a broker's write-ahead log. It names disks by random IDs, and relies
 * on each to have all acknowledged data of certain journals. If the node's state or its own journal
 * is missing or damaged, it must join with a new disk ID. It keeps that journal even then, which is
 * used if no other node has a better copy. A damaged replica stays until its writer replaces it.
 *
 * Threads: the control (main) thread, while the broker waits to restore its journal.
 */
#pragma once

#include "agent/agent.h"
#include "replication/keeper.h"

/* A journal of the map has a sink of this name, followed by the ID of its cluster. */
#define IDENTITY_CLUSTER_PREFIX "cluster/member-of/"

/*
 * A journal has this sink if its node has stopped cleanly, and has remained a member. The name goes
 * on with the extent that was acknowledged, as "ROUND UNITS".
 */
#define IDENTITY_STOPPED "cluster/stopped/"

typedef struct {
	uint64_t found; /* This is the ID of the journal that the broker has found on disk, or 0. */
	bool     is_marked; /* That journal contains its ID, as it was written with a map. */
	uint64_t cluster;   /* That journal names this cluster, or 0, as versions up to 0.4.0 do. */
	bool     was_alone; /* That journal has VMQ_SINK_ALONE. */

	ReplicaExtent stopped_at; /* This is from IDENTITY_STOPPED, or all zeros. */
} Identity;

/* Returns a random ID, outside the range reserved for journals that are known by a node's name. */
uint64_t identity_draw(void);

/*
 * Returns the ID for a journal that the node `name` wrote without a map. It is a hash of the name,
 * so all nodes compute the same ID.
 */
uint64_t identity_of_old_journal(const char *name);

/*
 * Examines the disk, fills in `identity` and the disk's fields of `setup`, and creates the agent.
 * Returns NULL if agent_new() fails. A saved state that it refuses is left unchanged.
 */
Agent *identity_make_agent(VmqHost *host, Keeper *keeper, AgentSetup *setup, const AgentOps *ops,
                           void *data, Identity *identity, GError **error);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * identity.h - decides at the start whether this node's disk is still the one that the map knows
 *
 * The map says of a disk that it has all acknowledged units of some journals. If one of its copies is
 * missing or damaged, that is no longer true, and the node must join as a new disk. Its own journal is
 * kept then: it counts if no other node has a better one.
 *
 * Threads: control, in VmqFollowerOps.fetch.
 */
#pragma once

#include "failover/agent.h"
#include "replication/keeper.h"

typedef struct {
	uint64_t found;     /* the journal that the broker has read from its disk; 0: none */
	bool     is_marked; /* it was written with a map, and says which one it is */
} Identity;

uint64_t identity_draw(void); /* random, and not that of a named journal */

/* The named journal that a node has written without a map. All nodes compute the same. */
uint64_t identity_of_old_journal(const char *name);

/* Completes `setup`, and makes the agent. It fails where agent_new() does, and changes nothing then. */
Agent *identity_make_agent(VmqHost *host, Keeper *keeper, AgentSetup *setup, const AgentOps *ops,
                           void *data, Identity *identity, GError **error);

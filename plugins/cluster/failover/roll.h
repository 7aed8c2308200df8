/* SPDX-License-Identifier: Apache-2.0 */
/*
 * roll.h - publishes the failover agent's state (agent.h) to the rest of the node
 *
 * That state is the list of the cluster's journals (store/map.h) with the nodes that write them,
 * and the reason why clients have to wait, if any.
 *
 * Threads: the control (main) thread.
 */
#pragma once

#include "agent/agent.h"
#include "failover/contacts.h"
#include "replication/keeper.h"

/* What was published last. The caller sets the first two fields, and zeroes the rest. */
typedef struct {
	VmqCounter survives_gauge;
	bool (*get_survives)(const Cluster *cluster);

	AgentHold hold;
	uint64_t  stranded; /* the ID of a journal whose listed copies are all down, or 0 */

	int64_t has_copy, n_copies, survives; /* the last published values of three gauges */

	/* Until when a starting node waits for lost replicas to be replaced; 0 before it waits. */
	int64_t repair_ms;
} RollStatus;

/* Updates cluster->directory, the list of journals, and returns whether it has changed. */
bool roll_publish(Cluster *cluster, const Agent *agent, const Contacts *contacts);

/* Updates the node's readiness, status and metrics from the agent's state. */
void roll_tell_status(Cluster *cluster, const Agent *agent, const Keeper *keeper, RollStatus *told,
                      unsigned n_replicas);

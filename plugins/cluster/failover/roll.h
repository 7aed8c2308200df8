/* SPDX-License-Identifier: Apache-2.0 */
/*
 * roll.h - tells the rest of the node what the agent knows: the journals, and why clients wait
 *
 * Threads: control.
 */
#pragma once

#include "failover/agent.h"
#include "failover/contacts.h"
#include "replication/keeper.h"

/* What was told last. All zeros at first, but for the gauge and its source. */
typedef struct {
	VmqCounter survives_gauge;
	bool (*get_survives)(const Cluster *cluster);

	AgentHold hold;
	uint64_t  stranded; /* a journal whose listed copies are all down */
	int64_t    has_copy, n_copies, survives; /* as the counters have them */
	int64_t repair_ms; /* until then a node that starts waits for repairs; 0: it has not begun to */
} RollStatus;

/* Sets the directory of the cluster if it has changed, and returns whether it has. */
bool roll_publish(Cluster *cluster, const Agent *agent, const Contacts *contacts);

/* For the readiness, the status, and the metrics. */
void roll_tell_status(Cluster *cluster, const Agent *agent, const Keeper *keeper, RollStatus *told,
                      unsigned n_replicas);

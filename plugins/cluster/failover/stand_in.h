/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stand_in.h - this process finishes the stop that a dead node could not do
 *
 * The node that has taken the journal over has started it (stand_ins.h). It restores the journal,
 * publishes the wills that are due, and drains (drain.h). It has no listeners, no gossip, no agent and
 * no disk: what it writes goes to that node, which keeps it and replicates it. So it may be killed at any
 * time, and ends at once when that node does.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

/* In init(), if the environment has STAND_IN_FOR. `address` is where it accepts links. */
StandIn *stand_in_new(Cluster *cluster, const char *address, GError **error);
void     stand_in_free(StandIn *stand_in); /* accepts NULL */

/* The broker has restored the journal. */
void stand_in_note_start(const StandIn *stand_in);

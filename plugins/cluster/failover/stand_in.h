/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stand_in.h - this process finishes the stop that a dead node could not do
 *
 * A stand-in is a child of the node that has taken over the dead node's journal (stand_ins.h). It
 * restores the journal, publishes the wills that are due, and drains (drain.h). It has no
 * listeners, gossip, agent or disk: its parent stores and replicates what it writes. So a stand-in
 * may be killed at any time, and it ends at once when its parent does.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "relay/shared.h"

/* Call it in init() if STAND_IN_FOR is set. `address` is where this process accepts links. */
StandIn *stand_in_new(Cluster *cluster, const char *address, GError **error);
void     stand_in_free(StandIn *stand_in); /* accepts NULL */

/* Tells the node how many sessions there are. Call it when the broker has restored the journal. */
void stand_in_note_start(const StandIn *stand_in);

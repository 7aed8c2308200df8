/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stand_in.h - this process stands in for a node that is dead
 *
 * Another node, here the *starter*, has started it (dead_nodes.h). For all others it is the dead
 * node: it has its name, gets its journal from a copy, and goes on with it. It has no listeners, so
 * the sessions move to the nodes where their clients connect. If the starter has a disk, the
 * process has a journal there, too, which the starter reads when the node is back, and when it
 * begins again itself (dead_nodes_restore()).
 *
 * It ends when the starter closes its standard input, or has ended itself, or when gossip tells
 * that the node is back. Another node must have a copy of all that it has done, so it may wait for
 * that.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "shared.h"

/* NULL: this process is a node of its own. Else it also sets cluster->starter. */
StandIn *stand_in_new(Cluster *cluster);
void     stand_in_free(StandIn *stand_in); /* accepts NULL */

/*
 * A journal is being restored, and it is known which process wrote it. Ends this one if the node has run since, and has
 * acknowledged more: it would go on without that. If this is no stand-in, it does nothing.
 */
void stand_in_check_journal(const Cluster *cluster);

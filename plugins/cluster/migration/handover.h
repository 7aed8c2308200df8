/* SPDX-License-Identifier: Apache-2.0 */
/*
 * handover.h - a node that stops gives its sessions to the others
 *
 * Its clients are disconnected, and many take their sessions along when they connect elsewhere. The
 * others move without their clients, a limited number at a time, to each peer in turn (moves.h).
 *
 * A session may just be on its way here, because its client had connected, or from another node that stops.
 * So the peers are told that this one takes no sessions any more. When they have answered that none is on its
 * way, the hand-over looks for sessions once more.
 *
 * With a map the journal retires afterwards, so the hand-over never gives up. It waits for links with all listed
 * peers, for one that takes sessions, and for the answer of each. The queues of shared groups move, too.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

/*
 * `on_done` is called once, when no session is left; without a map also when nobody takes them. The caller sets
 * cluster->handover before the end of the turn.
 */
Handover *handover_new(Cluster *cluster, void (*on_done)(Cluster *cluster));
void      handover_free(Handover *handover); /* accepts NULL */

/* The others do not wait for it any longer, and its result does not change any more. Accepts NULL. */
void handover_end(Handover *handover);

/*
 * Whether no session is left here, and none can come any more. False for NULL. With a map it can become false
 * again, until a new link or journal has confirmed it.
 */
bool handover_is_complete(const Handover *handover);

/* What it waits for, as in "waiting for links with node2"; NULL: nothing. The string lasts. */
const char *handover_get_obstacle(const Handover *handover);

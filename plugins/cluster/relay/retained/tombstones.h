/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tombstones.h - keeps tombstones for the nodes that may return with old retained messages
 *
 * Tombstones age only up to the time at which every peer last had all of them. So they outlast the
 * absence of a peer, however long it is. A journal of the cluster map stops counting when it retires,
 * because it never returns. A peer without a map is given up after a while (peer_expiry.h), but may still
 * return with its messages. So it is remembered by name for another 30 days.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "relay/common/profile.h"

Tombstones *tombstones_new(void); /* for g_free() */

/* The peer is given up, and may still have retained messages. */
void tombstones_keep_for(Tombstones *tombstones, const Peer *peer);

/*
 * Tells the broker how far tombstones may age. Call it once per gossip interval. Returns whether the
 * result of tombstones_get_bytes() has changed.
 */
bool tombstones_update(Tombstones *tombstones, const Cluster *cluster);

/* The peers that were given up, for the journal. */
VmqBytes tombstones_get_bytes(const Tombstones *tombstones);
void     tombstones_restore(Tombstones *tombstones, VmqBytes bytes);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * early.h - messages that are published before this node knows its peers
 *
 * A node serves clients as soon as it has started, but for a moment it knows neither its peers nor
 * their interest. Until it does, for join_timeout at most, every peer gets each message that is
 * published, and drops it if nobody there has subscribed to it. The messages are also kept here,
 * for the peers that are met later. If another process will go on for a peer that is dead, all this
 * lasts up to claim_timeout longer.
 *
 * A journal of the map is never given up. Its own spool takes everything until it tells its filters
 * (directory.c), and messages with QoS 1 and 2 stay here until it has told its groups (missed.h).
 *
 * Owner:   the cluster.        Threads: control.
 * Memory:  bounded by max_spool_messages and max_spool_bytes.
 */
#pragma once

#include "relay/peer.h"

/* All functions accept NULL for `early`. `join_timeout_ms` is 0 if the map names all peers. */
Early *early_new(Cluster *cluster, unsigned join_timeout_ms);
void   early_free(Early *early);

/* The name of its sink in the journal, which keeps the messages when this node crashes again. */
#define EARLY_NAME "cluster/early"

void early_restore(Early *early, const VmqKeptSink *kept);

/* The node begins to serve clients. */
void early_start(Early *early);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drain.h - moves everything in this process's journal to other nodes
 *
 * A journal must be empty before it leaves the map (store/map.h). A stopping node drains its own
 * journal, and a stand-in (stand_ins.h) drains that of a dead node. A journal is empty, and takes
 * no more messages, when:
 *
 * - all sessions and the messages of shared subscriptions have moved, and no session can arrive;
 * - the messages to and from other nodes are acknowledged (peer_is_settled());
 * - a remaining node has all retained messages, users and bans;
 * - a remaining node has the messages for unreachable nodes that have no map (peers_forward()).
 *
 * There is no time limit; the log says what the drain waits for.
 *
 * A stand-in first sends the messages that the dead node had queued for other nodes. Only then does
 * it send sessions; otherwise a client could resume elsewhere, and its new messages could overtake
 * its old ones. It waits at most catch_up_timeout, and not for nodes that are full, or are down and
 * cannot fail over.
 *
 * Owner: the Cluster. Threads: the control (main) thread.
 */
#pragma once

#include "relay/common/shared.h"

/* Creates cluster->drain, which waits for the plugin to start. Calls on_empty once, when done. */
void drain_begin(Cluster *cluster, VmqInvokeFunc on_empty, void *data);
void drain_free(Drain *drain); /* accepts NULL */

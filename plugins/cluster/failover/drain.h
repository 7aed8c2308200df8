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
 * A stand-in first delivers the messages that the dead node had queued for nodes that answer or can
 * fail over, for catch_up_timeout at most. Meanwhile it holds back the sessions that it gives away,
 * or their clients could publish new messages that overtake their old ones. It must not hold back
 * the requests for those sessions instead, as later steps of a move would overtake them (claims and
 * marks in docs/internals/moves.md).
 *
 * Owner: the Cluster. Threads: the control (main) thread.
 */
#pragma once

#include "relay/shared.h"

/*
 * Creates cluster->drain, which begins to work once the cluster plugin has started. It calls
 * on_empty(data) once, when the journal is empty.
 */
void drain_begin(Cluster *cluster, VmqInvokeFunc on_empty, void *data);
void drain_free(Drain *drain); /* accepts NULL */

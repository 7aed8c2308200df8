/* SPDX-License-Identifier: Apache-2.0 */
/*
 * drain.h - empties the journal of this process, so that it can leave the cluster map
 *
 * A node that stops and a stand-in do the same. The journal is empty when all sessions and the messages
 * of shared groups have moved, no session can come any more, all peers are settled (peer.h),
 * and a journal that remains has all retained messages. From then on it takes no message.
 * What a node without a map cannot get from here is left to such a journal, too (peers_forward()).
 * There is no time limit; the log says what it waits for.
 *
 * A stand-in first delivers what the dead node had kept for peers that answer or can fail over, for
 * catch_up_timeout at most. Meanwhile the sessions that it gives away wait in its spools, as their clients
 * would overtake their own messages. Claims must not wait instead: marks would overtake them.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "relay/shared.h"

/* Sets cluster->drain. It begins when the cluster has started; on_empty(data) is called once. */
void drain_begin(Cluster *cluster, VmqInvokeFunc on_empty, void *data);
void drain_free(Drain *drain); /* accepts NULL */

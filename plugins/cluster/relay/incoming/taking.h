/* SPDX-License-Identifier: Apache-2.0 */
/*
 * taking.h - a peer must not forget what it has sent for a session before the journal has it
 *
 * The worker of the session writes what becomes of it. on_taken() is called with the peer when all workers
 * have handed over what they have written, and made the calls, because of calls and messages that control
 * sent them before. If `peer` is NULL, it is called with the cluster.
 *
 * So it is also a barrier: by then control has all messages that any worker had routed at the beginning. A worker
 * that is idle is not woken.
 *
 * Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

void taking_begin(Cluster *cluster, const char *peer, void (*on_taken)(void *data));

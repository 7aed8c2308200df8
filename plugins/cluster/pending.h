/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pending.h - nodes that dial this one, until it is known which ones they are
 *
 * Their links are in Cluster.pending_links until the handshake is done.
 *
 * Threads: control.
 */
#pragma once

#include "relay/common/shared.h"

/* A connection to peer_addr. `data` is the Cluster. */
void pending_accept(VmqStream *stream, void *data);

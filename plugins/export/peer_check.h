/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_check.h - warns if another node lacks an export that is configured on this node
 *
 * Messages that are published at such a node would not be exported.
 *
 * Threads: the control thread.
 */
#pragma once

#include <vibemq/control.h>

typedef struct PeerCheck PeerCheck;

/*
 * Asks all nodes for their exports, and logs the warnings when they have answered. `engines` holds
 * this node's exports, and must outlive the PeerCheck.
 */
PeerCheck *peer_check_new(const GPtrArray *engines);
void       peer_check_free(PeerCheck *check);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_expiry.h - gives up a peer without a map that is gone, or has stopped and has left nothing behind
 *
 * The latter says so in gossip. If that datagram is lost, the peer is waited for as after a crash.
 */
#pragma once

#include "relay/common/profile.h"

/* Closes the sink and empties the spool if the peer has left, or has been away for too long. */
void peer_check_expiry(Peer *peer);

/* Returns whether this process has stopped, and has left nothing behind. */
bool node_has_left(const Node *node);

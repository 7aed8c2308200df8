/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_claims.h - connects the claims of this node (takeover.h) with the links of its peers
 *
 * Threads: control.
 */
#pragma once

#include "ownership/claims.h"
#include "relay/peer.h"

void peer_claims_observe(Observers *observers, Takeover *takeover);

/*
 * The journal of a listed peer is absent, and a replica says that it has sessions of these clients only:
 * a set of "client id\nmount". Other clients do not wait for it. NULL: that is not known. Takes a
 * reference, and drops it when the peer sends a claim or an answer.
 */
void peer_claims_set_absent(Peer *peer, GHashTable *ids);

ClaimsPeer *peer_get_claims(const Peer *peer); /* NULL while it is freed */

/* Whether sessions may move between this node and the peer; and over this link of it. */
bool peer_can_move(const Peer *peer);
bool peer_can_move_over(const Peer *peer, const Link *link);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peer_moves.h - connects the sessions that move (moves.h) with the links of peers
 *
 * Threads: control.
 */
#pragma once

#include "migration/moves.h"
#include "relay/peer.h"

extern const MovesOps peer_moves_ops;

void peer_moves_observe(Observers *observers, Moves *moves);

/* This node stops. Whether no session can come from the peer any more. */
bool peer_sends_no_sessions(const Peer *peer);

/* Whether sessions can move to the peer now. */
bool peer_takes_sessions(const Peer *peer);

/*
 * This node stops, and takes no sessions any more: tells the peer. Returns whether one may still come from
 * there; call this again then. A listed peer must have said over its present links that none does.
 */
bool peer_may_send_sessions(Peer *peer);

/* Whether a spool has records of a session whose move has ended here, and with it the use of its segments. */
bool peers_keep_forgotten_session(const Cluster *cluster);

/* After a restart: the sink with the loans of the peer (borrower.h). */
void peer_restore_loans(Peer *peer, const VmqKeptSink *kept);

void peer_tell_of_loan(const Peer *peer, const MoveMessage *message); /* a LenderTell */

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lender.h - sends a message that several sessions wait for to a peer only once
 *
 * The message goes ahead of the first session as a *loan* (MOVE_LOAN), and sessions then name only its
 * number. Both take the peer's spool, so they keep their order through crashes. The peer holds a loan until
 * this node says that no session needs it (borrower.h). Numbers are random, so this node may forget its
 * loans at any time: it then sends the message again.
 *
 * A large loan is offered first (MOVE_OFFER), as the peer may have the same message for sessions of its own.
 *
 * Threads: control, unless a function says otherwise. There is one lender in a process.
 * Memory:  it keeps no message that nothing else here needs.
 */
#pragma once

#include "migration/move.h"
#include "relay/peer.h"

/* Sends a message that may get lost. */
typedef void (*LenderTell)(const Peer *peer, const MoveMessage *message);

void lender_start(Cluster *cluster, LenderTell tell);
void lender_stop(void); /* also if it was not started */

/* Whether the peer, and every node that might stand in for it, understands loans. */
bool lender_serves(const Peer *peer);

/* For Move.lend, on the worker of the client. */
bool lender_lend(Move *move);

/* Whether a session that leaves from now on may name this loan. */
bool lender_uses(uint64_t number);

void lender_take_answer(const MoveMessage *found); /* MOVE_FOUND */
void lender_forget(const Peer *peer);

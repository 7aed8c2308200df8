/* SPDX-License-Identifier: Apache-2.0 */
/*
 * takeover.h - closes the older connection of a client that connects to another node
 *
 * claims.h decides. This file asks it about each client of this node that was let in, carries out
 * its decisions, and runs its timers. peer_claims.c connects it with the links.
 *
 * The session then moves to the new node, before that lets the client in: see moves.h.
 *
 * Owner:   the cluster.        Threads: control, unless a function says otherwise.
 */
#pragma once

#include "ownership/claims.h"
#include "relay/common/shared.h"

Takeover *takeover_new(Cluster *cluster);
void      takeover_free(Takeover *takeover); /* accepts NULL */

/* Who moves sessions; it must be set before the first client or peer. `data` is the first argument. */
typedef struct {
	/* A client has connected to this node. If its session is on its way to a peer, it waits. */
	void (*await)(void *data, const char *client_id, const char *mount);

	/* Whether a worker may be sending the session of this client to a peer, and has not said so yet. */
	bool (*may_leave)(void *data, const char *client_id, const char *mount);

	/*
	 * The client is about to be let in, so its session must not leave for an earlier claim. Returns NULL, or
	 * the key of the peer to which a worker has just sent it.
	 */
	const char *(*keep)(void *data, const char *client_id, const char *mount);

	/* See ClaimsEvents.on_unanswered. */
	bool (*end_session)(void *data, void *peer, const VmqSessionOwner *owner, VmqStamp stamp);

	/* A client has connected to the peer. Answers with claims_looked_up(). */
	void (*look_up)(void *data, void *peer, const ClaimsLookup *lookup);
} TakeoverMover;

void takeover_set_mover(Takeover *takeover, const TakeoverMover *mover, void *data);

/* The hook on_claim, on the worker of the client. */
VmqVerdict takeover_ask(Takeover *takeover, VmqClaim *claim, VmqTicket ticket);

Claims *takeover_get_claims(Takeover *takeover);

/*
 * This node was just started, and other nodes may have the sessions of its clients. So these wait,
 * at most for claim_timeout, until it has joined them. With a map they are refused after that time.
 */
void takeover_wait_for_nodes(Takeover *takeover);
void takeover_has_joined(Takeover *takeover);

/* To be called after each call that may give `claims` something to send or to wait for. */
void takeover_schedule(Takeover *takeover);

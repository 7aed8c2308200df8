/* SPDX-License-Identifier: Apache-2.0 */
/*
 * moves.h - sessions that move between this node and others
 *
 * A session moves when its client connects to another node: that claims the client, and each peer looks
 * up whether it has the session (claims.h). The node that has it is the *old* one. It sends the session
 * to the *new* one, which then lets the client in:
 *
 *	1.	The old node sends the session, and from now on passes on what still comes for it.
 *	2.	The new one tells all nodes its interest, and then that the session has arrived.
 *	3.	Each worker of each node sets a mark (marks.h).
 *	4.	When all marks have come, also by way of the old node, that forgets the session.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "claims.h"
#include "move_message.h"
#include "shared.h"
#include "spool.h"

/* How peers are reached. `peer` is a Peer. */
typedef struct {
	const char *(*get_name)(const void *peer);
	ClaimsPeer *(*get_claims)(const void *peer);

	/* The sink that sends messages to the peer; none: nothing is kept for it. */
	VmqAddr (*get_sink)(const void *peer);
	SpoolLoad *(*get_load)(const void *peer); /* see spool_get_load() */

	/* Whether the peer sets marks when a session moves, and whether it sends messages at all. */
	bool (*sets_marks)(const void *peer);
	bool (*publishes)(const void *peer);

	/* Whether it, or another process with its name, goes on after its end. */
	bool (*returns)(const void *peer);

	/* How long no node has heard of it. */
	int64_t (*get_silence_ms)(const void *peer);

	/* Whether the peer has said that it takes no sessions any more. */
	bool (*is_stopping)(const void *peer);

	/* Sends a message that has to follow the interest of this node. */
	void (*tell_arrival)(void *peer, const VmqMsg *msg);

	/*
	 * Calls func(data) when the peer will not send the message with this number again, also after
	 * a crash of this node. If the peer is forgotten, `data` is given to g_free().
	 */
	void (*when_received)(void *peer, uint64_t number, VmqInvokeFunc func, void *data);

	/* Some claims can be answered. */
	void (*on_answers)(Cluster *cluster);
} MovesOps;

Moves *moves_new(Cluster *cluster, const MovesOps *ops);
void   moves_free(Moves *moves); /* accepts NULL */

/* Gives the session of a client that is not connected to a peer that has not asked for it. */
void moves_hand_over(Moves *moves, const void *peer, const char *client_id, const char *mount);

unsigned moves_count_leaving(const Moves *moves);

/* A client has connected to this node. If its session is on its way to a peer, it waits for that. */
void moves_await(const Moves *moves, const char *client_id, const char *mount);

/* Whether sessions are moving from this node to that one. */
bool moves_go_to(const Moves *moves, const char *node);

/* A client has connected to the peer. Answers with claims_looked_up(). */
void moves_look_up(Moves *moves, void *peer, const ClaimsLookup *lookup);

/*
 * Takes a message of the peer, if move_message_is() its topic. `number` is its place in the peer's stream;
 * 0: none. The peer must not forget it before the workers of the sessions have written it into the journal.
 */
void moves_receive(Moves *moves, void *peer, uint64_t number, VmqBytes payload);

/*
 * After a restart: moves_restore() gets the sessions that had left, and their moves go on with
 * moves_start(), when all peers have been restored, and before anything is published. It calls on_started()
 * when the sessions can take marks. No peer must be read before.
 */
void moves_restore(Moves *moves, const VmqKeptSink *kept);
void moves_start(Moves *moves, void (*on_started)(void *cluster));

/*
 * This node was just started, and knows all others now. Before that, it cannot know which nodes set marks
 * for sessions that arrive.
 */
void moves_have_joined(Moves *moves);

/* The peer has been told the interest of this node: it can set marks. */
void moves_tell_arrivals(Moves *moves, void *peer);

/* The peer has ended, and sets no marks. */
void moves_give_up(Moves *moves, const void *peer);

/* Whether no session is moving from this node to another one. */
bool moves_have_left(const Moves *moves);

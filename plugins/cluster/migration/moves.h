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
 *	3.	Each worker of these two nodes sets a mark, and each other node one for all (marks.h).
 *	4.	When all marks have come, also by way of the old node, that forgets the session.
 *
 * Owner:   the cluster.        Threads: control.
 */
#pragma once

#include "link/move_message.h"
#include "ownership/claims.h"
#include "relay/common/shared.h"
#include "relay/outgoing/spool.h"

struct Move;

/* How peers are reached. `peer` is a Peer. */
typedef struct {
	const char *(*get_key)(const void *peer); /* in cluster->peers */
	ClaimsPeer *(*get_claims)(const void *peer);

	/* The sink that sends messages to the peer; none: nothing is kept for it. */
	VmqAddr (*get_sink)(const void *peer);
	SpoolLoad *(*get_load)(const void *peer); /* see spool_get_load() */

	/* Whether the peer sets marks when a session moves, and whether it sends messages at all. */
	bool (*sets_marks)(const void *peer);
	bool (*publishes)(const void *peer);

	/* Whether it, or another process with its name, goes on after its end. */
	bool (*returns)(const void *peer);

	/* Whether it is a journal of the cluster map. Then no move gives up waiting for it. */
	bool (*is_listed)(const void *peer);

	/* How long no node has heard of it. */
	int64_t (*get_silence_ms)(const void *peer);

	/* Whether the peer or the map has said that it takes no sessions any more. */
	bool (*is_stopping)(const void *peer);

	/* Sends a message that has to follow the interest of this node. */
	void (*tell_arrival)(void *peer, const VmqMsg *msg);

	/*
	 * Whether the peer has the shared groups of this node, up to the change with this number. 0 is
	 * replaced by the latest one. If it does not, moves_tell_members() follows when it has.
	 */
	bool (*knows_groups)(void *peer, uint64_t *change);

	/*
	 * Calls func(data) when the peer will not send the message with this number again, also after
	 * a crash of this node. If the peer is forgotten, `data` is given to g_free().
	 */
	void (*when_received)(void *peer, uint64_t number, VmqInvokeFunc func, void *data);

	/* The peer that had this key before this node had a map; NULL: none. The function may be NULL. */
	void *(*find_former)(const Cluster *cluster, const char *key);

	/*
	 * At the start. If this process cannot reach the peer, the session that was leaving for it is at home
	 * here again, and the result is true. The function may be NULL.
	 */
	bool (*take_back)(const void *peer, uint64_t number, const char *name,
	                  const char *client_id);

	/* Whether a stand-in writes the peer's journal. The function may be NULL. */
	bool (*is_stand_in)(const void *peer);

	/* Move.lend; the function may be NULL. */
	bool (*lend)(struct Move *move);
	bool (*takes_loans)(const void *peer);

	/* Some claims can be answered. */
	void (*on_answers)(Cluster *cluster);
} MovesOps;

/* Becomes the mover of cluster->takeover. */
Moves *moves_new(Cluster *cluster, const MovesOps *ops);
void   moves_free(Moves *moves); /* accepts NULL */

/* Gives the session of a client that is not connected to a peer that has not asked for it. */
void moves_hand_over(Moves *moves, const void *peer, const char *client_id, const char *mount,
                     bool is_urgent);

/* Each claim of a peer counts as one while it is being looked up. */
unsigned moves_count_leaving(const Moves *moves);

/* Whether a session is leaving. Of the claims that are being looked up, only those up to `last` count. */
bool     moves_are_leaving(const Moves *moves, uint64_t last);
uint64_t moves_get_last_leaving(const Moves *moves);

/* How many sessions have begun to arrive, ever; and whether one has not arrived completely. */
uint64_t moves_count_arrivals(const Moves *moves);
bool     moves_are_arriving(const Moves *moves);

/* Whether sessions are moving from this node to that one. */
bool moves_go_to(const Moves *moves, const char *node);

/* Adds "<client ID>\n<mount point>" to the set for each session that has left for that node. */
void moves_add_sent(const Moves *moves, const char *node, GHashTable *ids);

/*
 * Takes a message of the peer, if move_message_is() its topic. `number` is its place in the peer's stream;
 * 0: none. The peer must not forget it before the workers of the sessions have written it into the journal.
 */
void moves_receive(Moves *moves, void *peer, uint64_t number, VmqBytes payload);

/* The name of a sink in the journal. */
#define MOVES_LEDGER_NAME "cluster/moves"

/*
 * After a restart: moves_restore() gets that sink and the sessions that were moving, and their moves go on with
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

/* The peer has confirmed a change of shared groups, the lowest one for which it was not told of a member. */
void moves_tell_members(Moves *moves, void *peer, uint64_t first);

/* The peer has ended, and sets no marks. */
void moves_give_up(Moves *moves, const void *peer);

/* The peer is in the map now: sessions that are arriving need its marks, too. */
void moves_expect(Moves *moves, const void *peer);

/* The peer has retired, or is out of reach: moves to and from it end, and others go on without it. */
void moves_forget(Moves *moves, const void *peer);

/* Whether no session is moving from this node to another one. */
bool moves_have_left(const Moves *moves);

/* Whether this move from this node has not ended. */
bool moves_is_leaving(const Moves *moves, uint64_t number);

/* Whether a session has left or begun to arrive, and its move has not ended. */
bool moves_exist(const Moves *moves);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * moves_priv.h - the data of all moves, for the files that implement moves.h
 *
 * moves.c does everything but what follows a restart of this node, which moves_restart.c does, and setting
 * marks, which moves_marks.c does.
 */
#pragma once

#include "move.h"
#include "moves.h"

struct Moves {
	Cluster        *cluster;
	const MovesOps *ops;
	uint64_t        n; /* moves from this node, ever */
	int64_t         timeout_ms;
	GHashTable     *leaving;  /* number -> Move */
	GHashTable     *wanted;   /* the same: "claim node", of the new node -> Move */
	GHashTable     *on_way;   /* the same: client and mount point -> Move, which has left */
	GHashTable     *arriving; /* "number node", of the old node -> Move */
	GQueue          restored; /* of moves_restart.c, until moves_start() */
	GQueue          arrived_early; /* of Move, until moves_have_joined() */
	VmqCounter      left, arrived;
};

/* A session that leaves, or arrives. `number` is 0 for a new move. */
Move *moves_add_leaving(Moves *moves, const void *peer, const char *client_id, const char *mount,
                        uint64_t number);
Move *moves_add_arriving(Moves *moves, const void *peer, const MoveMessage *state);

/*
 * Each worker of this node sets its mark for the old node and the new one. `here` is the move if this is one of
 * them, else NULL.
 */
void moves_set_marks(Moves *moves, const char *old, const char *new, uint64_t number,
                     const Move *here);

/* A mark may come before the sink of the move exists. It is kept until then. */
void moves_send_mark(Move *move, VmqMsg *mark);

/* The peer has ended, and no other process with its name, which would have its messages, sets its marks. */
bool moves_lack_marks_of(const Moves *moves, const void *peer);

/* Sets the marks for such a peer, in order with its last messages. */
void moves_set_last_mark(Move *move, const char *peer);

/*
 * Peers that have ended before the session left set no marks, either. That counts only when the session
 * has arrived: a peer that returns earlier sends its messages here, and not to the new node.
 */
void moves_set_marks_of_gone(Move *move);

void moves_free_restored(Moves *moves);

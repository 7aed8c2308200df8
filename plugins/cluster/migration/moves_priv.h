/* SPDX-License-Identifier: Apache-2.0 */
/*
 * moves_priv.h - the data of all moves, for the files that implement moves.h
 *
 * moves.c has the usual way of a move. moves_marks.c sets marks, moves_restart.c goes on after a restart of this
 * node, and moves_ledger.c keeps what that needs. moves_peers.c deals with peers that come, go or take long,
 * and moves_clean.c with those that have missed a Clean Start. moves_late.c has messages that follow a session.
 * moves_asked.c has the moves whose worker has not said yet whether a session leaves.
 */
#pragma once

#include "migration/move.h"
#include "migration/moves.h"

typedef struct {
	VmqMsg *msg;
	bool    is_swept; /* it is removed at the end of the present sweep */
} LedgerEntry;

typedef struct {
	VmqAddr sink;    /* none: there is no journal, or no sessions move */
	GArray *entries; /* of LedgerEntry; each worker's in their order */
	enum { SWEEP_NONE, SWEEP_FIRST, SWEEP_SECOND } sweep; /* the taking that it waits for */
	bool was_restored; /* else the stored journal had no ledger */
	bool has_news;                                        /* another sweep has to follow */
} Ledger;

struct Moves {
	Cluster        *cluster;
	const MovesOps *ops;
	uint64_t        n; /* moves from this node, ever */
	int64_t         timeout_ms;
	GHashTable     *leaving;  /* number -> Move */
	GHashTable     *wanted;   /* the same: "claim node", of the new node -> Move */
	GHashTable     *on_way;   /* the same: client and mount point -> Move, which has left */
	GHashTable     *asked;    /* the same key -> a set of Move, which have not left yet */
	uint64_t        n_arrivals;
	GHashTable     *arriving; /* a set of Move, by number and old node */
	GPtrArray      *passes;   /* of Passes, by worker */
	GQueue          restored; /* of moves_restart.c, until moves_start() */
	GQueue          unannounced; /* of Move: they have arrived, and no node has been told */
	GQueue          markings;    /* of moves_marks.c: for moves between other nodes */
	unsigned        n_at_barrier; /* the first of them; the others need the next one */
	Ledger          ledger;
	VmqCounter      left, arrived, cleans_dropped;
};

/* The key of `on_way`. Neither has a line feed. */
static inline char *
moves_name_client(const char *client_id, const char *mount)
{
	return g_strconcat(client_id, "\n", mount, NULL);
}

/* NULL if it is empty. */
static inline char *
moves_dup(VmqBytes bytes)
{
	return bytes.size > 0 ? g_strndup((const char *) bytes.data, bytes.size) : NULL;
}

/* A session that leaves, or arrives. `number` is 0 for a new move. */
Move *moves_add_leaving(Moves *moves, const void *peer, const char *client_id, const char *mount,
                        uint64_t number);
Move *moves_add_arriving(Moves *moves, const void *peer, const MoveMessage *state);

Move *moves_find_arriving(const Moves *moves, uint64_t number, const char *old); /* or NULL */

/* Tells the move from which nodes it needs marks. When it has all, it ends. */
void moves_expect_marks(const Move *move);

/* The same when the old node will not send the session again. */
void moves_expect_marks_when_received(const Move *move, void *old);

/* On the old node: the new one has said that the session has arrived. */
void moves_note_arrival(Moves *moves, Move *move);

/* ---- moves_asked.c ---- */

void moves_add_asked(Moves *moves, Move *move);
void moves_remove_asked(Moves *moves, const Move *move);

/* For TakeoverMover. */
bool        moves_may_leave(void *data, const char *client_id, const char *mount);
const char *moves_keep_session(void *data, const char *client_id, const char *mount);

/* ---- moves_marks.c ---- */

/* The session is here. All nodes are told in a later turn, together with others. */
void moves_announce(Move *move);

/* Sends MOVE_ARRIVED for one session, unless the peer has to confirm its shared groups first. */
void moves_tell_arrival(Move *move, void *peer);

/* MOVE_ARRIVED: this node sets its marks for the old node and the new one. */
void moves_take_arrived(Moves *moves, const void *peer, const MoveMessage *arrived);

/* MOVE_PASSED, on the new node. `number` is its place in the stream of the old one. */
void moves_take_passed(const Moves *moves, const void *peer, uint64_t number,
                       const MoveMessage *passed);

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

void moves_free_markings(Moves *moves);
void moves_free_restored(Moves *moves);

/* ---- moves_late.c ---- */

/* A MOVE_MESSAGE that no move takes. On control, or on the worker of its client. */
void moves_give_late(const void *moves, const MoveMessage *message);

/* ---- moves_ledger.c ---- */

void moves_init_ledger(Moves *moves);
void moves_free_ledger(Moves *moves);

/* At the start: the journal must have the sink before any worker writes an entry for it. */
void moves_open_ledger(Moves *moves);

void moves_add_to_ledger(Moves *moves, VmqMsg *msg); /* an entry that the journal has */
void moves_sweep_ledger(Moves *moves);               /* some entries may not be needed any more */

/* ---- moves_peers.c ---- */

void moves_on_overdue(void *data); /* for MoveEvents */

/* On the new node: that node sets no marks. Its last messages may still come by way of the old node. */
void moves_waive_marks(Move *move, const char *node);

/* On the new node: if the old one is a stand-in, no marks of nodes without a map can reach it. */
void moves_waive_unlisted(Move *move);

/* The peer may have been started again, and have lost moves that have left no trace in its journal. */
void moves_remind(Moves *moves, const void *peer);

/* The old node asks about a move that has ended here, or of which a crash has left nothing. */
void moves_tell_unknown(const Moves *moves, const void *peer, uint64_t number);

void moves_take_over(const Moves *moves, const void *peer, const MoveMessage *over);

void moves_take_gone(Moves *moves, const void *peer, const MoveMessage *gone);

/* ---- moves_clean.c ---- */

/* For TakeoverMover. */
bool moves_send_clean(void *data, void *peer, const VmqSessionOwner *owner, VmqStamp stamp);

void moves_take_clean(Moves *moves, const MoveMessage *message);

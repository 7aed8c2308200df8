/* SPDX-License-Identifier: Apache-2.0 */
/*
 * move.h - one session that moves, on the old node or on the new one
 *
 * marks.h decides which node counts a message. This file asks it about each message that is routed to
 * the session, and exchanges messages with the other node. moves.h has all moves of this node.
 *
 * Owner:   moves.c, until the session has left or arrived; then the session.
 * Threads: the worker of the client, unless a comment says otherwise. Control passes a move to these
 *          functions with vmq_invoke(), and frees it there, too, as calls may still be under way.
 */
#pragma once

#include "marks.h"
#include "move_message.h"
#include "spool.h"

#include <vibemq/loop.h>
#include <vibemq/move.h>

typedef struct Move Move;

/* Called on control, with the move. */
typedef struct {
	/* On the old node: `result` is set. The move has ended unless that is VMQ_LEAVE_DONE. */
	VmqInvokeFunc on_left;

	/* On the old node: the session will leave, but has not arrived completely itself. */
	VmqInvokeFunc on_waiting;

	/* On the new node: the session is here. */
	VmqInvokeFunc on_arrived;

	/* The move takes long. Repeated until it ends, or until control calls move_finish(). */
	VmqInvokeFunc on_overdue;

	/* Nothing needs to be passed on any more. */
	VmqInvokeFunc on_ended;
} MoveEvents;

struct Move {
	/* Do not change. */
	const MoveEvents *events;
	void             *moves; /* control only */
	uint64_t          number;
	const char       *self, *other;                 /* nodes, interned */
	VmqAddr           peer;                         /* the sink of the other one */
	SpoolLoad        *load;                         /* on the old node: of that sink */
	char             *client_id, *mount, *username; /* of the last two, NULL: none */
	uint64_t          claim, batch;                 /* see claims.h */
	bool              is_clean;                     /* the session does not move, but ends */
	bool              is_repeated;                  /* see claims.h */
	bool              is_rest;  /* nobody has claimed its client: see moves_hand_over() */
	bool              is_again; /* it began before this node was started again */
	char             *name;     /* on the old node: for the journal */
	int64_t           timeout_ms;                   /* how long a client that connects waits */
	int64_t           made_ms;

	/* move_leave() reports whether the session exists, but does not send it. */
	bool must_stay;

	/* This node stops, and no other one would go on with the session. */
	bool may_leave_incomplete;

	/* Set before the first event. */
	VmqLeaveResult result;
	VmqAddr        session, sink; /* marks are sent to `sink` */
	gint           n_coming;      /* what this move has added to `load` */

	/* Control only: these events have come. */
	bool    is_under_way, is_waiting;
	bool    has_sink;    /* `sink` is valid */
	bool    has_arrived; /* on the old node: the new one has said so */
	bool    is_merged;   /* on the old node: the new one has sent MOVE_MERGED */
	GQueue  early;       /* VmqMsg: marks that came when there was no sink */
	GSList *askers;      /* of moves.c: who wants the session meanwhile */

	/* Likewise, on the new node: the number of the last part in the stream of the old one. */
	uint64_t number_there;

	/* The rest belongs to move.c. */
	Marks    *marks; /* NULL: the session was here before, or has left this node again */
	VmqTimer *timer;
	int64_t   begin_ms, linger_ms;
	bool      has_begun, has_all, is_expecting, has_ended;
	bool      is_restoring; /* on the new node: on_message() gets messages from the journal */
	bool      has_forgotten; /* on the new node: marks_forget() was called for the old one */
	bool      is_named; /* on the old node: the new one knows which client it is */
	uint64_t  last_taken; /* on the new node: the last message of the old one, by its number */
};

/* Control. The strings are copied, but for the names of nodes. */
Move *move_new(const MoveEvents *events, void *moves, const char *self, const char *other,
               int64_t timeout_ms);
void  move_free(void *move); /* when no call is under way any more */

/*
 * The broker stops. On the worker of the client, after all other calls from control. Frees the move if only
 * its timer knows it; else its session, or a call that is under way, does.
 */
void move_stop(void *move);

/* ---- the old node ---- */

void move_leave(void *move);

/* Whether move_leave() has found a session that cannot leave now. Also on control, in on_left. */
bool move_cannot_leave(const Move *move);

/* The same after a restart, for a session that had left. */
void move_leave_again(void *move);

/*
 * After on_left, if the session has left: tells the new node that this was all. Marks may come at
 * once, so control must know of the move. Control.
 */
void move_send_end(const Move *move);
void move_finish(void *move); /* the other node needs, or sends, nothing more */

/* On the new node: takes a VmqMsg of the old one for a move that has ended here, and frees it. */
void move_give_late(void *msg);

/* ---- the new node ---- */

/* After a restart: the session was arriving, and the journal has this note. Control. */
void move_read_note(Move *move, VmqBytes note);
void move_arrive_again(void *move);

/* A message of the old node, or the nodes that will set marks. After MOVE_MERGED the old node gets these. */
typedef struct {
	Move    *move;
	VmqMsg  *msg;       /* NULL: none */
	uint64_t number;    /* of the message in the stream of the old node; 0: none */
	char   **nodes;     /* these will set marks; NULL: none */
	unsigned linger_ms; /* how long the old node stays interested at least */
} MoveNews;

void move_take(void *news); /* frees it */
void move_drop(void *news); /* only frees it */

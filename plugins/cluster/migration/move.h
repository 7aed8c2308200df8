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

#include "link/move_message.h"
#include "migration/marks.h"
#include "migration/passes.h"
#include "relay/outgoing/spool.h"

#include <vibemq/journal.h>
#include <vibemq/loop.h>
#include <vibemq/move.h>

typedef struct Move Move;

/* Only the worker of the client changes it, in move_set_phase(). The first one is given by control. */
typedef enum {
	/* On the old node. */
	PHASE_ASKED,   /* that worker has done nothing yet */
	PHASE_DELAYED, /* the session cannot leave yet */
	PHASE_SECURING, /* it has ended, and the journal must have that before the claim is answered */
	PHASE_ANSWERED, /* none leaves: control frees the move */
	PHASE_PASSING,  /* it has left, and what comes for it is passed on */

	/* On the new node. */
	PHASE_COMING,    /* likewise */
	PHASE_RESTORING, /* the messages that the journal has for the session are decided again */
	PHASE_ARRIVING,  /* the marks decide about each message */
	PHASE_MERGING, /* the session here belongs to another move or connection: marks only end this one */
	PHASE_TRAILING, /* likewise, but the session may move on, and what is passed on follows it */
	PHASE_UNCOUNTED, /* no session takes the messages */

	PHASE_ENDED,
	N_MOVE_PHASES,
} MovePhase;

/*
 * On the old node. A move can outlive the claim that has asked for it, for example if the claim's node crashes. So
 * control may be letting the client in just when its worker sends the session away. Both try to end RIGHT_OPEN.
 */
typedef enum {
	RIGHT_OPEN,
	RIGHT_USED,      /* by the worker: the session leaves */
	RIGHT_WITHDRAWN, /* by control: the session stays for a client of this node */
} LeaveRight;

/* Called on control, with the move. */
typedef struct {
	/* On the old node: `result` is set. The move has ended unless that is VMQ_LEAVE_DONE. */
	VmqInvokeFunc on_left;

	/* On the old node: the session will leave, but has not arrived completely itself. */
	VmqInvokeFunc on_waiting;

	/* On the old node: on_left waits for the journal. */
	VmqInvokeFunc on_securing;

	/* On the new node: the session is here, and its sink takes marks. */
	VmqInvokeFunc on_whole;

	/* On the new node, after that: it is safe in the journal. */
	VmqInvokeFunc on_arrived;

	/* The move takes long. Repeated until it ends. */
	VmqInvokeFunc on_overdue;

	/* Nothing needs to be passed on any more. */
	VmqInvokeFunc on_ended;

	/* On the new node, and on the worker of the client: a message for the session, wherever that is. */
	void (*on_late)(const void *moves, const MoveMessage *message);
} MoveEvents;

struct Move {
	/* Do not change. */
	const MoveEvents *events;
	void             *moves; /* control only */
	uint64_t          number;
	const char       *self, *other;                 /* keys of nodes, interned */
	VmqAddr           peer;                         /* the sink of the other one */
	SpoolLoad        *load;                         /* on the old node: of that sink */
	Passes           *passes; /* likewise: of its worker; NULL: the peer takes no batches */
	char             *client_id, *mount, *username; /* of the last two, NULL: none */
	unsigned          worker;                       /* of the client */
	uint64_t          claim, batch;                 /* see claims.h */
	bool              is_clean;                     /* the session does not move, but ends, */
	VmqStamp          stamp;                        /* as in ClaimsLookup */
	bool              is_repeated;                  /* see claims.h */
	bool              is_rest;  /* nobody has claimed its client: see moves_hand_over() */
	bool              is_urgent; /* likewise; it does not wait until other sessions have left */
	bool              is_again; /* it began before this node was started again */
	char             *name;     /* on the old node: for the journal */
	int64_t           timeout_ms;                   /* how long a client that connects waits */
	int64_t           made_ms;

	/* On the old node: whether the large messages of the session have gone ahead. NULL: none do. */
	bool (*lend)(Move *move);

	/* move_leave() reports whether the session exists, but does not send it. */
	bool must_stay;

	/* This node stops, and no other one would go on with the session. */
	bool may_leave_incomplete;

	/* A session of the client may just have ended here. */
	bool follows_end;

	/* On the new node: the sink of moves_ledger.c; none: there is no journal. */
	VmqAddr ledger;

	/* The other node is a journal of the map, so what it still has will come. */
	bool is_agreed;

	/* Set by control: the other node is forgotten, so the session must not be sent there. */
	_Atomic bool is_cancelled;

	_Atomic LeaveRight right;

	/* Set before on_overdue: a node whose marks are missing, interned; NULL: none. */
	const char *_Atomic missing;

	/* Set before on_arrived: the session has shared subscriptions. */
	_Atomic bool is_member;

	/* Set before the first event. */
	VmqStamp       newer; /* of a session that Clean Start has left, as it is newer; 0: none */
	VmqLeaveResult result;
	bool           is_unsafe;     /* the journal does not have the end of the session yet */
	VmqAddr        session, sink; /* marks are sent to `sink` */
	gint           n_coming;      /* what this move has added to `load` */

	/* Control only: these events have come. */
	bool        is_under_way, is_waiting, is_securing;
	bool    is_unannounced; /* on the new node: it is in that queue */
	bool    has_sink;    /* `sink` is valid */
	bool        has_arrived; /* on the old node: the new one has said so */
	bool        is_let_go;   /* on the new node: move_let_go() was called */
	const char *waived;  /* the last `missing` for which the move has stopped waiting */
	GQueue  early;       /* VmqMsg: marks that came when there was no sink */
	GSList *askers;      /* of moves.c: who wants the session meanwhile */

	/* Likewise, on the new node: the number of the last part in the stream of the old one. */
	uint64_t number_there;

	/* Likewise, for a member: see MovesOps.knows_groups. */
	uint64_t group_change;

	/* After a restart, until its worker goes on: VmqMsg with marks of this node, in their order. */
	GQueue own_marks;

	/* The rest belongs to the worker of the client. */
	MovePhase phase;
	Marks    *marks; /* NULL: none are counted in this phase */
	VmqTimer *timer;
	int64_t   begin_ms, linger_ms;
	bool      is_expecting; /* it knows all nodes that set marks */
	bool      is_named;     /* on the old node: the new one knows which client it is */

	/* What `lend` has asked for, and how it is freed; NULL: nothing. */
	void          *loans;
	GDestroyNotify free_loans;

	/* On the new node. */
	uint64_t n_held;        /* messages that have had to wait for the old node, ever */
	uint64_t last_taken;    /* the last message of the old node, by its number */
	bool     has_all;       /* parts of the session */
	bool     has_forgotten; /* marks_forget() was called for the old node */
	bool     has_ledger;    /* see MOVE_LEDGER */
	bool     is_note_due;   /* see vmq_session_note_later() */

	/* Until the session, or its end, is safe. */
	VmqJournalWatch *watch;
	uint64_t         safe_mark;
};

/* Control. The strings are copied, but for the names of nodes. */
Move *move_new(const MoveEvents *events, void *moves, const char *self, const char *other,
               int64_t timeout_ms);
void  move_free(void *move); /* when no call is under way any more */

/*
 * The broker stops. On the worker of the client, after all other calls from control. Frees the move unless
 * its session, or a call that is under way, does.
 */
void move_stop(void *move);

/* ---- the old node ---- */

void move_leave(void *data);

/* Whether move_leave() has found a session that cannot leave now. Also on control, in on_left. */
bool move_cannot_leave(const Move *move);

/* The same after a restart, for a session that had left. */
void move_leave_again(void *data);

/* Returns false if the right was used or withdrawn before, with the other outcome. Any thread. */
bool move_decide_right(Move *move, LeaveRight outcome);

/*
 * After on_left, if the session has left: tells the new node that this was all. Marks may come at
 * once, so control must know of the move. Control.
 */
void move_send_end(const Move *move);
void move_finish(void *data); /* the other node needs, or sends, nothing more */

/* ---- the new node ---- */

/* The session takes all messages from now on, and may move on. The move still ends only with all marks. */
void move_let_go(void *data);

/* After a restart: the session was arriving, and the journal has this note. Control. */
void move_read_note(Move *move, VmqBytes note);
void move_arrive_again(void *data);
void move_merge_again(void *data); /* if the note is an entry of the ledger */

/* A message of the old node, or the nodes that will set marks. */
typedef struct {
	Move    *move;
	VmqMsg  *msg;       /* NULL: none */
	uint64_t number;    /* of the message in the stream of the old node; 0: none */
	char   **nodes;     /* these will set marks; NULL: none */
	bool     is_addition; /* and others may, which are told later or were told before */
	unsigned linger_ms; /* how long the old node stays interested at least */
} MoveNews;

void move_take(void *data); /* a MoveNews; frees it */
void move_drop(void *data); /* only frees it */

/* A MOVE_PASSED for several moves of one worker. */
typedef struct {
	GPtrArray *moves;
	VmqMsg    *msg;
	uint64_t   number; /* as in MoveNews */
} MoveBatch;

void move_take_batch(void *data); /* a MoveBatch; frees it */
void move_drop_batch(void *data); /* only frees it */

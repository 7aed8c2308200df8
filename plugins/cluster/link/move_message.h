/* SPDX-License-Identifier: Apache-2.0 */
/*
 * move_message.h - what nodes tell each other about a session that moves
 *
 * These are messages like all others: they are kept until they are acknowledged, and stay in order with
 * published ones. No client can publish one, because their topic is not a valid one (PROTOCOL.md, 7.8).
 *
 * Pure.    Memory: what was decoded points into the payload.
 */
#pragma once

#include <vibemq/message.h>

typedef enum {
	MOVE_STATE = 1, /* old node to new one: a part of the session */
	MOVE_MESSAGE,   /* old to new: a message that counts at the old node */
	MOVE_PASSED,    /* old to new: the mark of a source (marks.h) */
	MOVE_ARRIVED,   /* new node to all, behind its interest: set marks */
	MOVE_MARK,      /* any node to the old and the new one */
	MOVE_DONE,      /* new to old: nothing needs to be passed on any more */
	MOVE_RESTARTED, /* old to new: the old node was started again during the move */
	MOVE_STOPPING,  /* a node that stops to all others: it takes no sessions any more */
	MOVE_COMING,    /* the answer: whether sessions are on their way to it */
	MOVE_GONE,      /* new to old: this node sets no marks, so its end counts as one */
	MOVE_CLEAN,     /* to a journal that has missed a Clean Start: the old session ends */
	MOVE_OVER,      /* old to new, the answer to ARRIVED: it does not have this move any more */
	MOVE_FORWARD,   /* a journal that drains to an heir: a message for a node without a map */
	MOVE_LET_GO,    /* new to old: the move goes on, but the session does not wait for it */
	MOVE_LOAN,      /* old to new: a large message that sessions name by `number` from now on */
	MOVE_HOLDING,   /* new to old, a batch: it holds these loans */
	MOVE_RELEASE,   /* the answer, a batch: no session names these any more */
	MOVE_OFFER,     /* old to new, before LOAN: what the message is like; `claim` is its expiry */
	MOVE_FOUND,     /* the answer: it holds one of its own as this loan; with MOVE_NONE: send it */
} MoveType;

typedef enum {
	MOVE_LAST = 1,   /* STATE: this was the last part */
	MOVE_DIRECT = 2, /* MARK: the old node gets no messages from this source */
	MOVE_AGAIN = 4,  /* MESSAGE: if the move has ended at the new node, that has it already */
	MOVE_NONE = 8,   /* COMING: there are none, and there will be none */
	/* 16 is reserved: stored messages can have it. */
	MOVE_UNDO = 32,     /* CLEAN, to all: it had to be refused, so the new session ends */
	MOVE_LEDGER = 64,   /* RESTARTED, and in a note: the marks of its node remain valid */
	MOVE_RETURNS = 128, /* FORWARD: that node has a journal */
} MoveFlags;

/* Members that a type does not need are empty. */
typedef struct {
	uint8_t  type, flags;
	uint8_t  worker;           /* MESSAGE, PASSED, MARK: of the source */
	uint8_t  n_workers;        /* MARK, PASSED: of its node */
	uint64_t number;           /* the old node gives one to each move; CLEAN: the stamp */
	uint64_t claim;            /* STATE: the number of the claim that made the session move */
	VmqBytes node;             /* MESSAGE, PASSED, GONE: of the source; ARRIVED, MARK: the old one */
	VmqBytes client_id, mount; /* first and last STATE, MESSAGE, DONE, CLEAN */
	VmqBytes records;          /* STATE, MESSAGE; of <vibemq/move.h>. CLEAN: the user name */
} MoveMessage;

/* Its origin and publisher are those of a message that this worker publishes. */
VmqMsg *move_message_new(const MoveMessage *message);

/* Appends the payload of such a message. It ends with `records`, so more of them may follow. */
void move_message_put(GByteArray *out, const MoveMessage *message);

bool move_message_is(VmqBytes topic);
bool move_message_read(VmqBytes payload, MoveMessage *message);

/*
 * ARRIVED, MARK and PASSED can be about a *batch* of moves between the same two nodes, if the receiver is in the
 * cluster map. Then `records` has the numbers that follow `number`.
 */
#define MOVE_MAX_BATCH 1000

VmqMsg *move_message_new_batch(const MoveMessage *message, const uint64_t *numbers, unsigned n);

/* The numbers of all moves that the message is about, as uint64_t. The caller frees the array. */
GArray *move_message_get_numbers(const MoveMessage *message);

/* Without it, a session would be lost, or would not stop moving. False for all other messages. */
bool move_message_must_arrive(const VmqMsg *msg);

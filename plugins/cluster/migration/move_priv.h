/* SPDX-License-Identifier: Apache-2.0 */
/*
 * move_priv.h - for the files that implement move.h
 *
 * move_leave.c is the old node, move_arrive.c the new one, and move.c what both do.
 */
#pragma once

#include "migration/move.h"

#include <vibemq/log.h>

/* After this time control decides whether marks can still come. */
#define MOVE_END_MS 60000

#define MOVE_CHECK_MS 500

void move_set_phase(Move *move, MovePhase next);

void move_send(const Move *move, const MoveMessage *message); /* to the other node */

/* The node and the worker that have published a message. */
const char *move_find_source(const Move *move, const VmqMsg *msg, unsigned *worker);

/*
 * The next of `own_marks`, if it was set before this message of the journal; with NULL, in any case. Returns
 * false if there is none.
 */
bool move_take_own_mark(Move *move, const VmqMsg *before, MoveMessage *mark);

/* Whether the move can end. If not, and that takes long, the log says why. */
bool move_is_complete(const Move *move);

void move_report_overdue(Move *move);

/* Frees what this worker has of the move. move_end() also tells control. */
void move_release(Move *move);
void move_end(Move *move);

void move_end_merge(Move *move); /* in move_arrive.c */

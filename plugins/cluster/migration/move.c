/* SPDX-License-Identifier: Apache-2.0 */
/* move.c - one session that moves: what the old node and the new one have in common */
#include "migration/move_priv.h"

/* After this time it is logged why a move has not ended. */
#define SLOW_MS 2000

#define SET_OF(phase) (1u << (phase))

static const unsigned may_follow[N_MOVE_PHASES] = {
	[PHASE_ASKED] = SET_OF(PHASE_DELAYED) | SET_OF(PHASE_SECURING) | SET_OF(PHASE_ANSWERED) |
                        SET_OF(PHASE_PASSING),
	[PHASE_DELAYED] = SET_OF(PHASE_SECURING) | SET_OF(PHASE_ANSWERED) | SET_OF(PHASE_PASSING),
	[PHASE_SECURING] = SET_OF(PHASE_ANSWERED),
	[PHASE_PASSING] = SET_OF(PHASE_ENDED),
	[PHASE_COMING] = SET_OF(PHASE_RESTORING) | SET_OF(PHASE_ARRIVING) | SET_OF(PHASE_MERGING) |
                         SET_OF(PHASE_TRAILING) | SET_OF(PHASE_UNCOUNTED),
	[PHASE_RESTORING] = SET_OF(PHASE_ARRIVING) | SET_OF(PHASE_UNCOUNTED),
	[PHASE_ARRIVING] = SET_OF(PHASE_TRAILING) | SET_OF(PHASE_ENDED),
	[PHASE_MERGING] = SET_OF(PHASE_TRAILING) | SET_OF(PHASE_ENDED),
	[PHASE_TRAILING] = SET_OF(PHASE_ENDED),
	[PHASE_UNCOUNTED] = SET_OF(PHASE_ENDED),
};

void
move_set_phase(Move *move, MovePhase next)
{
	g_assert(may_follow[move->phase] & SET_OF(next));
	move->phase = next;
}

/* ---- messages and marks ---- */

void
move_send(const Move *move, const MoveMessage *message)
{
	g_autoptr(VmqMsg) msg = move_message_new(message);

	vmq_sink_send_kept(move->peer, msg);
}

const char *
move_find_source(const Move *move, const VmqMsg *msg, unsigned *worker)
{
	const char *origin = vmq_msg_get_origin(msg);

	*worker = vmq_msg_get_publisher(msg).worker;
	return origin != NULL ? origin : move->self;
}

bool
move_take_own_mark(Move *move, const VmqMsg *before, MoveMessage *mark)
{
	const VmqMsg *first = g_queue_peek_head(&move->own_marks);
	MoveMessage   read;

	if (first == NULL || (before != NULL && !vmq_journal_has_before(first, before)))
		return false;
	move_message_read(vmq_msg_get_payload(first), &read);
	*mark = (MoveMessage){
		.type = MOVE_MARK, .worker = read.worker, .n_workers = read.n_workers};
	vmq_msg_unref(g_queue_pop_head(&move->own_marks));
	return true;
}

bool
move_is_complete(const Move *move)
{
	const char *missing = "this one";
	bool        is_complete = marks_are_complete(move->marks, &missing);

	if (move->is_expecting && vmq_now_ms() >= move->linger_ms && is_complete)
		return true;
	if (vmq_now_ms() - move->begin_ms >= SLOW_MS)
		vmq_debug("cluster",
		          "the move of client=%s from %s has not ended for %" G_GINT64_FORMAT
		          " ms: it waits for %s%s",
		          move->client_id, move->other, vmq_now_ms() - move->begin_ms,
		          !is_complete ? "marks of " : "",
		          !is_complete          ? missing
		          : !move->is_expecting ? "the number of its last part"
		                                : "VibeMQ nodes");
	return false;
}

void
move_report_overdue(Move *move)
{
	const char *missing = NULL;

	if (move->is_expecting)
		marks_are_complete(move->marks, &missing);
	move->missing = g_intern_string(missing);
	vmq_invoke(0, move->events->on_overdue, move, NULL);
}

/* ---- the end ---- */

void
move_release(Move *move)
{
	if (!vmq_addr_is_none(move->sink))
		vmq_sink_close(move->sink);
	vmq_timer_free(g_steal_pointer(&move->timer));
	vmq_journal_watch_free(g_steal_pointer(&move->watch));
	g_clear_pointer(&move->marks, marks_free);
}

void
move_end(Move *move)
{
	move_set_phase(move, PHASE_ENDED);
	move_release(move);
	vmq_invoke(0, move->events->on_ended, move, move_free);
}

void
move_finish(void *data)
{
	Move *move = data;

	if (move->phase == PHASE_PASSING || move->phase == PHASE_ARRIVING)
		vmq_session_end_move(move->session);
	else if (move->phase == PHASE_MERGING || move->phase == PHASE_TRAILING)
		move_end_merge(move);
}

/* ---- life ---- */

Move *
move_new(const MoveEvents *events, void *moves, const char *self, const char *other,
         int64_t timeout_ms)
{
	Move *move = g_new0(Move, 1);

	move->events = events;
	move->moves = moves;
	move->self = g_intern_string(self);
	move->other = g_intern_string(other);
	move->timeout_ms = timeout_ms;
	move->made_ms = vmq_now_ms();
	return move;
}

void
move_free(void *data)
{
	Move *move = data;

	g_queue_clear_full(&move->early, (GDestroyNotify) vmq_msg_unref);
	g_queue_clear_full(&move->own_marks, (GDestroyNotify) vmq_msg_unref);
	if (move->load != NULL)
		g_atomic_rc_box_release(move->load);
	passes_unref(move->passes);
	g_slist_free_full(move->askers, g_free);
	g_free(move->name);
	if (move->loans != NULL)
		move->free_loans(move->loans);
	g_free(move->client_id);
	g_free(move->mount);
	g_free(move->username);
	g_free(move);
}

void
move_stop(void *data)
{
	Move *move = data;

	vmq_journal_watch_free(g_steal_pointer(&move->watch));
	if (SET_OF(move->phase) &
	    (SET_OF(PHASE_DELAYED) | SET_OF(PHASE_SECURING) | SET_OF(PHASE_COMING) |
	     SET_OF(PHASE_MERGING) | SET_OF(PHASE_TRAILING) | SET_OF(PHASE_UNCOUNTED))) {
		move_release(move);
		move_free(move);
	}
}

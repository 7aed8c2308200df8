/* SPDX-License-Identifier: Apache-2.0 */
/* move_arrive.c - one session that moves: the new node */
#include "migration/move_priv.h"

#include <internal/membership.h>

/* So many messages for a session wait for older ones at a journal that has been absent for claim_timeout. */
#define MAX_HELD 10000

#define USUAL_NOTE_BYTES 256

/* ---- messages that are held ---- */

typedef struct {
	VmqMsg   *msg;
	VmqGrant  grant;
	uint32_t *ids;
} Held;

static void
held_free(gpointer data)
{
	Held *held = data;

	vmq_msg_unref(held->msg);
	g_free(held->ids);
	g_free(held);
}

static Held *
held_new(VmqMsg *msg, const VmqGrant *grant)
{
	Held *held = g_new(Held, 1);

	*held = (Held){.msg = vmq_msg_ref(msg), .grant = *grant};
	held->grant.ids = held->ids = g_memdup2(grant->ids, grant->n_ids * sizeof(uint32_t));
	return held;
}

/* Takes the array, which may be NULL. */
static void
give(const Move *move, GPtrArray *messages)
{
	for (guint i = 0; messages != NULL && i < messages->len; i++) {
		const Held *held = messages->pdata[i];

		vmq_session_give(move->session, held->msg, &held->grant);
	}
	if (messages != NULL)
		g_ptr_array_unref(messages);
}

/*
 * The note lacks the mark of a source. Returns whether its messages in the journal are before that mark.
 * Those of a peer are, as nothing more is read from it until its mark is in the note. Marks of this node that
 * the note lacks are in the ledger, unless the journal was stored without one.
 */
static bool
is_surely_before(const Move *move, const char *node)
{
	if (g_str_equal(node, move->self))
		return move->has_ledger;
	return !(move->has_forgotten && g_str_equal(node, move->other));
}

/* An old node outside the map may not pass on how many workers a mark stands for. */
static void
set_mark(const Move *move, const char *node, const MoveMessage *mark)
{
	marks_expect(move->marks, node, mark->n_workers);
	marks_set(move->marks, node, mark->worker);
	if (move->is_agreed)
		marks_set_rest(move->marks, node, mark->n_workers);
}

static void
pass_mark(const Move *move, const char *node, const MoveMessage *mark)
{
	give(move, marks_pass(move->marks, node, mark->worker));
	if (move->is_agreed)
		give(move, marks_pass_rest(move->marks, node, mark->n_workers));
}

static void
set_own_marks(Move *move, const VmqMsg *before)
{
	for (MoveMessage mark; move_take_own_mark(move, before, &mark);)
		set_mark(move, move->self, &mark);
}

static VmqMoveVerdict
on_new_message(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	Move       *move = data;
	unsigned    worker;
	const char *node = move_find_source(move, msg, &worker);

	if (grant->group != 0)
		return VMQ_MOVE_TAKE;
	set_own_marks(move, msg);
	switch (marks_place(move->marks, node, worker)) {
	case MARKS_BEFORE:
		return move->phase == PHASE_RESTORING && !is_surely_before(move, node)
		               ? VMQ_MOVE_TAKE
		               : VMQ_MOVE_DROP;
	case MARKS_AFTER:
		return VMQ_MOVE_TAKE;
	case MARKS_HOLD:
		break;
	}
	move->n_held++;
	marks_hold(move->marks, node, worker, held_new(msg, grant));
	return VMQ_MOVE_KEEP;
}

typedef struct {
	VmqKeptMessageFunc func;
	void              *data;
} EachKept;

static void
pass_kept(gpointer message, gpointer data)
{
	const Held     *held = message;
	const EachKept *each = data;

	each->func(held->msg, &held->grant, each->data);
}

static void
each_kept(void *data, VmqKeptMessageFunc func, void *func_data)
{
	marks_foreach_held(((const Move *) data)->marks, pass_kept, &(EachKept){func, func_data});
}

/* ---- the end ---- */

static void
send_done(const Move *move)
{
	move_send(move, &(MoveMessage){.type = MOVE_DONE,
	                               .number = move->number,
	                               .client_id = vmq_bytes(move->client_id),
	                               .mount = vmq_bytes(move->mount != NULL ? move->mount : "")});
}

static void
on_new_end(void *data)
{
	Move *move = data;

	give(move, marks_release(move->marks));
	if (move->phase == PHASE_TRAILING)
		return;
	send_done(move);
	move_end(move);
}

void
move_end_merge(Move *move)
{
	if (move->phase == PHASE_MERGING)
		vmq_session_pin(move->session, false);
	send_done(move);
	move_end(move);
}

static void
check_complete(Move *move)
{
	if (move_is_complete(move))
		move_finish(move);
}

static const VmqMoveOps new_ops = {
	.on_message = on_new_message,
	.each_kept = each_kept,
	.on_end = on_new_end,
};

/* So that the move can go on if this node crashes. In a note, MOVE_AGAIN stands for `has_forgotten`. */
static void
write_note(const Move *move)
{
	if (move->phase != PHASE_ARRIVING || !vmq_journal_exists())
		return;

	g_autoptr(GByteArray) note = g_byte_array_sized_new(USUAL_NOTE_BYTES);

	move_message_put(note,
	                 &(MoveMessage){.type = MOVE_STATE,
	                                .flags = MOVE_LEDGER | (move->has_all ? MOVE_LAST : 0) |
	                                         (move->has_forgotten ? MOVE_AGAIN : 0),
	                                .number = move->number,
	                                .claim = move->last_taken,
	                                .node = vmq_bytes(move->other)});
	marks_pack(move->marks, note); /* as its records */
	vmq_session_note(move->session, (VmqBytes){note->data, note->len});
}

static void
on_note_due(void *data)
{
	Move *move = data;

	move->is_note_due = false;
	write_note(move);
}

/* Each worker of each node changes it twice, and many of them in one turn. */
static void
change_note(Move *move)
{
	if (move->phase != PHASE_ARRIVING || move->is_note_due)
		return;
	move->is_note_due = true;
	vmq_session_note_later(move->session, on_note_due);
}

/* The session has the note of another move, or none. Marks are not kept: they are set again. */
static void
write_merge(const Move *move)
{
	if ((move->phase != PHASE_MERGING && move->phase != PHASE_TRAILING) ||
	    vmq_addr_is_none(move->ledger))
		return;

	g_autoptr(VmqMsg) entry = move_message_new(
		&(MoveMessage){.type = MOVE_STATE,
	                       .flags = move->has_all ? MOVE_LAST : 0,
	                       .number = move->number,
	                       .claim = move->last_taken,
	                       .node = vmq_bytes(move->other),
	                       .client_id = vmq_bytes(move->client_id),
	                       .mount = vmq_bytes(move->mount != NULL ? move->mount : "")});

	vmq_sink_send_kept(move->ledger, entry);
}

static void
send_let_go(const Move *move)
{
	move_send(move, &(MoveMessage){.type = MOVE_LET_GO, .number = move->number});
}

void
move_let_go(void *data)
{
	Move     *move = data;
	MovePhase phase = move->phase;

	if (phase != PHASE_ARRIVING && phase != PHASE_MERGING)
		return;
	move_set_phase(move, PHASE_TRAILING);
	if (phase == PHASE_ARRIVING)
		vmq_session_end_move(move->session);
	else
		vmq_session_pin(move->session, false);
	write_merge(move);
	send_let_go(move);
}

/* Only the order can suffer. */
static void
stop_holding(const Move *move)
{
	GPtrArray *held = marks_release(move->marks);

	if (move->is_agreed && held->len > 0)
		vmq_warn_limited(
			10000, "cluster",
			"client=%s may get messages out of order: more than %d have waited "
			"for older ones that are still at %s",
			move->client_id, MAX_HELD, move->other);
	give(move, held);
}

static void
on_check(void *data)
{
	Move   *move = data;
	int64_t passed_ms = vmq_now_ms() - move->begin_ms;

	vmq_timer_set(move->timer, move->phase == PHASE_TRAILING ? MOVE_END_MS : MOVE_CHECK_MS);
	if (move->phase == PHASE_UNCOUNTED) {
		if (passed_ms >= MOVE_END_MS && move->watch == NULL)
			move_end(move);
		return;
	}
	if (passed_ms >= move->timeout_ms && (!move->is_agreed || move->n_held > MAX_HELD))
		stop_holding(move);
	if (passed_ms >= MOVE_END_MS)
		move_report_overdue(move);
	check_complete(move);
}

/* ---- what it is told ---- */

static void
on_new_mark(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	Move       *move = data;
	const char *origin = vmq_msg_get_origin(msg);
	MoveMessage mark;

	(void) grant;
	if (origin == NULL)
		origin = move->self;
	if (!move_message_read(vmq_msg_get_payload(msg), &mark))
		return;
	if (mark.type == MOVE_RESTARTED) {
		move->has_forgotten = true;
		give(move, marks_forget(move->marks, origin));
		change_note(move);
		return;
	}
	set_mark(move, origin, &mark);
	if (mark.flags & MOVE_DIRECT)
		pass_mark(move, origin, &mark);
	change_note(move);
	check_complete(move);
}

static const VmqSinkOps new_mark_ops = {.deliver = on_new_mark};

static void
enter(Move *move, MovePhase phase)
{
	move_set_phase(move, phase);
	if (phase == PHASE_UNCOUNTED)
		g_clear_pointer(&move->marks, marks_free);
	else
		move->sink = vmq_sink_open(&new_mark_ops, move);
	if (phase == PHASE_MERGING)
		vmq_session_pin(move->session, true);
	move->timer = vmq_timer_new(on_check, move);
	vmq_timer_set(move->timer, MOVE_CHECK_MS);
}

static void
begin(Move *move, VmqBytes records)
{
	move->begin_ms = vmq_now_ms();
	/* Before the session, whose callbacks need them. */
	move->marks = marks_new(held_free);
	if (vmq_session_arrive(records, &new_ops, move, &move->session))
		enter(move, PHASE_ARRIVING);
	else if (!vmq_addr_is_none(move->session))
		enter(move, PHASE_MERGING);
	else
		enter(move, PHASE_UNCOUNTED);
	write_merge(move);
}

static void
on_safe(void *data)
{
	Move *move = data;

	if (!vmq_journal_is_safe(move->safe_mark))
		return;
	vmq_journal_watch_free(g_steal_pointer(&move->watch));
	vmq_invoke(0, move->events->on_arrived, move, NULL);
}

/* Marks make this node count the messages, so none may be set for a session that it can still lose. */
static void
report_when_safe(Move *move)
{
	if (move->phase == PHASE_UNCOUNTED)
		send_done(move);
	else if (move->phase == PHASE_TRAILING) /* one of the two nodes was started again */
		send_let_go(move);
	move->is_member = !vmq_addr_is_none(move->session) && vmq_session_is_member(move->session);
	vmq_invoke(0, move->events->on_whole, move, NULL);
	move->safe_mark = vmq_journal_mark();
	if (move->watch == NULL)
		move->watch = vmq_journal_watch_new(on_safe, move);
	on_safe(move);
}

/* A part of the session, or a message for it. */
static void
add_records(const Move *move, const MoveMessage *message)
{
	if (move->phase != PHASE_TRAILING) {
		vmq_session_add(move->session, message->records);
		return;
	}

	MoveMessage late = {.type = MOVE_MESSAGE,
	                    .number = move->number,
	                    .node = message->type == MOVE_STATE ? vmq_bytes(move->other)
	                                                        : message->node,
	                    .client_id = vmq_bytes(move->client_id),
	                    .mount = vmq_bytes(move->mount != NULL ? move->mount : ""),
	                    .records = message->records};

	move->events->on_late(move->moves, &late);
}

static void
take_state(Move *move, const MoveMessage *state)
{
	if (move->phase == PHASE_COMING)
		begin(move, state->records);
	else if (state->records.size > 0)
		add_records(move, state);
	if (state->flags & MOVE_LAST && !move->has_all) {
		move->has_all = true;
		write_merge(move);
	}
	write_note(move);
	if (state->flags & MOVE_LAST)
		report_when_safe(move);
}

/* `number` is that of the message in the stream of the old node; 0: none. */
static void
take_message(Move *move, const VmqMsg *msg, uint64_t number)
{
	MoveMessage message;

	/* If this node was killed before the peer knew that it has the message, that comes again. */
	if (!move_message_read(vmq_msg_get_payload(msg), &message) ||
	    (number != 0 && number <= move->last_taken))
		return;
	move->last_taken = MAX(move->last_taken, number);

	g_autofree char *node = g_strndup((const char *) message.node.data, message.node.size);

	if (message.type == MOVE_STATE) {
		take_state(move, &message);
	} else if (message.type == MOVE_MESSAGE) {
		/* An old node that was started again has forgotten this mark. */
		if (*node == '\0' || move->marks == NULL ||
		    !marks_has_passed(move->marks, node, message.worker))
			add_records(move, &message);
		change_note(move);
	} else if (message.type == MOVE_RESTARTED && move->marks != NULL) {
		marks_forget_passed(move->marks, move->other);
		change_note(move);
	} else if (message.type == MOVE_PASSED && move->marks != NULL) {
		pass_mark(move, node, &message);
		change_note(move);
		check_complete(move);
	}
}

void
move_read_note(Move *move, VmqBytes note)
{
	MoveMessage message;

	marks_free(move->marks);
	move->marks = marks_new(held_free);
	if (move_message_read(note, &message) && marks_unpack(move->marks, message.records))
		move->has_all = message.flags & MOVE_LAST;
	move->has_forgotten = message.flags & MOVE_AGAIN;
	move->has_ledger = message.flags & MOVE_LEDGER;
	move->last_taken = move->number_there = message.claim;
}

void
move_arrive_again(void *data)
{
	Move *move = data;

	move->begin_ms = vmq_now_ms();
	move_set_phase(move, PHASE_RESTORING);
	if (vmq_session_arrive_again(move->client_id, move->mount, &new_ops, move,
	                             &move->session)) {
		set_own_marks(move, NULL);
		enter(move, PHASE_ARRIVING);
	} else {
		enter(move, PHASE_UNCOUNTED);
	}
	write_note(move); /* the replicas may lack what the disk had */
	if (move->has_all)
		report_when_safe(move);
}

void
move_merge_again(void *data)
{
	Move *move = data;

	move->begin_ms = vmq_now_ms();
	enter(move, vmq_session_find(move->client_id, move->mount, &move->session)
	                    ? PHASE_MERGING
	                    : PHASE_TRAILING);
	write_merge(move); /* likewise */
	if (move->has_all)
		report_when_safe(move);
}

static void
take_late(const Move *move, const VmqMsg *msg)
{
	MoveMessage message;

	if (move_message_read(vmq_msg_get_payload(msg), &message) && message.type == MOVE_MESSAGE)
		move->events->on_late(move->moves, &message);
}

void
move_take(void *data)
{
	MoveNews *news = data;
	Move     *move = news->move;

	if (move->phase != PHASE_ENDED && news->msg != NULL)
		take_message(move, news->msg, news->number);
	else if (news->msg != NULL && (news->number == 0 || news->number > move->last_taken))
		take_late(move, news->msg);
	for (unsigned i = 0; move->marks != NULL && news->nodes != NULL && news->nodes[i] != NULL;
	     i++)
		marks_expect(move->marks, news->nodes[i], 0);
	if (move->marks != NULL && news->nodes != NULL && !news->is_addition) {
		move->is_expecting = true;
		move->linger_ms = vmq_now_ms() + news->linger_ms;
		check_complete(move);
	}
	move_drop(news);
}

void
move_take_batch(void *data)
{
	MoveBatch *batch = data;

	for (guint i = 0; i < batch->moves->len; i++) {
		Move *move = batch->moves->pdata[i];

		if (move->phase != PHASE_ENDED)
			take_message(move, batch->msg, batch->number);
	}
	move_drop_batch(batch);
}

void
move_drop_batch(void *data)
{
	MoveBatch *batch = data;

	vmq_msg_unref(batch->msg);
	g_ptr_array_unref(batch->moves);
	g_free(batch);
}

void
move_drop(void *data)
{
	MoveNews *news = data;

	vmq_msg_unref(news->msg);
	g_strfreev(news->nodes);
	g_free(news);
}

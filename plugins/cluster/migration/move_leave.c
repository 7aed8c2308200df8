/* SPDX-License-Identifier: Apache-2.0 */
/* move_leave.c - one session that moves: the old node */
#include "migration/move_priv.h"
#include "relay/common/entry.h"
#include "relay/common/shared.h"

#include <stdatomic.h>

#include <vibemq/broker.h>

/* A session cannot leave yet: how often that is looked at. */
#define RETRY_MS 10

/*
 * While so many KiB of sessions wait for the new node, no other one leaves. A small one only does so if very
 * many do: it must not wait until all large ones have left. That is a part of limits.memory_limit at most.
 */
#define MAX_WAITING_KIB       (4 * 1024)
#define MAX_SMALL_WAITING_KIB (64 * 1024)
#define SMALL_MEMORY_DIVISOR  64
#define SMALL_BYTES           (64 * 1024)

#define OLD_END_MS (5 * MOVE_END_MS)

/* A Clean Start waits so long for the journal. Then its node is told to keep it, if it can. */
#define SECURE_MS 200

/* ---- messages that are passed on ---- */

/* A node that knows the move is not told the name of the client each time, as that can be long. */
static void
send_records(const Move *move, MoveMessage message, bool is_known)
{
	message.number = move->number;
	message.claim = move->claim;
	if (!is_known) {
		message.client_id = vmq_bytes(move->client_id);
		message.mount = vmq_bytes(move->mount != NULL ? move->mount : "");
	}
	move_send(move, &message);
}

static void
send_state(VmqBytes records, void *data)
{
	Move *move = data;
	gint  n_kib = (gint) (records.size / 1024) + 1;

	g_atomic_int_add(&move->load->n_coming, n_kib);
	move->n_coming += n_kib;
	send_records(move, (MoveMessage){.type = MOVE_STATE, .records = records}, move->is_named);
	move->is_named = true;
}

/* A message for the session, with the source whose marks decide who counts it; NULL: it counts here. */
typedef struct {
	const Move *move;
	const char *node;
	unsigned    worker;
	bool        may_be_there; /* see MOVE_AGAIN */
} Passing;

/* Names up to this size are repeated with each message, so that this also arrives if the new node has given up. */
#define MAX_REPEATED_BYTES 1024

static bool
has_short_names(const Move *move)
{
	return strlen(move->client_id) + (move->mount != NULL ? strlen(move->mount) : 0) <=
	       MAX_REPEATED_BYTES;
}

/* The new node knows the move until this source has set its mark, unless that takes too long. */
static void
send_message(VmqBytes records, void *data)
{
	const Passing *passing = data;

	send_records(passing->move,
	             (MoveMessage){.type = MOVE_MESSAGE,
	                           .flags = passing->may_be_there ? MOVE_AGAIN : 0,
	                           .worker = (uint8_t) passing->worker,
	                           .node = vmq_bytes(passing->node != NULL ? passing->node : ""),
	                           .records = records},
	             passing->node != NULL && !has_short_names(passing->move));
}

/*
 * Whether the new node has the message already if the move has ended there. A move between journals of the map
 * waits for the marks of all that the new node knows. One that it gets to know later sends it everything until
 * it has told its interest.
 */
static bool
comes_directly(const Move *move, const char *node)
{
	return move->is_again || (move->is_agreed && directory_has_tag(node));
}

/* Also one that has come before: the new node may have forgotten it, or its node may have other workers now. */
static void
pass_mark(Move *move, const char *origin, const MoveMessage *mark)
{
	MoveMessage passed = {.type = MOVE_PASSED,
	                      .number = move->number,
	                      .worker = mark->worker,
	                      .n_workers = mark->n_workers,
	                      .node = vmq_bytes(origin)};

	marks_set(move->marks, origin, mark->worker);
	if (move->passes != NULL)
		passes_add(move->passes, move->peer, &passed);
	else
		move_send(move, &passed);
}

static void
pass_own_marks(Move *move, const VmqMsg *before)
{
	for (MoveMessage mark; move_take_own_mark(move, before, &mark);)
		pass_mark(move, move->self, &mark);
}

static VmqMoveVerdict
on_old_message(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	Move       *move = data;
	unsigned    worker;
	const char *node = move_find_source(move, msg, &worker);

	pass_own_marks(move, msg);
	if (grant->group != 0) /* a shared group has chosen this member, and no other */
		vmq_session_pack(move->session, msg, grant, send_message,
		                 &(Passing){.move = move, .worker = worker});
	else if (marks_place(move->marks, node, worker) == MARKS_BEFORE)
		vmq_session_pack(move->session, msg, grant, send_message,
		                 &(Passing){move, node, worker, comes_directly(move, node)});
	return VMQ_MOVE_DROP;
}

static void
on_old_end(void *data)
{
	move_end(data);
}

static gint
get_max_waiting_kib(size_t bytes)
{
	uint64_t kib = vmq_memory_get_limit() / SMALL_MEMORY_DIVISOR / 1024;

	if (bytes > SMALL_BYTES)
		return MAX_WAITING_KIB;
	if (kib == 0 || kib > (uint64_t) MAX_SMALL_WAITING_KIB)
		return MAX_SMALL_WAITING_KIB;
	return MAX((gint) kib, MAX_WAITING_KIB * 5 / 4);
}

bool
move_decide_right(Move *move, LeaveRight outcome)
{
	LeaveRight former = RIGHT_OPEN;

	return atomic_compare_exchange_strong(&move->right, &former, outcome) || former == outcome;
}

/* The last question before the session leaves. */
static bool
has_room(void *data, size_t bytes)
{
	Move      *move = data;
	SpoolLoad *load = move->load;

	if (move->must_stay || move->is_cancelled ||
	    (!move->is_urgent &&
	     g_atomic_int_get(&load->n_here) + g_atomic_int_get(&load->n_coming) >=
	             get_max_waiting_kib(bytes)) ||
	    !move_decide_right(move, RIGHT_USED))
		return false;
	if (move->lend == NULL || move->lend(move))
		return true;
	move->right = RIGHT_OPEN; /* the session waits for a loan */
	return false;
}

static const VmqMoveOps old_ops = {
	.has_room = has_room,
	.on_message = on_old_message,
	.on_end = on_old_end,
};

static void
on_old_mark(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	Move       *move = data;
	const char *origin = vmq_msg_get_origin(msg);
	MoveMessage mark;

	(void) grant;
	if (!move_message_read(vmq_msg_get_payload(msg), &mark))
		return;
	pass_mark(move, origin != NULL ? origin : move->self, &mark);
}

static const VmqSinkOps old_mark_ops = {.deliver = on_old_mark};

/* ---- the session leaves, or does not ---- */

void
move_send_end(const Move *move)
{
	send_records(move, (MoveMessage){.type = MOVE_STATE, .flags = MOVE_LAST}, false);
}

/*
 * Who frees the move if the broker stops before a call is made. If the session has left, it still uses the
 * move, and its end frees that.
 */
static VmqInvokeFunc
get_drop(const Move *move)
{
	return move->result == VMQ_LEAVE_DONE && !move->is_clean ? NULL : move_free;
}

static void
report(void *data)
{
	Move *move = data;

	vmq_invoke(0, move->events->on_left, move, get_drop(move));
}

/* Not in this turn: a will, and the session, are sent to other workers at the end. */
static void
report_later(Move *move)
{
	vmq_invoke(vmq_worker_here(), report, move, get_drop(move));
}

/* Each connection of a client can leave a move that waits here, so the pauses grow. */
static unsigned
choose_pause_ms(const Move *move)
{
	if (move->result != VMQ_LEAVE_ARRIVING || move->must_stay)
		return RETRY_MS;
	return (unsigned) CLAMP((vmq_now_ms() - move->begin_ms) / 8, RETRY_MS, MOVE_CHECK_MS);
}

/* The session leaves without the messages that are still on their way to it. */
static void
end_last_move(const Move *move)
{
	vmq_warn_limited(10000, "cluster",
	                 "client=%s moves to %s before all nodes have noticed its last move: "
	                 "messages can be lost",
	                 move->client_id, move->other);
	vmq_session_end_move(move->session);
}

/*
 * The session has not arrived here completely, or too many others are leaving. In the first case it
 * stays when its client has waited for too long.
 */
static void
leave_later(Move *move)
{
	if (move->phase == PHASE_ASKED) {
		move_set_phase(move, PHASE_DELAYED);
		move->begin_ms = vmq_now_ms();
		vmq_invoke(0, move->events->on_waiting, move, NULL);
	}
	if (move->result == VMQ_LEAVE_ARRIVING && !move->is_rest &&
	    vmq_now_ms() - move->begin_ms >= move->timeout_ms)
		move->must_stay = true;
	else if (move->result == VMQ_LEAVE_ARRIVING && move->may_leave_incomplete &&
	         vmq_now_ms() - move->begin_ms >= move->timeout_ms / 2)
		end_last_move(move);
	if (move->timer == NULL)
		move->timer = vmq_timer_new(move_leave, move);
	vmq_timer_set(move->timer, choose_pause_ms(move));
}

static void
on_old_check(void *data)
{
	Move *move = data;

	vmq_timer_set(move->timer, MOVE_END_MS);
	move_report_overdue(move);
}

/* The session has left: messages for it are passed on from now on. */
static void
begin_passing(Move *move)
{
	move_set_phase(move, PHASE_PASSING);
	if (move->marks == NULL)
		move->marks = marks_new(NULL);
	move->sink = vmq_sink_open(&old_mark_ops, move);
	move->timer = vmq_timer_new(on_old_check, move);
	vmq_timer_set(move->timer, OLD_END_MS);
	report_later(move);
}

/* No session leaves. */
static void
answer(void *data)
{
	Move *move = data;

	move_set_phase(move, PHASE_ANSWERED);
	move_release(move);
	report_later(move);
}

static void
on_end_safe(void *data)
{
	Move *move = data;

	if (vmq_journal_is_safe(move->safe_mark))
		answer(move);
}

static void
on_end_late(void *data)
{
	Move *move = data;

	if (move->is_clean) {
		move->is_unsafe = true;
		/* that may last, and later claims would wait behind this one */
	} else if (vmq_journal_is_full()) {
		move->result = VMQ_LEAVE_FULL;
	} else {
		vmq_timer_set(move->timer, SECURE_MS);
		return;
	}
	answer(move);
}

/* The client would begin a new session, and a crash of this node could bring the old one back. */
static void
answer_when_safe(Move *move)
{
	bool has_ended = move->result == VMQ_LEAVE_DONE || (move->result == VMQ_LEAVE_NO_SESSION &&
	                                                    move->newer == 0 && move->follows_end);

	move->safe_mark = vmq_journal_mark();
	if (!has_ended || vmq_journal_is_safe(move->safe_mark)) {
		answer(move);
		return;
	}
	move_set_phase(move, PHASE_SECURING);
	vmq_invoke(0, move->events->on_securing, move, NULL);
	move->watch = vmq_journal_watch_new(on_end_safe, move);
	if (move->is_agreed) {
		move->timer = vmq_timer_new(on_end_late, move);
		vmq_timer_set(move->timer, SECURE_MS);
	}
}

void
move_leave_again(void *data)
{
	Move *move = data;

	move->result = VMQ_LEAVE_NO_SESSION;
	move->marks = marks_new(NULL);
	if (move->is_cancelled) {
		vmq_session_forget(move->name);
	} else if (vmq_session_leave_again(move->name, &old_ops, move, NULL, NULL,
	                                   &move->session)) {
		move->result = VMQ_LEAVE_DONE;
		pass_own_marks(move, NULL);
		begin_passing(move);
		return;
	}
	answer(move);
}

bool
move_cannot_leave(const Move *move)
{
	return move->result == VMQ_LEAVE_ARRIVING || move->result == VMQ_LEAVE_FULL;
}

void
move_leave(void *data)
{
	Move           *move = data;
	VmqSessionOwner owner = {move->client_id, move->mount, move->username, move->is_rest};

	if (move->is_clean) {
		move->result = move->stamp != 0
		                       ? vmq_session_end_before(&owner, move->stamp, &move->newer)
		                       : vmq_session_end(&owner);
		answer_when_safe(move);
		return;
	}
	if (!move->is_agreed && vmq_session_has_segments(&owner)) {
		move->must_stay = true;
		vmq_warn_limited(
			10000, "cluster",
			"the session of client=%s has a long queue on disk, and cannot move to "
			"%s: for that, give both nodes " CLUSTER_MAP_OPTIONS,
			move->client_id, move->other);
	}
	move->result =
		vmq_session_leave(&owner, move->name, &old_ops, move, send_state, &move->session);
	move->must_stay |= move->result == VMQ_LEAVE_FULL && vmq_journal_is_full();
	move->must_stay |= move->right == RIGHT_WITHDRAWN;
	if (move_cannot_leave(move) && !move->must_stay && !move->is_cancelled) {
		leave_later(move);
		return;
	}
	vmq_timer_free(g_steal_pointer(&move->timer));
	if (move->result == VMQ_LEAVE_DONE)
		begin_passing(move);
	else
		answer_when_safe(move);
}

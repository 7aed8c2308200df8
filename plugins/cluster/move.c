/* SPDX-License-Identifier: Apache-2.0 */
/* move.c - one session that moves, on the old node or on the new one */
#include "move.h"

#include <string.h>

#include <vibemq/journal.h>
#include <vibemq/log.h>

/* A session cannot leave yet: how often that is looked at. */
#define RETRY_MS 10

/*
 * While so many KiB of sessions wait for the new node, no other one leaves. A small one only does so if very
 * many do: it must not wait until all large ones have left.
 */
#define MAX_WAITING_KIB       (4 * 1024)
#define MAX_SMALL_WAITING_KIB (64 * 1024)
#define SMALL_BYTES           (64 * 1024)

/* After this time control decides whether marks can still come. */
#define END_MS     60000
#define OLD_END_MS (5 * END_MS)

#define CHECK_MS 500

/* After this time it is logged why a move has not ended. */
#define SLOW_MS 2000

static void
send(const Move *move, const MoveMessage *message)
{
	g_autoptr(VmqMsg) msg = move_message_new(message);

	vmq_sink_send_kept(move->peer, msg);
}

/* The node and the worker that have published a message. */
static const char *
source_of(const Move *move, const VmqMsg *msg, unsigned *worker)
{
	const char *origin = vmq_msg_get_origin(msg);

	*worker = vmq_msg_get_publisher(msg).worker;
	return origin != NULL ? origin : move->self;
}

static void
end(Move *move)
{
	move->has_ended = true;
	if (!vmq_addr_is_none(move->sink))
		vmq_sink_close(move->sink);
	vmq_timer_free(g_steal_pointer(&move->timer));
	g_clear_pointer(&move->marks, marks_free);
	vmq_invoke(0, move->events->on_ended, move, move_free);
}

static void
check_complete(Move *move)
{
	const char *missing = "this one";
	bool        is_complete = marks_are_complete(move->marks, &missing);

	if (move->is_expecting && vmq_now_ms() >= move->linger_ms && is_complete)
		vmq_session_end_move(move->session);
	else if (vmq_now_ms() - move->begin_ms >= SLOW_MS)
		vmq_debug("cluster",
		          "the move of client=%s from %s has not ended for %" G_GINT64_FORMAT
		          " ms: it waits for %s%s",
		          move->client_id, move->other, vmq_now_ms() - move->begin_ms,
		          !is_complete ? "marks of " : "",
		          !is_complete          ? missing
		          : !move->is_expecting ? "the number of its last part"
		                                : "VibeMQ nodes");
}

/* ---- the old node ---- */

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
	send(move, &message);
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
	bool is_shared; /* a shared group has chosen this member: nobody else gets the message */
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
	bool           may_be_there = passing->move->is_again && !passing->is_shared;

	send_records(passing->move,
	             (MoveMessage){.type = MOVE_MESSAGE,
	                           .flags = may_be_there ? MOVE_AGAIN : 0,
	                           .worker = (uint8_t) passing->worker,
	                           .node = vmq_bytes(passing->node != NULL ? passing->node : ""),
	                           .records = records},
	             (passing->node != NULL || may_be_there) && !has_short_names(passing->move));
}

static VmqMoveVerdict
on_old_message(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	const Move *move = data;
	unsigned    worker;
	const char *node = source_of(move, msg, &worker);
	bool        is_shared = grant->group != 0;

	if (is_shared || marks_place(move->marks, node, worker) == MARKS_BEFORE)
		vmq_session_pack(move->session, msg, grant, send_message,
		                 &(Passing){move, is_shared ? NULL : node, worker, is_shared});
	return VMQ_MOVE_DROP;
}

static void
on_old_end(void *data)
{
	end(data);
}

static bool
has_room(void *data, size_t bytes)
{
	const Move *move = data;
	SpoolLoad  *load = move->load;

	if (move->must_stay)
		return false;
	return g_atomic_int_get(&load->n_here) + g_atomic_int_get(&load->n_coming) <
	       (bytes > SMALL_BYTES ? MAX_WAITING_KIB : MAX_SMALL_WAITING_KIB);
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
	if (origin == NULL)
		origin = move->self;
	if (move->marks == NULL || !move_message_read(vmq_msg_get_payload(msg), &mark) ||
	    !marks_set(move->marks, origin, mark.worker))
		return;
	send(move, &(MoveMessage){.type = MOVE_PASSED,
	                          .number = move->number,
	                          .worker = mark.worker,
	                          .node = vmq_bytes(origin)});

	/* After MOVE_MERGED the new node does not count the marks, so they are counted here. */
	GPtrArray *held = marks_pass(move->marks, origin, mark.worker);

	g_clear_pointer(&held, g_ptr_array_unref);
	marks_expect(move->marks, origin, mark.n_workers);
	if (move->is_expecting)
		check_complete(move);
}

static const VmqSinkOps old_mark_ops = {.deliver = on_old_mark};

void
move_finish(void *data)
{
	const Move *move = data;

	/* Without marks, the session is not that of this move. */
	if (!move->has_ended && move->marks != NULL)
		vmq_session_end_move(move->session);
}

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
	return (unsigned) CLAMP((vmq_now_ms() - move->begin_ms) / 8, RETRY_MS, CHECK_MS);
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
	if (move->begin_ms == 0) {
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

	vmq_timer_set(move->timer, END_MS);
	vmq_invoke(0, move->events->on_overdue, move, NULL);
}

/* The session has left: messages for it are passed on from now on. */
static void
begin_passing(Move *move)
{
	move->marks = marks_new(NULL);
	move->sink = vmq_sink_open(&old_mark_ops, move);
	move->timer = vmq_timer_new(on_old_check, move);
	vmq_timer_set(move->timer, OLD_END_MS);
}

void
move_leave_again(void *data)
{
	Move   *move = data;
	Passing passing = {.move = move};

	move->result = VMQ_LEAVE_NO_SESSION;
	if (vmq_session_leave_again(move->name, &old_ops, move, send_message, &passing,
	                            &move->session)) {
		move->result = VMQ_LEAVE_DONE;
		begin_passing(move);
	}
	report_later(move);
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
		move->result = vmq_session_end(&owner);
		report_later(move);
		return;
	}
	move->result =
		vmq_session_leave(&owner, move->name, &old_ops, move, send_state, &move->session);
	if (move_cannot_leave(move) && !move->must_stay) {
		leave_later(move);
		return;
	}
	vmq_timer_free(g_steal_pointer(&move->timer));
	if (move->result == VMQ_LEAVE_DONE)
		begin_passing(move);
	report_later(move);
}

/* ---- the new node: messages that are held ---- */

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
 * Those of a peer are, as nothing more is read from it until its mark is in the note. But a worker of
 * this node may have sent its mark to the old node just before the crash.
 */
static bool
is_surely_before(const Move *move, const char *node)
{
	return !g_str_equal(node, move->self) &&
	       !(move->has_forgotten && g_str_equal(node, move->other));
}

static VmqMoveVerdict
on_new_message(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	const Move *move = data;
	unsigned    worker;
	const char *node = source_of(move, msg, &worker);

	if (grant->group != 0)
		return VMQ_MOVE_TAKE;
	switch (marks_place(move->marks, node, worker)) {
	case MARKS_BEFORE:
		return !move->is_restoring || is_surely_before(move, node) ? VMQ_MOVE_DROP
		                                                           : VMQ_MOVE_TAKE;
	case MARKS_AFTER:
		return VMQ_MOVE_TAKE;
	case MARKS_HOLD:
		break;
	}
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

/* ---- the new node: the end ---- */

static void
send_done(const Move *move, uint8_t flags)
{
	send(move, &(MoveMessage){.type = MOVE_DONE,
	                          .flags = flags,
	                          .number = move->number,
	                          .client_id = vmq_bytes(move->client_id),
	                          .mount = vmq_bytes(move->mount != NULL ? move->mount : "")});
}

static void
on_new_end(void *data)
{
	Move *move = data;

	give(move, marks_release(move->marks));
	send_done(move, 0);
	end(move);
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
	g_autoptr(GByteArray) packed = g_byte_array_new();

	if (move->marks == NULL || !vmq_journal_exists())
		return;
	marks_pack(move->marks, packed);

	g_autoptr(VmqMsg) note = move_message_new(&(MoveMessage){
		.type = MOVE_STATE,
		.flags = (move->has_all ? MOVE_LAST : 0) | (move->has_forgotten ? MOVE_AGAIN : 0),
		.number = move->number,
		.claim = move->last_taken,
		.node = vmq_bytes(move->other),
		.records = {packed->data, packed->len}});

	vmq_session_note(move->session, vmq_msg_get_payload(note));
}

static void
on_check(void *data)
{
	Move   *move = data;
	int64_t passed_ms = vmq_now_ms() - move->begin_ms;

	vmq_timer_set(move->timer, CHECK_MS);
	if (move->marks == NULL) { /* the session was here before, and gets what is passed on */
		if (passed_ms >= END_MS)
			end(move);
		return;
	}
	if (passed_ms >= move->timeout_ms) /* from now on, only the order can suffer */
		give(move, marks_release(move->marks));
	if (passed_ms >= END_MS)
		vmq_invoke(0, move->events->on_overdue, move, NULL);
	check_complete(move);
}

/* ---- the new node: what it is told ---- */

static void
on_new_mark(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	Move       *move = data;
	const char *origin = vmq_msg_get_origin(msg);
	MoveMessage mark;

	(void) grant;
	if (origin == NULL)
		origin = move->self;
	if (move->marks == NULL || !move_message_read(vmq_msg_get_payload(msg), &mark))
		return;
	if (mark.type == MOVE_RESTARTED) {
		move->has_forgotten = true;
		give(move, marks_forget(move->marks, origin));
		write_note(move);
		return;
	}
	marks_expect(move->marks, origin, mark.n_workers);
	marks_set(move->marks, origin, mark.worker);
	if (mark.flags & MOVE_DIRECT)
		give(move, marks_pass(move->marks, origin, mark.worker));
	write_note(move);
	check_complete(move);
}

static const VmqSinkOps new_mark_ops = {.deliver = on_new_mark};

static void
begin(Move *move, VmqBytes records)
{
	move->has_begun = true;
	move->begin_ms = vmq_now_ms();
	/* Before the session, whose callbacks need them. */
	move->marks = marks_new(held_free);
	if (vmq_session_arrive(records, &new_ops, move, &move->session))
		move->sink = vmq_sink_open(&new_mark_ops, move);
	else
		g_clear_pointer(&move->marks, marks_free);
	move->timer = vmq_timer_new(on_check, move);
	vmq_timer_set(move->timer, CHECK_MS);
}

static void
take_state(Move *move, const MoveMessage *state)
{
	if (!move->has_begun)
		begin(move, state->records);
	else if (state->records.size > 0)
		vmq_session_add(move->session, state->records);
	move->has_all |= (state->flags & MOVE_LAST) != 0;
	write_note(move);
	if (!(state->flags & MOVE_LAST))
		return;
	if (move->marks == NULL)
		send_done(move, vmq_addr_is_none(move->session) ? 0 : MOVE_MERGED);
	vmq_invoke(0, move->events->on_arrived, move, NULL);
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
			vmq_session_add(move->session, message.records);
		write_note(move);
	} else if (message.type == MOVE_RESTARTED && move->marks != NULL) {
		marks_forget_passed(move->marks, move->other);
		write_note(move);
	} else if (message.type == MOVE_PASSED && move->marks != NULL) {
		give(move, marks_pass(move->marks, node, message.worker));
		write_note(move);
		check_complete(move);
	}
}

void
move_read_note(Move *move, VmqBytes note)
{
	MoveMessage message;

	move->marks = marks_new(held_free);
	move->has_begun = true;
	if (move_message_read(note, &message) && marks_unpack(move->marks, message.records))
		move->has_all = message.flags & MOVE_LAST;
	move->has_forgotten = message.flags & MOVE_AGAIN;
	move->last_taken = move->number_there = message.claim;
}

void
move_arrive_again(void *data)
{
	Move *move = data;

	move->begin_ms = vmq_now_ms();
	move->is_restoring = true;
	if (vmq_session_arrive_again(move->client_id, move->mount, &new_ops, move, &move->session))
		move->sink = vmq_sink_open(&new_mark_ops, move);
	else
		g_clear_pointer(&move->marks, marks_free);
	move->is_restoring = false;
	move->timer = vmq_timer_new(on_check, move);
	vmq_timer_set(move->timer, CHECK_MS);
	if (move->has_all)
		vmq_invoke(0, move->events->on_arrived, move, NULL);
}

void
move_give_late(void *data)
{
	g_autoptr(VmqMsg) msg = data;
	MoveMessage message;
	VmqAddr     session = VMQ_ADDR_NONE;

	if (!move_message_read(vmq_msg_get_payload(msg), &message) || message.type != MOVE_MESSAGE)
		return;

	g_autofree char *client_id =
		g_strndup((const char *) message.client_id.data, message.client_id.size);
	g_autofree char *mount =
		message.mount.size > 0
			? g_strndup((const char *) message.mount.data, message.mount.size)
			: NULL;

	/* An old node that was started again also passes on messages that have come here directly. */
	if (message.client_id.size > 0 && !(message.flags & MOVE_AGAIN))
		vmq_session_find(client_id, mount, &session);
	vmq_session_add(session, message.records);
}

void
move_take(void *data)
{
	MoveNews *news = data;
	Move     *move = news->move;

	if (!move->has_ended && news->msg != NULL)
		take_message(move, news->msg, news->number);
	else if (news->msg != NULL && (news->number == 0 || news->number > move->last_taken))
		move_give_late(vmq_msg_ref(news->msg));
	if (!move->has_ended && move->marks != NULL && news->nodes != NULL) {
		for (unsigned i = 0; news->nodes[i] != NULL; i++)
			marks_expect(move->marks, news->nodes[i], 0);
		move->is_expecting = true;
		move->linger_ms = vmq_now_ms() + news->linger_ms;
		check_complete(move);
	}
	move_drop(news);
}

void
move_drop(void *data)
{
	MoveNews *news = data;

	vmq_msg_unref(news->msg);
	g_strfreev(news->nodes);
	g_free(news);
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
	if (move->load != NULL)
		g_atomic_rc_box_release(move->load);
	g_free(move->name);
	g_free(move->client_id);
	g_free(move->mount);
	g_free(move->username);
	g_free(move);
}

void
move_stop(void *data)
{
	Move *move = data;
	bool  has_no_session = move->has_begun && move->marks == NULL; /* it was here before */

	if (move->timer == NULL || !(move_cannot_leave(move) || has_no_session))
		return;
	vmq_timer_free(move->timer);
	move_free(move);
}

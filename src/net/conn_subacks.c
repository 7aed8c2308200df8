/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conn_subacks.c - SUBACKs that wait until the subscriptions are in force everywhere
 *
 * Other nodes have to know them (the hook on_subscribed), and a new durable group needs its queue.
 *
 * SUBSCRIBE packets that follow each other wait together, as a batch. Meanwhile the client's
 * acknowledgements are read, but no other packet: a PUBLISH may be a request whose reply needs the
 * subscription. Messages for the client wait, too, because many clients expect SUBACK first.
 */
#include "net/conn_priv.h"

#include "base/container.h"
#include "core/common/hooks.h"
#include "core/sink.h"
#include "route/dispatch.h"

/* Further SUBSCRIBE packets are read when these have been answered. */
#define MAX_BATCH 1024

/* The old node of a session that moves lacks the new subscriptions, so they wait for the move, too. */
#define MOVE_TIMEOUT_MS 380
#define MOVE_POLL_MS    5

struct Subacks {
	Timer    move_timer;
	int64_t  move_due_ms;
	VmqAddr  addr;    /* of the connection, in tickets */
	GArray  *waiting; /* of Subscribing, without filters */
	unsigned n_asked, n_answered;
};

static const VmqSinkOps subacks_kind = {.deliver = sink_refuse_message};

static void
send_suback(Conn *conn, const Subscribing *done)
{
	if (conn->close_reason == VMQ_REASON_SUCCESS)
		conn_send_suback(conn, MQTT_SUBACK, done->packet_id, buf_bytes(&done->reasons),
		                 done->why); /* [MQTT-3.8.4-1] */
}

static void
clear_waiting(void *done)
{
	buf_free(&((Subscribing *) done)->reasons);
	g_free(((Subscribing *) done)->plugin_why);
}

void
subacks_free(Subacks *batch)
{
	if (batch == NULL)
		return;
	slots_remove(worker_slots(worker_here()), batch->addr);
	worker_stop_timer(worker_here(), &batch->move_timer);
	g_array_unref(batch->waiting);
	g_free(batch);
}

typedef struct {
	GPtrArray *filters;
	VmqTicket  ticket;
} Question;

static void
question_free(void *data)
{
	g_autofree Question *question = data;

	g_ptr_array_unref(question->filters);
}

static void
on_own_answer(void *data)
{
	g_autofree VmqTicket *ticket = data;

	subacks_answer(*ticket);
}

/* Answers a ticket in place of a plugin. The connection's worker gets the answer as mail. */
static void
answer_later(VmqTicket ticket)
{
	vmq_invoke(ticket.conn.worker, on_own_answer, g_memdup2(&ticket, sizeof(ticket)), g_free);
}

static void
ask_plugins(void *data)
{
	const Question *question = data;
	unsigned        n_pending =
		hooks_subscribed((const char *const *) question->filters->pdata, question->ticket);

	for (unsigned i = n_pending; i < hooks_count_subscribed(); i++)
		answer_later(question->ticket);
	question_free(data);
}

static void
on_move_timer(Timer *timer)
{
	Subacks *batch = container_of(timer, Subacks, move_timer);

	answer_later((VmqTicket){batch->addr, ++batch->n_asked});
}

static void
begin_batch(Conn *conn)
{
	if (conn->subacks != NULL)
		return;
	conn->subacks = g_new0(Subacks, 1);
	conn->subacks->addr = slots_add(worker_slots(worker_here()), conn, &subacks_kind);
	conn->subacks->waiting = g_array_new(FALSE, FALSE, sizeof(Subscribing));
	g_array_set_clear_func(conn->subacks->waiting, clear_waiting);
	conn->subacks->move_timer.func = on_move_timer;
	conn->subacks->move_due_ms = vmq_now_ms() + MOVE_TIMEOUT_MS;
	session_await_suback(conn->session, true);
}

static void
on_queue_made(void *data)
{
	g_autofree VmqTicket *ticket = data;

	answer_later(*ticket);
}

/* The session has just told the worker of the group's queue, which opens its mail in order. */
void
subacks_await_group(Conn *conn, const char *filter)
{
	if (!limits_is_group_durable(core_limits(), filter) ||
	    dispatch_take_census(core.router, router_find_group(core.router, filter)).is_lasting)
		return;
	begin_batch(conn);

	VmqTicket ticket = {conn->subacks->addr, ++conn->subacks->n_asked};

	vmq_invoke(session_worker_for(filter), on_queue_made, g_memdup2(&ticket, sizeof(ticket)),
	           g_free);
}

void
subacks_await(Conn *conn, GPtrArray *filters)
{
	begin_batch(conn);
	conn->subacks->n_asked += hooks_count_subscribed(); /* each plugin answers */

	Question question = {g_steal_pointer(&filters),
	                     {conn->subacks->addr, conn->subacks->n_asked}};

	g_ptr_array_add(question.filters, NULL);
	vmq_invoke(0, ask_plugins, g_memdup2(&question, sizeof(question)), question_free);
}

void
subacks_add(Conn *conn, Subscribing *done)
{
	if (conn->subacks != NULL) {
		g_array_append_val(conn->subacks->waiting, *done);
		done->reasons = (Buf){0};
		done->plugin_why = NULL;
		return;
	}
	send_suback(conn, done);
	buf_free(&done->reasons);
	g_clear_pointer(&done->plugin_why, g_free);
	session_await_suback(conn->session, false); /* see vmq_client_send() */
}

/* The first full answer closes a batch, so that it ends although the client keeps subscribing. */
bool
subacks_let_pass(const Subacks *batch, MqttType type)
{
	if (type == MQTT_SUBSCRIBE)
		return batch->n_answered < hooks_count_subscribed() &&
		       batch->waiting->len < MAX_BATCH;
	return type == MQTT_PUBACK || type == MQTT_PUBREC || type == MQTT_PUBCOMP;
}

void
subacks_answer(VmqTicket ticket)
{
	const Slot *slot = slots_find(worker_slots(worker_here()), ticket.conn);
	Conn       *conn = slot != NULL && slot->kind == &subacks_kind ? slot->owner : NULL;

	if (conn == NULL || ++conn->subacks->n_answered < conn->subacks->n_asked)
		return;
	if (session_is_moving(conn->session) && vmq_now_ms() < conn->subacks->move_due_ms) {
		worker_set_timer(worker_here(), &conn->subacks->move_timer,
		                 vmq_now_ms() + MOVE_POLL_MS);
		return;
	}
	for (guint i = 0; i < conn->subacks->waiting->len; i++)
		send_suback(conn, &g_array_index(conn->subacks->waiting, Subscribing, i));
	g_clear_pointer(&conn->subacks, subacks_free);
	session_await_suback(conn->session, false);
	if (pause_has(conn->paused, PAUSE_SUBACK))
		conn_resume(conn, PAUSE_SUBACK);
}

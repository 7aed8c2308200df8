/* SPDX-License-Identifier: Apache-2.0 */
/* moving_host.c - what a node offers to the plugin: workers, messages and sessions */
#include "moving.h"

#include <vibemq/log.h>

struct VmqMsg {
	int      refs;
	VmqBytes topic, payload;
	char    *origin;
	VmqAddr  publisher;
};

struct VmqTimer {
	Broker      *node;
	unsigned     worker;
	int64_t      at_ms; /* INT64_MAX: not set */
	VmqTimerFunc func;
	void        *data;
};

/* Either a call or a message. */
struct Mail {
	VmqInvokeFunc func, drop;
	void         *data;
	VmqMsg       *msg;
	VmqAddr       to;
};

Broker   brokers[N_NODES];
Broker  *here;
unsigned worker_now;
int64_t  now_ms;

static GPtrArray *timers;

/* ---- workers ---- */

unsigned
vmq_workers(void)
{
	return N_WORKERS;
}

unsigned
vmq_worker_here(void)
{
	return worker_now;
}

unsigned
vmq_client_worker(const char *client_id)
{
	return (unsigned) client_id[1] % N_WORKERS;
}

void
vmq_invoke(unsigned worker, VmqInvokeFunc func, void *data, VmqInvokeFunc drop)
{
	Mail *mail = g_new0(Mail, 1);

	*mail = (Mail){.func = func, .data = data, .drop = drop};
	/* A worker does later what it asks of itself. */
	g_queue_push_tail(worker == worker_now ? &here->batches[worker][worker]
	                                       : &here->mail[worker_now][worker],
	                  mail);
}

static void deliver(VmqAddr to, VmqMsg *msg);

void
host_open_mail(unsigned from)
{
	Mail *mail = g_queue_pop_head(&here->mail[from][worker_now]);

	if (mail->msg != NULL) {
		deliver(mail->to, mail->msg);
		vmq_msg_unref(mail->msg);
	} else {
		mail->func(mail->data);
	}
	g_free(mail);
}

void
host_end_turn(void)
{
	Mail *mail;

	for (unsigned to = 0; to < N_WORKERS; to++)
		while ((mail = g_queue_pop_head(&here->batches[worker_now][to])) != NULL)
			g_queue_push_tail(&here->mail[worker_now][to], mail);
}

/* ---- time ---- */

VmqTimer *
vmq_timer_new(VmqTimerFunc func, void *data)
{
	VmqTimer *timer = g_new(VmqTimer, 1);

	*timer = (VmqTimer){here, worker_now, INT64_MAX, func, data};
	g_ptr_array_add(timers, timer);
	return timer;
}

void
vmq_timer_set(VmqTimer *timer, unsigned in_ms)
{
	timer->at_ms = now_ms + in_ms;
}

void
vmq_timer_stop(VmqTimer *timer)
{
	timer->at_ms = INT64_MAX;
}

void
vmq_timer_free(VmqTimer *timer)
{
	if (timer != NULL)
		g_ptr_array_remove(timers, timer);
}

int64_t
vmq_now_ms(void)
{
	return now_ms;
}

static VmqTimer *
find_timer(void)
{
	VmqTimer *first = NULL;

	for (guint i = 0; i < timers->len; i++) {
		VmqTimer *timer = timers->pdata[i];

		if (timer->at_ms != INT64_MAX && (first == NULL || timer->at_ms < first->at_ms))
			first = timer;
	}
	return first;
}

bool
host_run_timer(int64_t until_ms)
{
	VmqTimer *timer = find_timer();

	if (timer == NULL || timer->at_ms > until_ms)
		return false;
	now_ms = MAX(now_ms, timer->at_ms);
	here = timer->node;
	worker_now = timer->worker;
	timer->at_ms = INT64_MAX;
	timer->func(timer->data);
	host_end_turn();
	return true;
}

/* ---- messages ---- */

static VmqBytes
copy(VmqBytes bytes)
{
	return (VmqBytes){g_memdup2(bytes.data, bytes.size), bytes.size};
}

uint64_t
vmq_retained_newest(void)
{
	return 0;
}

VmqMsg *
vmq_msg_new(const VmqDraft *draft)
{
	VmqMsg *msg = g_new(VmqMsg, 1);

	*msg = (VmqMsg){1, copy(draft->topic), copy(draft->payload), g_strdup(draft->origin),
	                draft->publisher};
	return msg;
}

VmqMsg *
vmq_msg_ref(VmqMsg *msg)
{
	msg->refs++;
	return msg;
}

void
vmq_msg_unref(VmqMsg *msg)
{
	if (msg == NULL || --msg->refs > 0)
		return;
	g_free((void *) msg->topic.data);
	g_free((void *) msg->payload.data);
	g_free(msg->origin);
	g_free(msg);
}

VmqBytes
vmq_msg_get_topic(const VmqMsg *msg)
{
	return msg->topic;
}

VmqBytes
vmq_msg_get_payload(const VmqMsg *msg)
{
	return msg->payload;
}

const char *
vmq_msg_get_origin(const VmqMsg *msg)
{
	return msg->origin;
}

VmqAddr
vmq_msg_get_publisher(const VmqMsg *msg)
{
	return msg->publisher;
}

static unsigned
number_of(const VmqMsg *msg)
{
	unsigned number;

	memcpy(&number, msg->payload.data, sizeof(number));
	return number;
}

/* ---- sinks ---- */

static Sink *
get_sink(VmqAddr addr)
{
	Sink *sink = vmq_addr_is_none(addr) ? NULL : here->sinks->pdata[addr.slot];

	return sink != NULL && !sink->is_closed ? sink : NULL;
}

static VmqAddr
add_sink(Sink sink)
{
	g_ptr_array_add(here->sinks, g_memdup2(&sink, sizeof(sink)));
	return (VmqAddr){.worker = sink.worker, .generation = 1, .slot = here->sinks->len - 1};
}

VmqAddr
vmq_sink_open(const VmqSinkOps *ops, void *data)
{
	return add_sink((Sink){.worker = worker_now, .ops = ops, .data = data, .client = -1});
}

void
vmq_sink_close(VmqAddr addr)
{
	get_sink(addr)->is_closed = true;
}

static void
take(Sink *session, unsigned number)
{
	g_array_append_val(session->queue, number);
}

static void
deliver(VmqAddr to, VmqMsg *msg)
{
	VmqGrant grant = {.qos = 2};
	Sink    *sink = get_sink(to);

	if (sink == NULL)
		return;
	if (sink->ops != NULL)
		sink->ops->deliver(sink->data, msg, &grant);
	else if (sink->client < 0)
		on_for_peer((unsigned) to.slot, msg);
	else if (sink->move == NULL ||
	         sink->move->on_message(sink->move_data, msg, &grant) == VMQ_MOVE_TAKE)
		take(sink, number_of(msg));
}

void
vmq_sink_send(VmqAddr to, VmqMsg *msg)
{
	Mail mail = {.msg = msg, .to = to};

	if (to.worker == worker_now) {
		deliver(to, msg);
		return;
	}
	vmq_msg_ref(msg);
	g_queue_push_tail(&here->batches[worker_now][to.worker], g_memdup2(&mail, sizeof(mail)));
}

void
vmq_sink_send_kept(VmqAddr to, VmqMsg *msg)
{
	vmq_sink_send(to, msg);
}

void
host_publish(unsigned client, unsigned number, const char *origin, unsigned worker)
{
	VmqDraft draft = {.topic = {(const uint8_t *) "t", 1},
	                  .payload = {(const uint8_t *) &number, sizeof(number)},
	                  .origin = origin,
	                  .publisher = {.worker = worker}};
	g_autoptr(VmqMsg) msg = vmq_msg_new(&draft);
	guint n = here->sinks->len;

	for (unsigned i = 0; i < n; i++) {
		const Sink *sink = here->sinks->pdata[i];
		VmqAddr     addr = {.worker = sink->worker, .generation = 1, .slot = i};
		bool        is_wanted = i < N_NODES ? origin == NULL && here->interest[i][client]
		                                    : sink->client == (int) client;

		if (is_wanted && !sink->is_closed)
			vmq_sink_send(addr, msg);
	}
}

/* ---- sessions ---- */

bool
host_has_interest(const Broker *node, unsigned client)
{
	for (guint i = N_NODES; i < node->sinks->len; i++) {
		const Sink *sink = node->sinks->pdata[i];

		if (sink->client == (int) client && !sink->is_closed)
			return true;
	}
	return false;
}

static void
tell_interest(void *client)
{
	on_interest(GPOINTER_TO_UINT(client));
}

static void
change_interest(int client)
{
	vmq_invoke(0, tell_interest, GINT_TO_POINTER(client), NULL);
}

Sink *
host_find_session(unsigned client)
{
	for (guint i = N_NODES; i < here->sinks->len; i++) {
		Sink *sink = here->sinks->pdata[i];

		if (sink->client == (int) client && !sink->is_closed && !sink->has_left)
			return sink;
	}
	return NULL;
}

static VmqAddr
find_addr(const Sink *session)
{
	guint slot = 0;

	g_ptr_array_find(here->sinks, session, &slot);
	return (VmqAddr){.worker = session->worker, .generation = 1, .slot = slot};
}

Sink *
host_add_session(unsigned client)
{
	Sink sink = {.worker = worker_now,
	             .client = (int) client,
	             .visit = -1,
	             .queue = g_array_new(FALSE, FALSE, sizeof(unsigned))};

	add_sink(sink);
	change_interest((int) client);
	return here->sinks->pdata[here->sinks->len - 1];
}

VmqClaim
host_make_claim(const VmqClient *about, unsigned client)
{
	const Sink *session = here->cluster.has_map ? host_find_session(client) : NULL;
	bool        is_at_rest = session != NULL && session->move == NULL && session->n_pins == 0;

	return (VmqClaim){about, .has_session = session != NULL,
	                  .last_stamp = is_at_rest ? session->used : 0};
}

unsigned n_tacit;

void
host_attach(Sink *session, unsigned visit, const VmqClaim *claim)
{
	session->visit = (int) visit;
	session->used = claim_get_stamp(claim->data);
	n_tacit += claim_is_tacit(claim->data);
}

static unsigned
client_of(const char *client_id)
{
	return (unsigned) (client_id[1] - '0');
}

static void
stop_moving(Sink *session)
{
	const VmqMoveOps *move = g_steal_pointer(&session->move);

	if (move != NULL)
		move->on_end(session->move_data);
}

static void
end(Sink *session)
{
	session->is_closed = true;
	stop_moving(session);
	change_interest(session->client);
}

/* The records are the client and the numbers of messages. */
static void
pass(const Sink *session, const unsigned *numbers, guint n, VmqRecordsFunc each, void *data)
{
	g_autofree unsigned *records = g_new(unsigned, n + 1);

	records[0] = (unsigned) session->client;
	if (n > 0)
		memcpy(records + 1, numbers, n * sizeof(unsigned));
	each((VmqBytes){(uint8_t *) records, (n + 1) * sizeof(unsigned)}, data);
}

VmqLeaveResult
vmq_session_leave(const VmqSessionOwner *owner, const char *move, const VmqMoveOps *ops, void *data,
                  VmqRecordsFunc each, VmqAddr *addr)
{
	(void) move;

	Sink *session = host_find_session(client_of(owner->client_id));

	if (session == NULL || session->visit >= 0)
		return VMQ_LEAVE_NO_SESSION;
	*addr = find_addr(session);
	if (session->move != NULL || session->n_pins > 0)
		return VMQ_LEAVE_ARRIVING;
	if (!ops->has_room(data, G_MAXINT))
		return VMQ_LEAVE_FULL;

	guint half = session->queue->len / 2;

	pass(session, (unsigned *) session->queue->data, half, each, data);
	pass(session, (unsigned *) session->queue->data + half, session->queue->len - half, each,
	     data);
	g_array_set_size(session->queue, 0);
	session->move = ops;
	session->move_data = data;
	session->has_left = true;
	return VMQ_LEAVE_DONE;
}

bool
vmq_session_leave_again(const char *move, const VmqMoveOps *ops, void *data, VmqRecordsFunc each,
                        void *each_data, VmqAddr *addr)
{
	(void) move;
	(void) ops;
	(void) data;
	(void) each;
	(void) each_data;
	(void) addr;
	g_assert_not_reached();
}

VmqLeaveResult
vmq_session_end(const VmqSessionOwner *owner)
{
	(void) owner;
	g_assert_not_reached();
}

VmqLeaveResult
vmq_session_end_before(const VmqSessionOwner *owner, VmqStamp stamp, VmqStamp *newer)
{
	(void) stamp;
	*newer = 0;
	return vmq_session_end(owner);
}

/* All clients have the same user name. */
bool
vmq_session_precedes(const VmqSessionOwner *owner, VmqStamp stamp)
{
	(void) owner;
	(void) stamp;
	return false;
}

bool
vmq_session_give_way(const VmqSessionOwner *owner, VmqStamp stamp)
{
	(void) owner;
	(void) stamp;
	g_assert_not_reached();
}

void
vmq_session_forget(const char *move)
{
	(void) move;
	g_assert_not_reached();
}

void
vmq_session_pack(VmqAddr addr, VmqMsg *msg, const VmqGrant *grant, VmqRecordsFunc each, void *data)
{
	unsigned number = number_of(msg);

	(void) grant;
	pass(get_sink(addr), &number, 1, each, data);
}

static void
add(Sink *session, VmqBytes records)
{
	for (size_t at = sizeof(unsigned); at < records.size; at += sizeof(unsigned)) {
		unsigned number;

		memcpy(&number, records.data + at, sizeof(number));
		take(session, number);
	}
}

bool
vmq_session_arrive(VmqBytes records, const VmqMoveOps *ops, void *data, VmqAddr *addr)
{
	unsigned client;

	memcpy(&client, records.data, sizeof(client));

	Sink *session = host_find_session(client);
	bool  is_new = session == NULL;

	*addr = VMQ_ADDR_NONE;
	if (is_new) {
		session = host_add_session(client);
		session->move = ops;
		session->move_data = data;
	}
	*addr = find_addr(session);
	add(session, records);
	return is_new;
}

bool
vmq_session_find(const char *client_id, const char *mount, VmqAddr *addr)
{
	const Sink *session = host_find_session(client_of(client_id));

	(void) mount;
	if (session != NULL)
		*addr = find_addr(session);
	return session != NULL;
}

bool
vmq_session_arrive_again(const char *client_id, const char *mount, const VmqMoveOps *ops,
                         void *data, VmqAddr *addr)
{
	(void) client_id;
	(void) mount;
	(void) ops;
	(void) data;
	(void) addr;
	g_assert_not_reached();
}

void
vmq_session_note(VmqAddr addr, VmqBytes note)
{
	(void) addr;
	(void) note;
}

void
vmq_session_add(VmqAddr addr, VmqBytes records)
{
	Sink *session = get_sink(addr);

	if (session != NULL)
		add(session, records);
}

void
vmq_session_give(VmqAddr addr, VmqMsg *msg, const VmqGrant *grant)
{
	Sink *session = get_sink(addr);

	(void) grant;
	if (session != NULL)
		take(session, number_of(msg));
}

void
vmq_session_pin(VmqAddr addr, bool is_pinned)
{
	get_sink(addr)->n_pins += is_pinned ? 1u : -1u;
}

void
vmq_session_end_move(VmqAddr addr)
{
	Sink *session = get_sink(addr);

	if (session == NULL || session->move == NULL)
		return;
	if (session->has_left)
		end(session);
	else
		stop_moving(session);
}

/* ---- clients ---- */

typedef struct {
	unsigned visit;
	bool     is_allowed;
} Answer;

static void
on_answer(void *data)
{
	g_autofree Answer *answer = data;

	on_ticket(answer->visit, answer->is_allowed);
}

void
vmq_ticket_answer(VmqTicket ticket, VmqVerdict verdict, VmqReason reason, const char *why,
                  GBytes *reply)
{
	Answer answer = {(unsigned) ticket.serial, verdict == VMQ_ALLOW};

	(void) reason;
	(void) why;
	(void) reply;
	vmq_invoke(ticket.conn.worker, on_answer, g_memdup2(&answer, sizeof(answer)), g_free);
}

static void
take_over(void *visit)
{
	on_take_over(GPOINTER_TO_UINT(visit));
}

void
vmq_ticket_take_over(VmqTicket ticket, unsigned flags)
{
	(void) flags;
	vmq_invoke(ticket.conn.worker, take_over, GSIZE_TO_POINTER(ticket.serial), NULL);
}

struct VmqClient {
	char id[3];
};

const char *
vmq_client_get_id(const VmqClient *client)
{
	return client->id;
}

const char *
vmq_client_get_username(const VmqClient *client)
{
	(void) client;
	return NULL;
}

bool
vmq_client_is_clean_start(const VmqClient *client)
{
	(void) client;
	return false;
}

VmqClient *
host_client_new(unsigned client)
{
	VmqClient *made = g_new(VmqClient, 1);

	*made = (VmqClient){{'c', (char) ('0' + client), '\0'}};
	return made;
}

/* ---- functions of MovesOps that need no link ---- */

void
host_on_answers(Cluster *cluster)
{
	takeover_schedule(cluster->takeover);
}

void
host_when_received(void *peer, uint64_t number, VmqInvokeFunc func, void *data)
{
	(void) peer;
	(void) number;
	func(data);
}

/* ---- life ---- */

void
host_begin(Broker *node)
{
	if (timers == NULL)
		timers = g_ptr_array_new_with_free_func(g_free);
	here = node;
	worker_now = 0;
	node->sinks = g_ptr_array_new_with_free_func(g_free);
	for (unsigned i = 0; i < N_NODES; i++)
		add_sink((Sink){.client = -1});
}

void
host_finish(Broker *node)
{
	bool is_busy = true;

	here = node;
	while (is_busy) {
		is_busy = false;
		for (unsigned i = 0; i < N_WORKERS * N_WORKERS; i++) {
			worker_now = i % N_WORKERS;
			while (node->mail[i / N_WORKERS][worker_now].length > 0) {
				host_open_mail(i / N_WORKERS);
				host_end_turn();
				is_busy = true;
			}
		}
	}
	worker_now = 0;
}

static void
drop_all(GQueue *queue)
{
	Mail *mail;

	while ((mail = g_queue_pop_head(queue)) != NULL) {
		if (mail->drop != NULL)
			mail->drop(mail->data);
		vmq_msg_unref(mail->msg);
		g_free(mail);
	}
}

void
host_stop(void)
{
	for (guint i = N_NODES; i < here->sinks->len; i++) {
		Sink *sink = here->sinks->pdata[i];

		if (sink->client >= 0 && !sink->is_closed)
			end(sink);
	}
	for (unsigned i = 0; i < N_WORKERS * N_WORKERS; i++) {
		drop_all(&here->mail[i / N_WORKERS][i % N_WORKERS]);
		drop_all(&here->batches[i / N_WORKERS][i % N_WORKERS]);
	}
}

void
host_end(Broker *node)
{
	for (guint i = timers->len; i-- > 0;)
		if (((const VmqTimer *) timers->pdata[i])->node == node)
			g_ptr_array_remove_index(timers, i);
	for (guint i = 0; i < node->sinks->len; i++) {
		const Sink *sink = node->sinks->pdata[i];

		if (sink->queue != NULL)
			g_array_unref(sink->queue);
	}
	g_ptr_array_unref(node->sinks);
}

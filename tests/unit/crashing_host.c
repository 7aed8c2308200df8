/* SPDX-License-Identifier: Apache-2.0 */
/* crashing_host.c - the workers, messages and sinks of a node of crashing.h */
#include "crashing.h"

#include "migration/marks.h"

struct VmqTimer {
	unsigned     worker;
	int64_t      at_ms; /* INT64_MAX: not set */
	VmqTimerFunc func;
	void        *data;
};

/* Either a call or a message. */
typedef struct {
	VmqInvokeFunc func, drop;
	void         *data;
	VmqMsg       *msg;
	VmqAddr       to;
	bool          is_written;
	bool          has_more; /* of the same batch, which is taken in one turn */
} Mail;

Broker   brokers[N_NODES];
Broker  *here;
unsigned worker_now;
int64_t  now_ms;

/* ---- workers ---- */

uint64_t
vmq_memory_get_limit(void)
{
	return 0;
}

unsigned
vmq_workers(void)
{
	return here->n_workers;
}

unsigned
vmq_worker_here(void)
{
	return worker_now;
}

bool
vmq_worker_is_idle(unsigned worker)
{
	return !here->is_in_turn[worker] && g_queue_is_empty(&here->mail[worker]);
}

unsigned
vmq_client_worker(const char *client_id)
{
	(void) client_id;
	return (here->i + 1) % here->n_workers;
}

/* A worker does in its next turn what it asks of itself. */
void
vmq_invoke(unsigned worker, VmqInvokeFunc func, void *data, VmqInvokeFunc drop)
{
	Mail mail = {.func = func, .data = data, .drop = drop};

	g_queue_push_tail(worker == worker_now ? &here->batches[worker][worker]
	                                       : &here->mail[worker],
	                  g_memdup2(&mail, sizeof(mail)));
}

void
host_run_on(Broker *node, unsigned worker)
{
	here = node;
	worker_now = worker;
	node->is_in_turn[worker] = true;
}

static void
deliver(VmqAddr to, VmqMsg *msg, bool is_written)
{
	VmqGrant grant = {.qos = 2};
	Sink    *sink = host_get_sink(to);

	if (sink != NULL) {
		sink->accepted = NULL;
		sink->ops->deliver(sink->data, msg, &grant);
		sink = host_get_sink(to);
	}
	if (is_written && (sink == NULL || sink->accepted != msg))
		journal_put(WRITE_DROP, to, NULL, msg);
}

void
host_open_mail(void)
{
	for (bool has_more = true; has_more;) {
		g_autofree Mail *mail = g_queue_pop_head(&here->mail[worker_now]);

		if (mail->msg != NULL)
			deliver(mail->to, mail->msg, mail->is_written);
		else
			mail->func(mail->data);
		vmq_msg_unref(mail->msg);
		has_more = mail->has_more;
	}
}

static void
write_notes(void)
{
	for (guint i = 0; i < here->sinks->len; i++) {
		Sink *session = here->sinks->pdata[i];

		if (session == NULL || session->addr.worker != worker_now ||
		    session->write_note == NULL)
			continue;
		session->write_note(session->move_data);
		session->write_note = NULL;
	}
}

void
host_end_turn(void)
{
	Mail *mail;

	write_notes();
	journal_end_turn();
	for (unsigned to = 0; to < here->n_workers; to++) {
		GQueue *batch = &here->batches[worker_now][to];

		while ((mail = g_queue_pop_head(batch)) != NULL) {
			mail->has_more = mail->msg != NULL && batch->length > 0;
			g_queue_push_tail(&here->mail[to], mail);
		}
	}
	here->is_in_turn[worker_now] = false;
}

static void
drop_mail(void *data)
{
	g_autofree Mail *mail = data;

	if (mail->drop != NULL)
		mail->drop(mail->data);
	vmq_msg_unref(mail->msg);
}

void
host_drop_all(void)
{
	for (unsigned i = 0; i < MAX_WORKERS; i++) {
		g_queue_clear_full(&here->mail[i], drop_mail);
		for (unsigned j = 0; j < MAX_WORKERS; j++)
			g_queue_clear_full(&here->batches[i][j], drop_mail);
		here->is_in_turn[i] = false;
	}
	for (guint i = 0; i < here->sinks->len; i++)
		g_clear_pointer(&here->sinks->pdata[i], g_free);
	g_ptr_array_set_size(here->timers, 0);
}

/* ---- time ---- */

int64_t
vmq_now_ms(void)
{
	return now_ms;
}

VmqTimer *
vmq_timer_new(VmqTimerFunc func, void *data)
{
	VmqTimer *timer = g_new(VmqTimer, 1);

	*timer = (VmqTimer){worker_now, INT64_MAX, func, data};
	g_ptr_array_add(here->timers, timer);
	return timer;
}

void
vmq_timer_set(VmqTimer *timer, unsigned in_ms)
{
	timer->at_ms = now_ms + in_ms;
}

void
vmq_timer_free(VmqTimer *timer)
{
	if (timer != NULL)
		g_ptr_array_remove(here->timers, timer);
}

bool
host_run_timer(void)
{
	for (guint i = 0; i < here->timers->len; i++) {
		VmqTimer *timer = here->timers->pdata[i];

		if (timer->at_ms > now_ms)
			continue;
		timer->at_ms = INT64_MAX;
		host_run_on(here, timer->worker);
		timer->func(timer->data);
		return true;
	}
	return false;
}

/* ---- messages ---- */

static VmqBytes
copy(VmqBytes bytes)
{
	return (VmqBytes){g_memdup2(bytes.data, bytes.size), bytes.size};
}

VmqMsg *
vmq_msg_new(const VmqDraft *draft)
{
	VmqMsg *msg = g_new(VmqMsg, 1);

	*msg = (VmqMsg){1,
	                copy(draft->topic),
	                copy(draft->payload),
	                g_strdup(draft->origin),
	                draft->publisher,
	                0};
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

void
host_name(VmqMsg *msg)
{
	static uint64_t last;

	if (msg->name == 0)
		msg->name = ++last;
}

void
host_trace(const char *what, const VmqMsg *msg)
{
	MoveMessage message;
	static int  is_wanted = -1;

	if (is_wanted < 0)
		is_wanted = g_getenv("VMQ_TRACE") != NULL;
	if (!is_wanted)
		return;
	g_print("%s/%u %s", here->cluster.key, worker_now, what);
	if (msg != NULL && !move_message_is(msg->topic))
		g_print(" message %u", msg->payload.data[0] | msg->payload.data[1] << 8);
	else if (msg != NULL && move_message_read(msg->payload, &message))
		g_print(" move %" G_GINT64_MODIFIER "x type %u flags %u worker %u of %u at %.*s",
		        message.number, message.type, message.flags, message.worker,
		        message.n_workers, (int) message.node.size,
		        (const char *) message.node.data);
	g_print("\n");
}

/* If neither end of the link is the old node, a mark is that of a third one. */
void
host_check_mark(const Neighbour *peer, VmqBytes payload)
{
	MoveMessage mark;

	if (move_message_read(payload, &mark) && mark.type == MOVE_MARK && mark.flags == 0 &&
	    (char) mark.node.data[0] != here->cluster.key[0] &&
	    (char) mark.node.data[0] != peer->other->cluster.key[0])
		g_assert(mark.worker == MARKS_ALL);
}

/* ---- sinks ---- */

Sink *
host_get_sink(VmqAddr addr)
{
	return vmq_addr_is_none(addr) ? NULL : here->sinks->pdata[addr.slot];
}

Sink *
host_add_sink(unsigned slot)
{
	Sink *sink = g_new0(Sink, 1);

	if (slot >= here->sinks->len)
		g_ptr_array_set_size(here->sinks, (gint) slot + 1);
	sink->addr = (VmqAddr){.worker = worker_now, .generation = 1, .slot = slot};
	here->sinks->pdata[slot] = sink;
	return sink;
}

VmqAddr
vmq_sink_open(const VmqSinkOps *ops, void *data)
{
	Sink *sink = host_add_sink(here->sinks->len);

	sink->ops = ops;
	sink->data = data;
	return sink->addr;
}

void
vmq_sink_close(VmqAddr addr)
{
	g_autofree Sink *sink = g_steal_pointer(&here->sinks->pdata[addr.slot]);

	if (sink->is_kept)
		journal_put(WRITE_END, addr, NULL, NULL);
}

/* It gets what the journal has under this name. */
void
vmq_sink_keep(VmqAddr addr, const char *name)
{
	const GPtrArray *all = here->journal.stored;

	host_get_sink(addr)->is_kept = true;
	journal_put(WRITE_STATE, addr, name, NULL);
	for (guint i = 0; i < all->len; i++) {
		const Stored *stored = all->pdata[i];

		if (stored == NULL || g_strcmp0(stored->name, name) != 0)
			continue;
		for (guint j = 0; j < stored->items->len; j++)
			journal_put(WRITE_ADD, addr, NULL,
			            g_array_index(stored->items, Item, j).msg);
		journal_put(WRITE_END, (VmqAddr){.slot = i}, NULL, NULL);
	}
}

void
vmq_sink_accept(VmqAddr addr, VmqMsg *msg, const VmqGrant *grant)
{
	g_assert_nonnull(grant);
	host_get_sink(addr)->accepted = msg;
}

void
vmq_sink_done(VmqAddr addr, VmqMsg *msg, uint64_t number)
{
	g_assert(number == 0);
	journal_put(WRITE_DROP, addr, NULL, msg);
}

static void
send(VmqAddr to, VmqMsg *msg, bool is_written)
{
	Mail mail = {.msg = msg, .to = to, .is_written = is_written};

	if (to.worker == worker_now) {
		deliver(to, msg, is_written);
		return;
	}
	vmq_msg_ref(msg);
	g_queue_push_tail(&here->batches[worker_now][to.worker], g_memdup2(&mail, sizeof(mail)));
}

void
vmq_sink_send(VmqAddr to, VmqMsg *msg)
{
	send(to, msg, false);
}

void
vmq_sink_send_kept(VmqAddr to, VmqMsg *msg)
{
	journal_put(WRITE_ADD, to, NULL, msg);
	send(to, msg, true);
}

void
host_route(VmqMsg *msg, const GArray *addrs)
{
	for (guint i = 0; i < addrs->len; i++)
		journal_put(WRITE_ADD, g_array_index(addrs, VmqAddr, i), NULL, msg);
	for (guint i = 0; i < addrs->len; i++)
		send(g_array_index(addrs, VmqAddr, i), msg, true);
}

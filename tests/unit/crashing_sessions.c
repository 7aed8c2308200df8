/* SPDX-License-Identifier: Apache-2.0 */
/*
 * crashing_sessions.c - the sessions of a node of crashing.h, as <vibemq/move.h> describes them
 *
 * A session only collects messages, whose payloads are numbers. Its records are its topics and these numbers.
 */
#include "crashing.h"

/* In the journal, a session that was merged has this message. */
#define MERGED 0

static unsigned
number_of(const VmqMsg *msg)
{
	unsigned number;

	memcpy(&number, msg->payload.data, sizeof(number));
	return number;
}

static void
push(Sink *session, VmqMsg *msg, bool is_decided)
{
	Item item = {vmq_msg_ref(msg), is_decided};

	g_array_append_val(session->queue, item);
}

/* With a new name, so that a restart keeps the order. */
static void
take(Sink *session, unsigned number)
{
	g_autoptr(VmqMsg) msg =
		vmq_msg_new(&(VmqDraft){.payload = {(const uint8_t *) &number, sizeof(number)}});

	host_trace("adds", msg);
	journal_put(WRITE_DECIDED, session->addr, NULL, msg);
	push(session, msg, true);
}

static void
give(Sink *session, VmqMsg *msg)
{
	journal_put(WRITE_DROP, session->addr, NULL, msg);
	take(session, number_of(msg));
}

/* The journal says nothing if the message is taken at once, unless that would change the order. */
static void
decide(Sink *session, VmqMsg *msg)
{
	const GArray  *queue = session->queue;
	VmqMoveVerdict verdict =
		session->move != NULL
			? session->move->on_message(session->move_data, msg, &(VmqGrant){.qos = 2})
			: VMQ_MOVE_TAKE;

	host_trace((const char *[]){"takes", "holds", "drops"}[verdict], msg);
	if (verdict == VMQ_MOVE_DROP && (!session->is_merged || session->left != NULL))
		journal_put(WRITE_DROP, session->addr, NULL, msg);
	else if (verdict == VMQ_MOVE_KEEP)
		return;
	else if (queue->len > 0 && g_array_index(queue, Item, queue->len - 1).msg->name > msg->name)
		give(session, msg);
	else
		push(session, msg, !session->has_note || session->move != NULL);
}

static void
on_deliver(void *data, VmqMsg *msg, const VmqGrant *grant)
{
	Sink *session = data;

	(void) grant;
	session->accepted = msg;
	decide(session, msg);
}

static const VmqSinkOps session_ops = {.deliver = on_deliver};

static void
item_clear(void *item)
{
	vmq_msg_unref(((Item *) item)->msg);
}

static GArray *
queue_new(void)
{
	GArray *queue = g_array_new(FALSE, FALSE, sizeof(Item));

	g_array_set_clear_func(queue, item_clear);
	return queue;
}

static Sink *
make(unsigned slot)
{
	Sink *session = host_add_sink(slot);

	session->addr.worker = vmq_client_worker(CLIENT);
	session->ops = &session_ops;
	session->data = session;
	session->is_kept = true;
	session->queue = queue_new();
	return session;
}

static void
subscribe(Sink *session, unsigned topics)
{
	session->topics |= topics;
	journal_put(WRITE_TOPICS, session->addr, (char[]){(char) ('0' + session->topics), '\0'},
	            NULL);
}

Sink *
sessions_add(unsigned topics)
{
	Sink *session = make(here->sinks->len);

	journal_put(WRITE_STATE, session->addr, NULL, NULL);
	subscribe(session, topics);
	return session;
}

void
sessions_restore(unsigned slot, const Stored *stored)
{
	Sink *session = make(slot);

	session->left = g_strdup(stored->name);
	session->topics = stored->topics;
	session->has_note = stored->note != NULL;
	for (guint i = 0; i < stored->items->len; i++) {
		const Item *item = &g_array_index(stored->items, Item, i);

		session->is_merged |= number_of(item->msg) == MERGED;
		push(session, item->msg, item->is_decided || !session->has_note);
	}
}

/* `left` is NULL for the one that is here. */
static Sink *
find(const char *left)
{
	for (guint i = 0; i < here->sinks->len; i++) {
		Sink *sink = here->sinks->pdata[i];

		if (sink != NULL && sink->queue != NULL && g_strcmp0(sink->left, left) == 0)
			return sink;
	}
	return NULL;
}

Sink *
sessions_find(void)
{
	return find(NULL);
}

void
vmq_known_clients_start(void)
{
	here->n_known = 0;
}

void
vmq_known_clients_count(G_GNUC_UNUSED const char *client_id, int step)
{
	here->n_known += step;
	g_assert(here->n_known >= 0);
}

bool
vmq_known_clients_may_have(G_GNUC_UNUSED const char *client_id)
{
	return here->n_known > 0 || sessions_find() != NULL;
}

static void
start_moving(Sink *session, const VmqMoveOps *ops, void *data)
{
	session->move = ops;
	session->move_data = data;
}

static void
stop_moving(Sink *session)
{
	const VmqMoveOps *move = g_steal_pointer(&session->move);

	session->write_note = NULL;
	if (move != NULL)
		move->on_end(session->move_data);
}

static void
end(Sink *session)
{
	stop_moving(session);
	g_array_unref(session->queue);
	g_free(session->left);
	vmq_sink_close(session->addr);
}

void
sessions_stop(void)
{
	for (guint i = 0; i < here->sinks->len; i++) {
		Sink *sink = here->sinks->pdata[i];

		if (sink != NULL && sink->queue != NULL)
			end(sink);
	}
}

/* Returns what the queue had. */
static GArray *
empty_queue(Sink *session)
{
	GArray *queue = session->queue;

	session->queue = queue_new();
	return queue;
}

/* ---- the old node ---- */

static void
pass(const GArray *queue, guint from, guint to, unsigned topics, VmqRecordsFunc each, void *data)
{
	g_autofree unsigned *records = g_new0(unsigned, to - from + 1);

	records[0] = topics;
	for (guint i = from; i < to; i++)
		records[i - from + 1] = number_of(g_array_index(queue, Item, i).msg);
	each((VmqBytes){(uint8_t *) records, (to - from + 1) * sizeof(unsigned)}, data);
}

VmqLeaveResult
vmq_session_leave(const VmqSessionOwner *owner, const char *move, const VmqMoveOps *ops, void *data,
                  VmqRecordsFunc each, VmqAddr *addr)
{
	Sink *session = sessions_find();

	(void) owner;
	if (session == NULL)
		return VMQ_LEAVE_NO_SESSION;
	*addr = session->addr;
	if (session->move != NULL || session->n_pins > 0)
		return VMQ_LEAVE_ARRIVING;
	if (!ops->has_room(data, session->queue->len * sizeof(unsigned)))
		return VMQ_LEAVE_FULL;

	g_autoptr(GArray) queue = empty_queue(session);

	pass(queue, 0, queue->len / 2, 0, each, data);
	pass(queue, queue->len / 2, queue->len, session->topics, each, data);
	for (guint i = 0; i < queue->len; i++)
		journal_put(WRITE_DROP, *addr, NULL, g_array_index(queue, Item, i).msg);
	journal_put(WRITE_STATE, *addr, move, NULL);
	session->left = g_strdup(move);
	start_moving(session, ops, data);
	return VMQ_LEAVE_DONE;
}

bool
vmq_session_leave_again(const char *move, const VmqMoveOps *ops, void *data, VmqRecordsFunc each,
                        void *each_data, VmqAddr *addr)
{
	Sink *session = find(move);

	g_assert(each == NULL && each_data == NULL);
	if (session == NULL)
		return false;

	g_autoptr(GArray) queue = empty_queue(session);

	*addr = session->addr;
	start_moving(session, ops, data);
	for (guint i = 0; i < queue->len; i++)
		decide(session, g_array_index(queue, Item, i).msg);
	return true;
}

void
vmq_session_forget(const char *move)
{
	end(find(move));
}

VmqLeaveResult
vmq_session_end(const VmqSessionOwner *owner)
{
	(void) owner;
	if (sessions_find() == NULL)
		return VMQ_LEAVE_NO_SESSION;
	end(sessions_find());
	return VMQ_LEAVE_DONE;
}

VmqLeaveResult
vmq_session_end_before(const VmqSessionOwner *owner, VmqStamp stamp, VmqStamp *newer)
{
	(void) stamp;
	*newer = 0;
	return vmq_session_end(owner);
}

/* There is one user name, and nobody misses a Clean Start. */
bool
vmq_session_precedes(const VmqSessionOwner *owner, VmqStamp stamp)
{
	(void) owner;
	(void) stamp;
	g_assert_not_reached();
}

bool
vmq_session_give_way(const VmqSessionOwner *owner, VmqStamp stamp)
{
	return vmq_session_precedes(owner, stamp);
}

void
vmq_session_pack(VmqAddr addr, VmqMsg *msg, const VmqGrant *grant, VmqRecordsFunc each, void *data)
{
	unsigned records[] = {0, number_of(msg)};

	(void) addr;
	(void) grant;
	each((VmqBytes){(uint8_t *) records, sizeof(records)}, data);
}

/* ---- the new node ---- */

void
vmq_session_add(VmqAddr addr, VmqBytes records)
{
	Sink    *session = host_get_sink(addr);
	unsigned number;

	for (size_t at = 0; at < records.size && session != NULL && session->left == NULL;
	     at += sizeof(number)) {
		memcpy(&number, records.data + at, sizeof(number));
		if (at == 0)
			subscribe(session, number);
		else if (number != MERGED)
			take(session, number);
	}
}

bool
vmq_session_arrive(VmqBytes records, const VmqMoveOps *ops, void *data, VmqAddr *addr)
{
	Sink *session = sessions_find();

	if (session == NULL) {
		session = sessions_add(0);
	} else {
		session->is_merged = true;
		take(session, MERGED);
	}

	bool moves = session->move == NULL;

	if (moves)
		start_moving(session, ops, data);
	*addr = session->addr;
	vmq_session_add(*addr, records);
	return moves;
}

bool
vmq_session_find(const char *client_id, const char *mount, VmqAddr *addr)
{
	const Sink *session = sessions_find();

	(void) client_id;
	(void) mount;
	*addr = session != NULL ? session->addr : VMQ_ADDR_NONE;
	return session != NULL;
}

bool
vmq_session_arrive_again(const char *client_id, const char *mount, const VmqMoveOps *ops,
                         void *data, VmqAddr *addr)
{
	if (!vmq_session_find(client_id, mount, addr))
		return false;

	Sink *session = sessions_find();
	g_autoptr(GArray) queue = empty_queue(session);

	start_moving(session, ops, data);
	for (guint i = 0; i < queue->len; i++) {
		const Item *item = &g_array_index(queue, Item, i);

		if (item->is_decided)
			push(session, item->msg, true);
		else
			decide(session, item->msg);
	}
	return true;
}

void
vmq_session_note(VmqAddr addr, VmqBytes note)
{
	g_autoptr(VmqMsg) msg = vmq_msg_new(&(VmqDraft){.payload = note});

	journal_put(WRITE_NOTE, addr, NULL, msg);
}

void
vmq_session_note_later(VmqAddr addr, void (*write)(void *data))
{
	Sink *session = host_get_sink(addr);

	if (here->journal.open[worker_now] == NULL)
		write(session->move_data);
	else
		session->write_note = write;
}

void
vmq_session_give(VmqAddr addr, VmqMsg *msg, const VmqGrant *grant)
{
	(void) grant;
	give(host_get_sink(addr), msg);
}

void
vmq_session_pin(VmqAddr addr, bool is_pinned)
{
	Sink *session = host_get_sink(addr);

	if (session != NULL)
		session->n_pins += is_pinned ? 1u : -1u;
}

void
vmq_session_end_move(VmqAddr addr)
{
	Sink *session = host_get_sink(addr);

	if (session == NULL || session->move == NULL)
		return;
	if (session->left != NULL) {
		end(session);
		return;
	}
	journal_put(WRITE_NOTE, addr, NULL, NULL);
	session->has_note = false;
	stop_moving(session);
}

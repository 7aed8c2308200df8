/* SPDX-License-Identifier: Apache-2.0 */
/* inspect.c - what operators see of sessions, and can do to them */
#include "session/inspect.h"

#include "core/trace.h"
#include "journal/steady.h"
#include "run/worker.h"
#include "session/sealed.h"
#include "session/session_priv.h"

/* A power of two, because the number of all drops may wrap around. */
#define N_DROPS 8

struct SessionDrops {
	uint64_t    n; /* ever */
	SessionDrop last[N_DROPS];
};

/* Slots keep their place while others come and go, so they can be visited in parts. */
Session *
sessions_next_with_keepers(uint64_t *position)
{
	const Slots *table = worker_slots(worker_here());

	while (*position < table->n_slots) {
		const Slot    *slot = &table->slots[(*position)++];
		const Session *session = slot->owner;

		if (session != NULL && slot->kind == &session_sink_ops && session->left == NULL)
			return slot->owner;
	}
	return NULL;
}

Session *
sessions_next(uint64_t *position)
{
	Session *session;

	do
		session = sessions_next_with_keepers(position);
	while (session != NULL && session_is_keeper(session));
	return session;
}

Session *
session_named(const char *client_id, const char *mount)
{
	const char *interned = g_quark_to_string(g_quark_try_string(mount));

	if (mount != NULL && interned == NULL)
		return NULL;
	return session_find(&(SessionOwner){.client_id = client_id, .mount = interned});
}

Session *
session_at(VmqAddr addr)
{
	const Slot *slot = slots_find(worker_slots(worker_here()), addr);

	return slot != NULL && slot->kind == &session_sink_ops ? slot->owner : NULL;
}

SessionInfo
session_inspect(const Session *session)
{
	bool is_connected = session->outlet != NULL;

	return (SessionInfo){
		.owner = session->owner,
		.client = session->client,
		.away_ms = is_connected ? 0 : steady_now_ms() - (int64_t) session->left_ms,
		.expiry_s = session->expiry_s,
		.n_filters = session_count_filters(session),
		.n_in_flight = session->window.n_in_flight,
		.n_queued = (uint32_t) MIN(session->queue.n + sealed_count(session), UINT32_MAX),
		.n_qos0_queued = session->queue.n_qos0,
		.queued_bytes =
			session->queue.bytes + sealed_bytes(session) + session->window.bytes,
		.n_dropped = session->rare->drops != NULL ? session->rare->drops->n : 0,
		.has_will = session->will != NULL,
		.is_durable = session->is_durable,
		.is_moving = session->move != NULL || session->note != NULL,
		.is_throttled = session->n_throttles > 0,
		.is_reading = is_connected && session->outlet->has_room(session->conn),
	};
}

#define RATE_LEAST_MS 500

uint32_t
session_measure_rate(Session *session)
{
	const VmqClient *client = session->client;
	SessionRate     *rate = &session->rate;

	if (client == NULL)
		return 0;
	if (rate->since_ms < client->connected_ms)
		*rate = (SessionRate){.since_ms = client->connected_ms};

	int64_t  passed_ms = vmq_now_ms() - rate->since_ms;
	uint32_t n = (uint32_t) (client->n_received + client->n_sent);

	if (passed_ms >= RATE_LEAST_MS)
		*rate = (SessionRate){.since_ms = vmq_now_ms(),
		                      .n = n,
		                      .per_s = (uint32_t) ((uint64_t) (n - rate->n) * 1000 /
		                                           (uint64_t) passed_ms)};
	return rate->per_s;
}

bool
session_next_filter(const Session *session, const char *after, SubscribeRequest *subscription)
{
	GTreeNode *node;

	if (session->filters == NULL)
		return false;
	node = after != NULL ? g_tree_upper_bound(session->filters, after)
	                     : g_tree_node_first(session->filters);
	if (node != NULL)
		*subscription = session_read_filter(node);
	return node != NULL;
}

/* ---- messages that the client did not get ---- */

void
session_note_drop(Session *session, const VmqMsg *msg, const char *why)
{
	VmqBytes topic = msg_topic(msg);

	if (trace_is_on())
		trace(&(TraceEvent){.client = session->owner.client_id,
		                    .what = "dropped",
		                    .topic = topic,
		                    .qos = msg->qos,
		                    .payload_size = msg->payload_size,
		                    .detail = why});
	if (session->rare->drops == NULL)
		session_change_rare(session)->drops = g_new0(struct SessionDrops, 1);

	SessionDrop *drop = &session->rare->drops->last[session->rare->drops->n++ % N_DROPS];
	size_t       size = MIN(topic.size, sizeof(drop->topic) - 1);

	memcpy(drop->topic, topic.data, size);
	drop->topic[size] = '\0';
	drop->why = why;
	drop->at_ms = vmq_now_ms();
}

const SessionDrop *
session_get_drop(const Session *session, unsigned i)
{
	const struct SessionDrops *drops = session->rare->drops;

	if (drops == NULL || i >= MIN(drops->n, N_DROPS))
		return NULL;
	return &drops->last[(drops->n - 1 - i) % N_DROPS];
}

/* ---- ending ---- */

void
session_kick(Session *session, bool ends)
{
	if (session->outlet == NULL) {
		if (ends)
			session_end(session);
		return;
	}
	if (ends)
		session_set_expiry(session, 0);
	session->outlet->close(session->conn, VMQ_REASON_ADMINISTRATIVE_ACTION,
	                       "an operator has closed the connection");
}

void
session_expel(Session *session, const char *why)
{
	if (session->will != NULL) {
		g_clear_pointer(&session->will, will_free);
		session_write_will(session);
	}
	session->outlet->close(session->conn, VMQ_REASON_ADMINISTRATIVE_ACTION, why);
}

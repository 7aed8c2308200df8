/* SPDX-License-Identifier: Apache-2.0 */
/* inspect.c - what operators see of sessions, and can do to them */
#include "session/inspect.h"

#include "base/rate.h"
#include "journal/steady.h"
#include "run/worker.h"
#include "session/session_priv.h"
#include "session/will_outcome.h"

SessionInfo
session_inspect(const Session *session)
{
	bool is_connected = session->outlet != NULL;

	return (SessionInfo){
		.owner = session->owner,
		.kind = session->kind,
		.client = session->client,
		.away_ms = is_connected ? 0 : steady_now_ms() - (int64_t) session->left_ms,
		.listener = session->listener,
		.expiry_s = session->expiry_s,
		.n_filters = session_count_filters(session),
		.n_in_flight = session->window.n_in_flight,
		.n_queued = (uint32_t) MIN(
			queue_size(&session->queue).n + burst_get_deferred(session).n, UINT32_MAX),
		.queued_bytes = queue_size(&session->queue).bytes + session->window.bytes +
	                        burst_get_deferred(session).bytes,
		.n_dropped = session_count_drops(session),
		.has_will = session->will != NULL,
		.is_durable = session->is_durable,
		.is_moving = session->move != NULL || session->note != NULL,
		.is_throttled = session->n_throttles > 0,
		.is_reading = is_connected && session_has_output_room(session),
	};
}

const VmqClient *
session_find_client(const SessionOwner *owner)
{
	const Session *session = session_find(owner);

	return session != NULL ? session->client : NULL;
}

#define RATE_LEAST_MS 500

typedef struct RateMeter {
	int64_t        since_ms;
	SessionTraffic total; /* by then */
	SessionTraffic per_s; /* before then */
} RateMeter;

SessionTraffic
session_measure_rate(Session *session)
{
	const VmqClient *client = session->client;

	if (client == NULL || client->n_received + client->n_sent == 0)
		return (SessionTraffic){0};
	if (session->rate == NULL)
		session->rate = g_new0(RateMeter, 1);

	RateMeter *meter = session->rate;

	if (meter->since_ms <= client->connected_ms)
		*meter = (RateMeter){.since_ms = client->connected_ms};

	int64_t        passed_ms = vmq_now_ms() - meter->since_ms;
	SessionTraffic total = {client->n_received + client->n_sent,
	                        client->received_bytes + client->sent_bytes};

	if (passed_ms < RATE_LEAST_MS)
		return meter->per_s;
	meter->per_s.messages = (uint64_t) rate_per_second(
		(int64_t) (total.messages - meter->total.messages), passed_ms);
	meter->per_s.bytes =
		(uint64_t) rate_per_second((int64_t) (total.bytes - meter->total.bytes), passed_ms);
	meter->total = total;
	meter->since_ms = vmq_now_ms();
	return meter->per_s;
}

/* ---- ending ---- */

void
session_kick(Session *session, bool ends)
{
	if (session->outlet == NULL) {
		if (ends)
			session_end_by_operator(session);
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
		will_free(session_swap_will(session, NULL));
		session->has_lost_will = true;
		session_write_will(session);
	}
	session->outlet->close(session->conn, VMQ_REASON_ADMINISTRATIVE_ACTION, why);
}

WillOutcome *
session_watch_will(Session *session)
{
	if (session != NULL && session->has_lost_will)
		return g_atomic_rc_box_dup(sizeof(WillOutcome), &(WillOutcome){OUTCOME_DISCARDED});
	return session != NULL ? will_watch(session->will) : NULL;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * conn_rate.c - slows a client down to max_publish_rate and max_publish_bytes_rate
 *
 * Each PUBLISH takes its share of a second from two budgets. While one is used up, nothing is read
 * from the client, so TCP makes it wait, and the broker holds no more for it than for any other.
 *
 * The rates do not apply to a client that has gone: see pause.h.
 */
#include "net/conn_priv.h"

#include "base/container.h"

#include <internal/bucket.h>
#include <vibemq/log.h>

#define NS_PER_MS INT64_C(1000000)
#define NS_PER_S  (1000 * NS_PER_MS)

/* A client that has been quiet may send the messages of this time at once. */
#define BURST_MS 1000

/* The shortest pause, so that messages are read in batches; the longest, so that a new rate applies soon. */
#define PAUSE_LEAST_MS 10
#define PAUSE_MOST_MS  250

typedef struct {
	uint32_t    per_s;  /* 0: no limit */
	TokenBucket bucket; /* in nanoseconds */
} Budget;

struct ConnRate {
	Budget  messages, bytes;
	int64_t caught_up_ms; /* without another pause, the client counts as slowed until then */
};

/* How long the next message has to wait. A new rate, after a reload, begins with a whole budget. */
static int64_t
budget_wait_ms(Budget *budget, uint32_t per_s)
{
	if (budget->per_s != per_s)
		*budget = (Budget){.per_s = per_s};

	int64_t deficit_ns = bucket_get_deficit(&budget->bucket, vmq_now_ms() * NS_PER_MS);

	return MAX(deficit_ns / NS_PER_MS - BURST_MS + 1, 0);
}

/* A message that is larger than the budget passes, and the next one waits longer. */
static void
budget_take(Budget *budget, size_t amount)
{
	if (budget->per_s != 0)
		bucket_charge(&budget->bucket, vmq_now_ms() * NS_PER_MS,
		              ((int64_t) amount * NS_PER_S + budget->per_s - 1) / budget->per_s);
}

static void
on_pause_over(Timer *timer)
{
	Conn *conn = container_of(timer, ConnRare, rate_timer)->conn;

	conn->rare->rate->caught_up_ms = vmq_now_ms() + BURST_MS;
	conn_resume(conn, PAUSE_RATE);
}

static void
slow_down(Conn *conn, int64_t wait_ms, const char *limit)
{
	ConnRate *rate = conn->rare->rate;
	Timer    *timer = &conn_change_rare(conn)->rate_timer;

	if (vmq_now_ms() >= rate->caught_up_ms) {
		vmq_counter_add(core.counters.publishers_slowed, 1);
		vmq_warn_limited(10000, "conn",
		                 "slowed down: client=%s at %s publishes faster than %s allows, so "
		                 "its messages are read later",
		                 conn->client.id, conn->client.address, limit);
	}
	conn_pause(conn, PAUSE_RATE);
	timer->func = on_pause_over;
	worker_set_timer(worker_here(), timer,
	                 vmq_now_ms() + CLAMP(wait_ms, PAUSE_LEAST_MS, PAUSE_MOST_MS));
}

bool
conn_rate_admit(Conn *conn, size_t size)
{
	const ClientLimits *limits = session_limits(conn->session);

	if ((limits->max_publish_rate == 0 && limits->max_publish_bytes_rate == 0) ||
	    client_is_inside(&conn->client) || pause_is_exempt(conn->rare->watch))
		return true;
	if (conn->rare->rate == NULL)
		conn_change_rare(conn)->rate = g_new0(ConnRate, 1);

	ConnRate *rate = conn->rare->rate;
	int64_t   messages_ms = budget_wait_ms(&rate->messages, limits->max_publish_rate);
	int64_t   bytes_ms = budget_wait_ms(&rate->bytes, limits->max_publish_bytes_rate);

	if (messages_ms > 0 || bytes_ms > 0) {
		slow_down(conn, MAX(messages_ms, bytes_ms),
		          messages_ms > bytes_ms
		                  ? CLIENT_LIMIT_NAME(limits, max_publish_rate)
		                  : CLIENT_LIMIT_NAME(limits, max_publish_bytes_rate));
		return false;
	}
	budget_take(&rate->messages, 1);
	budget_take(&rate->bytes, size);
	return true;
}

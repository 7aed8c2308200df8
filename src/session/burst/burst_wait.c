/* SPDX-License-Identifier: Apache-2.0 */
/* burst_wait.c - how long the deferred messages of a burst may wait for a full window */
#include "session/burst/burst_wait.h"

#include "base/container.h"
#include "run/worker.h"

/* The connection may be idle for this part of the burst's time, and so long in all. */
#define WASTED_DIVISOR 32
#define MOST_WASTED_MS 100

#define RECHECKS_PER_LIMIT 4

static int64_t
get_limit_ms(int64_t burst_ms)
{
	return MIN(burst_ms / WASTED_DIVISOR + 1, MOST_WASTED_MS);
}

bool
burst_wait_is_allowed(const BurstWait *self, int64_t burst_ms)
{
	return self->wasted_ms < get_limit_ms(burst_ms);
}

static void
on_recheck(Timer *timer)
{
	Session *session = container_of(timer, BurstWait, recheck)->session;

	worker_at_turn_end(worker_here(), TURN_WORK, &session_change_rare(session)->continue_scans);
}

void
burst_wait_begin(BurstWait *self, Session *session, int64_t burst_ms)
{
	self->session = session;
	self->since_ms = vmq_now_ms();
	self->recheck.func = on_recheck;
	worker_set_timer(worker_here(), &self->recheck,
	                 self->since_ms + get_limit_ms(burst_ms) / RECHECKS_PER_LIMIT + 1);
}

void
burst_wait_end(BurstWait *self)
{
	const Session *session = self->session;
	int64_t        waited_ms = vmq_now_ms() - self->since_ms;

	if (self->since_ms != 0 && waited_ms > 0 &&
	    session->outlet->get_waiting(session->conn) <= session->window.bytes)
		self->wasted_ms += waited_ms;
	self->since_ms = 0;
}

void
burst_wait_clear(BurstWait *self)
{
	worker_stop_timer(worker_here(), &self->recheck);
}

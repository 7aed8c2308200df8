/* SPDX-License-Identifier: Apache-2.0 */
/* drain.c - sends the clients away a few at a time */
#include "daemon/drain.h"

#include "core/common/client_workers.h"
#include "core/common/core.h"
#include "net/conn.h"
#include "net/listener/listener.h"

#include <vibemq/log.h>
#include <vibemq/loop.h>

#define TICK_MS 100

static struct {
	VmqTimer *timer; /* NULL: the broker is not draining */
	unsigned  per_second;
	unsigned  n_due; /* connections to close, in thousandths */
	unsigned  next;  /* the worker that closes the next one */

	_Atomic VmqReason reason; /* workers read it */
} drain;

/* A member that its group has needed is tried again at each tick, also if the rate is low. */
static void
close_some(void *share)
{
	static _Thread_local bool is_behind;
	unsigned                  n = MAX(GPOINTER_TO_UINT(share), is_behind);

	is_behind = conns_close_oldest(n, drain.reason) < n;
}

static void
on_tick(void *unused)
{
	unsigned n;

	(void) unused;
	drain.n_due += drain.per_second * TICK_MS;
	n = drain.n_due / 1000;
	drain.n_due %= 1000;
	for (unsigned i = client_workers_first(); i < vmq_workers(); i++)
		vmq_invoke(i, close_some, GUINT_TO_POINTER(client_workers_share(i, n, drain.next)),
		           NULL);
	drain.next = (drain.next + n) % client_workers_count();
	vmq_timer_set(drain.timer, TICK_MS);
}

void
drain_begin(unsigned per_second, VmqReason reason)
{
	if (drain.timer != NULL && per_second != drain.per_second)
		vmq_info("broker", "draining: now %u clients are disconnected in each second",
		         per_second);
	drain.per_second = per_second;
	drain.reason = reason;
	if (drain.timer != NULL)
		return;
	vmq_info("broker", "draining: no more clients are accepted, and %u are disconnected in each second",
	         per_second);
	listeners_close();
	drain.timer = vmq_timer_new(on_tick, NULL);
	vmq_timer_set(drain.timer, TICK_MS);
}

void
drain_end(void)
{
	g_clear_pointer(&drain.timer, vmq_timer_free);
}

bool
drain_is_on(void)
{
	return drain.timer != NULL;
}

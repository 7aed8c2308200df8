/* SPDX-License-Identifier: Apache-2.0 */
/* totals.c - the size of all queues of the node together */
#include "queue/totals.h"

#include "core/memory/reserve.h"
#include "run/worker.h"

#include <stdatomic.h>

static _Atomic int64_t total_n, total_bytes, total_memory_bytes;

/* The changes that this worker has not yet added to the totals. */
static _Thread_local struct {
	TurnTask add;
	int64_t  n, bytes, sealed_bytes, n_short, short_bytes;
} pending;

static void
on_add_to_totals(TurnTask *task)
{
	(void) task;
	atomic_fetch_add_explicit(&total_n, pending.n, memory_order_relaxed);
	atomic_fetch_add_explicit(&total_bytes, pending.bytes, memory_order_relaxed);
	atomic_fetch_add_explicit(&total_memory_bytes, pending.bytes - pending.sealed_bytes,
	                          memory_order_relaxed);
	reserve_count_short(pending.n_short, pending.short_bytes);
	pending.n = pending.bytes = pending.sealed_bytes = pending.n_short = pending.short_bytes =
		0;
}

void
totals_add(int64_t n, int64_t bytes)
{
	pending.n += n;
	pending.bytes += bytes;
	if (G_LIKELY(pending.add.phase_plus_1 != 0))
		return;
	pending.add.run = on_add_to_totals;
	worker_at_turn_end(worker_here(), TURN_POST, &pending.add);
}

void
totals_add_sealed(int64_t n, int64_t bytes)
{
	totals_add(n, bytes);
	pending.sealed_bytes += bytes;
}

void
totals_add_short(int64_t n, int64_t bytes)
{
	pending.n_short += n;
	pending.short_bytes += bytes;
}

void
queue_exempt_from_totals(int64_t n, int64_t bytes)
{
	totals_add(-n, -bytes);
}

/* An exemption may end a turn later than its message. */
QueueTotals
queue_get_totals(void)
{
	int64_t n = total_n + pending.n, bytes = total_bytes + pending.bytes;
	int64_t in_memory = total_memory_bytes + pending.bytes - pending.sealed_bytes;

	return (QueueTotals){(uint64_t) MAX(n, 0), (uint64_t) MAX(bytes, 0),
	                     (uint64_t) MAX(in_memory, 0)};
}

bool
queue_is_total_exceeded(const Limits *limits, size_t bytes)
{
	uint32_t max_n = limits->max_queued_messages_total;
	uint64_t max_bytes = limits->max_queued_bytes_total;

	return (max_n != 0 && queue_get_totals().n >= max_n) ||
	       (max_bytes != 0 && queue_get_totals().bytes + bytes > max_bytes);
}

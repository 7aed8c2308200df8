/* SPDX-License-Identifier: Apache-2.0 */
/* burst_memory.c - how much memory the bursts of all subscribers take together */
#include "session/burst/burst_memory.h"

#include "core/common/core.h"
#include "core/flow/throttle.h"
#include "core/memory/reserve.h"
#include "run/lock.h"

#include <stdatomic.h>

#define MEMORY_DIVISOR 8

/* A smaller message counts for each subscriber, which saves the lock and the table. */
#define SHARED_BYTES 512

/* What the allocator and the table of topics add to BURST_ENTRY_BYTES in the resident set. */
#define OVERHEAD_BYTES 64

static _Atomic uint64_t used, n_queued, queued_bytes;
static _Atomic uint64_t n_of_outcomes; /* of `n_queued`, those that are receipts or the like */
static Lock             lock = LOCK_INIT;
static GHashTable      *holders; /* a large message -> their number; NULL: there is none */

uint64_t
burst_memory_get_limit(void)
{
	return MIN(core_limits()->max_burst_bytes, memory_get_size() / MEMORY_DIVISOR);
}

uint64_t
burst_memory_get_used(void)
{
	return used;
}

uint64_t
burst_memory_weigh(const Delivery *delivery)
{
	return BURST_ENTRY_BYTES + delivery_bytes(delivery);
}

/* Adds a holder of the message if `sign` is 1, or removes one if it is -1. Returns the bytes that this changes. */
static uint64_t
count_holder(const Delivery *delivery, int sign)
{
	VmqMsg *msg = delivery->msg;
	int     n_others = 0;

	if (msg_bytes(msg) >= SHARED_BYTES) {
		lock_take(&lock);
		if (holders == NULL)
			holders = g_hash_table_new(NULL, NULL);

		int n = GPOINTER_TO_INT(g_hash_table_lookup(holders, msg)) + sign;

		if (n > 0)
			g_hash_table_insert(holders, msg, GINT_TO_POINTER(n));
		else if (g_hash_table_remove(holders, msg) && g_hash_table_size(holders) == 0)
			g_clear_pointer(&holders, g_hash_table_unref);
		lock_release(&lock);
		n_others = sign > 0 ? n - 1 : n;
	}

	uint64_t bytes = burst_memory_weigh(delivery) - (n_others > 0 ? msg_bytes(msg) : 0);

	if (n_others == 0)
		reserve_count_burst(sign, msg->payload_size);
	memory_count_burst(sign * (int64_t) (bytes + OVERHEAD_BYTES));
	vmq_counter_add(core.counters.burst_bytes, sign * (int64_t) bytes);
	return bytes;
}

bool
burst_memory_take(const Delivery *delivery, uint64_t most)
{
	uint64_t bytes = count_holder(delivery, 1);

	if (atomic_fetch_add(&used, bytes) + bytes <= most)
		return true;
	burst_memory_give_back(delivery);
	return false;
}

void
burst_memory_give_back(const Delivery *delivery)
{
	used -= count_holder(delivery, -1);
}

void
burst_memory_count_queued(int sign, const Delivery *delivery)
{
	n_queued += (uint64_t) sign;
	queued_bytes += (uint64_t) sign * delivery_bytes(delivery);
	if (throttle_is_of_outcomes(delivery->msg->publisher))
		n_of_outcomes += (uint64_t) sign;
}

bool
burst_memory_is_short_for_outcomes(void)
{
	return n_of_outcomes > 0 && used > burst_memory_get_limit() / 2;
}

QueueTotals
burst_memory_get_other_queued(void)
{
	QueueTotals all = queue_get_totals();
	uint64_t    n = n_queued, bytes = queued_bytes;

	return (QueueTotals){all.n - MIN(all.n, n), all.bytes - MIN(all.bytes, bytes),
	                     all.memory_bytes - MIN(all.memory_bytes, bytes)};
}

/* SPDX-License-Identifier: Apache-2.0 */
/* reserve.c - keeps memory free for a failover */
#include "core/memory/reserve.h"

#include "core/common/core.h"
#include "journal/follow.h"
#include "segment/store.h"

#include <stdatomic.h>

#include <internal/full_disk.h>

/* Parts of the limit, in percent. Without a disk, replicas are in memory, too, and all counts twice. */
#define SHARE_PERCENT    35
#define WARNING_PERCENT  30 /* RESERVE_FULL, if queues can be sealed */
#define CLOSING_PERCENT  20 /* RESERVE_FULL otherwise: a failover may then add three quarters */
#define RETAINED_PERCENT 65 /* retained messages alone use up the share here */

#define SLOW_START_DIVISOR 8 /* of the limit */

/* What a stand-in needs for these while it restores them, beside payloads. */
#define MESSAGE_BYTES      300
#define SESSION_BYTES      400
#define SUBSCRIPTION_BYTES 200

/* What a delivery and a segment take in memory, beside their messages. */
#define DELIVERY_BYTES 64
#define SEGMENT_BYTES  1024

_Atomic ReserveLevel reserve_level;
_Atomic int          reserve_left = SHARE_PERCENT;
_Atomic bool         reserve_slows_start, reserve_stops_bursts;

static _Atomic int64_t retained_bytes, burst_bytes, n_short, short_bytes, n_small_files;

void
reserve_count_retained(int sign, uint32_t payload_size)
{
	atomic_fetch_add_explicit(&retained_bytes, sign * ((int64_t) payload_size + MESSAGE_BYTES),
	                          memory_order_relaxed);
}

void
reserve_count_burst(int sign, uint32_t payload_size)
{
	burst_bytes += sign * ((int64_t) payload_size + MESSAGE_BYTES);
}

uint64_t
vmq_retained_get_bytes(void)
{
	return (uint64_t) MAX(retained_bytes, 0);
}

bool
reserve_closes_queues(void)
{
	return segments_get_mode() != VMQ_SEGMENTS_SEAL;
}

static int64_t
weigh_messages(int64_t ignored)
{
	int64_t bytes = vmq_counter_read(core.counters.message_bytes) +
	                vmq_counter_read(core.counters.messages) * MESSAGE_BYTES;

	return MAX(bytes - ignored, 0);
}

static int64_t
weigh_unsealable(int64_t ignored)
{
	int64_t bytes =
		weigh_messages(ignored) - retained_bytes -
		(reserve_closes_queues() ? 0 : vmq_counter_read(core.counters.queue_memory));

	return MAX(bytes, 0);
}

void
reserve_count_short(int64_t n, int64_t bytes)
{
	atomic_fetch_add_explicit(&n_short, n, memory_order_relaxed);
	atomic_fetch_add_explicit(&short_bytes, bytes, memory_order_relaxed);
}

void
reserve_count_small_file(int sign)
{
	n_small_files += sign;
}

/* A broadcast is in many queues, but only once in memory. */
int64_t
reserve_weigh_short(void)
{
	return n_short * DELIVERY_BYTES + n_small_files * SEGMENT_BYTES +
	       MIN(short_bytes + n_short * MESSAGE_BYTES / 2, weigh_unsealable(burst_bytes));
}

/* The bytes that count towards the share. Queues that can be sealed have a budget of their own. */
static int64_t
weigh(int64_t ignored)
{
	int64_t sessions = vmq_counter_read(core.counters.sessions) * SESSION_BYTES +
	                   vmq_counter_read(core.counters.subscriptions) * SUBSCRIPTION_BYTES;

	if (segments_get_disk_bytes() == 0)
		return 2 * (sessions + weigh_messages(ignored));
	return sessions + weigh_unsealable(ignored) + n_small_files * SEGMENT_BYTES +
	       retained_bytes * SHARE_PERCENT / RETAINED_PERCENT;
}

static int
find_percent(uint64_t limit, int64_t ignored)
{
	return (int) (weigh(ignored) * 100 / (int64_t) limit);
}

void
reserve_measure(uint64_t memory_limit)
{
	bool has_share = memory_limit != 0 && follow_is_safe();
	int  percent = has_share ? find_percent(memory_limit, burst_bytes) : 0;
	int  full_percent = reserve_closes_queues() ? CLOSING_PERCENT : WARNING_PERCENT;

	reserve_slows_start =
		memory_limit != 0 && !reserve_closes_queues() &&
		weigh_unsealable(burst_bytes) > (int64_t) (memory_limit / SLOW_START_DIVISOR);
	reserve_stops_bursts = has_share && find_percent(memory_limit, 0) >= SHARE_PERCENT;
	reserve_left = SHARE_PERCENT - percent;
	if (percent >= SHARE_PERCENT)
		reserve_level = RESERVE_OVER;
	else
		reserve_level = percent >= full_percent ? RESERVE_FULL : RESERVE_FREE;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* reserve.c - keeps memory free for a failover */
#include "core/memory/reserve.h"

#include "core/common/client.h"
#include "core/common/core.h"
#include "journal/follow.h"
#include "journal/record.h"
#include "run/lock.h"
#include "segment/store.h"

#include <stdatomic.h>

#include <internal/full_disk.h>
#include <vibemq/log.h>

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

_Atomic ReserveLevel reserve_level;
_Atomic bool         reserve_slows_start, reserve_stops_bursts;

static _Atomic int64_t retained_bytes, burst_bytes;

static struct {
	Lock        lock;
	GHashTable *queues; /* a set of record_addr(); NULL: none */
} closed = {.lock = LOCK_INIT};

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

/* The bytes that count towards the share. Queues that can be sealed have a budget of their own. */
static int64_t
weigh(int64_t ignored)
{
	int64_t sessions = vmq_counter_read(core.counters.sessions) * SESSION_BYTES +
	                   vmq_counter_read(core.counters.subscriptions) * SUBSCRIPTION_BYTES;

	if (segments_get_disk_bytes() == 0)
		return 2 * (sessions + weigh_messages(ignored));
	return sessions + weigh_unsealable(ignored) +
	       retained_bytes * SHARE_PERCENT / RETAINED_PERCENT;
}

static ReserveLevel
find_level(int64_t limit, int64_t ignored)
{
	int64_t percent = weigh(ignored) * 100 / limit;

	if (percent >= SHARE_PERCENT)
		return RESERVE_OVER;
	return percent >= (reserve_closes_queues() ? CLOSING_PERCENT : WARNING_PERCENT)
	               ? RESERVE_FULL
	               : RESERVE_FREE;
}

void
reserve_measure(uint64_t memory_limit)
{
	ReserveLevel level = RESERVE_FREE;
	bool         has_share = memory_limit != 0 && follow_is_safe();

	reserve_slows_start =
		memory_limit != 0 && !reserve_closes_queues() &&
		weigh_unsealable(burst_bytes) > (int64_t) (memory_limit / SLOW_START_DIVISOR);
	if (has_share)
		level = find_level((int64_t) memory_limit, burst_bytes);
	reserve_stops_bursts = has_share && find_level((int64_t) memory_limit, 0) == RESERVE_OVER;
	if (atomic_exchange(&reserve_level, level) < RESERVE_FULL || level >= RESERVE_FULL)
		return;
	lock_take(&closed.lock);
	g_clear_pointer(&closed.queues, g_hash_table_unref);
	lock_release(&closed.lock);
}

static guint
hash_queue(gconstpointer key)
{
	uint64_t addr = *(const uint64_t *) key;

	return (guint) (addr >> 24 ^ addr);
}

void
reserve_close_queue(VmqAddr session)
{
	uint64_t key = record_addr(session);

	lock_take(&closed.lock);
	if (reserve_level >= RESERVE_FULL) {
		if (closed.queues == NULL)
			closed.queues =
				g_hash_table_new_full(hash_queue, g_int64_equal, g_free, NULL);
		g_hash_table_add(closed.queues, g_memdup2(&key, sizeof(key)));
	}
	lock_release(&closed.lock);
}

void
reserve_open_queue(VmqAddr session)
{
	uint64_t key = record_addr(session);

	lock_take(&closed.lock);
	if (closed.queues != NULL)
		g_hash_table_remove(closed.queues, &key);
	lock_release(&closed.lock);
}

static bool
are_closed(const Matches *matches)
{
	bool are_all;

	lock_take(&closed.lock);
	are_all = closed.queues != NULL;
	for (unsigned i = 0; are_all && i < matches->n; i++)
		are_all = g_hash_table_contains(closed.queues,
		                                &(uint64_t){record_addr(matches->items[i].addr)});
	lock_release(&closed.lock);
	return are_all;
}

bool
reserve_refuses(const VmqDraft *draft, RouteFlags flags)
{
	Matches matches = {0};
	bool    is_refused;

	if (draft->qos == 0 || draft->retain || draft->is_will || draft->origin != NULL ||
	    draft->client == NULL || !reserve_closes_queues())
		return false;
	router_match(core.router, draft->topic, flags, &matches);
	is_refused = matches.n > 0 && matches.n_groups == 0 && are_closed(&matches);
	matches_free(&matches);
	if (!is_refused)
		return false;
	vmq_counter_add(core.counters.reserve_refused, 1);
	vmq_warn_limited(
		10000, "publish",
		"a message of client=%s for absent clients was refused: a failover needs the "
		"rest of limits.memory_limit. See `vibemqctl queues`, or raise the limit",
		draft->client->id);
	return true;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* growth.c - stops what the broker cannot shed, before it has to shed what belongs to other clients */
#include "core/growth.h"

#include "core/core.h"
#include "core/reserve.h"
#include "journal/journal.h"

#include <stdatomic.h>

#define LARGE_DIVISOR 8
#define LARGE_PERCENT 80
#define ALL_PERCENT   90
#define START_PERCENT 105 /* 84 % of a control group or machine that gives the limit */

static _Atomic int64_t weights[N_GROWTH_KINDS];
static atomic_bool     is_stopped[N_GROWTH_KINDS];

void
growth_count(GrowthKind kind, int64_t bytes)
{
	atomic_fetch_add_explicit(&weights[kind], bytes, memory_order_relaxed);
}

uint64_t
growth_get_limit(void)
{
	return MAX(core_limits()->memory_limit, core_limits()->machine_memory_limit);
}

static bool
is_large(GrowthKind kind)
{
	uint64_t limit = growth_get_limit();

	return limit != 0 && weights[kind] >= (int64_t) (limit / LARGE_DIVISOR);
}

/*
 * A start has the journal's records in memory beside what it makes of them. The factors are measured.
 * The weights can be too high, but no start needs more than 7/4 of what is in use.
 */
static uint64_t
estimate_start(uint64_t n_used)
{
	int64_t sessions = weights[GROWTH_SESSIONS] + weights[GROWTH_FILTERS];
	int64_t by_weight = sessions / 4 * 7 + weights[GROWTH_RETAINED] / 3 * 4;

	return journal_outlives_broker() ? MIN((uint64_t) MAX(by_weight, 0), n_used / 4 * 7) : 0;
}

void
growth_measure(uint64_t n_used)
{
	uint64_t limit = growth_get_limit();
	uint64_t most = core_limits()->memory_limit != 0 ? limit / 100 * ALL_PERCENT : limit;
	bool     stops_large = n_used >= limit / 100 * LARGE_PERCENT ||
	                   estimate_start(n_used) >= limit / 100 * START_PERCENT;

	for (GrowthKind kind = 0; kind < N_GROWTH_KINDS; kind++)
		is_stopped[kind] =
			limit != 0 && (n_used >= most || (stops_large && is_large(kind)));
}

/* One client's subscriptions stop before the reserve for a failover refuses the sessions of others. */
bool
growth_is_stopped(GrowthKind kind)
{
	return atomic_load_explicit(&is_stopped[kind], memory_order_relaxed) ||
	       (kind == GROWTH_FILTERS &&
	        reserve_level >= (is_large(kind) ? RESERVE_FULL : RESERVE_OVER));
}

GrowthKind
growth_find_largest(void)
{
	GrowthKind largest = 0;

	for (GrowthKind kind = 1; kind < N_GROWTH_KINDS; kind++)
		if (weights[kind] > weights[largest])
			largest = kind;
	return is_large(largest) ? largest : N_GROWTH_KINDS;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* growth.c - stops what the broker cannot shed, before it has to shed what belongs to other clients */
#include "core/memory/growth.h"

#include "core/common/core.h"
#include "core/memory/reserve.h"
#include "journal/journal.h"

#include <stdatomic.h>

#define LARGE_DIVISOR 8
#define LARGE_PERCENT 80
#define ALL_PERCENT   95
#define START_PERCENT 105 /* 84 % of a control group or machine that gives the limit */

/* At the limit, short queues stop from this part of it on, or if messages in flight or read ahead take much. */
#define QUEUED_DIVISOR 32

/*
 * They stop while so many percent of the limit are left in the share of reserve.h, so that new sessions are not refused
 * because of them, and grow again at the second figure.
 */
#define LEFT_PERCENT   3
#define RESUME_PERCENT 5

/* A retained "on" can always become "off". */
#define LEAST_STEP_BYTES 64

static _Atomic int64_t weights[N_GROWTH_KINDS][2]; /* by whether they last */
static _Atomic int64_t several_filters_bytes;
static atomic_bool     is_stopped[N_GROWTH_KINDS];
static atomic_uint     excess;

void
growth_count(GrowthKind kind, bool lasts, int64_t bytes)
{
	atomic_fetch_add_explicit(&weights[kind][lasts], bytes, memory_order_relaxed);
}

void
growth_count_several_filters(int64_t bytes)
{
	atomic_fetch_add_explicit(&several_filters_bytes, bytes, memory_order_relaxed);
}

/* Clean sessions are not refused, so they count only if they have very many subscriptions. */
static int64_t
weigh(GrowthKind kind)
{
	return weights[kind][true] + (kind == GROWTH_FILTERS ? weights[kind][false] : 0);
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

	return limit != 0 && weigh(kind) >= (int64_t) (limit / LARGE_DIVISOR);
}

/*
 * What a start needs for each byte of a kind. It has the journal's records in memory beside what it
 * makes of them, and then writes each session again as one unit.
 */
static const double start_factors[N_GROWTH_KINDS] = {[GROWTH_RETAINED] = 1.35,
                                                     [GROWTH_SESSIONS] = 1.75,
                                                     [GROWTH_FILTERS] = 3,
                                                     [GROWTH_QUEUED] = 2};

static uint64_t
estimate_start(uint64_t n_used)
{
	double total = 1, needed = 0;

	for (GrowthKind kind = 0; kind < N_GROWTH_KINDS && journal_outlives_broker(); kind++) {
		total += (double) (weights[kind][true] + weights[kind][false]);
		needed += (double) weights[kind][true] * start_factors[kind];
	}
	/* The weights can be too high. */
	return (uint64_t) (MAX(needed, 0) * (double) n_used / MAX(total, (double) n_used + 1));
}

/* In percent of the limit: how far the memory is beyond the point where a large kind stops. May be negative. */
static int64_t
find_excess(uint64_t n_used, uint64_t limit)
{
	return MAX((int64_t) (n_used * 100 / limit) - LARGE_PERCENT,
	           (int64_t) (estimate_start(n_used) * 100 / limit) - START_PERCENT);
}

static bool
must_stop(GrowthKind kind, uint64_t n_used, uint64_t limit)
{
	if (is_large(kind) && find_excess(n_used, limit) >= 0)
		return true;
	if (kind != GROWTH_QUEUED)
		return n_used >=
		       (core_limits()->memory_limit != 0 ? limit / 100 * ALL_PERCENT : limit);
	return (is_large(kind) &&
	        reserve_left <= (is_stopped[kind] ? RESUME_PERCENT : LEFT_PERCENT)) ||
	       (n_used >= limit &&
	        (weigh(kind) >= (int64_t) (limit / QUEUED_DIVISOR) || reserve_slows_start));
}

/* What has stopped grows again only when 5 % are free, so that the health status does not flap. */
void
growth_measure(uint64_t n_used)
{
	uint64_t limit = growth_get_limit();

	weights[GROWTH_QUEUED][true] = reserve_weigh_short();
	excess = limit != 0 ? (unsigned) CLAMP(find_excess(n_used, limit), 0, 30) : 0;
	for (GrowthKind kind = 0; kind < N_GROWTH_KINDS; kind++)
		is_stopped[kind] =
			limit != 0 &&
			must_stop(kind, is_stopped[kind] ? n_used + n_used / 20 : n_used, limit);
}

unsigned
growth_get_excess(void)
{
	return excess;
}

uint64_t
growth_get_allowance(void)
{
	return MAX(GROWTH_MANY_FILTERS_BYTES >> excess, GROWTH_LEAST_ALLOWANCE);
}

/* One client's subscriptions stop before the reserve for a failover refuses the sessions of others. */
bool
growth_is_stopped(GrowthKind kind)
{
	return atomic_load_explicit(&is_stopped[kind], memory_order_relaxed) ||
	       (kind == GROWTH_FILTERS &&
	        reserve_level >= (is_large(kind) ? RESERVE_FULL : RESERVE_OVER));
}

bool
growth_refuses(GrowthKind kind, uint64_t bytes)
{
	uint64_t allowance = growth_get_allowance();

	if (kind == GROWTH_RETAINED)
		return growth_is_stopped(kind) &&
		       bytes > (excess < ALL_PERCENT - LARGE_PERCENT ? allowance
		                                                     : LEAST_STEP_BYTES);
	/* A fleet may have the same fault in each client, so that no session has very many subscriptions. */
	if (kind == GROWTH_FILTERS && excess > 0 && bytes >= allowance &&
	    several_filters_bytes >= (int64_t) (growth_get_limit() / LARGE_DIVISOR))
		return true;
	return growth_is_stopped(kind) && bytes >= GROWTH_MANY_FILTERS_BYTES;
}

GrowthKind
growth_find_largest(void)
{
	GrowthKind largest = 0;

	for (GrowthKind kind = 1; kind < N_GROWTH_KINDS; kind++)
		if (weigh(kind) > weigh(largest))
			largest = kind;
	return is_large(largest) ? largest : N_GROWTH_KINDS;
}

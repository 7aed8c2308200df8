/* SPDX-License-Identifier: Apache-2.0 */
/*
 * delay_budget.h - how many bytes may wait for a disk or a node, so that they wait only a short time
 *
 * The owner counts positions in bytes. One position at a time is timed until it is done. The budget becomes
 * what would be done in the *target time* at that rate.
 *
 * Less backlog does not help against a slow sync or a long link. So the target is a multiple of the *base*,
 * which is the shortest delay. The base must not be a delay that budgets have caused, or all would grow without
 * end. So it rises only after seconds in which even a small backlog was slow. While it decides the target, the
 * budget is briefly at its least now and then, as in TCP's BBR.
 *
 * Pure.        Threads: one at a time.
 */
#pragma once

#include <vibemq/types.h>

#define DELAY_BUDGET_LEAST_BYTES (UINT64_C(128) << 10)
#define DELAY_BUDGET_FIRST_BYTES (UINT64_C(512) << 10)

/* The timings of a few seconds. */
typedef struct {
	int64_t  end_ms, shortest_ms;
	uint64_t least_peak, most_peak;
} DelayPeriod;

/* It begins with the first three fields, of which `bytes` is DELAY_BUDGET_FIRST_BYTES; the others are 0. */
typedef struct {
	int64_t     least_ms, n_bases; /* the target time is the longer of these */
	uint64_t    bytes;
	int64_t     base_ms, last_delay_ms;
	uint64_t    done, timed; /* positions; 0: none is being timed */
	uint64_t    timed_bytes; /* that were not done before it, */
	int64_t     timed_ms;    /* at this time */
	uint64_t    peak;        /* the largest backlog since the last timing ended */
	unsigned    n_probes;    /* for so many more timings, the budget is at its least */
	DelayPeriod period;
} DelayBudget;

/* The work up to this position has begun. */
void delay_budget_begin(DelayBudget *budget, uint64_t position, int64_t now_ms);

/* All up to `position` is done, and `backlog` bytes wait, or did so until now. */
void delay_budget_note(DelayBudget *budget, uint64_t position, uint64_t backlog, int64_t now_ms);

uint64_t delay_budget_get(const DelayBudget *budget);

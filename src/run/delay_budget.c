/* SPDX-License-Identifier: Apache-2.0 */
/* delay_budget.c - how many bytes may wait for a disk or a node, so that they wait only a short time */
#include "run/delay_budget.h"

/* The budget is at most so many times a backlog that has been done in time. */
#define GROWTH 4

/* A period has this time, or that of so many targets. */
#define PERIOD_MS      3000
#define PERIOD_TARGETS 12

#define PROBES 2 /* the first of these timings still has the old backlog before it */

static int64_t
get_target_ms(const DelayBudget *budget)
{
	return MAX(budget->n_bases * budget->base_ms, budget->least_ms);
}

/* A single late timing is a hiccup, and a backlog below the least budget was not the cause. */
static void
adapt(DelayBudget *budget, int64_t delay_ms)
{
	uint64_t target_ms = (uint64_t) get_target_ms(budget);
	uint64_t lasting_ms = (uint64_t) MIN(delay_ms, budget->last_delay_ms);

	if ((uint64_t) delay_ms <= target_ms) {
		uint64_t most = MIN(2 * budget->bytes, GROWTH * budget->peak);
		uint64_t fitting = budget->timed_bytes * target_ms / (uint64_t) delay_ms;

		budget->bytes = MAX(budget->bytes, MIN(fitting, most));
	} else if (lasting_ms > target_ms && budget->peak >= DELAY_BUDGET_LEAST_BYTES) {
		uint64_t fitting = MIN(budget->peak, budget->bytes) * target_ms / lasting_ms;

		budget->bytes = MAX(fitting, DELAY_BUDGET_LEAST_BYTES);
	}
	budget->last_delay_ms = delay_ms;
}

static void
end_period(DelayBudget *budget)
{
	bool was_idle = budget->period.most_peak < DELAY_BUDGET_LEAST_BYTES;

	if (was_idle || (budget->period.least_peak <= DELAY_BUDGET_FIRST_BYTES &&
	                 budget->period.shortest_ms > get_target_ms(budget)))
		budget->base_ms = budget->period.shortest_ms;
	else if (get_target_ms(budget) > budget->least_ms)
		budget->n_probes = PROBES;

	/* The disk may have become slower since a large budget was last used. */
	budget->bytes = MIN(budget->bytes,
	                    MAX(GROWTH * budget->period.most_peak, DELAY_BUDGET_FIRST_BYTES));
	budget->period.end_ms = 0;
}

void
delay_budget_begin(DelayBudget *budget, uint64_t position, int64_t now_ms)
{
	if (budget->timed != 0)
		return;
	if (budget->period.end_ms == 0)
		budget->period = (DelayPeriod){
			now_ms + MAX(PERIOD_MS, PERIOD_TARGETS * get_target_ms(budget)), INT32_MAX,
			UINT64_MAX, 0};
	budget->timed = position;
	budget->timed_bytes = position - MIN(position, budget->done);
	budget->timed_ms = now_ms;
}

void
delay_budget_note(DelayBudget *budget, uint64_t position, uint64_t backlog, int64_t now_ms)
{
	budget->done = position;
	budget->peak = MAX(budget->peak, backlog);
	if (budget->timed == 0 || position < budget->timed)
		return;

	DelayPeriod *period = &budget->period;
	int64_t      delay_ms = MAX(now_ms - budget->timed_ms, 1);

	budget->base_ms = MIN(budget->base_ms, delay_ms);
	period->shortest_ms = MIN(period->shortest_ms, delay_ms);
	period->least_peak = MIN(period->least_peak, budget->peak);
	period->most_peak = MAX(period->most_peak, budget->peak);
	if (budget->n_probes > 0) {
		budget->n_probes--;
	} else {
		adapt(budget, delay_ms);
		if (now_ms >= period->end_ms)
			end_period(budget);
	}
	budget->timed = budget->peak = 0;
}

uint64_t
delay_budget_get(const DelayBudget *budget)
{
	return budget->n_probes > 0 ? DELAY_BUDGET_LEAST_BYTES : budget->bytes;
}

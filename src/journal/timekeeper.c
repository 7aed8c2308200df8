/* SPDX-License-Identifier: Apache-2.0 */
/* timekeeper.c - writes down what time it is */
#include "journal/timekeeper.h"

#include "journal/steady.h"
#include "run/worker.h"

#include <stdatomic.h>

#define CHECK_MS 1000

static struct {
	_Atomic TimekeeperWrite write; /* NULL: no time matters */
	Timer                   timer; /* it has a function while it runs */
	int64_t                 written_ms, skew_ms;
} keeper;

Record
timekeeper_read(void)
{
	int64_t skew_ms = steady_skew_ms();

	return (Record){.type = RECORD_CLOCK,
	                .time_ms = (uint64_t) (steady_now_ms() + skew_ms),
	                .skew_ms = (uint64_t) skew_ms,
	                .stamp = (uint64_t) steady_get_set_ms()};
}

static bool
was_set(void)
{
	int64_t step_ms = steady_skew_ms() - keeper.skew_ms;

	return ABS(step_ms) >= CHECK_MS;
}

static void
write_clock(void)
{
	bool            is_routine = !was_set();
	Record          clock = timekeeper_read();
	TimekeeperWrite write = keeper.write;

	keeper.written_ms = vmq_now_ms();
	keeper.skew_ms = (int64_t) clock.skew_ms;
	write(&clock, is_routine);
}

static void
on_timer(Timer *timer)
{
	worker_set_timer(worker_here(), timer, vmq_now_ms() + CHECK_MS);
	if (was_set() || vmq_now_ms() - keeper.written_ms >= TIMEKEEPER_INTERVAL_MS)
		write_clock();
}

static void
on_needed(void *unused)
{
	(void) unused;
	if (keeper.write == NULL)
		return;
	keeper.written_ms = vmq_now_ms();
	keeper.skew_ms = 0;
	keeper.timer.func = on_timer;
	worker_set_timer(worker_here(), &keeper.timer, vmq_now_ms() + CHECK_MS);
}

void
timekeeper_start(TimekeeperWrite write)
{
	if (atomic_load_explicit(&keeper.write, memory_order_relaxed) == NULL &&
	    atomic_exchange(&keeper.write, write) == NULL)
		vmq_invoke(0, on_needed, NULL, NULL);
}

void
timekeeper_stop(void)
{
	if (keeper.timer.func != NULL)
		write_clock();
}

void
timekeeper_reset(void)
{
	if (keeper.timer.func != NULL)
		worker_stop_timer(worker_here(), &keeper.timer);
	keeper.timer.func = NULL;
	keeper.write = NULL;
}

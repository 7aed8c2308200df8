/* SPDX-License-Identifier: Apache-2.0 */
/* steady.c - a time of day that never jumps */
#include "journal/steady.h"

#include "base/clock.h"

#include <stdatomic.h>

#define UNKNOWN       INT64_MIN
#define LEAST_SKEW_MS 1000

/* The thread may stand still between two readings. Then it tries again. */
#define LONGEST_READING_MS 2
#define MOST_READINGS      5

static int64_t
measure_wall_ahead_ms(void)
{
	for (unsigned i = 1;; i++) {
		int64_t before_ms = clock_monotonic_ms();
		int64_t wall_ms = clock_wall_ms();

		if (clock_monotonic_ms() - before_ms <= LONGEST_READING_MS || i == MOST_READINGS)
			return wall_ms - before_ms;
	}
}

int64_t
steady_ahead_ms(void)
{
	static _Atomic int64_t ahead_ms = UNKNOWN;
	int64_t                known_ms = atomic_load_explicit(&ahead_ms, memory_order_relaxed);

	if (known_ms != UNKNOWN)
		return known_ms;
	atomic_compare_exchange_strong(&ahead_ms, &known_ms, measure_wall_ahead_ms());
	return atomic_load(&ahead_ms);
}

int64_t
steady_now_ms(void)
{
	return steady_ahead_ms() + clock_monotonic_ms();
}

int64_t
steady_skew_ms(void)
{
	int64_t ahead_ms = steady_ahead_ms();
	int64_t skew_ms = measure_wall_ahead_ms() - ahead_ms;

	return ABS(skew_ms) < LEAST_SKEW_MS ? 0 : skew_ms;
}

VmqStamp
steady_stamp_at(int64_t time_ms)
{
	return time_ms != 0 ? clock_stamp_at(MAX(time_ms + steady_skew_ms(), 1)) : 0;
}

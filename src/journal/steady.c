/* SPDX-License-Identifier: Apache-2.0 */
/* steady.c - a time of day that never jumps */
#include "journal/steady.h"

#include "base/clock.h"
#include "base/real_time.h"

#include <stdatomic.h>

#define UNKNOWN       INT64_MIN
#define LEAST_SKEW_MS 1000
#define LEAST_JUMP_MS 3000 /* a smaller step matters to no age */

/* The thread may stand still between two readings. Then it tries again. */
#define LONGEST_READING_MS 2
#define MOST_READINGS      5

/* The skew when the wall clock was last found to be set, and its reading then. */
static _Atomic int64_t last_skew_ms, last_set_ms;

/* What steady_continue() was told, and the skew at that time. */
static struct {
	_Atomic VmqStamp newest;
	_Atomic int64_t  set_ms, skew_ms;
} earlier;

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

/* Returns the skew. A thread that sees the new `last_skew_ms` also sees the new `last_set_ms`. */
static int64_t
follow_wall_clock(void)
{
	int64_t skew_ms = steady_skew_ms(), step_ms = skew_ms - last_skew_ms;

	if (ABS(step_ms) >= LEAST_JUMP_MS) {
		last_set_ms = steady_now_ms() + skew_ms;
		last_skew_ms = skew_ms;
	}
	return skew_ms;
}

int64_t
steady_get_age_ms(VmqStamp stamp)
{
	int64_t skew_ms = follow_wall_clock(), read_ms = (int64_t) (stamp >> 16);
	bool    is_earlier = stamp <= earlier.newest;
	int64_t set_ms = is_earlier ? earlier.set_ms : last_set_ms;
	int64_t now_ms = steady_now_ms() + (is_earlier ? MIN(skew_ms, earlier.skew_ms) : skew_ms);

	read_ms = MAX(read_ms, set_ms);
	return time_is_real(read_ms) == time_is_real(now_ms) ? MAX(now_ms - read_ms, 0) : 0;
}

int64_t
steady_get_set_ms(void)
{
	follow_wall_clock();
	return last_set_ms != 0 ? last_set_ms : earlier.set_ms;
}

void
steady_continue(VmqStamp newest, int64_t set_ms)
{
	int64_t skew_ms = follow_wall_clock(), now_ms = steady_now_ms() + skew_ms;

	earlier.set_ms = time_is_real(now_ms) ? MIN(set_ms, now_ms) : set_ms;
	earlier.skew_ms = skew_ms;
	earlier.newest = newest;
}

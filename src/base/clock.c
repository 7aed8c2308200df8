/* SPDX-License-Identifier: Apache-2.0 */
/* clock.c - the time, and the hybrid logical clock */
#include "base/clock.h"

#include <stdatomic.h>
#include <time.h>

#define COUNTER_BITS 16

static _Atomic VmqStamp highest;

static int64_t
read_ms(clockid_t clock)
{
	struct timespec now;

	clock_gettime(clock, &now);
	return (int64_t) now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int64_t
clock_monotonic_ms(void)
{
	return MAX(read_ms(CLOCK_MONOTONIC), 1);
}

int64_t
clock_monotonic_ns(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (int64_t) now.tv_sec * 1000000000 + now.tv_nsec;
}

int64_t
clock_wall_ms(void)
{
	return read_ms(CLOCK_REALTIME);
}

VmqStamp
clock_stamp_at(int64_t wall_ms)
{
	return (VmqStamp) wall_ms << COUNTER_BITS;
}

VmqStamp
clock_stamp_new(void)
{
	VmqStamp now = clock_stamp_at(clock_wall_ms());
	VmqStamp last = atomic_load_explicit(&highest, memory_order_relaxed);
	VmqStamp next;

	do
		next = MAX(now, last + 1);
	while (!atomic_compare_exchange_weak_explicit(&highest, &last, next, memory_order_relaxed,
	                                              memory_order_relaxed));
	return next;
}

VmqStamp
clock_stamp_new_fine(void)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	clock_stamp_continue(clock_stamp_at((int64_t) now.tv_sec * 1000) +
	                     ((VmqStamp) now.tv_nsec << COUNTER_BITS) / 1000000);
	return ++highest;
}

void
clock_stamp_continue(VmqStamp stamp)
{
	VmqStamp last = atomic_load_explicit(&highest, memory_order_relaxed);

	while (last < stamp &&
	       !atomic_compare_exchange_weak_explicit(&highest, &last, stamp, memory_order_relaxed,
	                                              memory_order_relaxed))
		;
}

void
clock_stamp_seen(VmqStamp stamp)
{
	VmqStamp bound = clock_stamp_at(clock_wall_ms() + CLOCK_MAX_SKEW_MS);

	clock_stamp_continue(MIN(stamp, bound));
}

#define THOUSAND_YEARS_MS (INT64_C(1000) * 366 * 24 * 3600 * 1000)

bool
clock_stamp_is_possible(VmqStamp stamp)
{
	return stamp <= clock_stamp_at(clock_wall_ms() + THOUSAND_YEARS_MS);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* wall_clock.h - whether the clock can tell that a credential has expired */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* 2025-01-01, as for the journal. A clock that shows less has not been set since the machine started. */
#define WALL_CLOCK_FIRST_REAL_S INT64_C(1735689600)

#define WALL_CLOCK_UNSET "the clock of this machine is not set, so an expiry cannot be checked"

static inline bool
wall_clock_is_set(int64_t now_s)
{
	return now_s >= WALL_CLOCK_FIRST_REAL_S;
}

/* Seconds since the epoch. A number that would be after the year 33,000 is in milli-, micro- or nanoseconds. */
static inline int64_t
wall_clock_read(int64_t number)
{
	while (number >= INT64_C(1000000000000))
		number /= 1000;
	return number;
}

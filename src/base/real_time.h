/* SPDX-License-Identifier: Apache-2.0 */
/* real_time.h - whether a reading of the wall clock can be right */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* A machine without a clock shows a time before 2025 until it is set. */
static inline bool
time_is_real(int64_t wall_ms)
{
	return wall_ms >= INT64_C(1735689600000);
}

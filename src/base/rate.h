/* SPDX-License-Identifier: Apache-2.0 */
/* rate.h - computes the rates that operators see */
#pragma once

#include <glib.h>
#include <stdint.h>

/* Rounds to the nearest. Timers fire late, so rounding down would show 3 for a steady 4 a second. */
static inline int64_t
rate_per_second(int64_t n, int64_t span_ms)
{
	return (n * 1000 + span_ms / 2) / MAX(span_ms, 1);
}

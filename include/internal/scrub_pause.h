/* SPDX-License-Identifier: Apache-2.0 */
/* scrub_pause.h - how often journals, replicas and segments are checked; not installed, so it may change */
#pragma once

#include <glib.h>
#include <stdint.h>

#define SCRUB_MIN_PAUSE_MS 30000
#define SCRUB_MAX_PAUSE_MS (INT64_C(24) * 3600 * 1000)
#define SCRUB_FREQUENT_MS  (INT64_C(5) * 60 * 1000)

/*
 * Returns the pause after a pass. `clean_ms` is the time since the scrub began or last found damage.
 * All time beyond SCRUB_FREQUENT_MS is added to the pause, so from then on each pause doubles.
 */
static inline unsigned
scrub_get_pause_ms(int64_t clean_ms)
{
	int64_t pause_ms = SCRUB_MIN_PAUSE_MS + MAX(clean_ms - SCRUB_FREQUENT_MS, 0);

	return (unsigned) MIN(pause_ms, SCRUB_MAX_PAUSE_MS);
}

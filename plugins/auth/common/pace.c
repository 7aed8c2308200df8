/* SPDX-License-Identifier: Apache-2.0 */
#include "common/pace.h"

/* Patience is lowered if more than one check in ten is wasted, but not for a few clients. */
#define WASTE_WEIGHT 9u
#define WASTE_LIMIT  (6 * WASTE_WEIGHT)

/* Clients that leave at once must not get all others deferred. */
#define MIN_PATIENCE_MS 1000

void
pace_note_answer(Pace *pace, int64_t took_ms)
{
	pace->took_ms[pace->n_checks++ % G_N_ELEMENTS(pace->took_ms)] = took_ms;
	pace->waste -= pace->waste > 0;
}

void
pace_note_waste(Pace *pace, int64_t waited_ms)
{
	pace->waste += WASTE_WEIGHT;
	if (pace->waste < WASTE_LIMIT)
		return;
	pace->waste = 0;
	pace->patience_ms = MAX(waited_ms * 3 / 4, MIN_PATIENCE_MS);
}

void
pace_note_idle(Pace *pace)
{
	*pace = (Pace){0};
}

/* The fastest check counts, so that a process that stood still refuses nobody afterwards. */
static int64_t
get_check_ms(const Pace *pace)
{
	int64_t took_ms = INT64_MAX;

	for (unsigned i = 0; i < G_N_ELEMENTS(pace->took_ms); i++)
		took_ms = MIN(took_ms, pace->took_ms[i]);
	return took_ms;
}

bool
pace_is_in_time(const Pace *pace, int64_t limit_ms, int64_t waited_ms, unsigned n_before)
{
	/* The last tenth is for a slower check, and for finding the client's session. */
	return waited_ms + get_check_ms(pace) * (n_before + 1) <= limit_ms - limit_ms / 10;
}

bool
pace_expects_to_leave(const Pace *pace, int64_t waited_ms)
{
	return waited_ms < 2 * pace->patience_ms &&
	       !pace_is_in_time(pace, pace->patience_ms, waited_ms, 0);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "service/outage.h"

/* An outage counts from so many failures on, if they span this time. */
#define LEAST_FAILURES 3
#define LEAST_MS       3000

/* Without another failure it is over after this time. */
#define QUIET_MS 90000

/* The same if the server answers other requests, unless the failures were over half as far apart. */
#define SHORT_QUIET_MS 10000

void
outage_note(Outage *outage, guint sender, bool is_harmless, int64_t now_ms)
{
	if (outage->n == 0 || now_ms - outage->last_ms > QUIET_MS)
		*outage = (Outage){.first_ms = now_ms, .last_ms = now_ms, .sender = sender};
	outage->longest_gap_ms = MAX(outage->longest_gap_ms, now_ms - outage->last_ms);
	outage->n = MIN(outage->n + 1, LEAST_FAILURES);
	outage->last_ms = now_ms;
	outage->answers_others = false;
	outage->is_general |= is_harmless || sender != outage->sender;
}

void
outage_note_other_answer(Outage *outage)
{
	if (outage->was_unreachable)
		*outage = (Outage){0};
	outage->answers_others = true;
}

bool
outage_is_lasting(const Outage *outage, int64_t now_ms)
{
	int64_t quiet_ms = outage->answers_others
	                           ? CLAMP(2 * outage->longest_gap_ms, SHORT_QUIET_MS, QUIET_MS)
	                           : QUIET_MS;

	return outage->is_general && outage->n == LEAST_FAILURES &&
	       outage->last_ms - outage->first_ms >= LEAST_MS &&
	       now_ms - outage->last_ms <= quiet_ms;
}

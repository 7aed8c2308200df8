/* SPDX-License-Identifier: Apache-2.0 */
/* verify.c - how a subscriber recognises each message, and notices those that are missing */
#include "tools/bench/verify.h"

#include <glib.h>

#define MAX_OFFSET 255 /* of pattern_offset() */

void
pattern_init(Pattern *pattern, size_t payload_size)
{
	uint64_t state = UINT64_C(0x9E3779B97F4A7C15);

	g_assert(payload_size >= PAYLOAD_MIN);
	pattern->payload_size = payload_size;
	pattern->bytes = g_malloc(payload_size + MAX_OFFSET);
	for (size_t i = 0; i < payload_size + MAX_OFFSET; i++) {
		state ^= state << 13; /* xorshift64 (Marsaglia 2003) */
		state ^= state >> 7;
		state ^= state << 17;
		pattern->bytes[i] = (uint8_t) (state >> 32);
	}
}

void
pattern_clear(Pattern *pattern)
{
	g_free(pattern->bytes);
	*pattern = (Pattern){0};
}

void
tracker_init(Tracker *tracker, unsigned n_sources)
{
	*tracker = (Tracker){.next = g_new0(uint32_t, n_sources)};
}

void
tracker_clear(Tracker *tracker)
{
	g_free(tracker->next);
	g_free(tracker->gaps);
	*tracker = (Tracker){0};
}

static void
add_gap(Tracker *tracker, Gap gap)
{
	if (tracker->n_gaps == tracker->max_gaps) {
		tracker->max_gaps = tracker->max_gaps > 0 ? 2 * tracker->max_gaps : 16;
		tracker->gaps = g_renew(Gap, tracker->gaps, tracker->max_gaps);
	}
	tracker->gaps[tracker->n_gaps++] = gap;
	tracker->n_missing += gap.end - gap.first;
}

Arrival
tracker_note_out_of_order(Tracker *tracker, unsigned source, uint32_t seq)
{
	uint32_t next = tracker->next[source];

	if (seq - next <= INT32_MAX) {
		add_gap(tracker, (Gap){source, next, seq});
		tracker->next[source] = seq + 1;
		return ARRIVAL_AHEAD;
	}
	/* Late messages are mostly in one of the newest gaps. */
	for (unsigned i = tracker->n_gaps; i-- > 0;) {
		Gap gap = tracker->gaps[i];

		if (gap.source != source || seq - gap.first >= gap.end - gap.first)
			continue;
		/* The message splits the gap; up to two smaller gaps remain. */
		tracker->gaps[i] = tracker->gaps[--tracker->n_gaps];
		tracker->n_missing -= gap.end - gap.first;
		if (gap.first != seq)
			add_gap(tracker, (Gap){source, gap.first, seq});
		if (gap.end != seq + 1)
			add_gap(tracker, (Gap){source, seq + 1, gap.end});
		return ARRIVAL_LATE;
	}
	return ARRIVAL_DUPLICATE;
}

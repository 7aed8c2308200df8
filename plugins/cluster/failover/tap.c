/* SPDX-License-Identifier: Apache-2.0 */
/* tap.c - passes a journal's new data to the agent, and tracks how much of it is replicated */
#include "failover/tap.h"

#include <vibemq/loop.h>

#define PART_BYTES ((size_t) 128 * 1024)

typedef struct {
	uint64_t         given, end;
	VmqJournalExtent extent;
} End;

void
tap_clear(Tap *tap)
{
	g_queue_clear_full(&tap->ends, g_free);
	tap->end = tap->released = 0;
}

void
tap_append(Tap *tap, VmqBytes units, uint64_t end)
{
	End last = {tap->given + units.size, end, tap->extent};

	tap->end = end;
	g_queue_push_tail(&tap->ends, g_memdup2(&last, sizeof(last)));
	for (size_t at = 0; at < units.size; at += PART_BYTES) {
		VmqBytes part = {units.data + at, MIN(units.size - at, PART_BYTES)};

		tap->given += part.size;
		agent_append(tap->agent, tap->journal, part, tap->given, vmq_now_ms());
	}
}

void
tap_release(Tap *tap, uint64_t position)
{
	const End *first;

	while ((first = g_queue_peek_head(&tap->ends)) != NULL && first->given <= position) {
		tap->released = first->end;
		tap->released_extent = first->extent;
		g_free(g_queue_pop_head(&tap->ends));
	}
}

uint64_t
tap_get_pace(const Tap *tap)
{
	return tap->end - MIN(tap->end, agent_get_lag(tap->agent, tap->journal));
}

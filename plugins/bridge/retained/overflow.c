/* SPDX-License-Identifier: Apache-2.0 */
/* overflow.c - notices that this broker has dropped messages for a connected bridge */
#include "retained/overflow.h"

#include "setup/handshake.h"

/* A new session counts from 0 again. */
static void
take_answer(Overflow *overflow, const QueueFigures *figures)
{
	if (figures == NULL || figures->n_dropped == overflow->n_dropped)
		return;
	overflow->n_dropped = figures->n_dropped;
	overflow->has_dropped |= figures->n_dropped > 0;
}

void
overflow_check(Overflow *overflow, const char *name)
{
	if (overflow->stats != NULL) {
		if (!queue_stats_is_answered(overflow->stats))
			return;
		take_answer(overflow, queue_stats_find(overflow->stats, name));
		queue_stats_free(overflow->stats);
	}
	overflow->stats = queue_stats_new(LOCAL_ID_PREFIX, name);
}

void
overflow_end(Overflow *overflow)
{
	g_clear_pointer(&overflow->stats, queue_stats_free);
	overflow->has_dropped = false;
}

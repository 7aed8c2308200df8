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
	if (overflow->inquiry != NULL) {
		if (!inquiry_is_answered(overflow->inquiry))
			return;
		take_answer(overflow, inquiry_find(overflow->inquiry, name));
		inquiry_free(overflow->inquiry);
	}
	overflow->inquiry = inquiry_new(LOCAL_ID_PREFIX, name);
}

void
overflow_end(Overflow *overflow)
{
	g_clear_pointer(&overflow->inquiry, inquiry_free);
	overflow->has_dropped = false;
}

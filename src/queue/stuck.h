/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stuck.h - lists the queues that cannot read their next file from disk, for the health check
 *
 * Threads: the control (main) thread owns the list. Worker threads send it their changes, so it
 * sees them slightly later.
 */
#pragma once

#include <glib.h>

typedef struct {
	GList link;
	char *name, *why;
} StuckQueue;

/*
 * These add a queue to the list, and remove and free its entry. The queue's worker thread calls
 * both, and may read `name` and `why` until it removes the entry.
 */
StuckQueue *stuck_add(const char *name, const char *why);
void        stuck_remove(StuckQueue *queue);

/*
 * Returns the queue that has been stuck for longest, or NULL, and sets `n` to the number of stuck
 * queues. Only the control thread may call it.
 */
const StuckQueue *stuck_find(unsigned *n);

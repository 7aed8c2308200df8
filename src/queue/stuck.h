/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stuck.h - the queues of all workers whose next segment cannot be read, for the node's verdict
 *
 * Threads: control has the list, and learns of a change a turn later.
 */
#pragma once

#include <glib.h>

typedef struct {
	GList link;
	char *name, *why;
} StuckQueue;

/* Both on the worker of the queue, which may read the texts in between. */
StuckQueue *stuck_add(const char *name, const char *why);
void        stuck_remove(StuckQueue *queue);

/* The one that has been stuck for longest, or NULL, and how many there are. Control. */
const StuckQueue *stuck_find(unsigned *n);

/* SPDX-License-Identifier: Apache-2.0 */
/* stuck.c - the queues of all workers whose next segment cannot be read */
#include "queue/stuck.h"

#include <vibemq/loop.h>

/* Clients choose their names, and the verdict is a label of a metric. */
#define NAME_CHARACTERS 100

static GQueue all;

static void
on_added(void *data)
{
	StuckQueue *queue = data;

	queue->link.data = queue;
	g_queue_push_tail_link(&all, &queue->link);
}

StuckQueue *
stuck_add(const char *name, const char *why)
{
	StuckQueue *queue = g_new0(StuckQueue, 1);

	queue->name = g_utf8_substring(name, 0, MIN(g_utf8_strlen(name, -1), NAME_CHARACTERS));
	queue->why = g_strdup(why);
	vmq_invoke(0, on_added, queue, NULL);
	return queue;
}

static void
on_removed(void *data)
{
	StuckQueue *queue = data;

	if (queue->link.data != NULL)
		g_queue_unlink(&all, &queue->link);
	g_free(queue->name);
	g_free(queue->why);
	g_free(queue);
}

void
stuck_remove(StuckQueue *queue)
{
	vmq_invoke(0, on_removed, queue, on_removed);
}

const StuckQueue *
stuck_find(unsigned *n)
{
	*n = all.length;
	return g_queue_peek_head(&all);
}

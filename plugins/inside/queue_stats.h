/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queue_stats.h - asks this broker about the sessions of bridges or exports
 *
 * A session lives on any worker, so the command "clients" has to find it, and the answer comes later.
 *
 * Threads: control.
 */
#pragma once

#include <vibemq/control.h>

typedef struct QueueStats QueueStats;

typedef struct {
	int64_t backlog;   /* messages that are queued or in flight */
	int64_t n_dropped; /* since the session began, or the broker */
	int64_t oldest_s;  /* of the backlog */
} QueueFigures;

/* Asks about the session whose client identifier is `prefix` and `name`, or about all for "*". */
QueueStats *queue_stats_new(const char *prefix, const char *name);
void        queue_stats_free(QueueStats *stats); /* at any time; accepts NULL */

/* Returns the figures of all names, which are the command's state. The first call asks for them. */
const QueueStats *queue_stats_get_for_command(const VmqRequest *request, const char *prefix);

bool queue_stats_is_answered(const QueueStats *stats);

/* Returns the figures of this name, or NULL if it has no session here. */
const QueueFigures *queue_stats_find(const QueueStats *stats, const char *name);

/* Returns the names that were found, followed by NULL. The caller frees only the array. */
const char **queue_stats_list(const QueueStats *stats);

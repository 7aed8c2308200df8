/* SPDX-License-Identifier: Apache-2.0 */
/*
 * orphans.h - reports the queues of bridges or exports that are no longer configured
 *
 * Threads: control.
 */
#pragma once

#include "queue_stats.h"

typedef struct {
	const char *noun;   /* also the name of the plugin */
	const char *prefix; /* of the client identifiers */
	const char *(*get_name)(const void *configured);

	/* Returns a new text that says how the messages are sent after all. */
	char *(*advise)(const char *name);
} OrphanKind;

typedef struct {
	const OrphanKind *kind;
	const GPtrArray  *configured;
	char             *name; /* of an orphan that had messages at the last search, or NULL */
} Orphans;

/*
 * Returns the names of all orphans, also of those without messages; they belong to `stats`. Warns if one
 * with messages is new.
 */
GPtrArray *orphans_find(Orphans *orphans, const QueueStats *stats);

void orphans_check_health(const Orphans *orphans, VmqHealth *health);

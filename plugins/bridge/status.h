/* SPDX-License-Identifier: Apache-2.0 */
/*
 * status.h - the command "bridges", their health check, and the sessions of removed bridges
 *
 * A removed bridge loses its subscriptions. Its session ends when it has no messages.
 *
 * Threads: control.
 */
#pragma once

#include "orphans.h"

#include <vibemq/loop.h>

typedef struct {
	const GPtrArray *remotes;
	bool             has_joined; /* until then, the cluster may still choose this node */
	Orphans          orphans;
	VmqTimer        *timer;  /* NULL: the bridges do not run, so nothing counts as removed */
	QueueStats      *search; /* NULL between two searches */
} StatusSource;

void status_init(StatusSource *source, VmqHost *host, const GPtrArray *remotes);

/* Ends the subscriptions of a removed bridge, or its session if that has nothing left. */
void status_retire(const char *name);

/* Searches for the sessions of removed bridges, now and from time to time, until status_clear(). */
void status_search(StatusSource *source);
void status_clear(StatusSource *source);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * status.h - the command "exports", the health check of exports, and warnings about unread queues
 *
 * Threads: the control thread.
 */
#pragma once

#include "orphans.h"
#include "peer_check.h"

#include <vibemq/loop.h>

typedef struct {
	const GPtrArray *engines;
	bool             has_joined; /* True once the plugin's hook on_ready has been called. */
	VmqTimer        *timer;
	PeerCheck       *peer_check;
	QueueStats      *search; /* The running query for this node's export queues, or NULL. */
	Orphans          orphans;

	/* True if the last search found messages here for an export that another node runs. */
	bool has_stranded;
} Status;

void status_init(Status *status, VmqHost *host, const GPtrArray *engines);

/* Searches for queues that no export reads, immediately and then every minute. */
void status_search(Status *status);

/* Stops searching and frees the members. It may be called more than once. */
void status_clear(Status *status);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * denial_stats.h - counts the messages, subscriptions and logins that were denied in the last five minutes
 *
 * The totals are exact. The table of clients has a fixed size, and forgets first those with the
 * fewest denials. The timeline notes when denials begin, but the verdict ignores them, because any
 * client can cause one.
 *
 * Threads: any worker.
 */
#pragma once

#include <vibemq/client.h>
#include <vibemq/types.h>

typedef enum { DENIED_PUBLISH, DENIED_SUBSCRIBE, DENIED_LOGIN, N_DENIED_ACTIONS } DeniedAction;

/* Longer texts are cut. */
#define DENIED_TEXT_BYTES 255

typedef struct {
	DeniedAction action;
	uint64_t     n;
	int64_t      last_ms; /* Of the monotonic clock. */
	const char  *mount;   /* Interned; NULL if the client has no mount point. */
	char         id[DENIED_TEXT_BYTES + 1];

	/* Those of the last denial. The user name of an anonymous client is empty. */
	char user[DENIED_TEXT_BYTES + 1], detail[DENIED_TEXT_BYTES + 1];
} DeniedClient;

/* `detail` is a topic or filter without the client's mount point, or why a login was refused. */
void denial_stats_add(DeniedAction action, const VmqClient *client, VmqBytes detail);

/* Returns a new array of DeniedClient in no order, and sets the total of each action. */
GArray *denial_stats_list(uint64_t totals[N_DENIED_ACTIONS]);

void denial_stats_clear(void); /* When the workers have ended. */

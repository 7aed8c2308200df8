/* SPDX-License-Identifier: Apache-2.0 */
/*
 * delayed.h - messages that are published later
 *
 * They wait in memory, in errands (errand.h) named "$delayed/RANDOM/", so they are stored,
 * replicated, moved and backed up like any queue. A message leaves only when it is published or
 * cancelled, or when a broker without a journal stops.
 *
 *	prefix.h     the topic prefix with which a publisher asks for a delay
 *	label.h      a message as it is stored
 *	quota.h      the limits, and each sender's share of them
 *	schedule.h   a worker's messages, ordered by their due time
 *	tokens.h     the HTTP tokens that have sent messages
 *
 * Threads: any worker. Each has its own messages.
 */
#pragma once

#include "session/delayed/label.h"

/* Why a client is banned, as a static string; NULL: it is not. Any worker. */
typedef const char *(*DelayedBanFunc)(const VmqClient *client, const char *mount);

void delayed_start(DelayedBanFunc find_ban); /* on control, after errands_start() */

typedef struct {
	VmqReason   reason; /* Success, or why it was refused */
	const char *why;    /* a static text for a failure */
	DelayedId   id;
} DelayedResult;

/*
 * Keeps an authorized message until `due_ms`, in milliseconds since 1970. `operator_name` is who has
 * sent it with a command, or NULL. A refusal is logged, and counted if it is for lack of room.
 */
DelayedResult delayed_keep(const VmqDraft *draft, int64_t due_ms, const char *operator_name);

/* Deletes these messages (Scheduled of schedule.h), and reports them as withdrawn. */
void delayed_cancel(GPtrArray *messages);

/* Counts this worker's messages whose topic matches the filter. It looks at each of them. */
uint64_t delayed_count_matching(const char *filter);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * group_commit.h - decides when a commit waits, so that messages of many clients share its sync
 *
 * A commit waits GROUP_COMMIT_MS if both of these hold:
 *
 *  - It slows nobody. Only *occasional* clients wait for it: those whose last answer is so long ago
 *    that the delay is a small part of their own pause.
 *  - It saves syncs. Such commits have lately been asked for so often that others will join it.
 *
 * Pure.        Threads: one at a time.
 */
#pragma once

#include <vibemq/types.h>

#define GROUP_COMMIT_MS 4

/* A client that waits for each answer, and then this long, loses at most a twentieth of its rate. */
#define GROUP_COMMIT_PAUSE_MS (INT64_C(20) * GROUP_COMMIT_MS)

/* `pause_ms` is the time since the client got its last answer. */
static inline bool
group_commit_is_occasional(uint32_t pause_ms)
{
	return pause_ms >= GROUP_COMMIT_PAUSE_MS;
}

/* It begins with all fields 0. */
typedef struct {
	int64_t last_ms;     /* of the last request */
	int64_t mean_gap_us; /* the moving average of the times between requests */
} GroupCommit;

/* Counts a request for a commit that slows nobody if it waits. Returns whether it should. */
bool group_commit_add(GroupCommit *group, int64_t now_ms);

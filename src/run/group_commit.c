/* SPDX-License-Identifier: Apache-2.0 */
/* group_commit.c - decides when a commit waits, so that messages of many clients share its sync */
#include "run/group_commit.h"

/* The average is over about so many gaps. */
#define N_GAPS 8

/* One such gap ends the waiting. A longer one counts no more, so that a burst soon shares syncs. */
#define IDLE_MS ((int64_t) 2 * N_GAPS * GROUP_COMMIT_MS)

bool
group_commit_add(GroupCommit *group, int64_t now_ms)
{
	/* Threads may bring their readings of the clock out of order. */
	int64_t gap_ms = CLAMP(now_ms - group->last_ms, 0, IDLE_MS);

	group->last_ms = MAX(group->last_ms, now_ms);
	group->mean_gap_us += (gap_ms * 1000 - group->mean_gap_us) / N_GAPS;
	return group->mean_gap_us / 1000 < GROUP_COMMIT_MS;
}

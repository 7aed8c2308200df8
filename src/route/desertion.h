/* SPDX-License-Identifier: Apache-2.0 */
/*
 * desertion.h - notices that a shared group which had jobs has lost its last member in the cluster
 *
 * A member that is away counts, and so does the queue of a durable group. A job is a message with QoS 1 or 2.
 *
 * The node of the last member reports it. Another node that had jobs for the group does so, too, if it cannot
 * rely on that: the first node never got a job from it, may be down, or may have counted on a member that has just
 * left here.
 *
 * Threads: any worker.
 */
#pragma once

#include "route/router.h"

/* `member_ms` is the time for which the group had members, multiplied by their highest number. No lock is held. */
typedef void (*DesertionFunc)(const char *group, uint64_t member_ms);

void desertions_watch(Router *router, DesertionFunc func); /* NULL: no more */

/*
 * A member that has unsubscribed can still hold jobs of a group that has ended since. Returns the name of such a
 * group, which the caller frees. NULL: it still exists, or too many others have ended after it.
 */
char *desertions_name_ended_group(Router *router, uint32_t number);

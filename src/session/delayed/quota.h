/* SPDX-License-Identifier: Apache-2.0 */
/*
 * quota.h - the node's limits for delayed messages, and each sender's share of them
 *
 * A *sender* is a user name, or else a client identifier. All commands and plugins together are one
 * more sender. The last tenth of each limit is reserved for senders that hold at most a hundredth
 * of it. A client without a user name can become another sender at will, so such clients get only
 * the first half of that reserve. While memory gets short, all that is left counts as reserved.
 *
 * Only the messages that this node has accepted count for its limits. Those that a move has brought
 * were within the limits of another node, and are not sent back, so they would lock their sender out.
 *
 * Threads: any worker. Workers that check at the same time can each exceed a limit by one message.
 */
#pragma once

#include "session/delayed/label.h"

void delayed_quota_start(void); /* registers the gauges; control */

/* Returns why there is no room for one more message of this size, or NULL. The text is static. */
const char *delayed_quota_check(const Delayed *message, size_t bytes);

/*
 * Counts a queued message that begins to wait if `sign` is 1, or that stops waiting if it is -1.
 * Meanwhile it does not count for the limits of all queues together.
 */
void delayed_quota_count(const Delayed *message, size_t bytes, bool was_moved, int sign);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * restore.h - brings back the sessions that the journal has, when the broker starts
 *
 * Each worker restores its own sessions. Every step begins when all workers have done the one
 * before it, and clients connect after the last one.
 *
 * Threads: each worker. The image has the messages of durable_restore(), and does not change.
 */
#pragma once

#include "journal/image.h"

/* Sessions with their subscriptions and wills. */
void sessions_restore(const Image *image);

/* What is queued and in flight. A message for a shared group needs the group to exist. */
void sessions_restore_messages(const Image *image);

/*
 * Starts the timers of expiry and will delay. Time has passed while the broker was down, but each
 * client gets at least a minute to connect again, or the whole interval if that is shorter. Sessions
 * without such an interval end at once, and wills without a delay are published: it must be too late
 * for their clients to return.
 */
void sessions_restore_timers(void);

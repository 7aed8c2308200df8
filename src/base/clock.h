/* SPDX-License-Identifier: Apache-2.0 */
/*
 * clock.h - the time, and the hybrid logical clock for the stamps of retained messages
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/message.h>

/* The monotonic time. clock_monotonic_ms() never returns 0. */
int64_t clock_monotonic_ms(void);
int64_t clock_monotonic_ns(void);

/* Milliseconds since the Unix epoch. */
int64_t clock_wall_ms(void);

/*
 * Returns a stamp that is higher than all that were made or observed before (Kulkarni et al. 2014).
 */
VmqStamp clock_stamp_new(void);

/* The same, but its counter has the fraction of the millisecond, so it also compares with those of other nodes within one. */
VmqStamp clock_stamp_new_fine(void);

/* The stamp of this time, without regard to others. */
VmqStamp clock_stamp_at(int64_t wall_ms);

/*
 * Observes a stamp of another node, so that later stamps of this node are higher. A stamp that is
 * ahead of this node's clock by more than CLOCK_MAX_SKEW_MS moves it by only that much.
 */
#define CLOCK_MAX_SKEW_MS 60000
void clock_stamp_seen(VmqStamp stamp);

/*
 * Makes all later stamps higher than this one, which this node has made itself before its last
 * restart. Its clock may have been set back since then.
 */
void clock_stamp_continue(VmqStamp last);

/*
 * Whether the stamp is at most a thousand years ahead. Higher ones are not the mistake of a clock,
 * and could leave no higher stamp for later messages.
 */
bool clock_stamp_is_possible(VmqStamp stamp);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * steady.h - a time of day that never jumps, for all that expires and is in the journal
 *
 * It is the wall clock of the moment when the process first asks, and then runs with the monotonic
 * clock. So setting the wall clock changes no interval. journal_write() takes steady times, and an
 * image gives them back after image_set_clock(). They can lie before 1970: compare them as int64_t.
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/message.h>

int64_t steady_now_ms(void);
int64_t steady_ahead_ms(void); /* of the monotonic clock; it never changes */

/* How far the wall clock has been set ahead of the steady one; 0 if that is less than a second. */
int64_t steady_skew_ms(void);

/* The stamp of a steady time, as the wall clock would have it. 0 gives 0: no stamp. */
VmqStamp steady_stamp_at(int64_t time_ms);

/*
 * The time since the wall clock showed `stamp`, such as the name of a message. If the clock was set since then,
 * only the time after that counts. So the result may be too low, but setting the clock never raises it.
 */
int64_t steady_get_age_ms(VmqStamp stamp);

/* What the wall clock showed just after it was last set, also in an earlier run; 0: it never was. */
int64_t steady_get_set_ms(void);

/* Stamps up to `newest` are from earlier runs, and `set_ms` is their last steady_get_set_ms(). Control. */
void steady_continue(VmqStamp newest, int64_t set_ms);

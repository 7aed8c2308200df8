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

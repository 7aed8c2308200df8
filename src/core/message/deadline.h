/* SPDX-License-Identifier: Apache-2.0 */
/*
 * deadline.h - the time after which a message is not delivered, even where MQTT would deliver it
 *
 * A Message Expiry Interval has whole seconds, begins anew at each node, and does not apply to a
 * message that is sent again. So the command "request" also gives its message a User Property with
 * the Unix time in milliseconds at which the caller stops waiting. The property counts only in a
 * message that has a Message Expiry Interval.
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

#define DEADLINE_PROPERTY "vibemq-deadline"

/* The reason for dropping such a message. */
#define DEADLINE_PASSED "its deadline has passed"

/* Returns the deadline in these properties as a monotonic time above 0, or INT64_MAX without one. */
int64_t deadline_find_ms(VmqBytes properties);

/* `expires_ms` is that of the message with these properties. */
bool deadline_has_passed(VmqBytes properties, int64_t expires_ms);

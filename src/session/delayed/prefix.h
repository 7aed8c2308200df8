/* SPDX-License-Identifier: Apache-2.0 */
/*
 * prefix.h - the topic prefix "$delayed/SECONDS/", which asks for a message to be published later
 *
 * As in EMQX, a number above DELAYED_MAX_S is a Unix time. Topics are those that the publisher
 * wrote, without a mount point. Times are milliseconds since 1970.
 *
 * Threads: any worker.
 */
#pragma once

#include <vibemq/types.h>

#define DELAYED_TOPIC_PREFIX "$delayed/"
#define DELAYED_MAX_S        42949669

/* What to tell the publisher of a topic with a malformed prefix. */
#define DELAYED_MALFORMED                                                                        \
	"write $delayed/SECONDS/TOPIC, with at most 42949669 seconds or a Unix time that is no " \
	"further away, and a TOPIC that does not begin with $"

/* Whether the topic begins with "$delayed/", and limits.max_delayed_messages is not 0. */
bool delayed_has_prefix(VmqBytes topic);

/*
 * Removes a well-formed prefix from the topic, and returns when the message is due. That is not
 * before `now_ms`, which must be positive. For any other topic it changes nothing, and returns 0.
 */
int64_t delayed_parse_prefix(VmqBytes *topic, int64_t now_ms);

/*
 * The same for a message that arrives now, unless delayed messages are turned off. If
 * delayed_has_prefix() is true afterwards, the prefix is malformed.
 */
int64_t delayed_take_prefix(VmqBytes *topic);

/* Returns the topic on which subscribers would get the message. It points into `topic`. */
const char *delayed_skip_prefix(const char *topic);

/* The time from which a delay counts. It is rounded up, so that no message is published early. */
int64_t delayed_get_start_ms(void);

/* Whether a due time has come from a delay in seconds. Unlike a Unix time, that never begins at a whole second. */
static inline bool
delayed_is_relative(int64_t due_ms)
{
	return due_ms % 1000 != 0;
}

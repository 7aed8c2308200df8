/* SPDX-License-Identifier: Apache-2.0 */
/* prefix.c - the topic prefix "$delayed/SECONDS/" */
#include "session/delayed/prefix.h"

#include "base/clock.h"
#include "core/common/core.h"

#include <string.h>

/* A Unix time has 10 digits until the year 2286. */
#define MAX_DIGITS 11

static bool
begins_with_prefix(VmqBytes topic)
{
	return topic.size >= strlen(DELAYED_TOPIC_PREFIX) &&
	       memcmp(topic.data, DELAYED_TOPIC_PREFIX, strlen(DELAYED_TOPIC_PREFIX)) == 0;
}

bool
delayed_has_prefix(VmqBytes topic)
{
	return begins_with_prefix(topic) && core_limits()->max_delayed_messages > 0;
}

int64_t
delayed_parse_prefix(VmqBytes *topic, int64_t now_ms)
{
	const size_t first = strlen(DELAYED_TOPIC_PREFIX);
	size_t       at = first;
	int64_t      seconds = 0;

	if (!begins_with_prefix(*topic))
		return 0;
	for (; at < MIN(topic->size, first + MAX_DIGITS) && g_ascii_isdigit(topic->data[at]); at++)
		seconds = seconds * 10 + (topic->data[at] - '0');
	if (at == first || at + 1 >= topic->size || topic->data[at] != '/' ||
	    topic->data[at + 1] == '$')
		return 0;

	int64_t delay_ms = seconds * 1000 - (seconds > DELAYED_MAX_S ? now_ms : 0);

	if (ABS(delay_ms) > DELAYED_MAX_S * INT64_C(1000))
		return 0;
	*topic = (VmqBytes){topic->data + at + 1, topic->size - at - 1};
	return now_ms + MAX(delay_ms, 0);
}

int64_t
delayed_get_start_ms(void)
{
	int64_t start_ms = clock_wall_ms() + 1;

	return start_ms + !delayed_is_relative(start_ms);
}

int64_t
delayed_take_prefix(VmqBytes *topic)
{
	return delayed_has_prefix(*topic) ? delayed_parse_prefix(topic, delayed_get_start_ms()) : 0;
}

const char *
delayed_skip_prefix(const char *topic)
{
	VmqBytes real = vmq_bytes(topic);

	delayed_take_prefix(&real);
	return (const char *) real.data;
}

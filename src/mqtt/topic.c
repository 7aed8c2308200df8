/* SPDX-License-Identifier: Apache-2.0 */
/* topic.c - topic names and topic filters (4.7, 4.8.2) */
#include "mqtt/topic.h"

#include "mqtt/types.h"
#include "mqtt/utf8.h"

#include <string.h>

#include <vibemq/broker.h>

#define SHARE_PREFIX "$share/"
#define SHARE_PREFIX_SIZE (sizeof(SHARE_PREFIX) - 1)

#define ONES (~UINT64_C(0) / 0xFF) /* 0x0101… */
#define HIGHS (ONES * 0x80)        /* 0x8080… */

/* Sets one of HIGHS if the eight bytes are not all plain. '#' and '+' differ only in the bit 8. */
static inline uint64_t
mark_special(const uint8_t *at)
{
	uint64_t word;

	memcpy(&word, at, 8);
	return word | (word - ONES * ' ') | (word + ONES) |
	       (((word | ONES * 8) ^ ONES * '+') - ONES);
}

bool
mqtt_topic_is_plain(VmqBytes topic)
{
	if (topic.size < 8) {
		uint8_t padded[8];

		memset(padded, 'a', sizeof(padded));
		for (size_t i = 0; i < topic.size; i++)
			padded[i] = topic.data[i];
		return topic.size > 0 && (mark_special(padded) & HIGHS) == 0;
	}

	const uint8_t *last = topic.data + topic.size - 8;
	uint64_t       marks = mark_special(last);

	for (const uint8_t *at = topic.data; at < last; at += 8)
		marks |= mark_special(at);
	return (marks & HIGHS) == 0;
}

static bool
has(VmqBytes bytes, char what)
{
	return bytes.size > 0 && memchr(bytes.data, what, bytes.size) != NULL;
}

bool
mqtt_topic_is_valid(VmqBytes topic)
{
	/* [MQTT-4.7.3-1], [MQTT-4.7.3-3] */
	if (topic.size == 0 || topic.size > MQTT_MAX_STRING)
		return false;
	/* [MQTT-4.7.3-2], [MQTT-1.5.4-1] and [MQTT-4.7.0-1] */
	return mqtt_topic_is_plain(topic) ||
	       (mqtt_utf8_is_valid(topic) && !has(topic, '+') && !has(topic, '#'));
}

/* Removes the first level and its slash from `rest`. Returns false if it was the last level. */
static bool
take_level(VmqBytes *rest, VmqBytes *level)
{
	const uint8_t *slash = rest->size > 0 ? memchr(rest->data, '/', rest->size) : NULL;

	if (slash == NULL) {
		*level = *rest;
		*rest = (VmqBytes){0};
		return false;
	}

	size_t size = (size_t) (slash - rest->data);

	*level = (VmqBytes){rest->data, size};
	*rest = (VmqBytes){slash + 1, rest->size - size - 1};
	return true;
}

static bool
is_plus(VmqBytes level)
{
	return level.size == 1 && level.data[0] == '+';
}

static bool
is_hash(VmqBytes level)
{
	return level.size == 1 && level.data[0] == '#';
}

static bool
wildcards_are_in_place(VmqBytes filter)
{
	VmqBytes level;
	bool     more;

	do {
		more = take_level(&filter, &level);
		/*
		 * "+" must be alone in its level [MQTT-4.7.1-2]; so must "#", in the last one
		 * [MQTT-4.7.1-1].
		 */
		if (has(level, '+') && !is_plus(level))
			return false;
		if (has(level, '#') && (!is_hash(level) || more))
			return false;
	} while (more);
	return true;
}

static bool
has_share_prefix(VmqBytes filter)
{
	return filter.size >= SHARE_PREFIX_SIZE &&
	       memcmp(filter.data, SHARE_PREFIX, SHARE_PREFIX_SIZE) == 0;
}

bool
mqtt_filter_is_valid(VmqBytes filter)
{
	/* [MQTT-4.7.3-1], [MQTT-4.7.3-3] */
	if (filter.size == 0 || filter.size > MQTT_MAX_STRING || !mqtt_utf8_is_valid(filter))
		return false;
	if (has_share_prefix(filter)) {
		VmqBytes name;

		filter.data += SHARE_PREFIX_SIZE;
		filter.size -= SHARE_PREFIX_SIZE;
		/* The name must not be empty [MQTT-4.8.2-1] or have wildcards, and a slash and a
		 * filter must follow [MQTT-4.8.2-2]. */
		if (!take_level(&filter, &name) || name.size == 0 || has(name, '+') ||
		    has(name, '#') || filter.size == 0)
			return false;
	}
	return wildcards_are_in_place(filter);
}

bool
mqtt_filter_has_wildcard(VmqBytes filter)
{
	return has(filter, '+') || has(filter, '#');
}

unsigned
mqtt_topic_levels(VmqBytes topic)
{
	unsigned n = 1;

	for (size_t i = 0; i < topic.size; i++)
		n += topic.data[i] == '/';
	return n;
}

VmqBytes
mqtt_filter_strip_share(VmqBytes *filter)
{
	VmqBytes name;

	if (!has_share_prefix(*filter))
		return (VmqBytes){0};
	filter->data += SHARE_PREFIX_SIZE;
	filter->size -= SHARE_PREFIX_SIZE;
	take_level(filter, &name);
	return name;
}

static bool
starts_with_dollar(VmqBytes bytes)
{
	return bytes.size > 0 && bytes.data[0] == '$';
}

static bool
is_equal(VmqBytes a, VmqBytes b)
{
	return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

bool
mqtt_filter_matches(VmqBytes filter, VmqBytes topic)
{
	VmqBytes wanted, level;
	bool     more_filter, more_topic;

	/* [MQTT-4.7.2-1] */
	if (starts_with_dollar(topic) && !starts_with_dollar(filter))
		return false;
	do {
		more_filter = take_level(&filter, &wanted);
		if (is_hash(wanted))
			return true;
		more_topic = take_level(&topic, &level);
		if (!is_plus(wanted) && !is_equal(wanted, level))
			return false;
	} while (more_filter && more_topic);

	/* "a/#" matches "a", too (4.7.1.2). */
	return more_filter ? is_hash(filter) : !more_topic;
}

/* Whether `filter` is "+/+/…/#" with at most `n_sure` times "+". */
static bool
has_any_end(VmqBytes filter, unsigned n_sure)
{
	VmqBytes level;

	for (; take_level(&filter, &level); n_sure--)
		if (!is_plus(level) || n_sure == 0)
			return false;
	return is_hash(level);
}

/*
 * The number of levels that every topic has in place of a "#" after `depth` levels. It is 0, as
 * "a/#" also matches "a". But topics are not empty [MQTT-4.7.3-1], so those that "#" matches have a
 * first level, and those that "/#" matches have a second one.
 */
static unsigned
count_sure_levels(VmqBytes filter, unsigned depth)
{
	return depth == 0 || (depth == 1 && filter.data[0] == '/') ? 1 : 0;
}

bool
mqtt_filter_contains(VmqBytes outer, VmqBytes inner)
{
	VmqBytes whole = inner, wanted, level;
	bool     more_outer, more_inner;
	unsigned depth = 0;

	/* [MQTT-4.7.2-1] */
	if (starts_with_dollar(inner) && !starts_with_dollar(outer))
		return false;
	do {
		VmqBytes here = outer;

		more_outer = take_level(&outer, &wanted);
		if (is_hash(wanted))
			return true;
		more_inner = take_level(&inner, &level);
		if (is_hash(level))
			return has_any_end(here, count_sure_levels(whole, depth));
		/* "+" in `inner` matches more names than any name in `outer`. */
		if (!is_plus(wanted) && !is_equal(wanted, level))
			return false;
		depth++;
	} while (more_outer && more_inner);
	return more_outer ? is_hash(outer) : !more_inner;
}

/* ---- public functions ---- */

bool
vmq_topic_is_valid(VmqBytes topic)
{
	return mqtt_topic_is_valid(topic);
}

bool
vmq_filter_is_valid(const char *filter)
{
	return mqtt_filter_is_valid(vmq_bytes(filter));
}

const char *
vmq_filter_strip_share(const char *filter, size_t *group_size)
{
	VmqBytes plain = vmq_bytes(filter);

	*group_size = mqtt_filter_strip_share(&plain).size;
	return (const char *) plain.data;
}

bool
vmq_filter_matches(const char *filter, VmqBytes topic)
{
	return mqtt_filter_matches(vmq_bytes(filter), topic);
}

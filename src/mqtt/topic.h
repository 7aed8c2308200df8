/* SPDX-License-Identifier: Apache-2.0 */
/*
 * topic.h - topic names and topic filters (4.7, 4.8.2)
 *
 * A plain filter is one without "$share/NAME/" in front. Only the functions *_is_valid() accept
 * invalid names and filters.
 */
#pragma once

#include <vibemq/types.h>

/* It must be UTF-8 of 1 to 65,535 bytes without wildcards [MQTT-4.7.3-1..3, MQTT-4.7.0-1]. */
bool mqtt_topic_is_valid(VmqBytes topic);

/* Whether it has bytes, and all are printable ASCII other than wildcards, as in most topics. */
bool mqtt_topic_is_plain(VmqBytes topic);

/* The filter may be shared. */
bool mqtt_filter_is_valid(VmqBytes filter);

bool mqtt_filter_has_wildcard(VmqBytes filter);

/* The number of levels: "a/b" has 2, and so has "/". */
unsigned mqtt_topic_levels(VmqBytes topic);

/* Removes "$share/NAME/" from *filter, and returns NAME. For a plain filter, returns no bytes. */
VmqBytes mqtt_filter_strip_share(VmqBytes *filter);

/* `filter` is plain. A wildcard at its start does not match "$…" [MQTT-4.7.2-1]. */
bool mqtt_filter_matches(VmqBytes filter, VmqBytes topic);

/*
 * Whether `outer` matches every topic that `inner` matches. Both are plain. For example, "a/#"
 * contains "a" and "a/+"; "a/+" does not contain "a/#", and "#" does not contain "$SYS/#".
 */
bool mqtt_filter_contains(VmqBytes outer, VmqBytes inner);

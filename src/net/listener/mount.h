/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mount.h - the mount point of a listener: a prefix of its clients' topics
 *
 * When a client of a listener with the mount point "tenant1/" publishes to "a/b", the message has
 * the topic "tenant1/a/b". Before a message is sent to such a client, the prefix is removed. Only
 * connections know mount points. A `mount` of NULL means that the listener has none.
 *
 * Fails:   when the topic with its prefix is too long for MQTT.
 */
#pragma once

#include "base/buf.h"

#include <internal/mount_point.h>

/* The mount point of a user, interned. NULL: there is no name, or it could reach the topics of others. */
const char *mount_for_user(const char *mount, const char *username);

/* The same for a name that is not checked yet, or NULL. It is not interned: the caller frees it. */
char *mount_for_claim(const char *mount, const char *username);

/* Returns `mount` followed by `inner`, interned. NULL: that is too long. */
const char *mount_join(const char *mount, const char *inner);

/* Adds the prefix to *topic, which then points into `scratch`. */
bool mount_topic(const char *mount, VmqBytes *topic, Buf *scratch);

/* Returns a new filter with the prefix, which follows "$share/group/" if it is a shared one. */
char *mount_filter(const char *mount, VmqBytes filter);

/* Removes the prefix. False if *topic does not begin with it; the client must not see it then. */
static inline bool
mount_strip(const char *mount, VmqBytes *topic)
{
	if (mount == NULL)
		return topic->size > 0;

	size_t size = strlen(mount);

	if (topic->size <= size || memcmp(topic->data, mount, size) != 0)
		return false;
	topic->data += size;
	topic->size -= size;
	return true;
}

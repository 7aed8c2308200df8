/* SPDX-License-Identifier: Apache-2.0 */
/* mount.c - the mount point of a listener: a prefix of its clients' topics */
#include "net/listener/mount.h"

#include "mqtt/topic.h"

const char *
mount_for_user(const char *mount, const char *username)
{
	if (username == NULL || *username == '$' || !mqtt_topic_is_valid(vmq_bytes(username)))
		return NULL;
	for (const char *at = username; *at != '\0'; at = g_utf8_next_char(at))
		if (*at == '/' || g_unichar_iscntrl(g_utf8_get_char(at)))
			return NULL;

	g_autoptr(GString) own = g_string_new(mount);

	g_string_replace(own, MOUNT_USER, username, 0);
	return own->len < UINT16_MAX ? g_intern_string(own->str) : NULL;
}

char *
mount_for_claim(const char *mount, const char *username)
{
	if (mount == NULL)
		return NULL;

	GString *own = g_string_new(mount);

	g_string_replace(own, MOUNT_USER, username != NULL ? username : "", 0);
	return g_string_free(own, FALSE);
}

const char *
mount_join(const char *mount, const char *inner)
{
	g_autofree char *both = g_strconcat(mount != NULL ? mount : "", inner, NULL);

	return strlen(both) < UINT16_MAX ? g_intern_string(both) : NULL;
}

bool
mount_topic(const char *mount, VmqBytes *topic, Buf *scratch)
{
	if (mount == NULL)
		return true;
	if (strlen(mount) + topic->size > UINT16_MAX)
		return false;
	buf_append(scratch, mount, strlen(mount));
	buf_append_bytes(scratch, *topic);
	*topic = buf_bytes(scratch);
	return true;
}

char *
mount_filter(const char *mount, VmqBytes filter)
{
	VmqBytes plain = filter;

	if (mount == NULL)
		return g_strndup((const char *) filter.data, filter.size);
	mqtt_filter_strip_share(&plain);
	if (strlen(mount) + filter.size > UINT16_MAX)
		return NULL;
	return g_strdup_printf("%.*s%s%.*s", (int) (filter.size - plain.size),
	                       (const char *) filter.data, mount, (int) plain.size,
	                       (const char *) plain.data);
}

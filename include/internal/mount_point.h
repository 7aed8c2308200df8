/* SPDX-License-Identifier: Apache-2.0 */
/* mount_point.h - which texts can be mount points, whether a listener or a login names them */
#pragma once

#include <vibemq/types.h>

#include <string.h>

/* In the mount point of a listener, this stands for the user name. */
#define MOUNT_USER "%u"

static inline bool
mount_names_user(const char *mount)
{
	return mount != NULL && strstr(mount, MOUNT_USER) != NULL;
}

/* Whether it has a placeholder of another broker, such as %c, ${x}, {username} or $user. */
static inline bool
mount_has_foreign_placeholder(const char *mount)
{
	return g_regex_match_simple("%[cCU](?![^\\W_])|[$%][{][^/]+[}]|%[(]\\w+[)]s|"
	                            "(%(?!u)|(?<![^\\W_])[$]|[{<] *(?=[^/]*[}>]))"
	                            "(?i:user(name|id)?|client(id)?)(?![^\\W_])",
	                            mount, 0, 0);
}

/* It must end in a slash, so that "tenant1/" followed by a valid topic or filter is valid, too. */
static inline bool
mount_is_valid(const char *mount)
{
	return g_str_has_suffix(mount, "/") && *mount != '$' && strpbrk(mount, "+#") == NULL &&
	       strlen(mount) <= UINT16_MAX && g_utf8_validate(mount, -1, NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mosquitto.h - reads an acl_file of mosquitto
 *
 *     topic read news/#                   of clients without a user name
 *     user alice
 *     topic [read|write|readwrite|deny] alice/#
 *     pattern readwrite devices/%c/#      of all clients
 *
 * mosquitto.conf(5) describes it. As there, a line is a comment only if it begins with #, words are
 * separated by spaces, and the topic is the rest of the line. Tabs and indented comments are accepted, too.
 *
 * Threads: any.
 */
#pragma once

#include "rights/acl.h"

/* Whether the first line that is neither empty nor a comment begins with user, topic or pattern. */
bool mosquitto_is_acl(const char *content);

/* NULL with `error`, which begins with path:line. */
Acl *mosquitto_parse_acl(VmqBytes content, const char *path, GError **error);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unlimited.h - clients that no stored user, ACL file, token or service limits
 *
 * They may use every topic until a role exists, and are refused from then on. So that this locks nobody out by surprise,
 * the first role, a reload and a start are refused if they would cause it, until `all_topics` is written. That option decides
 * with or without a role.
 *
 * Threads: worker 0, unless a comment says otherwise.
 */
#pragma once

#include "settings.h"

#include <vibemq/plugin.h>

#define UNLIMITED_REFUSAL                                                                     \
	"nothing limits its topics: limit it with an acl file, let it log in as a user with " \
	"roles, "                                                                             \
	"or see all_topics in vibemq-auth(7)"

void unlimited_start(VmqHost *host, _Atomic(Settings *) *settings);
void unlimited_stop(void);

/* `own_rights` is the client's client_data, and `username` may be NULL. Any worker. */
bool unlimited_is_refused(const Policy *policy, const char *username, CheckedBy kind,
                          const void *own_rights);

/* Returns why no first role may be made, to be freed; or NULL. */
char *unlimited_check_role(const Settings *settings);

bool unlimited_check_reload(const Settings *settings, const VmqConf *conf, GError **error);

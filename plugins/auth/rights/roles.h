/* SPDX-License-Identifier: Apache-2.0 */
/* roles.h - reads a YAML file of roles, which vibemq-auth(7) describes */
#pragma once

#include "rights/acl.h"

#include <vibemq/text.h>

/* Regular expressions for what other brokers have in filters. A denial with it would deny nothing. */
#define ROLES_STAR        "[*](/|$)"
#define ROLES_STAR_ADVICE "* is no wildcard in MQTT: write + for one level, and # for all below"
#define ROLES_BRACES      "[{](?i:user|client)[^/]*[}]"
#define ROLES_BRACES_ADVICE \
	"braces are not replaced: write %u for the user, and %c for the client id"

/* Advice for a filter that is valid, but hardly means what it says; or NULL. */
const char *roles_find_doubt(const char *filter);

/* NULL with file:line:column in `error`. */
Acl *roles_parse(const VmqText *text, const char *path, GError **error);

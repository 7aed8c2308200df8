/* SPDX-License-Identifier: Apache-2.0 */
/*
 * doubt.h - finds values that are valid YAML, but probably not what was meant
 *
 * "deny: a, b" is one topic, and "acl:" with an empty variable would grant everything. What is
 * almost certainly a mistake is an error; the rest is a warning, once for each value.
 */
#pragma once

#include "conf/node.h"

#define HASH_NEEDS_QUOTES "# begins a comment: for the wildcard write \"#\", with the quotes"

/* For the value of an option as it was written, before its type is checked. */
bool doubt_check(VmqConf *value, const VmqOption *option, GError **error);

/* The same for an option that `restricts`: fails if the value is empty. */
bool doubt_check_restriction(const VmqConf *node, const VmqOption *option, GError **error);

/* What is wrong with a key or value that has no quotes, to be freed; or NULL. */
char *doubt_find_lookalike(const char *text);

#define COLON_NEEDS_SPACE "a space must follow the colon: write \"key: value\""

/* Whether the text begins like "key:value", which YAML reads as one word. Accepts NULL. */
bool doubt_lacks_space(const char *text);

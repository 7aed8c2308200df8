/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rules.h - translates the ACL rules that EMQX keeps for a user into a role
 *
 * In EMQX the first matching rule decides. In a role a denial always wins, and covers both publishing
 * and subscribing. A list for which that would make a difference is refused.
 */
#pragma once

#include "input.h"

#include <internal/emqx_users.h>

/* The filters are separated by commas, as the command role-set takes them. */
typedef struct {
	char    *user;
	GString *publish, *subscribe, *deny;
	bool     denies_any_root; /* a filter in `deny` begins with a wildcard */
} Rules;

/* Reads {"username": …, "rules": […]}. NULL with *why, which names the rule and is to be freed. */
Rules *rules_read(JsonNode *node, char **why);
void   rules_free(void *data);

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Rules, rules_free)

/* Returns JSON, to be freed, that rules_read() turns into these lists again. */
char *rules_describe(const char *user, const char *publish, const char *subscribe,
                     const char *deny);

/* Returns the name of a user's role, to be freed. It is stored, so it must never change. */
char *rules_name_role(const char *user);

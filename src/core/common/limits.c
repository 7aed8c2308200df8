/* SPDX-License-Identifier: Apache-2.0 */
/* limits.c - finds the entry of limits.clients or limits.groups that applies */
#include "core/common/limits.h"

#include "mqtt/topic.h"

const char *const drop_policy_names[] = {"newest", "oldest", "disconnect", NULL};
const char *const group_strategy_names[] = {"prefer_local", "round_robin", "by_publisher",
                                            "by_topic", NULL};

static size_t
skip_character(VmqBytes text, size_t at)
{
	do
		at++;
	while (at < text.size && (text.data[at] & 0xc0) == 0x80);
	return at;
}

/* As g_pattern_match_simple(), which allocates and recurses. Only the last * is ever tried again. */
static bool
matches(const char *pattern, VmqBytes text)
{
	const char *after_star = NULL;
	size_t      at = 0, star_end = 0;

	while (at < text.size) {
		if (*pattern == '*') {
			after_star = ++pattern;
			star_end = at;
		} else if (*pattern == '?') {
			pattern++;
			at = skip_character(text, at);
		} else if (*pattern != '\0' && (uint8_t) *pattern == text.data[at]) {
			pattern++;
			at++;
		} else if (after_star != NULL) {
			pattern = after_star;
			at = star_end = skip_character(text, star_end);
		} else {
			return false;
		}
	}
	return pattern[strspn(pattern, "*")] == '\0';
}

static bool
allows(const char *pattern, const char *name)
{
	return pattern == NULL || (name != NULL && matches(pattern, vmq_bytes(name)));
}

/* A client can choose such an identifier, too, but must not get the limits of that queue. */
static bool
names_own_queue(const char *pattern)
{
	static const char *const beginnings[] = {"$share/", "$share*", "$export/", "$export*"};

	for (unsigned i = 0; pattern != NULL && i < G_N_ELEMENTS(beginnings); i++)
		if (g_str_has_prefix(pattern, beginnings[i]))
			return true;
	return false;
}

unsigned
limits_find_rule(const Limits *limits, const char *client_id, const char *username, bool is_client)
{
	for (unsigned i = 0; i < limits->n_client_rules; i++) {
		const ClientRule *rule = &limits->client_rules[i];

		if (allows(rule->user, username) && allows(rule->client_id, client_id) &&
		    !(is_client && names_own_queue(rule->client_id)))
			return i + 1;
	}
	return 0;
}

static const GroupRule default_group_rule = {.strategy = GROUP_PREFER_LOCAL};

const GroupRule *
limits_find_group_rule(const Limits *limits, const char *filter)
{
	if (limits->n_group_rules == 0)
		return &default_group_rule;

	VmqBytes rest = vmq_bytes(filter);
	VmqBytes name = mqtt_filter_strip_share(&rest);

	for (unsigned i = 0; i < limits->n_group_rules; i++)
		if (matches(limits->group_rules[i].name, name))
			return &limits->group_rules[i];
	return &default_group_rule;
}

GroupStrategy
limits_get_group_strategy(const Limits *limits, const char *filter)
{
	return limits_find_group_rule(limits, filter)->strategy;
}

bool
limits_is_group_durable(const Limits *limits, const char *filter)
{
	const GroupRule *rule = limits_find_group_rule(limits, filter);

	return rule != &default_group_rule ? rule->is_durable : limits->durable_groups;
}

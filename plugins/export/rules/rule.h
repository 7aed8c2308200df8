/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rule.h - turns a message into what its export sends
 *
 * An export has a *rule* if it has a query (the option `select`), or the target `republish`. The
 * rule reads the query's row: ordinary columns become a JSON object, and columns with special names
 * set the payload, topic, key, headers, QoS and retain flag.
 *
 * Threads: one at a time for each rule.
 */
#pragma once

#include "rules/query.h"

typedef struct Rule Rule;

static inline bool
rule_is_needed(const Settings *settings)
{
	return settings->select != NULL || settings->driver->republishes;
}

/*
 * Compiles `select`, which may be NULL, for this export. Returns NULL after setting *why, which the
 * caller frees. The settings must outlive the rule.
 */
Rule *rule_new(const Settings *settings, const char *select, char **why);
void  rule_free(Rule *rule);
G_DEFINE_AUTOPTR_CLEANUP_FUNC(Rule, rule_free)

/*
 * Returns why the query is certainly wrong (comparisons.h), or NULL. Such a rule fails for every
 * message, so that it neither sends a wrong result nor skips anything.
 */
const char *rule_get_error(const Rule *rule);

/*
 * Gives an open item its output (item.h), or else FATE_SKIPPED or FATE_FAILED. Returns false if
 * the query was cancelled, which leaves the item unchanged.
 */
bool rule_apply(Rule *rule, Item *item, const atomic_bool *is_cancelled);

/* Returns the names of the query's ordinary columns. Free only the array. */
GPtrArray *rule_list_results(const Rule *rule);

/* See query_read_members(). `item` is the message as it was before rule_apply(). */
void rule_read_members(Rule *rule, const Item *item, const Members *members);

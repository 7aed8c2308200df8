/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_aliases.h - follows a value through the names that a query gives it, as in data->'a' AS b
 *
 * All texts here are parts of the query's mask (sql_text.h). Threads: any.
 */
#pragma once

#include "rules/sql_text.h"

typedef struct {
	char *expression, *name;
	bool  is_in_subquery;
} SqlAlias;

/* Returns an array of SqlAlias. It is empty if the query has too many. */
GArray *sql_aliases_list(const SqlText *text);

/*
 * Returns a new pattern that defines (?&value) for the pattern that is appended to it. That matches
 * `source`, and each alias whose expression matches `carrier`, which may itself use (?&value).
 */
char *sql_aliases_define(const GArray *aliases, const char *source, const char *carrier);

/* Returns a new pattern for the names of the results that can contain a string from -> with its quotes. */
char *sql_aliases_match_quoted(const SqlText *text);

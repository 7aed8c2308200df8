/* SPDX-License-Identifier: Apache-2.0 */
/*
 * comparisons.h - finds comparisons in a query that are certainly wrong, and completes others
 *
 * Such a comparison has the same result for every value, as payload > 80 has: in SQLite, any text is
 * greater than any number. Unlike a warning (mistakes.h), it stops the rule. So a comparison counts
 * only if the kinds of both operands are certain. Threads: any.
 */
#pragma once

#include "rules/sql_text.h"

/* Returns NULL, or a new string that names one and says what to write. The query must compile. */
char *comparisons_find_wrong(const char *select);

/*
 * A member may be a number in one message, and a text in the next. Returns a copy of the query with
 * number() around each member that <, <=, >, >= or BETWEEN compares with a number. It must compile.
 */
char *comparisons_add_number(const SqlText *text);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * comparisons.h - finds comparisons in a query that are certainly wrong
 *
 * Such a comparison has the same result for every value, as payload > 80 has: in SQLite, any text is
 * greater than any number. Unlike a warning (mistakes.h), it stops the rule. So a comparison counts
 * only if the kinds of both operands are certain. Threads: any.
 */
#pragma once

/* Returns NULL, or a new string that names one and says what to write. The query must compile. */
char *comparisons_find_wrong(const char *select);

/* SPDX-License-Identifier: Apache-2.0 */
/* sql_patterns.h - parts of patterns for the mask of a query (sql_text.h) */
#pragma once

/* Matches parentheses with all that is in them, as in (a, (b)). It counts as one group. */
#define PARENS "([(](?:[^()]++|(?-1))*[)])"

/* Matches what follows -> or ->>, as in data->'a' and data->0. */
#define PATH "\\s*(?:'[^']*'|\\d++)\\s*+"

/* Matches what may stand before a column, as in m.data. */
#define TABLE "(?:\\w++[.])?"

/* An operand begins here. Behind an arithmetic operator, as in 2 * payload, SQLite makes a number of a text. */
#define OPERAND "(?:[(,]|\\b(?:SELECT|WHERE|CASE|WHEN|THEN|ELSE|AND|OR|NOT|ON|HAVING)\\b)\\s*"

/* Matches what follows a tested value, as in x > 3. */
#define COMPARED "(?:[<>=]|!=|(?:NOT\\s+)?(?:IN|BETWEEN|LIKE)\\b|IS\\s+(?:NOT\\s+)?(?:TRUE|FALSE))"

/* These match the parts of x >= -1.5 behind x. */
#define NUMBER   "[-+]?[.]?\\d[\\w.]*+"
#define OPERATOR "\\s*(?:[<>=!]=?|<>|\\bIS(?:\\s+NOT)?\\b)\\s*"

#define MESSAGE_COLUMN                                                                       \
	"(id|topic|qos|retain|peerhost|node|timestamp|event|clientid|username|payload|data|" \
	"properties)"

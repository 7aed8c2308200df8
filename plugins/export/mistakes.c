/* SPDX-License-Identifier: Apache-2.0 */
/* mistakes.c - recognises usual mistakes in a query by patterns, without parsing it */
#include "mistakes.h"

#include <glib.h>

#define PATH "\\s*(?:'[^']*'|\\d++)\\s*+"

/* A value that ends with ->, as in data->'a'->'b'. */
#define JSON_TEXT "\\b\\w++\\s*(?:->" PATH ")++(?!->)"

#define COMPARED "(?:[<>=]|!=|(?:NOT\\s+)?(?:IN|BETWEEN|LIKE)\\b|IS\\s+(?:NOT\\s+)?(?:TRUE|FALSE))"
#define TESTED   "(?:[<=]|(?<![->])>|\\b(?:WHERE|WHEN|AND|OR|NOT))"

#define TEXT_IS_COMPARED                                                                           \
	"the query tests the result of ->, which is always JSON text, so that 25 is greater than " \
	"30, and true is false; compare with ->> instead"

static const struct {
	const char *pattern, *warning;
} mistakes[] = {
	{JSON_TEXT COMPARED, TEXT_IS_COMPARED},
	{TESTED "[\\s(]*" JSON_TEXT "(?![\\s)]*(?:IS|NOT\\s*NULL|[-+*/]))", TEXT_IS_COMPARED},
	{JSON_TEXT "AS\\s+(\\w+)\\b.*\\bWHERE\\b.*[\\s(]\\1\\s*" COMPARED, TEXT_IS_COMPARED},
	{"[|][|]\\s*\\w+\\s*->",
         "in a || data->>'b', SQLite applies || first; write a || (data->>'b')"},
	{"\\bjson_(?:set|insert|replace|remove)\\s*[(]\\s*payload\\b",
         "the query changes JSON in the column payload, where a member can occur twice or be "
         "written with escapes; use the column data instead"},
};

const char *
mistakes_find(const char *select)
{
	for (unsigned i = 0; select != NULL && i < G_N_ELEMENTS(mistakes); i++)
		if (g_regex_match_simple(mistakes[i].pattern, select,
		                         G_REGEX_CASELESS | G_REGEX_DOTALL, 0))
			return mistakes[i].warning;
	return NULL;
}

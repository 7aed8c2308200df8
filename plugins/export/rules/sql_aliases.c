/* SPDX-License-Identifier: Apache-2.0 */
/* sql_aliases.c - follows a value through the names that a query gives it */
#include "rules/sql_aliases.h"

#include "rules/sql_patterns.h"

/* In a query with more aliases, none is followed, because the time grows with their cube. */
#define MAX_ALIASES 100

/* Only so many names of WITH t(a, b) are followed, because the pattern for each is longer. */
#define MAX_LISTED_ALIASES 32

/* Matches a result without its name, as in SELECT a + f(b, c) AS d. */
#define EXPRESSION "((?:(?!(?:SELECT|FROM)\\b)\\w++|[^\\w(),]|" PARENS ")+?)(?<=[\\w')])\\s*"

/* Matches SELECT a + 1 AS b. The first group is the expression, and the third its name. */
#define ALIAS                              \
	"(?:\\bSELECT\\b|,)(?=" EXPRESSION \
	"(?:\\bAS\\s+)?\\b(?!END\\b|NULL\\b|\\d)(\\w++)\\s*(?:[,;)]|FROM\\b|$))"

/* The same for WITH t(a, b) AS (SELECT 1, 2). This format takes the column's index twice. */
#define LISTED_ALIAS                                                                          \
	"[(](?=[\\w\\s,]++[)]\\s*AS\\s*[(]\\s*SELECT\\b(?:(?:[^(),]|(?2))*+,){%u}" EXPRESSION \
	"(?:[,)]|\\bFROM\\b))(?:[\\w\\s]++,){%u}\\s*(\\w++)"

/* Matches a rest of the query that closes a parenthesis, such as "AS a FROM message) WHERE a". */
#define IN_SUBQUERY "^(?:[^()]++|" PARENS ")*+[)]"

/* This format is an alternative for a name, as in t.level, but not in level(topic, 2) or AS level. */
#define USE_OF_ALIAS "|\\b(?<!\\bAS\\s)" TABLE "%s\\b(?!\\s*[(.])"

/* This format defines the subpattern (?&value), and itself matches the empty text. */
#define DEFINITION "(?(DEFINE)(?<value>%s))"

static void
alias_clear(void *data)
{
	g_free(((SqlAlias *) data)->expression);
	g_free(((SqlAlias *) data)->name);
}

/* Returns whether the pattern has found any. */
static bool
add_aliases(GArray *aliases, const SqlText *text, const char *pattern)
{
	g_autoptr(GMatchInfo) match = sql_text_search(text, pattern);
	guint n_before = aliases->len;

	for (int end = 0; aliases->len <= MAX_ALIASES && g_match_info_matches(match);
	     g_match_info_next(match, NULL)) {
		g_match_info_fetch_pos(match, 1, NULL, &end);

		SqlAlias alias = {g_match_info_fetch(match, 1), g_match_info_fetch(match, 3),
		                  sql_mask_has(text->mask + end, IN_SUBQUERY)};

		g_array_append_val(aliases, alias);
	}
	return aliases->len > n_before;
}

GArray *
sql_aliases_list(const SqlText *text)
{
	GArray *aliases = g_array_new(false, false, sizeof(SqlAlias));

	g_array_set_clear_func(aliases, alias_clear);
	add_aliases(aliases, text, ALIAS);
	for (unsigned column = 0; column < MAX_LISTED_ALIASES; column++) {
		g_autofree char *pattern = g_strdup_printf(LISTED_ALIAS, column, column);

		if (!add_aliases(aliases, text, pattern))
			break;
	}
	return aliases->len > MAX_ALIASES ? g_array_set_size(aliases, 0) : aliases;
}

/* Returns whether the name may mean something else where the query uses it. */
static bool
is_ambiguous(const GArray *aliases, const SqlAlias *alias)
{
	for (guint i = 0; i < aliases->len; i++) {
		const SqlAlias *other = &g_array_index(aliases, SqlAlias, i);

		if (other != alias && other->is_in_subquery &&
		    g_ascii_strcasecmp(other->name, alias->name) == 0)
			return true;
	}
	return !alias->is_in_subquery && sql_mask_has(alias->name, "^" MESSAGE_COLUMN "$");
}

char *
sql_aliases_define(const GArray *aliases, const char *source, const char *carrier)
{
	g_autoptr(GString) value = g_string_new(source);
	g_autoptr(GString) results = g_string_new(NULL); /* No other alias can read these. */
	g_autofree bool *is_added = g_new0(bool, aliases->len);

	for (size_t size = 0; size < value->len;) {
		size = value->len;
		for (guint i = 0; i < aliases->len; i++) {
			const SqlAlias *alias = &g_array_index(aliases, SqlAlias, i);

			if (is_added[i] ||
			    !sql_mask_has(alias->expression, DEFINITION "%s", value->str, carrier))
				continue;
			is_added[i] = true;
			if (!is_ambiguous(aliases, alias))
				g_string_append_printf(alias->is_in_subquery ? value : results,
				                       USE_OF_ALIAS, alias->name);
		}
	}
	return g_strdup_printf(DEFINITION, g_string_append(value, results->str)->str);
}

/* Matches the last -> of a value, as in data->'a'->'b', json(payload)->'a' and data->key. */
#define LAST_ARROW                                                                                 \
	"(?:\\b\\w++|(?<=[')]))\\s*->(?:" PATH "|\\s*(?=[\\w(])[\\w.]*+\\s*+" PARENS "?+)(?!\\s*-" \
	">)"

/* Rejects an expression that adds quotes on purpose, as in 'W/"' || (data->'version') || '"'. */
#define HAS_OWN_QUOTES "^(?=.*(?:'a_*'\\s*[|]|[|]\\s*'a_*'))(*COMMIT)(*FAIL)"

/*
 * Matches 'rooms/' || (data->'room'). It passes over what removes the quotes or needs them, as in
 * json_type(data->'a'), (data->'a')->>'b', 1 + (data->'a'), CASE data->'a' WHEN, data->'a' IS NULL
 * and replace(data->'a', '"', '').
 */
#define KEEPS_QUOTES                                                                               \
	"(?:\\b(?:json\\w*|number|length|typeof|instr|substr\\w*|abs|round|hex|base64)\\s*" PARENS \
	"|" PARENS "\\s*->>|(?:[-+*/%]|\\bCASE\\b)[\\s(]*" TABLE "(?&value))(*SKIP)(*FAIL)|"       \
	"(?&value)(?![\\s)]*(?:[-+*/%]|" COMPARED                                                  \
	"|(?:IS|ISNULL|NOT|NOTNULL|THEN)\\b|AS\\s+(?:INT|REAL|NUM)|,\\s*'a'\\s*,\\s*''))"

char *
sql_aliases_match_quoted(const SqlText *text)
{
	/* Marks the strings that have a double quote, except for paths such as '$."a.b"'. */
	g_autofree char *mask = sql_text_mark(text, "^(?![$]).*\"");
	g_autoptr(GArray) aliases = sql_aliases_list(&(SqlText){text->sql, mask});
	g_autofree char *value =
		sql_aliases_define(aliases, LAST_ARROW, HAS_OWN_QUOTES "|" KEEPS_QUOTES);

	return g_strconcat(value, "^(?&value)$", NULL);
}

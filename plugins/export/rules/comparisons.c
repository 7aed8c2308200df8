/* SPDX-License-Identifier: Apache-2.0 */
/* comparisons.c - finds comparisons in a query that are certainly wrong, and completes others */
#include "rules/comparisons.h"

#include "rules/sql_aliases.h"
#include "rules/sql_patterns.h"

/* Aliases with longer names are not followed, so that the patterns stay within PCRE's limit. */
#define MAX_NAME_BYTES 64

/* Matches a value that ends with ->, as in data->'a'->'b' and json(payload)->'a'. */
#define JSON_VALUE "(?:\\w*+\\s*" PARENS "|" TABLE "\\w++)(?:(?:\\s*->>" PATH ")*+\\s*->" PATH ")++"

/* Matches a value that is never a number, as in payload and level(topic, 2). */
#define TEXT_VALUE                                                                          \
	"(?:level|[lr]?trim|lower|upper|replace|substr|substring|hex|base64|strftime|date|" \
	"time|datetime)\\s*" PARENS "|" TABLE "(?:properties\\s*->>" PATH "|payload\\b|data\\b)"

#define TOPIC_VALUE TABLE "topic\\b|level\\s*[(]\\s*" TABLE "topic\\s*,[^()]*[)]"

#define ANY_NUMBER NUMBER "|(?:TRUE|FALSE)\\b|number\\s*" PARENS
#define MARKED     "'a_*'"

/* x IS TRUE is no comparison, and converts a text to a number. */
#define EQUALS "==?|!=|<>|\\bIS(?:\\s+NOT)?+\\b(?![\\s(]*(?:TRUE|FALSE)\\b)"
#define ORDERS EQUALS "|[<>]=?"

typedef struct {
	const char *value, *constant; /* The two operands. */
	const char *operators;        /* These take the operands in either order. */
	const char *words;            /* These have the value first, and may follow NOT. */
	const char *marked;           /* The strings that MARKED matches. */
	const char *advice;           /* @ stands for the value. */
} WrongComparison;

static const WrongComparison wrong_comparisons[] = {
	/* WHERE data->'deg' > 30 */
	{JSON_VALUE, ANY_NUMBER, ORDERS, "BETWEEN", "(*FAIL)",
         "-> returns JSON text, which is greater than any number; write ->> instead"},
	/* WHERE data->'state' = 'on', but not with a string that may be JSON, such as 'true' */
	{JSON_VALUE, MARKED, EQUALS, "(*FAIL)", "(?-i)^(?![-\"[{\\d]|(?:true|false|null)$)",
         "-> returns JSON text, in which a string has quotes; write ->> instead"},
	/* WHERE payload > 80 */
	{TEXT_VALUE, ANY_NUMBER, ORDERS, "BETWEEN", "(*FAIL)",
         "it is text, which is greater than any number; write number(@)"},
	/* WHERE unhex(payload) = 'ON' */
	{"(?:unbase64|unhex)\\s*" PARENS, ANY_NUMBER "|" MARKED, ORDERS, "BETWEEN", ".",
         "bytes equal no text or number; write CAST(@ AS TEXT), or use unpack()"},
	/* WHERE topic = 'rooms/#', but not a search for the character, as in NOT LIKE '%#%' */
	{TOPIC_VALUE, MARKED, EQUALS, "LIKE|GLOB|=\\s*~", "^[^[]*(?<![%*])[+#](?![%*])",
         "SQL does not know MQTT's wildcards; put the filter into topics or exclude, or compare "
         "level(topic, n) with a name"},
};

/* Matches the value, perhaps in parentheses. */
#define VALUE "(?<found>(?&value)|[(]\\s*(?&found)\\s*[)])\\s*"

/*
 * This format takes the operators, the words and the constant. It matches x > 1, x IN ('a', 1) and
 * CASE x WHEN 1, unless the constant is the beginning of a text, as in x > 1 || 'a'.
 */
#define VALUE_FIRST                                                                         \
	"(?:\\b(?<case>CASE)\\b\\s*|" OPERAND ")" VALUE "(?:%s|(?:NOT\\s+)?(?:%s|IN\\s*[(]" \
	"(?:[^(),]*+,)*?)|(?(<case>)WHEN|(*FAIL)))[\\s(]*(?<constant>%s)"                   \
	"(?![\\s)]*(?:[|]{2}|->|(?:COLLATE|ESCAPE)\\b))"

/* This one takes the constant and the operators. It matches 1 < x, but not 1 < x * 2. */
#define CONSTANT_FIRST \
	OPERAND "(?<constant>%s)\\s*(?:%s)\\s*" VALUE "(?!\\s*(?:[-+*/%%&|<>(.]|COLLATE\\b))"

/* This one takes a value and a constant. It matches x = '1', number(x) = 1 and x IN (0, '1'). */
#define SAME_COMPARISON                                                                 \
	"\\b%s[\\s')]*(?:[<>=!]+|IS\\b|(?:NOT\\s+)?IN\\s*[(][^()]*|WHEN\\b(?:.*WHEN)?)" \
	"[\\s'\"]*(?<![\\w.])\\Q%s\\E(?![\\w.])"

/* ---- names ---- */

#define JSON_EACH_COLUMN "(key|value|type|atom|parent|fullkey|path|json|root)"

/* Matches what names or fills a column in a way that is not followed, such as UNION and WITH t(a) AS. */
#define UNCLEAR_COLUMNS                                                                   \
	"\\b(?:UNION|INTERSECT|EXCEPT|VALUES)\\b|(?:\\bAS|[)])\\s*'|[)]\\s*AS\\s*(?:[(]|" \
	"NOT\\b|MATERIALIZED\\b)"

/* Changes the first letter of each column of `message` that may mean something else in the query. */
static void
mask_hidden_columns(SqlText *text)
{
	static const char *const columns[] = {"payload", "data", "properties", "topic"};

	/* An alias hides a column if it is in a subquery, or if the table is missing. */
	bool can_hide = sql_mask_has(text->mask, "[(]\\s*SELECT\\b|^(?!.*\\bFROM\\s+message\\b)");
	bool is_unclear = sql_mask_has(text->mask, UNCLEAR_COLUMNS);

	for (unsigned i = 0; i < G_N_ELEMENTS(columns); i++) {
		size_t size = strlen(columns[i]);

		if (!is_unclear &&
		    !(can_hide &&
		      sql_mask_has(text->mask,
		                   "[\\w')](?<!\\bSELECT)\\s*\\b%s\\s*(?:[,)]|FROM\\b|WHERE\\b)",
		                   columns[i])))
			continue;
		for (char *at = text->mask; *at != '\0'; at++)
			if (g_ascii_strncasecmp(at, columns[i], size) == 0)
				*at = '_';
	}
}

/*
 * Returns whether the name means this alias wherever the query uses it. A name that begins with _
 * may be a hidden column, or _rowid_.
 */
static bool
is_certain(const SqlText *text, const GArray *aliases, const SqlAlias *alias)
{
	for (guint i = 0; i < aliases->len; i++) {
		const SqlAlias *other = &g_array_index(aliases, SqlAlias, i);

		if (other != alias && g_ascii_strcasecmp(other->name, alias->name) == 0)
			return false;
	}
	return strlen(alias->name) <= MAX_NAME_BYTES && *alias->name != '_' &&
	       !sql_mask_has(alias->name, "^(?:" MESSAGE_COLUMN "|rowid|oid)$") &&
	       !(sql_mask_has(alias->name, "^" JSON_EACH_COLUMN "$") &&
	         sql_mask_has(text->mask, "json_each"));
}

/* The result shares its strings with `all`. */
static GArray *
choose_aliases(const SqlText *text, const GArray *all)
{
	GArray *chosen = g_array_new(false, false, sizeof(SqlAlias));
	bool    is_unclear = sql_mask_has(text->mask, UNCLEAR_COLUMNS);

	for (guint i = 0; i < all->len && !is_unclear; i++)
		if (is_certain(text, all, &g_array_index(all, SqlAlias, i)))
			g_array_append_val(chosen, g_array_index(all, SqlAlias, i));
	return chosen;
}

/* ---- comparisons ---- */

typedef struct {
	char       *value, *constant; /* As they are written. */
	const char *advice;
} Finding;

static void
finding_clear(void *data)
{
	g_free(((Finding *) data)->value);
	g_free(((Finding *) data)->constant);
}

/* Also overwrites the constant of each finding in `rest`, which is a copy of the query. */
static void
add_findings(GArray *findings, char *rest, const SqlText *text, const char *pattern,
             const char *advice)
{
	g_autoptr(GMatchInfo) match = sql_text_search(text, pattern);
	const GRegex *regex = g_match_info_get_regex(match);
	int           value = g_regex_get_string_number(regex, "found");
	int           constant = g_regex_get_string_number(regex, "constant");

	for (int start = 0; g_match_info_matches(match); g_match_info_next(match, NULL)) {
		Finding finding = {g_strchomp(sql_text_fetch(text, match, value)),
		                   sql_text_fetch(text, match, constant), advice};

		g_match_info_fetch_pos(match, constant, &start, NULL);
		memset(rest + start, '_', strlen(finding.constant));
		g_array_append_val(findings, finding);
	}
}

/* A query that also has the right form, as in payload = 1 OR payload = '1', gives the right result. */
static bool
is_made_up_for(const Finding *finding, const char *rest)
{
	g_auto(GStrv) words = g_regex_split_simple("\\W+", finding->value, G_REGEX_RAW, 0);
	g_autofree char *value = g_strjoinv("\\W*", words);
	g_autofree char *constant = g_strdelimit(g_strdup(finding->constant), "'", ' ');

	return sql_mask_has(rest, SAME_COMPARISON, value, g_strstrip(constant));
}

static char *
describe(const Finding *finding)
{
	GString *error = g_string_new(finding->advice);

	g_string_replace(error, "@", finding->value, 1);

	g_autofree char *advice = g_string_free(error, false);

	return g_strdelimit(g_strdup_printf("the query compares %s with %s, but %s", finding->value,
	                                    finding->constant, advice),
	                    "\t\r\n", ' ');
}

char *
comparisons_find_wrong(const char *select)
{
	g_auto(SqlText) text = sql_text_read(select);
	g_autoptr(GArray) findings = g_array_new(false, false, sizeof(Finding));
	g_autofree char *rest = g_strdup(text.sql);

	g_array_set_clear_func(findings, finding_clear);
	mask_hidden_columns(&text);

	g_autoptr(GArray) all = sql_aliases_list(&text);
	g_autoptr(GArray) aliases = choose_aliases(&text, all);

	for (unsigned i = 0; i < G_N_ELEMENTS(wrong_comparisons); i++) {
		const WrongComparison *wrong = &wrong_comparisons[i];
		g_autofree char       *mask = sql_text_mark(&text, wrong->marked);
		g_autofree char       *value =
			sql_aliases_define(aliases, wrong->value, "^\\s*(?&value)\\s*$");
		g_autofree char *forward = g_strdup_printf(
			"%s" VALUE_FIRST, value, wrong->operators, wrong->words, wrong->constant);
		g_autofree char *backward = g_strdup_printf("%s" CONSTANT_FIRST, value,
		                                            wrong->constant, wrong->operators);
		SqlText          marked = {text.sql, mask};

		add_findings(findings, rest, &marked, forward, wrong->advice);
		add_findings(findings, rest, &marked, backward, wrong->advice);
	}
	for (guint i = 0; i < findings->len; i++)
		if (!is_made_up_for(&g_array_index(findings, Finding, i), rest))
			return describe(&g_array_index(findings, Finding, i));
	return NULL;
}

/* ---- members that are compared with a number ---- */

/* Matches a member as an SQL value, as in data->'a'->>'b' and coalesce(data->>'a', 0). */
#define MEMBER_VALUE                                                                      \
	"(?:(?:json\\w*+\\s*|CAST\\s*)?" PARENS "|" TABLE "\\w++)(?:(?:\\s*->" PATH ")*+" \
	"\\s*->>" PATH ")++|(?:json_extract|coalesce|ifnull)\\s*" PARENS

#define SURE_NUMBER "\\s*(?:" ANY_NUMBER ")(?!\\s*(?:[|]{2}|->))"

/* These match x > 1, x BETWEEN 1 AND 2 and 1 < x. They consume little, as x may contain another. */
#define MEMBER_FIRST                                                       \
	OPERAND "(?=" VALUE "(?:[<>]=?|(?:NOT\\s+)?BETWEEN\\b" SURE_NUMBER \
		"\\s*AND\\b)" SURE_NUMBER ")"
#define NUMBER_FIRST \
	OPERAND "(?=" SURE_NUMBER "\\s*[<>]=?\\s*" VALUE "(?!\\s*(?:[-+*/%&|<>(.]|COLLATE\\b)))"

enum { CALL_BEGINS = 1, CALL_ENDS = 2 };

/* In the mask, the quotes of a name are spaces. They belong into the call, but comments do not. */
static void
mark_calls(guint8 *marks, const SqlText *text, const char *definition, const char *comparison)
{
	g_autofree char *pattern = g_strconcat(definition, comparison, NULL);
	g_autoptr(GMatchInfo) match = sql_text_search(text, pattern);

	for (int start = 0, end = 0; g_match_info_matches(match); g_match_info_next(match, NULL)) {
		g_match_info_fetch_named_pos(match, "found", &start, &end);
		while (g_ascii_isspace(text->mask[end - 1]))
			end--;
		if (strchr("\"`[", text->sql[start - 1]) != NULL)
			start--;
		if (text->sql[end] != '\0' && strchr("\"`]", text->sql[end]) != NULL)
			end++;
		marks[start] |= CALL_BEGINS;
		marks[end] |= CALL_ENDS;
	}
}

char *
comparisons_add_number(const SqlText *text)
{
	g_autoptr(GArray) all = sql_aliases_list(text);
	g_autoptr(GArray) aliases = choose_aliases(text, all);
	g_autofree char   *value = sql_aliases_define(aliases, MEMBER_VALUE, "^\\s*(?&value)\\s*$");
	size_t             size = strlen(text->sql);
	g_autofree guint8 *marks = g_malloc0(size + 1);
	GString           *out = g_string_new(NULL);

	mark_calls(marks, text, value, MEMBER_FIRST);
	mark_calls(marks, text, value, NUMBER_FIRST);
	for (size_t i = 0; i <= size; i++) {
		g_string_append(out, marks[i] & CALL_ENDS ? ")" : "");
		g_string_append(out, marks[i] & CALL_BEGINS ? " number(" : "");
		g_string_append_len(out, text->sql + i, i < size);
	}
	return g_string_free(out, false);
}

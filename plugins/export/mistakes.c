/* SPDX-License-Identifier: Apache-2.0 */
/* mistakes.c - recognises usual mistakes in a query by patterns, without parsing it */
#include "mistakes.h"

#include "fence.h"
#include "sql_text.h"

#define MAX_WARNINGS 20

#define PATH "\\s*(?:'[^']*'|\\d++)\\s*+"

/* A value that ends with ->, as in data->'a'->'b'. */
#define JSON_TEXT "\\b\\w++\\s*(?:->" PATH ")++(?!->)"

#define COMPARED "(?:[<>=]|!=|(?:NOT\\s+)?(?:IN|BETWEEN|LIKE)\\b|IS\\s+(?:NOT\\s+)?(?:TRUE|FALSE))"
#define TESTED   "(?:[<=]|(?<![->])>|\\b(?:WHERE|WHEN|AND|OR|NOT))"

#define TEXT_IS_COMPARED                                                                           \
	"the query tests the result of ->, which is always JSON text, so that 25 is greater than " \
	"30, and true is false; compare with ->> instead"

/* An operand begins here. Behind an arithmetic operator, SQLite makes a number of a text. */
#define OPERAND "(?:[(,]|\\b(?:SELECT|WHERE|CASE|WHEN|THEN|ELSE|AND|OR|NOT|ON|HAVING))\\s*"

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
	{OPERAND "'_*'\\s*[+]|[+]\\s*'", "in SQL, + adds numbers; to join text, write ||"},
	{"\\bunpack\\s*[(]\\s*data\\s*->",
         "unpack() reads bytes, but a member of data is text; decode it first, as in "
         "unpack(unbase64(data->>'a'), 0, 'uint8'), or with unhex()"},
};

#define NUMBER   "[-+]?[.]?\\d[\\w.]*+"
#define OPERATOR "\\s*(?:[<>=!]=?|<>|\\bIS(?:\\s+NOT)?\\b)\\s*"
#define CONTENT                                                      \
	"\\b((?:\\w+[.])?(?:payload|data)\\b|level\\s*[(][^()]*[)]|" \
	"properties\\s*->>\\s*'_*')"
#define WITH_NUMBER                                                                       \
	"(" OPERATOR NUMBER "|\\s+(?:NOT\\s+)?(?:BETWEEN\\s+" NUMBER "\\s+AND\\s+" NUMBER \
	"|IN\\s*[(]\\s*" NUMBER "[^()]*[)])|\\s+WHEN\\s+" NUMBER "(?=\\s+THEN))"

/* The three groups are the text before the operand, the operand, and the text behind it. */
static const char *const comparisons[] = {
	OPERAND "()" CONTENT WITH_NUMBER,
	OPERAND "()((?:trim\\s*)?[(]\\s*(?:payload|data)\\s*[)])" WITH_NUMBER,
	OPERAND "(" NUMBER OPERATOR ")" CONTENT "(?!\\s*[-+*/%])()",
	OPERAND "(?:payload|data)\\s+(?:AS\\s+)?()(\\w++)(?=.*" OPERAND "\\b\\2" WITH_NUMBER ")",
};

#define MESSAGE_COLUMN                                                                       \
	"(id|topic|qos|retain|peerhost|node|timestamp|event|clientid|username|payload|data|" \
	"properties)"

/* The columns that the broker fills in a table, with the columns of `message` that equal them. */
static const struct {
	const char *name, *source, *remedy;
} own_columns[] = {
	{"id", "id"},
	{"time", "timestamp", "set time_member to this result"},
	{"topic", "topic", "write AS out_topic"},
	{"client_id", "clientid"},
	{"username", "username"},
	{"qos", "qos"},
	{"retain", "retain"},
	{"payload", NULL, "write AS out_payload, or choose another name"},
	{"raw"},
};

static void warn(GPtrArray *warnings, const char *format, ...) G_GNUC_PRINTF(2, 3);

static void
warn(GPtrArray *warnings, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	g_autofree char *text = g_strdelimit(g_strdup_vprintf(format, arguments), "\t\r\n", ' ');

	va_end(arguments);
	if (warnings->len < MAX_WARNINGS &&
	    !g_ptr_array_find_with_equal_func(warnings, text, g_str_equal, NULL))
		g_ptr_array_add(warnings, g_steal_pointer(&text));
}

/* ---- the text of the query ---- */

static void
check_characters(GPtrArray *warnings, const SqlText *text)
{
	for (const char *at = text->mask; *at != '\0'; at++) {
		gunichar c = g_utf8_get_char_validated(at, -1);

		if ((c >= 0x2018 && c <= 0x201f) || c == 0xab || c == 0xbb || c == 0xb4)
			warn(warnings,
			     "the query has a typographic quote (U+%04X), which SQL reads as a "
			     "letter; write 'text' or \"name\"",
			     c);
		else if (c >= 0x80 &&
		         (g_unichar_isspace(c) || g_unichar_type(c) == G_UNICODE_FORMAT))
			warn(warnings,
			     "the query has a no-break space or invisible character (U+%04X), "
			     "which SQL reads as a letter; write an ordinary space",
			     c);
	}
}

static void
check_comparisons(GPtrArray *warnings, const SqlText *text, const char *pattern)
{
	g_autoptr(GMatchInfo) match = sql_text_search(text, pattern);

	for (; g_match_info_matches(match); g_match_info_next(match, NULL)) {
		g_autofree char *before = g_match_info_fetch(match, 1);
		g_autofree char *masked = g_match_info_fetch(match, 2);
		g_autofree char *written = sql_text_fetch(text, match, 2);
		const char      *operand = strchr(masked, '\'') != NULL ? written : masked;
		g_autofree char *behind = g_match_info_fetch(match, 3);

		warn(warnings,
		     "the query compares %s with a number, but it is text, which is greater "
		     "than any number; write %snumber(%s)%s",
		     operand, before, operand, behind);
	}
}

static void
check_paths(GPtrArray *warnings, const SqlText *text)
{
	g_autoptr(GMatchInfo) match = sql_text_search(text, "->>?\\s*'(_+)'");
	g_autoptr(GMatchInfo) negative = sql_text_search(text, "->>?\\s*-\\d");

	if (g_match_info_matches(negative))
		warn(warnings, "the meaning of a negative index in the query depends on SQLite's "
		               "version; write '$[#-1]' for the last element of an array");
	for (; g_match_info_matches(match); g_match_info_next(match, NULL)) {
		g_autofree char *path = sql_text_fetch(text, match, 1);
		bool             is_index = path[strspn(path, "0123456789")] == '\0';

		if (*path == '$' || *path == '[' ||
		    (!g_ascii_isdigit(*path) && strpbrk(path, ".[") == NULL))
			continue;
		warn(warnings,
		     "the meaning of the path '%s' in the query depends on SQLite's version; "
		     "write '$.\"%s\"' for a member with this name, or '$%c%s%s",
		     path, path, is_index ? '[' : '.', path,
		     is_index ? "]' for an element of an array" : "' for a nested one");
	}
}

/* Double quotes name a column, if there is one of this name. */
static void
check_quoted_members(GPtrArray *warnings, const SqlText *text)
{
	g_autoptr(GMatchInfo) match = sql_text_search(text, "->>?\\s*" MESSAGE_COLUMN "\\b");

	for (int start = 0; g_match_info_matches(match); g_match_info_next(match, NULL)) {
		g_autofree char *name = sql_text_fetch(text, match, 1);

		if (g_match_info_fetch_pos(match, 1, &start, NULL) && text->sql[start - 1] == '"')
			warn(warnings, "\"%s\" is a column of message; for the member, write '%s'",
			     name, name);
	}
}

#define DECODED "\\b(?:unbase64|unhex)\\s*([(](?:[^()]++|(?-1))*[)])"
#define AS_JSON "\\s*->"
#define JSON_OF "\\bjson(?:_(?!object|array\\b|group)\\w+)?\\s*[(]\\s*"
#define WITH_TEXT \
	"(?:" OPERATOR "|\\s*(?:NOT\\s+)?(?:LIKE|GLOB|BETWEEN|IN\\s*[(])\\s*)(?:'|" NUMBER ")"

/* SQLite never converts between text and a BLOB for a comparison. */
static void
check_bytes(GPtrArray *warnings, const SqlText *text)
{
	g_autoptr(GMatchInfo) match = sql_text_search(
		text, "\\bunpack\\s*[(](?:[^()]|([(](?:[^()]++|(?1))*[)]))*?,\\s*'(_*)'\\s*[)]");

	if (sql_mask_has(text->mask,
	                 DECODED WITH_TEXT "|\\bnumber\\s*[(]\\s*" DECODED "|" DECODED
	                                   "\\s*(?:AS\\s+)?(\\w++).*\\b(?:\\g{-1}" WITH_TEXT
	                                   "|number\\s*[(]\\s*\\g{-1}\\b)"))
		warn(warnings, "unbase64() and unhex() return bytes, which equal no text or "
		               "number; write CAST(unbase64(x) AS TEXT)");
	if (sql_mask_has(text->mask, DECODED AS_JSON
	                 "|" JSON_OF DECODED "|" DECODED
	                 "\\s*(?:AS\\s+)?(\\w++).*(?:\\b\\g{-1}" AS_JSON "|" JSON_OF "\\g{-1}\\b)|"
	                 "(?:\\b(\\w++)" AS_JSON "|" JSON_OF "(\\w++)).*" DECODED
	                 "\\s*(?:AS\\s+)?(?:\\g{-3}|\\g{-2})\\b(?<!\\bdata)"))
		warn(warnings,
		     "unbase64() and unhex() return bytes, which newer versions of SQLite "
		     "can misread as binary JSON; write CAST(unbase64(x) AS TEXT)");
	if (sql_mask_has(text->mask, "\\bx'|\\b(?:unpack|hex)\\s*[(]") &&
	    sql_mask_has(text->mask,
	                 "\\b(?:substr|substring|length|instr)\\s*[(]\\s*(?:\\w+[.])?payload\\s*[,)"
	                 "]|\\bpayload(?:" OPERATOR "|\\s+IN\\s*[(]\\s*)x'"))
		warn(warnings, "payload is text whenever its bytes are valid UTF-8; to count, cut "
		               "or compare bytes, write CAST(payload AS BLOB)");
	for (int end = 0; g_match_info_matches(match); g_match_info_next(match, NULL)) {
		g_autofree char *type = sql_text_fetch(text, match, 2);

		if (!sql_mask_has(
			    type,
			    "(?-i)^(u?int8|(u?int(8|16|24|32|40|48|56|64)|float(32|64))[bl]e)$"))
			warn(warnings,
			     "unpack() has no type '%s', so the query will fail; write one such as "
			     "'uint8', 'int16be' or 'float32le'",
			     type);
		else if (*type != 'f' && g_match_info_fetch_pos(match, 0, NULL, &end) &&
		         sql_mask_has(text->mask + end, "^\\s*/\\s*10+\\b(?![.])"))
			warn(warnings,
			     "the query divides the integer of unpack() by an integer, which drops "
			     "the fraction; write a divisor such as 10.0");
	}
}

static void
check_wildcards(GPtrArray *warnings, const SqlText *text)
{
	g_autoptr(GMatchInfo) match =
		sql_text_search(text, "\\btopic(?:" OPERATOR
	                              "|\\s+(?:NOT\\s+)?(?:LIKE|IN\\s*[(])\\s*|\\s*=~\\s*)'(_+)'");

	for (; g_match_info_matches(match); g_match_info_next(match, NULL)) {
		g_autofree char *filter = sql_text_fetch(text, match, 1);

		if (strpbrk(filter, "+#") != NULL)
			warn(warnings,
			     "no topic equals '%s', because SQL does not know MQTT's wildcards; "
			     "put it into topics or exclude, or compare level(topic, n)",
			     filter);
	}
}

/* Returns whether the column of `message` is a result as it is, under this name. */
static bool
is_copied(const SqlText *text, const char *column, const char *name)
{
	return sql_mask_has(text->mask,
	                    "(SELECT|,)\\s*(\\w+[.])?(%s|[*])(\\s+(AS\\s+)?%s)%s\\s*(,|FROM\\b)",
	                    column, name, g_str_equal(column, name) ? "?" : "");
}

/* Returns a copy of the text up to the end of its subquery. */
static char *
copy_scope(const char *mask)
{
	size_t size = 0;

	for (int depth = 0; mask[size] != '\0' && depth >= 0; size++)
		depth += (mask[size] == '(') - (mask[size] == ')');
	return g_strndup(mask, size);
}

static void
check_aliases(GPtrArray *warnings, const SqlText *text)
{
	g_autoptr(GMatchInfo) match = sql_text_search(text, "(?:\\bAS\\s|[')])\\s*" MESSAGE_COLUMN
	                                                    "(?=\\s*,|\\s+FROM\\b)");

	for (int end = 0; g_match_info_matches(match); g_match_info_next(match, NULL)) {
		g_match_info_fetch_pos(match, 0, NULL, &end);

		g_autofree char *name = g_match_info_fetch(match, 1);
		g_autofree char *scope = copy_scope(text->mask + end);

		/* Other results that read a member of the column, or copy it, do mean the column. */
		if (sql_mask_has(scope,
		                 "\\bFROM\\s+message\\b.*(?<![\\w.])%s\\b|"
		                 ",\\s*%s\\s+AS\\b(*SKIP)(*FAIL)|"
		                 "(?<![\\w.])%s\\b(?!\\s*->).*\\bFROM\\s+message\\b",
		                 name, name, name) &&
		    !is_copied(text, name, name))
			warn(warnings,
			     "where the query uses %s, it gets that column of message, and not "
			     "its own alias; repeat the expression, or rename it, as in AS "
			     "my_%s; if you mean the column, write message.%s",
			     name, name, name);
	}
}

/* ---- the export ---- */

/* Returns whether the column, tag or time_member reads this result, or a part of it. */
static bool
reads(const Pick *pick, const char *result, bool ignores_case)
{
	size_t size = strlen(result);

	if (pick->name == NULL || pick->level != 0)
		return false;
	return pick->path == NULL || ((ignores_case ? g_ascii_strncasecmp(pick->path, result, size)
	                                            : strncmp(pick->path, result, size)) == 0 &&
	                              (pick->path[size] == '\0' || pick->path[size] == '.'));
}

static const Pick *
find_reader(const Settings *settings, const char *result, bool ignores_case)
{
	for (guint i = 0; i < settings->picks->len; i++)
		if (reads(&g_array_index(settings->picks, Pick, i), result, ignores_case))
			return &g_array_index(settings->picks, Pick, i);
	return reads(&settings->time, result, ignores_case) ? &settings->time : NULL;
}

static void
check_result(GPtrArray *warnings, const Settings *settings, const SqlText *text, const char *name)
{
	const Pick *similar = find_reader(settings, name, true);

	if (similar != NULL && find_reader(settings, name, false) == NULL)
		warn(warnings,
		     "the query's result %s is not read as %s, because the case differs; write "
		     "AS %.*s",
		     name, similar->path, (int) strlen(name), similar->path);
	if (similar != NULL || !g_strv_contains(settings->driver->options, "columns"))
		return;
	for (unsigned i = 0; i < G_N_ELEMENTS(own_columns); i++) {
		const char *own = own_columns[i].name, *source = own_columns[i].source;

		if (g_ascii_strcasecmp(name, own) != 0)
			continue;
		if (source == NULL || !is_copied(text, source, own))
			warn(warnings,
			     "the table's column %s gets the broker's own value, and not the "
			     "query's result %s; %s",
			     own, name,
			     own_columns[i].remedy != NULL
			             ? own_columns[i].remedy
			             : "choose another name, and add it to columns");
		return;
	}
	/* Without `columns`, the driver insists on a column for the whole result. */
	if (settings->picks->len > 0)
		warn(warnings,
		     "no entry of columns reads the query's result %s, so it is lost unless "
		     "the table has the column payload; write { name: %s } in columns",
		     name, name);
}

static void
check_topics(GPtrArray *warnings, const Settings *settings, const char *select)
{
	for (char **filter = settings->topics; *filter != NULL; filter++)
		if (g_str_has_prefix(*filter, "$events/"))
			warn(warnings,
			     "topics has %s, but this broker publishes nothing below $events; "
			     "its only events are connects and disconnects: set client_events, "
			     "and write $SYS/brokers/+/clients/+/%s",
			     *filter,
			     g_str_has_suffix(*filter, "disconnected") ? "disconnected"
			     : g_str_has_suffix(*filter, "connected")  ? "connected"
			                                               : "+");
	if (select == NULL && !(settings->has_format && settings->sends_bare_payload) &&
	    g_strv_contains(settings->driver->options, "method") &&
	    (fence_receives(settings, "$SYS/brokers/+/clients/+/connected") ||
	     fence_receives(settings, "$SYS/brokers/+/clients/+/disconnected")))
		warn(warnings, "the webhook gets client events as message.publish, with an empty "
		               "clientid; add \"format: payload\", or \"select: SELECT clientid AS "
		               "out_key, clientid, username, event FROM message\"");
}

GStrv
mistakes_find(const Settings *settings, const char *select, const Rule *rule)
{
	GPtrArray *warnings = g_ptr_array_new();
	g_auto(SqlText) text = sql_text_read(select != NULL ? select : "");

	if (settings->has_folded_comment && g_strcmp0(select, settings->select) == 0)
		warn(warnings,
		     "YAML has joined a -- comment in the query with the next line, which "
		     "so has no effect; write \"select: |\", or use /* */");
	check_characters(warnings, &text);
	if (rule != NULL) {
		g_autoptr(GPtrArray) results = rule_list_results(rule);

		for (unsigned i = 0; i < G_N_ELEMENTS(mistakes); i++)
			if (sql_mask_has(text.mask, "%s", mistakes[i].pattern))
				warn(warnings, "%s", mistakes[i].warning);
		for (unsigned i = 0; i < G_N_ELEMENTS(comparisons); i++)
			check_comparisons(warnings, &text, comparisons[i]);
		check_paths(warnings, &text);
		check_quoted_members(warnings, &text);
		check_bytes(warnings, &text);
		check_wildcards(warnings, &text);
		check_aliases(warnings, &text);
		for (guint i = 0; i < results->len; i++)
			check_result(warnings, settings, &text, results->pdata[i]);
		check_topics(warnings, settings, select);
	}
	g_ptr_array_add(warnings, NULL);
	return (GStrv) g_ptr_array_free(warnings, false);
}

char *
mistakes_append(const char *error, GStrv warnings)
{
	g_autofree char *all = g_strjoinv("; ", warnings);

	return g_strconcat(error, *all != '\0' ? "; " : "", all, NULL);
}

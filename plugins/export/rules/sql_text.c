/* SPDX-License-Identifier: Apache-2.0 */
/* sql_text.c - searches the text of a query by patterns, without parsing it */
#include "rules/sql_text.h"

#define FLAGS (G_REGEX_CASELESS | G_REGEX_DOTALL | G_REGEX_RAW)

/* Masks the string or quoted name that begins at `at`, and returns what follows it. */
static char *
mask_quoted(char *at)
{
	int  closing = *at == '[' ? ']' : *at;
	char mark = *at == '\'' ? '\'' : ' ';

	for (*at++ = mark; *at != '\0'; at++) {
		if (*at == closing && (at[1] != closing || closing == ']')) {
			*at = mark;
			return at + 1;
		}
		if (*at == closing)
			*at++ = '_';
		if (mark == '\'' || !g_ascii_isalnum(*at))
			*at = '_';
	}
	return at;
}

SqlText
sql_text_read(const char *sql)
{
	SqlText text = {sql, g_strdup(sql), false};

	for (char *at = text.mask; *at != '\0';) {
		if (at[0] == '-' && at[1] == '-') {
			text.has_line_comment = true;
			memset(at, ' ', strcspn(at, "\n"));
		} else if (at[0] == '/' && at[1] == '*') {
			const char *end = strstr(at + 2, "*/");

			memset(at, ' ', end != NULL ? (size_t) (end + 2 - at) : strlen(at));
		} else {
			at = strchr("'\"`[", *at) != NULL ? mask_quoted(at) : at + 1;
		}
	}
	return text;
}

void
sql_text_clear(SqlText *text)
{
	g_free(text->mask);
}

GMatchInfo *
sql_text_search(const SqlText *text, const char *pattern)
{
	g_autoptr(GRegex) regex = g_regex_new(pattern, FLAGS, 0, NULL);
	GMatchInfo *match = NULL;

	g_assert(regex != NULL);
	g_regex_match(regex, text->mask, 0, &match);
	return match;
}

bool
sql_mask_has(const char *mask, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	g_autofree char *pattern = g_strdup_vprintf(format, arguments);

	va_end(arguments);
	return g_regex_match_simple(pattern, mask, FLAGS, 0);
}

char *
sql_text_fetch(const SqlText *text, const GMatchInfo *match, int group)
{
	int start = 0, end = 0;

	g_match_info_fetch_pos(match, group, &start, &end);
	return g_strndup(text->sql + MAX(start, 0), (size_t) (end - start));
}

char *
sql_text_mark(const SqlText *text, const char *pattern)
{
	char *mask = g_strdup(text->mask);
	g_autoptr(GMatchInfo) match = sql_text_search(text, "'(_*)'");

	for (int start = 0; g_match_info_matches(match); g_match_info_next(match, NULL)) {
		g_autofree char *string = sql_text_fetch(text, match, 1);

		if (*string != '\0' && sql_mask_has(string, "%s", pattern) &&
		    g_match_info_fetch_pos(match, 1, &start, NULL))
			mask[start] = 'a';
	}
	return mask;
}

/* As in LIKE 't%' */
static bool
has_start_of_python_word(const SqlText *text)
{
	g_autoptr(GMatchInfo) match = sql_text_search(text, "\\b(?:LIKE|GLOB)\\s*'(_+)'");

	for (; g_match_info_matches(match); g_match_info_next(match, NULL)) {
		g_autofree char *pattern = sql_text_fetch(text, match, 1);

		if (sql_mask_has(pattern, "^(t|tru?|f|fa|fals?|n|non?)[%%*]$"))
			return true;
	}
	return false;
}

bool
sql_text_has_python_word(const SqlText *text)
{
	bool ignores_case = sql_mask_has(text->mask, "\\b(lower|upper|like|nocase)\\b");
	g_autoptr(GMatchInfo) match = sql_text_search(text, "'_*'");

	for (; g_match_info_matches(match); g_match_info_next(match, NULL)) {
		g_autofree char *string = sql_text_fetch(text, match, 0);

		if (sql_mask_has(string, "%s\\b(True|False|None)\\b", ignores_case ? "" : "(?-i)"))
			return true;
	}
	return has_start_of_python_word(text);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "postgresql/pg_query.h"

#include <string.h>

static const char *const names[PG_N_NAMES] = {"$username", "$clientid", "$peerhost", "$mountpoint",
                                              "$cert_common_name"};

static bool
is_letter(char c)
{
	return g_ascii_isalnum(c) || c == '_' || (uint8_t) c >= 0x80;
}

/* These functions get the start of a token, and return its end, or NULL if it has none. */

static const char *
skip_quoted(const char *at, bool has_escapes)
{
	for (char quote = *at++; *at != '\0'; at++) {
		if ((*at == quote && at[1] == quote) ||
		    (has_escapes && *at == '\\' && at[1] != '\0'))
			at++;
		else if (*at == quote)
			return at + 1;
	}
	return NULL;
}

/* PostgreSQL's comments nest. */
static const char *
skip_comment(const char *at)
{
	for (unsigned depth = 0; *at != '\0'; at++) {
		if (at[0] == '/' && at[1] == '*') {
			depth++;
			at++;
		} else if (at[0] == '*' && at[1] == '/') {
			at++;
			if (--depth == 0)
				return at + 1;
		}
	}
	return NULL;
}

/* A parameter, or a string between two tags such as $body$. */
static const char *
skip_dollar(const char *at)
{
	const char *end = at + 1;

	while (is_letter(*end))
		end++;
	if (*end != '$' || g_ascii_isdigit(at[1]))
		return end;

	g_autofree char *tag = g_strndup(at, (size_t) (end + 1 - at));

	end = strstr(end + 1, tag);
	return end != NULL ? end + strlen(tag) : NULL;
}

static const char *
skip_token(const char *at)
{
	if (*at == '\'' || *at == '"')
		return skip_quoted(at, false);
	if (g_ascii_tolower(*at) == 'e' && at[1] == '\'')
		return skip_quoted(at + 1, true);
	if (at[0] == '-' && at[1] == '-')
		return at + strcspn(at, "\r\n");
	if (at[0] == '/' && at[1] == '*')
		return skip_comment(at);
	if (*at == '$')
		return skip_dollar(at);
	if (!is_letter(*at) || g_ascii_isdigit(*at))
		return at + 1;
	while (is_letter(*at) || *at == '$') /* an identifier may contain dollar signs */
		at++;
	return at;
}

static uint8_t
find_name(const char *at, size_t size)
{
	uint8_t name = 0;

	while (name < PG_N_NAMES &&
	       (strlen(names[name]) != size || memcmp(names[name], at, size) != 0))
		name++;
	return name;
}

/* The outline of a query has no comments and strings, but a quote for each placeholder of another broker. */
static void
add_to_outline(GString *outline, const char *at, size_t size)
{
	static const char *const foreign[] = {"'%u'",          "'%c'",          "'%a'", "'%C'",
	                                      "'${username}'", "'${clientid}'", NULL};
	g_autofree char         *token = g_ascii_isspace(*at) ? g_strdup("") : g_strndup(at, size);

	if (g_strv_contains(foreign, token))
		g_string_append(outline, "' ");
	else if (*token != '\0' && !g_str_has_prefix(token, "--") && !g_str_has_prefix(token, "/*"))
		g_string_append_printf(outline, "%s ",
		                       strchr(token, '\'') != NULL ? "text" : token);
}

/* As an argument of replace(), a placeholder is meant. */
static bool
has_comparison(const GString *outline)
{
	return g_regex_match_simple("(=|< >|like|\\bin \\(( \\S+ ,)*) (\\w+ \\( )?'|' (=|in )",
	                            outline->str, G_REGEX_CASELESS | G_REGEX_RAW, 0);
}

const char *
pg_query_parse(PgQuery *query, const char *text)
{
	g_autoptr(GString) sql = g_string_new(NULL);
	g_autoptr(GString) outline = g_string_new(NULL);

	*query = (PgQuery){.names = g_byte_array_new(),
	                   .comments = g_array_new(FALSE, FALSE, sizeof(size_t))};
	if (text[strspn(text, " \t\r\n;")] == '\0')
		return "it is empty: write a SELECT statement, or remove the option";
	for (const char *at = text, *end; *at != '\0'; at = end) {
		end = skip_token(at);
		if (end == NULL)
			return "a string, a quoted identifier or a comment in it has no end";

		size_t  size = (size_t) (end - at), offset = (size_t) (at - text);
		uint8_t name = find_name(at, size);

		add_to_outline(outline, at, size);
		if (at[0] == '-' && at[1] == '-')
			g_array_append_val(query->comments, offset);
		if (*at == '\'' && find_name(at + 1, size - 2) != PG_N_NAMES)
			query->has_quoted_name = true;
		if (name != PG_N_NAMES) {
			g_byte_array_append(query->names, &name, 1);
			g_string_append_printf(sql, "$%u", query->names->len);
		} else if (*at == '$' && (size == 1 || end[-1] != '$')) {
			return "it has an unknown parameter: write $username, $clientid, "
			       "$peerhost, "
			       "$mountpoint or $cert_common_name; the password is never sent to "
			       "the database";
		} else {
			g_string_append_len(sql, at, (gssize) size);
		}
	}
	query->compares_placeholder = has_comparison(outline);
	query->sql = g_strdup(sql->str);
	return NULL;
}

bool
pg_query_uses(const PgQuery *query, PgName name)
{
	return query->names != NULL && query->names->len > 0 &&
	       memchr(query->names->data, (int) name, query->names->len) != NULL;
}

void
pg_query_clear(PgQuery *query)
{
	g_clear_pointer(&query->comments, g_array_unref);
	g_clear_pointer(&query->sql, g_free);
	g_clear_pointer(&query->names, g_byte_array_unref);
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "conf/unfold.h"

#include "conf/node.h"

#include <internal/folding.h>
#include <string.h>

#define NEXT_LINE 0x85 /* libyaml takes this character for a line break */

/* Programs that write YAML, such as Helm and PyYAML, break a line at its first single space beyond this column. */
#define WRAP_COLUMN 80

static bool
is_break(gunichar c)
{
	return c == '\n' || c == '\r' || c == NEXT_LINE;
}

static bool
is_blank(gunichar c)
{
	return c == ' ' || c == '\t' || is_break(c);
}

/* Skips one character or escape sequence. Returns whether it stands for more than white space. */
static bool
skip_character(const char **source, char style)
{
	const char *at = *source;

	*source = g_utf8_next_char(at);
	if (style == '\'' && at[0] == '\'' && at[1] == '\'')
		++*source;
	if (style != '"' || at[0] != '\\' || at[1] == '\0')
		return !is_blank(g_utf8_get_char(at));
	if (is_blank(g_utf8_get_char(at + 1)))
		return false;

	size_t           n_digits = at[1] == 'x' ? 2 : at[1] == 'u' ? 4 : at[1] == 'U' ? 8 : 0;
	g_autofree char *digits = g_strndup(at + 2, n_digits);

	*source += 1 + strlen(digits);
	return strchr("nrtN", at[1]) == NULL &&
	       !is_blank((gunichar) g_ascii_strtoull(digits, NULL, 16));
}

static bool
is_empty_line(const char *line)
{
	return is_break(g_utf8_get_char(line + strspn(line, " \t")));
}

/* Whether each line that YAML joins with the next one ends where such a program would break it. */
static bool
is_wrapped(const char *source, size_t column)
{
	const char *line = source;
	bool        has_late_space = false;

	for (const char *at = source; *at != '\0'; at = g_utf8_next_char(at)) {
		if (!is_break(g_utf8_get_char(at))) {
			has_late_space |= column++ > WRAP_COLUMN && at > source && at[-1] != ' ' &&
			                  at[0] == ' ' && at[1] != ' ';
			continue;
		}
		at += g_str_has_prefix(at, "\r\n");
		if ((column <= WRAP_COLUMN || has_late_space) && !is_empty_line(line) &&
		    !is_empty_line(g_utf8_next_char(at)))
			return false;
		line = g_utf8_next_char(at);
		column = 0;
		has_late_space = false;
	}
	return true;
}

/* Folding changes only white space, so the other characters of both texts correspond. */
char *
unfold_scalar(const char *value, const char *source, size_t column)
{
	char style = *source;

	if (style != '>' && is_wrapped(source, column))
		return g_strdup(value);

	GString *out = g_string_new(NULL);
	bool     begins_line = false;

	source += style == '>' ? strcspn(source, "\r\n") : (size_t) (style == '"' || style == '\'');
	while (*source != '\0') {
		begins_line |= is_break(g_utf8_get_char(source));
		if (!skip_character(&source, style))
			continue;
		for (; is_blank(g_utf8_get_char(value)); value = g_utf8_next_char(value))
			g_string_append_unichar(out, g_utf8_get_char(value));
		if (*value == '\0')
			break;
		if (begins_line)
			g_string_append_c(out, '\n');
		begins_line = false;
		g_string_append_unichar(out, g_utf8_get_char(value));
		value = g_utf8_next_char(value);
	}
	return g_string_free(g_string_append(out, value), FALSE);
}

/* Returns the place in the unfolded text that follows the first `size` bytes of the value. */
static const char *
find_unfolded(const VmqConf *node, size_t size)
{
	const char *at = node->unfolded;

	for (size_t i = 0; i < size && *at != '\0'; at++)
		i += *at == node->text[i];
	return at;
}

/* Returns the SQL without comments and semicolons. Of an unclosed comment, the opening stays. */
static char *
strip_comments(const char *at, const char *end)
{
	GString *code = g_string_new(NULL);
	unsigned depth = 0;

	while (at < end) {
		if (depth == 0 && at[0] == '-' && at[1] == '-') {
			at += strcspn(at, "\n");
		} else if (at[0] == '/' && at[1] == '*') {
			g_string_append_c(code, ' ');
			depth++;
			at += 2;
		} else if (depth > 0 && at[0] == '*' && at[1] == '/') {
			depth--;
			at += 2;
		} else if (depth > 0 || *at == ';') {
			at++;
		} else {
			g_string_append_c(code, g_ascii_isspace(*at) && *at != '\n' ? ' ' : *at);
			at++;
		}
	}
	return g_strstrip(g_string_free(g_string_append(code, depth > 0 ? "/*" : ""), FALSE));
}

/* Returns the lines that YAML has joined with the comment, without their own comments. */
static char *
get_hidden_lines(const VmqConf *conf, const char *key, size_t offset)
{
	const NodeEntry *entry = node_find(conf, key);

	if (entry == NULL || entry->value->unfolded == NULL)
		return g_strdup("");

	const VmqConf *node = entry->value;
	size_t         end = offset + strcspn(node->text + offset, "\r\n");

	return strip_comments(find_unfolded(node, offset), find_unfolded(node, end));
}

bool
vmq_conf_comment_hides_line(const VmqConf *conf, const char *key, size_t offset)
{
	g_autofree char *hidden = get_hidden_lines(conf, key, offset);

	return *hidden != '\0';
}

/* ---- SQL or prose ---- */

#define KEYWORD                                                                                   \
	"(?:SELECT|WITH|VALUES|DISTINCT|AS|FROM|JOIN|LEFT|RIGHT|INNER|OUTER|FULL|CROSS|NATURAL|"  \
	"LATERAL|ON|USING|WHERE|AND|OR|NOT|IS|IN|LIKE|ILIKE|SIMILAR|BETWEEN|EXISTS|ANY|ALL|NULL|" \
	"TRUE|FALSE|CASE|WHEN|THEN|ELSE|END|GROUP|HAVING|ORDER|BY|ASC|DESC|NULLS|LIMIT|OFFSET|"   \
	"FETCH|FOR|UNION|INTERSECT|EXCEPT)\\b"

/* As in "name = $username", "AND enabled" and ", salt". */
#define CERTAIN_SQL "[$=<>]|^ *(?:" KEYWORD "|[,~]|::|\\|\\||/\\*)"

/* As in "and enabled" and "lower(name)", but also in "and are disabled (see the wiki)". */
#define POSSIBLE_SQL "(?i)[()]|^ *" KEYWORD

/*
 * A common English word that SQL lacks, or three words in a row that are no keywords, as in "disabled
 * each night". SQL has at most two: a name and its alias. Quoted text is skipped.
 */
#define PLAIN_WORD "(?<![\\w.:])(?!" KEYWORD ")[a-z\\x80-\\xff]++(?![\\w(]|\\.\\w)"
#define PROSE                                                                            \
	"(?i)(?<!\\w)(['\"]).*?\\1(*SKIP)(*FAIL)|(?<![\\w.])(?:the|are|that|which|this|" \
	"were|their)(?![\\w.])|" PLAIN_WORD "(?: \\(?" PLAIN_WORD "){2}"

static bool
matches(const char *pattern, const char *line)
{
	return g_regex_match_simple(pattern, line, G_REGEX_RAW, 0);
}

bool
vmq_conf_comment_hides_sql(const VmqConf *conf, const char *key, size_t offset)
{
	g_autofree char *hidden = get_hidden_lines(conf, key, offset);
	g_auto(GStrv) lines = g_strsplit(hidden, "\n", -1);

	for (char **line = lines; *line != NULL; line++)
		if (matches(CERTAIN_SQL, *line) ||
		    (matches(POSSIBLE_SQL, *line) && !matches(PROSE, *line)))
			return true;
	return false;
}

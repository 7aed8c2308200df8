/* SPDX-License-Identifier: Apache-2.0 */
/* text_artifacts.c - names what editors, shells and documents add to names and secrets */
#include <internal/text.h>

#include <string.h>

const char *
vmq_text_find_wrapping(const char *secret)
{
	/* A random password may have "=" in it, and Base64 ends with it. */
	static const char *const kinds[][2] = {
		{"^([\"'`]).*\\1$|^(“|„|‘).*(”|“|’)$", "quotes around it"},
		{"^(export |set )?([A-Z][A-Z_]{2,}=[^=]|"
	         "[\\w.-]*(?i:secret|pass|token|key)[\\w.-]*\\s*(=|: )\\s*[^=\\s])",
	         "a name before it"},
		{"\\s#\\s", "a comment after it"},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(kinds); i++)
		if (g_regex_match_simple(kinds[i][0], secret, G_REGEX_RAW, 0))
			return kinds[i][1];
	return NULL;
}

static const char *
name_invisible(gunichar c)
{
	if (c >= ' ' && c <= '~')
		return NULL;
	switch (c) {
	case '\t':
	case '\n':
		return NULL;
	case 0xa0:
		return "a no-break space (U+00A0)";
	case 0x202f:
		return "a narrow no-break space (U+202F)";
	case 0x200b:
		return "a zero width space (U+200B)";
	case 0xfeff:
		return "a byte order mark (U+FEFF)";
	case 0x200c: /* Persian words and emoji need the joiners */
	case 0x200d:
		return NULL;
	default:
		break;
	}
	if (g_unichar_iscntrl(c))
		return "a control character";
	if (g_unichar_isspace(c))
		return "a space of Unicode that is not that of ASCII";
	return g_unichar_type(c) == G_UNICODE_FORMAT ? "an invisible character of Unicode" : NULL;
}

const char *
vmq_text_find_invisible(VmqBytes line)
{
	for (size_t i = 0; i < line.size;) {
		const char *at = (const char *) line.data + i;
		gunichar    c = line.data[i] < 0x80
		                        ? line.data[i]
		                        : g_utf8_get_char_validated(at, (gssize) (line.size - i));
		bool        is_valid = g_unichar_validate(c);
		const char *name = is_valid ? name_invisible(c) : NULL;

		if (name != NULL)
			return name;
		i += is_valid ? (size_t) g_utf8_skip[line.data[i]] : 1;
	}
	return NULL;
}

/* ---- artifacts of documents and spreadsheets ---- */

static const struct {
	const char *anywhere, *first, *last; /* the characters, by where they count */
	const char *name;
} artifacts[] = {
	{"\r\n\t", "", "", "a control character (a carriage return, a line feed or a tab)"},
	{"", " ", " ", "a space at its beginning or end"},
	{"“”„‟«»‹›″＂", "‘’‚′´「", "‘’′´」", "one of the typographic quotes"},
	{"", "\"'`", "\"`", "one of the quotes around it"},
	{"‐‑‒–—−", "", "", "a typographic dash, which is not -"},
	{"＃＋／＄％＊，；∕⁄♯", "", "", "a character that only looks like one of # + / $ % * , ;"},
	{"…ﬀﬁﬂﬃﬄ", "", "", "a ligature or an ellipsis"},
	{"\xef\xbf\xbd", "", "", "the mark of a wrong encoding (U+FFFD)"},
	{"", "•◦▪", ",;", "a bullet or a separator of a list"},
};

/* Keyboards give "ü" as one character; file names of macOS have two. Hindi has no such choice. */
static const char *
find_other_spelling(gunichar before, gunichar c)
{
	gunichar same, mark;

	if (g_unichar_compose(before, c, &same))
		return "a letter with a combining mark, for which keyboards give one character";
	if (g_unichar_decompose(c, &same, &mark) && mark == 0)
		return "a character for which keyboards give another code";
	return NULL;
}

const char *
vmq_text_find_artifact(const char *name)
{
	if (!g_utf8_validate(name, -1, NULL))
		return "a byte that is not UTF-8";
	for (const char *at = name; *at != '\0'; at = g_utf8_next_char(at)) {
		if (g_ascii_isalnum(*at) || strchr("/-_.#+", *at) != NULL)
			continue;

		gunichar c = g_utf8_get_char(at);
		bool     is_last = *g_utf8_next_char(at) == '\0';

		for (size_t i = 0; i < G_N_ELEMENTS(artifacts); i++)
			if (g_utf8_strchr(artifacts[i].anywhere, -1, c) != NULL ||
			    (at == name && g_utf8_strchr(artifacts[i].first, -1, c) != NULL) ||
			    (is_last && g_utf8_strchr(artifacts[i].last, -1, c) != NULL))
				return artifacts[i].name;

		gunichar    before = at > name ? g_utf8_get_char(g_utf8_prev_char(at)) : 0;
		const char *spelling = find_other_spelling(before, c);

		if (spelling != NULL)
			return spelling;
	}
	if (strstr(name, "E+") != NULL &&
	    g_regex_match_simple("^[0-9]([.,][0-9]+)?E\\+[0-9]+$", name, 0, 0))
		return "an exponent, as if a spreadsheet had rounded a number";
	return vmq_text_find_invisible(vmq_bytes(name));
}

static const char *
find_artifact_in_list(const char *list)
{
	g_auto(GStrv) items = g_strsplit(list, ",", -1);
	const char *found = NULL;

	if (*list == '[' || strchr(list, ';') != NULL)
		return "a bracket or a semicolon, whereas a list is written a,b";
	for (char **item = items; found == NULL && *item != NULL; item++)
		found = vmq_text_find_artifact(g_strstrip(*item));
	return found;
}

char *
text_doubt_argument(const char *argument, const char *kind, const char *value)
{
	static const char *const names[] = {"ID",    "NAME",   "NODE",   "PATTERN",
	                                    "TOPIC", "FILTER", "PREFIX", NULL};
	const char              *found = NULL;

	if (g_strv_contains(names, kind))
		found = vmq_text_find_artifact(value);
	else if (g_str_has_suffix(kind, ",...") && strchr(kind, '=') == NULL)
		found = find_artifact_in_list(value);
	return found != NULL ? g_strdup_printf(VMQ_TEXT_ARTIFACT, argument, found) : NULL;
}

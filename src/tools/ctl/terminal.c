/* SPDX-License-Identifier: Apache-2.0 */
/* terminal.c - measures, shortens and quotes text for the terminal at the standard output */
#include "tools/ctl/terminal.h"

#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

int
terminal_get_width(void)
{
	static int     width = -1;
	struct winsize size;

	if (width < 0)
		width = ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 ? size.ws_col : 0;
	return width;
}

static int
measure_character(const char *at)
{
	gunichar c = g_utf8_get_char(at);

	return g_unichar_iszerowidth(c) ? 0 : 1 + g_unichar_iswide(c);
}

int
terminal_measure(const char *text)
{
	int width = 0;

	for (; *text != '\0'; text = g_utf8_next_char(text))
		width += measure_character(text);
	return width;
}

/* Returns the end of the longest beginning that fits. */
static const char *
skip_columns(const char *text, int width)
{
	while (*text != '\0' && (width -= measure_character(text)) >= 0)
		text = g_utf8_next_char(text);
	return text;
}

char *
terminal_shorten(const char *text, int width, bool keeps_end)
{
	int all = terminal_measure(text), head = (width - 1) / (keeps_end ? 2 : 1);

	if (all <= width)
		return g_strdup(text);

	const char *tail = skip_columns(text, all - (width - 1 - head));

	if (terminal_measure(tail) > width - 1 - head)
		tail = g_utf8_next_char(tail);
	return g_strdup_printf("%.*s…%s", (int) (skip_columns(text, head) - text), text, tail);
}

void
terminal_print_wrapped(const char *text, int indent, int width)
{
	for (const char *end; *(end = skip_columns(text, MAX(width - indent, 2))) != '\0';) {
		const char *space = g_strrstr_len(text, end - text + 1, " ");

		printf("%.*s\n%*s", (int) ((space != NULL ? space : end) - text), text, indent, "");
		text = space != NULL ? space + 1 : end;
	}
	puts(text);
}

void
terminal_print_note(const char *text, bool is_after_rows)
{
	fflush(stdout);
	fprintf(stderr, "%s%s", is_after_rows ? "\n" : "", text);
}

void
terminal_append_quoted(GString *out, const char *text)
{
	g_autofree char *quoted = g_shell_quote(text);

	if (g_regex_match_simple("^[A-Za-z0-9_./:@,-]+\\z", text, G_REGEX_RAW, 0)) {
		g_string_append(out, text);
	} else if (g_utf8_validate(text, -1, NULL) && !g_regex_match_simple("\\p{C}", text, 0, 0)) {
		g_string_append(out, quoted);
	} else {
		g_string_append(out, "$'");
		for (; *text != '\0'; text++)
			g_string_append_printf(
				out,
				g_ascii_isprint(*text) && !strchr("'\\!", *text) ? "%c" : "\\%03o",
				(guchar) *text);
		g_string_append_c(out, '\'');
	}
}

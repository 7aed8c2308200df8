/* SPDX-License-Identifier: Apache-2.0 */
/* quote.c - writes text that a client chose so that it stays text: in the log, in a shell, in JSON */
#include "base/quote.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>

/* The most of a line that one value of a client takes, so that what follows it always has room. */
#define VALUE_MAX_BYTES 256

#define COMMAND_MAX_BYTES 1000

#define BASE64URL G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS "-_="

static atomic_bool expects_tokens;

void
quote_expect_tokens(void)
{
	expects_tokens = true;
}

/* Whether this Base64 has the outline of a JSON object with a member. A part of a host name has not. */
static bool
is_claims(const char *encoded, size_t size)
{
	g_autofree char *text =
		g_strdup_printf("%.*s%.*s", (int) size, encoded, (int) (-size % 4), "===");
	gsize length = 0;

	if (size == 0)
		return false;
	g_base64_decode_inplace(g_strdelimit(g_strdelimit(text, "-", '+'), "_", '/'), &length);
	text[length] = '\0';
	g_strstrip(text);
	return *text == '{' && strchr(text, ':') != NULL && g_str_has_suffix(text, "}");
}

/* The header is not checked: a reader could repair a damaged one. */
char *
quote_hide_tokens(const char *text)
{
	GString    *shown = NULL;
	const char *rest = text;

	if (text == NULL || !expects_tokens)
		return NULL;
	for (const char *at = text; (at = strchr(at, '.')) != NULL;) {
		const char *claims = at + 1;

		at = claims + strspn(claims, BASE64URL);
		if (*at != '.' || !is_claims(claims, (size_t) (at - claims)))
			continue;
		shown = shown != NULL ? shown : g_string_new(NULL);
		g_string_append_printf(shown, "%.*s.(hidden)", (int) (at - rest), rest);
		rest = at = at + 1 + strspn(at + 1, BASE64URL ".");
	}
	return shown != NULL ? g_string_free(g_string_append(shown, rest), FALSE) : NULL;
}

/* Whether a character can neither end a value, nor begin another one, nor hide what follows. */
static bool
is_harmless(gunichar c)
{
	return g_unichar_validate(c) && g_unichar_isgraph(c) && !g_unichar_isspace(c) && c != '=' &&
	       c != '"' && c != '\\';
}

void
quote_value(GString *line, const char *value, size_t size)
{
	size_t           start = line->len;
	g_autofree char *copy = expects_tokens ? g_strndup(value, size) : NULL;
	g_autofree char *shown = quote_hide_tokens(copy);

	if (shown != NULL) {
		value = shown;
		size = strlen(shown);
	}
	for (const char *at = value, *end = value + size; at < end;) {
		bool   is_kept = is_harmless(g_utf8_get_char_validated(at, end - at));
		size_t n = is_kept ? (size_t) (g_utf8_next_char(at) - at) : 1;

		if (line->len - start >= VALUE_MAX_BYTES) {
			g_string_append(line, "\\...");
			return;
		}
		if (is_kept)
			g_string_append_len(line, at, (gssize) n);
		else
			g_string_append_printf(line, "\\x%02x", (unsigned char) *at);
		at += n;
	}
}

/* Outside quotes. Older shells lack $'...', but $(...) would lose a line feed. */
static void
append_shell_byte(GString *line, char byte)
{
	if (g_ascii_isprint(byte))
		g_string_append_printf(line, "\\%c", byte);
	else if (byte == '\n')
		g_string_append(line, "$'\\n'");
	else
		g_string_append_printf(line, "\"$(printf '\\%03o')\"", (unsigned char) byte);
}

static void
append_shell_word(GString *line, const char *word)
{
	g_autofree char *shown = quote_hide_tokens(word);

	word = shown != NULL ? shown : word;
	g_string_append_c(line, '\'');
	while (*word != '\0' && line->len <= COMMAND_MAX_BYTES) {
		gunichar c = g_utf8_get_char_validated(word, -1);

		if (is_harmless(c) && c != '\'') {
			g_string_append_unichar(line, c);
			word = g_utf8_next_char(word);
		} else {
			g_string_append_c(line, '\'');
			append_shell_byte(line, *word++);
			g_string_append_c(line, '\'');
		}
	}
	g_string_append_c(line, '\'');
}

/* A word of its own that begins with a hyphen would be an option of vibemqctl. */
char *
quote_command(const char *command, const char *client_id, const char *mount)
{
	GString *line = g_string_new(NULL);

	g_string_printf(line, "vibemqctl %s %s", command, *client_id == '-' ? "--client\\=" : "");
	append_shell_word(line, client_id);
	g_string_append(line,
	                mount != NULL && *mount == '-' ? " --mount-point\\=" : " --mount-point ");
	append_shell_word(line, mount != NULL ? mount : "");
	if (line->len > COMMAND_MAX_BYTES)
		g_string_printf(line,
		                "vibemqctl %s (its long name) --mount-point (its mount point)",
		                command);
	return g_string_free(line, FALSE);
}

char *
quote_mend_json(char *json)
{
	GString *out = g_string_new(NULL);

	for (const unsigned char *at = (unsigned char *) json; *at != '\0'; at++) {
		if (g_ascii_iscntrl(*at))
			g_string_append_printf(out, "\\u%04x", *at);
		else if (*at == 0xC2 && at[1] - 0x80U < 0x20) /* U+0080 to U+009F */
			g_string_append_printf(out, "\\u%04x", *++at);
		else
			g_string_append_c(out, (char) *at);
	}
	g_free(json);
	return g_string_free(out, FALSE);
}

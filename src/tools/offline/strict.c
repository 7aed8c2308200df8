/* SPDX-License-Identifier: Apache-2.0 */
#include "tools/offline/strict.h"

#include <vibemq/text.h>

#include <string.h>

#define MAX_DEPTH 8u /* records have two levels */

/* The value of \uXXXX, or -1. */
static int
read_unit(const char *at)
{
	int unit = 0;

	if (at[0] != '\\' || at[1] != 'u')
		return -1;
	for (int i = 2; i < 6; i++) {
		if (!g_ascii_isxdigit(at[i]))
			return -1;
		unit = unit * 16 + g_ascii_xdigit_value(at[i]);
	}
	return unit;
}

/* These move *at behind what they have read, and return a fault or NULL. */
static const char *
skip_escape(const char **at)
{
	int unit = read_unit(*at);

	if (unit < 0) {
		if ((*at)[1] == '\0' || strchr("\"\\/bfnrt", (*at)[1]) == NULL)
			return "has a backslash that begins no escape of JSON: write \\\\";
		*at += 2;
		return NULL;
	}
	*at += 6;
	if (unit == 0)
		return "has a NUL in a string, which needs base64";
	if ((unit & 0xf800) != 0xd800)
		return NULL;
	if (unit >= 0xdc00 || (read_unit(*at) & 0xfc00) != 0xdc00)
		return "has half of a surrogate pair in a string, which needs base64";
	*at += 6;
	return NULL;
}

static const char *
skip_string(const char **at)
{
	const char *fault = NULL;

	for ((*at)++; **at != '"' && fault == NULL;) {
		if (**at == '\0')
			return "has a string that does not end";
		if (**at == '\\')
			fault = skip_escape(at);
		else
			(*at)++;
	}
	(*at)++;
	return fault;
}

static const char *
skip_number(const char **at)
{
	size_t           n = strspn(*at, G_CSET_DIGITS G_CSET_a_2_z G_CSET_A_2_Z "+-.");
	g_autofree char *text = g_strndup(*at, n);
	const char      *digits = text + (*text == '-');

	*at += n;
	if (digits[0] == '0' && g_ascii_isalnum(digits[1]))
		return "has a number that begins with 0";
	if (digits[strspn(digits, G_CSET_DIGITS)] == '\0' &&
	    !g_ascii_string_to_signed(text, 10, INT64_MIN, INT64_MAX, NULL, NULL))
		return "has a number that is too large: write it in quotes";
	return NULL;
}

static char *
describe_stranger(const char *at)
{
	VmqBytes    character = {(const uint8_t *) at, (size_t) (g_utf8_next_char(at) - at)};
	const char *name = vmq_text_find_invisible(character);

	return name != NULL ? g_strconcat("has ", name, " outside of a string", NULL)
	                    : g_strdup_printf("has \"%.*s\" outside of a string, which is not JSON",
	                                      (int) character.size, at);
}

char *
strict_find_fault(const char *line, unsigned *n_members)
{
	const char *fault = g_utf8_validate(line, -1, NULL) ? NULL : "is not UTF-8";
	unsigned    depth = 0;
	bool        has_ended = false;

	*n_members = 0;
	for (const char *at = line; fault == NULL && *at != '\0';) {
		if (*at == ' ' || *at == '\t') {
			at++;
		} else if (!g_ascii_isalnum(*at) && strchr("\"{}[]:,-", *at) == NULL) {
			return describe_stranger(at);
		} else if (has_ended) {
			fault = "goes on after its object: each object needs a line of its own";
		} else if (depth == 0 && *at != '{') {
			fault = "is not an object of JSON";
		} else if (*at == '"') {
			fault = skip_string(&at);
		} else if (g_ascii_isdigit(*at) || *at == '-') {
			fault = skip_number(&at);
		} else {
			if ((*at == '{' || *at == '[') && ++depth > MAX_DEPTH)
				fault = "is nested too deeply";
			if (*at == '}' || *at == ']')
				has_ended = --depth == 0;
			*n_members += *at == ':' && depth == 1;
			at++;
		}
	}
	if (fault == NULL && !has_ended)
		fault = "ends within its object: each object has to be in one line";
	return g_strdup(fault);
}

uint8_t *
strict_decode_base64(const char *text, size_t *size)
{
	g_autoptr(GString) plain = g_string_sized_new(strlen(text) + 3);

	for (; *text != '\0'; text++) {
		if (*text != '\n' && *text != '\r')
			g_string_append_c(plain, *text == '-' ? '+' : *text == '_' ? '/' : *text);
	}
	while (plain->len % 4 != 0)
		g_string_append_c(plain, '=');

	g_autofree uint8_t *bytes = g_base64_decode(plain->str, size);
	g_autofree char    *again = g_base64_encode(bytes, *size);

	return strcmp(again, plain->str) == 0 ? g_steal_pointer(&bytes) : NULL;
}

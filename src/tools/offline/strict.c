/* SPDX-License-Identifier: Apache-2.0 */
#include "tools/offline/strict.h"

#include "base/json.h"

#include <vibemq/text.h>

#include <string.h>

#define MAX_DEPTH 8u /* records have two levels */

static bool
is_too_large(VmqBytes number)
{
	g_autofree char *text = g_strndup((const char *) number.data, number.size);

	return strpbrk(text, ".eE") == NULL &&
	       !g_ascii_string_to_signed(text, 10, INT64_MIN, INT64_MAX, NULL, NULL);
}

static char *
describe(const JsonCursor *in, const char *line)
{
	if (in->at == in->end)
		return g_strdup("ends within its object: each object has to be in one line");

	const char *name = vmq_text_find_invisible(
		(VmqBytes){(const uint8_t *) in->at, (size_t) (g_utf8_next_char(in->at) - in->at)});

	if (name == NULL && in->fault == JSON_TRAILING)
		return g_strdup("goes on after its object: each object needs a line of its own");
	return g_strdup_printf("is not JSON. Parse error in column %ld%s%s: %s",
	                       g_utf8_pointer_to_offset(line, in->at) + 1,
	                       name != NULL ? ", at " : "", name != NULL ? name : "",
	                       json_fault_describe(in->fault));
}

char *
strict_find_fault(const char *line, unsigned *n_members)
{
	JsonCursor in = json_cursor(vmq_bytes(line), MAX_DEPTH, JSON_ALLOW_CONTROLS);

	*n_members = 0;
	if (!g_utf8_validate(line, -1, NULL))
		return g_strdup("is not UTF-8");
	while (json_cursor_next(&in)) {
		if (in.kind == JSON_NUMBER && is_too_large(in.token))
			return g_strdup("has a number that is too large: write it in quotes");
		*n_members += in.kind == JSON_NAME && in.depth == 1;
	}
	return json_cursor_finish(&in) ? NULL : describe(&in, line);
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

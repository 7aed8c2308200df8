/* SPDX-License-Identifier: Apache-2.0 */
#include "tools/offline/strict.h"

#include <string.h>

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

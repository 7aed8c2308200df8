/* SPDX-License-Identifier: Apache-2.0 */
#include "common/base64.h"

#include <string.h>

bool
base64_decode(const char *text, size_t length, uint8_t *bytes, size_t max_size, size_t *size)
{
	if (length == 0 || length % 4 != 0 || length / 4 * 3 > max_size + 2)
		return false;

	g_autofree char   *copy = g_strndup(text, length);
	g_autofree guchar *decoded = g_base64_decode(copy, size);
	g_autofree char   *again = g_base64_encode(decoded, *size);

	/* GLib skips invalid characters. Encoding the result again shows whether there were any. */
	if (*size == 0 || *size > max_size || strcmp(copy, again) != 0)
		return false;
	memcpy(bytes, decoded, *size);
	return true;
}

bool
base64url_decode(const char *text, size_t length, uint8_t *bytes, size_t max_size, size_t *size)
{
	size_t padding = (4 - length % 4) % 4;

	if (length / 4 * 3 > max_size)
		return false;

	g_autofree char *standard = g_malloc0(length + padding + 1);

	for (size_t i = 0; i < length; i++) {
		if (memchr("+/=", text[i], sizeof("+/=")) != NULL) /* also a NUL */
			return false;
		standard[i] = text[i] == '-' ? '+' : text[i] == '_' ? '/' : text[i];
	}
	memset(standard + length, '=', padding);
	return base64_decode(standard, length + padding, bytes, max_size, size);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-login.c - reads any bytes as the token of a login, or else as the name of a user
 *
 * A token that is made for this user must name it, and need no escapes in JSON or in a header field.
 */
#include "login_token.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	int64_t          until_ms = 0, again_ms = -1;
	g_autofree char *text = g_strndup(size > 0 ? (const char *) data : "", size);
	g_autofree char *claimed = login_token_read(text, &until_ms);
	const char      *user = claimed != NULL ? claimed : text;
	g_autofree char *token = login_token_make("key", user, 1, until_ms);
	g_autofree char *again = login_token_read(token, &again_ms);

	g_assert(g_strcmp0(user, again) == 0 && again_ms == until_ms);
	g_assert(token[strspn(token, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "%-._~")] == '\0');
	return 0;
}

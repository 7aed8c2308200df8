/* SPDX-License-Identifier: Apache-2.0 */
/* login_token.c - the text that proves a login */
#include "login_token.h"

char *
login_token_make(const char *key, const char *user, uint64_t version, int64_t until_ms)
{
	g_autofree char *name = g_uri_escape_string(user, NULL, FALSE);
	g_autofree char *claim = g_strdup_printf("%" G_GINT64_FORMAT ".%" G_GUINT64_FORMAT ".%s",
	                                         until_ms, version, name);
	g_autofree char *signature = g_compute_hmac_for_string(
		G_CHECKSUM_SHA256, (const guchar *) key, strlen(key), claim, -1);

	return g_strdup_printf(LOGIN_TOKEN_PREFIX "%" G_GINT64_FORMAT ".%s.%s", until_ms, signature,
	                       name);
}

char *
login_token_read(const char *token, int64_t *until_ms)
{
	g_auto(GStrv) parts = g_strsplit(token, ".", 4);

	if (g_strv_length(parts) != 4 ||
	    !g_ascii_string_to_signed(parts[1], 10, 0, INT64_MAX, until_ms, NULL))
		return NULL;
	return g_uri_unescape_string(parts[3], NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-psk.c - parses arbitrary files of pre-shared keys */
#include "base/log.h"
#include "net/tls/tls_priv.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* An empty identity or key would be known to everybody. */
static void
check_key(void *identity, void *key, void *unused)
{
	const char *name = identity;

	(void) unused;
	g_assert(*name != '\0' && strpbrk(name, "\r\n") == NULL);
	g_assert(g_bytes_get_size(key) > 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autoptr(GError) error = NULL;
	g_autoptr(VmqText) text =
		vmq_text_new((VmqBytes){data, size}, "keys", VMQ_TEXT_COMMENTS, NULL);
	g_autoptr(GHashTable) keys = g_hash_table_new_full(g_str_hash, g_str_equal, g_free,
	                                                   (GDestroyNotify) g_bytes_unref);

	if (text == NULL)
		return 0;
	log_set_level(VMQ_LOG_ERROR);

	bool is_good = tls_parse_shared_keys(keys, text, "keys", &error);

	g_assert(is_good ? error == NULL : g_str_has_prefix(error->message, "keys:"));
	g_hash_table_foreach(keys, check_key, NULL);
	return 0;
}

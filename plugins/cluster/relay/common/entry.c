/* SPDX-License-Identifier: Apache-2.0 */
/* entry.c - the key of a journal */
#include "relay/common/entry.h"

#include "link/link.h"

const char *
directory_make_key(uint64_t journal, const char *name)
{
	if (directory_is_named(journal))
		return g_intern_string(name);

	const char *end = name;

	g_utf8_validate_len(name, MIN(strlen(name), LINK_MAX_NAME - DIRECTORY_TAG_BYTES), &end);

	g_autofree char *key =
		g_strdup_printf("%.*s~%08x", (int) (end - name), name, (unsigned) (journal >> 32));

	return g_intern_string(key);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-line.c - reads arbitrary lines as "vibemq-journal load" does */
#include "tools/offline/line.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autofree char *line = size > 0 ? g_strndup((const char *) data, size) : g_strdup("");
	g_autoptr(GPtrArray) memory = g_ptr_array_new_with_free_func(g_free);
	g_autoptr(GError) error = NULL;
	Record record;
	bool   is_sealed, is_read = line_read(line, &record, &is_sealed, memory, &error);

	g_assert(is_read == (error == NULL));
	return 0;
}

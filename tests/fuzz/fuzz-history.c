/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-history.c - any bytes as the file "history": what is read of them is written and read again */
#include "control/health/past.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check(VmqBytes bytes)
{
	Past *first = past_parse(bytes);
	g_autoptr(GString) text = past_print(first);
	Past *second = past_parse(vmq_bytes(text->str));
	g_autoptr(GString) again = past_print(second);

	g_assert(second->n_damaged == 0 && g_string_equal(text, again));
	g_assert(g_utf8_validate(text->str, -1, NULL));
	past_free(first);
	past_free(second);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autofree char *line = g_strndup(size > 0 ? (const char *) data : "", size);
	g_autofree char *summed = g_strdup_printf("%08x\t%s", g_str_hash(line), line);

	check((VmqBytes){data, size});
	check(vmq_bytes(summed));
	return 0;
}

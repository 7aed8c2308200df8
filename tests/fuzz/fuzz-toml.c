/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-toml.c - translates arbitrary text as a TOML file of VibeMQ */
#include "conf/foreign.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autoptr(VmqText) text =
		vmq_text_new((VmqBytes){data, size}, "f", VMQ_TEXT_COMMENTS, NULL);
	g_autofree char *message = text != NULL ? foreign_explain(text, "f") : NULL;

	g_assert(message == NULL || g_utf8_validate(message, -1, NULL));
	return 0;
}

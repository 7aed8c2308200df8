/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-text.c - reads arbitrary bytes as a text file */
#include <vibemq/text.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
read_as(VmqBytes content, VmqTextFlags flags)
{
	g_autoptr(GError) error = NULL;
	g_autoptr(VmqText) text = vmq_text_new(content, "file", flags, &error);
	g_autofree char *doubt = NULL;
	unsigned         last = 0;

	g_assert((text == NULL) == (error != NULL));
	if (text == NULL)
		return;

	VmqBytes all = vmq_text_get(text);

	g_assert(all.data[all.size] == '\0' && vmq_text_get_raw(text).size == content.size);
	if ((flags & VMQ_TEXT_OR_BYTES) == 0)
		g_assert(strcspn((const char *) all.data, "\r") == all.size);
	for (VmqTextLine line; vmq_text_next(text, &line); last = line.number) {
		g_assert(line.number > last && line.size > 0 && line.size <= line.whole.size);
		g_assert(!g_ascii_isspace(line.text[0]) && line.text[line.size] == '\0');
		vmq_text_find_invisible(line.whole);
	}
	g_assert(strpbrk(vmq_text_get_secret(text, &doubt), "\r\n") == NULL);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	read_as((VmqBytes){data, size}, VMQ_TEXT_COMMENTS);
	read_as((VmqBytes){data, size}, VMQ_TEXT_OR_BYTES);
	return 0;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-base64.c - decodes any bytes as Base64, in each form
 *
 * The strict form must accept exactly what GLib's encoder writes.
 */
#include <internal/base64.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
compare(VmqBytes text)
{
	g_autofree char *copy = g_strndup(text.size > 0 ? (const char *) text.data : "", text.size);
	gsize            their_size;
	g_autofree uint8_t *theirs = g_base64_decode(copy, &their_size);
	g_autofree char    *again = g_base64_encode(theirs, their_size);
	g_autofree uint8_t *ours = g_malloc(text.size + 1);
	size_t              size;
	bool is_valid = vmq_base64_decode(text, BASE64_EMPTY, ours, text.size, &size);

	g_assert(is_valid == (strlen(copy) == text.size && g_str_equal(copy, again)));
	g_assert(!is_valid || (size == their_size && memcmp(ours, theirs, size) == 0));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	compare((VmqBytes){data, size});
	for (unsigned form = 0; form < 2 * BASE64_SPARE_BITS; form++) {
		size_t              room = size * 3 / 4 - (size > 4), n;
		g_autofree uint8_t *bytes = g_malloc(room);

		vmq_base64_decode((VmqBytes){data, size}, form, bytes, room, &n);
		g_assert(n <= room);
	}
	return 0;
}

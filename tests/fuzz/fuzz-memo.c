/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-memo.c - a message about segments is encoded as it was decoded */
#include "segments/memo.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Memo memo;

	if (!memo_unpack((VmqBytes){data, size}, &memo))
		return 0;

	g_autoptr(GBytes) packed = memo_pack(&memo);
	VmqBytes again = wire_view(packed);

	/* A later version may have appended fields. */
	g_assert(again.size <= size && memcmp(again.data, data, again.size) == 0);
	return 0;
}

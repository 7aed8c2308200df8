/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-segment_message.c - a message about segments is encoded as it was decoded */
#include "segments/message.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	SegmentMessage msg;

	if (!segment_message_unpack((VmqBytes){data, size}, &msg))
		return 0;

	g_autoptr(GBytes) packed = segment_message_pack(&msg);
	VmqBytes again = wire_view(packed);

	/* A later version may have appended fields. */
	g_assert(again.size <= size && memcmp(again.data, data, again.size) == 0);
	return 0;
}

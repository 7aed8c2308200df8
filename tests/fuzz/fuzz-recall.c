/* SPDX-License-Identifier: Apache-2.0 */
/* fuzz-recall.c - a message that recalls a journal is encoded as it was decoded */
#include "failover/recall.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	RecallMessage message;

	if (!recall_decode((VmqBytes){data, size}, &message) || message.type == 0)
		return 0;

	g_autoptr(GByteArray) again = g_byte_array_new();

	/* A later version may have appended fields. */
	recall_encode(again, &message);
	g_assert(again->len <= size && memcmp(again->data, data, again->len) == 0);
	return 0;
}

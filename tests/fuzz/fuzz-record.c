/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-record.c - a unit of the journal
 *
 * An image takes or refuses it. Each record that can be read is written in a form that does not
 * change when it is read and written again.
 */
#include "journal/image.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_stable(const Record *record)
{
	Buf    first = {0}, second = {0};
	Record again;

	record_encode(&first, record);

	VmqBytes rest = buf_bytes(&first);

	g_assert_true(record_decode(&rest, &again) && rest.size == 0);
	record_encode(&second, &again);
	g_assert_cmpmem(buf_bytes(&first).data, buf_size(&first), buf_bytes(&second).data,
	                buf_size(&second));
	buf_free(&first);
	buf_free(&second);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Image *image = image_new();
	Record record;

	image_apply(image, (VmqBytes){data, size});
	image_finish(image);
	image_free(image);
	if (size == 0)
		return 0;
	for (VmqBytes rest = {data + 1, size - 1}; record_decode(&rest, &record);)
		if (record.type != RECORD_UNKNOWN)
			check_stable(&record);
	return 0;
}

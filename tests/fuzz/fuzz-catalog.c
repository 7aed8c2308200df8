/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-catalog.c - reads a catalog whose slots have any content
 *
 * Each half of the input is a slot. A checksum would refuse nearly all inputs, so it is made right.
 * What was read must be read again, from what the first reading has left.
 */
#include "catalog.h"
#include "crc32c.h"
#include "fake/memory-disk.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
put_slot(Disk *disk, const char *name, const uint8_t *data, size_t size)
{
	g_autofree uint8_t *bytes = g_memdup2(data, size);
	uint64_t            claimed;

	if (size < 16)
		return;
	memcpy(&claimed, bytes + 8, sizeof(claimed));
	claimed = GUINT64_FROM_LE(claimed);
	if (claimed >= 16 && claimed <= size) {
		uint32_t crc = GUINT32_TO_LE(crc32c(crc32c(0, bytes, 4), bytes + 8, claimed - 8));

		memcpy(bytes + 4, &crc, sizeof(crc));
	}
	fake_disk_put(disk, name, bytes, size);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Disk   *disk = fake_disk_new(0);
	Catalog first, second;

	put_slot(disk, "state.0", data, size / 2);
	put_slot(disk, "state.1", data + size / 2, size / 2);
	catalog_init(&first);
	catalog_init(&second);
	if (catalog_read(&first, disk, NULL)) {
		g_assert(catalog_read(&second, disk, NULL));
		g_assert(first.own == second.own && first.entries->len == second.entries->len);
		g_assert(first.state == NULL ? second.state == NULL
		                             : g_bytes_equal(first.state, second.state));
	}
	catalog_clear(&second);
	catalog_clear(&first);
	disk->free(disk);
	return 0;
}

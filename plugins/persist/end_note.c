/* SPDX-License-Identifier: Apache-2.0 */
/* end_note.c - records how far a write-ahead log reaches at least */
#include "end_note.h"

#include "crc32c.h"

#define MAGIC "VME1"

typedef struct {
	char     magic[4];
	uint32_t checksum;
	uint64_t numbers[4];
} Stored;

static uint32_t
get_checksum(const Stored *stored)
{
	return GUINT32_TO_LE(crc32c(0, (const uint8_t *) stored->numbers, sizeof(stored->numbers)));
}

EndNote
end_note_read(Disk *disk)
{
	DiskFile *file = disk->open(disk, DISK_LOCK_NAME, false, NULL);
	Stored    stored;

	if (file == NULL)
		return (EndNote){0};

	bool is_read = disk->read(file, DISK_LOCK_BYTES, &stored, sizeof(stored), NULL);

	disk->close(file);
	if (!is_read || memcmp(stored.magic, MAGIC, sizeof(stored.magic)) != 0 ||
	    stored.checksum != get_checksum(&stored))
		return (EndNote){0};
	return (EndNote){{GUINT64_FROM_LE(stored.numbers[0]), GUINT64_FROM_LE(stored.numbers[1])},
	                 GUINT64_FROM_LE(stored.numbers[2]),
	                 GUINT64_FROM_LE(stored.numbers[3])};
}

bool
end_note_write(Disk *disk, const EndNote *note, GError **error)
{
	DiskFile *file = disk->open(disk, DISK_LOCK_NAME, false, error);
	Stored    stored = {
		   .numbers = {GUINT64_TO_LE(note->end.segment), GUINT64_TO_LE(note->end.offset),
	                       GUINT64_TO_LE(note->next_unit), GUINT64_TO_LE(note->file_size)}};

	if (file == NULL)
		return false;
	memcpy(stored.magic, MAGIC, sizeof(stored.magic));
	stored.checksum = get_checksum(&stored);

	bool is_written = disk->write(file, DISK_LOCK_BYTES, &stored, sizeof(stored), error) &&
	                  disk->sync(file, error);

	disk->close(file);
	return is_written;
}

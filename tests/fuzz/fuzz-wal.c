/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-wal.c - opens a write-ahead log with any content
 *
 * Each 128 bytes of the input are the beginning of a block, of which the rest is zero. Each four
 * blocks are a file. A checksum would refuse nearly all inputs, so it is made right.
 *
 * Whatever the log contains, it must be possible to go on: a unit that is committed is the last one
 * when the log is opened again.
 */
#include "commit.h"
#include "end_note.h"
#include "fake/memory-disk.h"
#include "wal.h"

#define INPUT_BYTES 128
#define FILE_BLOCKS 4
#define FILE_BYTES  (FILE_BLOCKS * COMMIT_BLOCK_BYTES)
#define MAX_BLOCKS  64

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The unit that was read last. */
typedef struct {
	uint64_t number;
	char     text[16];
} Last;

static void
on_unit(uint64_t number, VmqBytes unit, void *data)
{
	Last *last = data;

	last->number = number;
	g_snprintf(last->text, sizeof(last->text), "%.*s", (int) MIN(unit.size, sizeof(last->text)),
	           (const char *) unit.data);
}

static void
on_damage(const WalDamage *damage, void *data)
{
	(void) damage;
	(void) data;
}

static bool
on_progress(uint64_t n_bytes, uint64_t n_all_bytes, void *data)
{
	(void) data;
	g_assert(n_bytes <= n_all_bytes);
	return true;
}

static const WalEvents events = {on_unit, on_damage, on_progress};
static const WalConfig config = {.segment_bytes = FILE_BYTES, .round_bytes = FILE_BYTES};

/* Numbers of this size are never reached. Without the limit, the next one could be 0. */
static void
seal(uint8_t *block, size_t room)
{
	CommitHead head;

	if (commit_read_head(block, &head) != COMMIT_KNOWN || head.size > room)
		return;
	head.start.segment = (uint32_t) head.start.segment;
	head.first_unit = (uint32_t) head.first_unit;
	commit_seal(block, &head);
}

static void
put_files(Disk *disk, const uint8_t *data, size_t size)
{
	uint8_t content[FILE_BYTES];

	for (unsigned id = 1; size > 0; id++) {
		char     name[32];
		unsigned n_blocks = 0;

		memset(content, 0, sizeof(content));
		for (; size > 0 && n_blocks < FILE_BLOCKS; n_blocks++) {
			size_t n = MIN(size, INPUT_BYTES);

			memcpy(content + n_blocks * COMMIT_BLOCK_BYTES, data, n);
			data += n;
			size -= n;
		}
		/* From the end, since a checksum covers the heads in the blocks that follow. */
		for (size_t i = n_blocks; i-- > 0;)
			seal(content + i * COMMIT_BLOCK_BYTES, (n_blocks - i) * COMMIT_BLOCK_BYTES);
		commit_scan(&(CommitScan){0}, (WalPlace){id, 0}, content, sizeof(content));
		g_snprintf(name, sizeof(name), "%08u.wal", id);
		fake_disk_put(disk, name, content, n_blocks * COMMIT_BLOCK_BYTES);
	}
}

/* The input is also the lock file. If its size is odd, its last bytes make a valid end note. */
static void
put_note(Disk *disk, const uint8_t *data, size_t size)
{
	if (size < 4)
		return;

	const uint8_t *last = data + size - 4;
	EndNote        note = {{1 + last[0], last[1] * COMMIT_BLOCK_BYTES},
	                       1 + last[2],
	                       last[3] * COMMIT_BLOCK_BYTES};

	fake_disk_put(disk, DISK_LOCK_NAME, data, size);
	if (size % 2 == 1)
		end_note_write(disk, &note, NULL);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Disk *disk = fake_disk_new(1);

	put_files(disk, data, MIN(size, MAX_BLOCKS * INPUT_BYTES));
	put_note(disk, data, size);

	Last last;
	Wal *wal = wal_open(disk, &config, &events, &last, NULL);

	if (wal != NULL) {
		VmqBytes unit = vmq_bytes("unit");
		uint64_t number = wal_get_next_unit(wal);

		g_assert(wal_commit(wal, &unit, 1, NULL));
		wal_close(wal);
		wal = wal_open(disk, &config, &events, &last, NULL);
		g_assert(wal != NULL && last.number == number && strcmp(last.text, "unit") == 0);
		wal_close(wal);
	}
	disk->free(disk);
	return 0;
}

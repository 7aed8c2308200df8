/* SPDX-License-Identifier: Apache-2.0 */
/*
 * memory-disk.h - a disk in memory that fails like a real one
 *
 * What is written is first in the cache, from which it is read. sync() copies it to the disk. When
 * the power fails, each sector that was not synced has its old content, the new one, some of both,
 * or neither; and files whose names were not synced may be gone. After a sync that failed, some sectors
 * are on the disk, and the next sync does not write the others.
 */
#pragma once

#include "disk.h"

/* What can fail. */
typedef enum {
	FAKE_OPEN = 1,
	FAKE_WRITE = 2,
	FAKE_SYNC = 4, /* also of names */
	FAKE_ANY = 7
} FakeCalls;

Disk *fake_disk_new(uint32_t seed);

/*
 * Of these calls the one with this number fails, counted from 0 and from now, and then all calls do.
 */
void fake_disk_fail_at(Disk *disk, FakeCalls calls, unsigned number);
bool fake_disk_has_failed(const Disk *disk);

/* All calls work again. After a power cut the cache is lost, after a restart of the program it is not. */
void fake_disk_restart(Disk *disk, bool is_power_cut);

/* Before the call with this number, another program takes all free space. */
void fake_disk_fill_at(Disk *disk, unsigned number);

/* These calls fail with G_FILE_ERROR_NOSPC, as on a full disk that copies on write. 0: none. */
void fake_disk_lack_space(Disk *disk, FakeCalls calls);

/* No more than this can be written to files behind their ends. */
void fake_disk_set_free_bytes(Disk *disk, uint64_t n);

/* Reading any byte of the file from `start` up to `end` fails. */
void fake_disk_set_unreadable(Disk *disk, const char *name, uint64_t start, uint64_t end);

/* The content of a file, which the test may change; NULL: there is no such file. */
GByteArray *fake_disk_get(Disk *disk, const char *name);
void        fake_disk_put(Disk *disk, const char *name, const void *data, size_t size);

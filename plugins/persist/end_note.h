/* SPDX-License-Identifier: Apache-2.0 */
/*
 * end_note.h - records how far a write-ahead log reaches at least
 *
 * Without this note, a log that has lost its last commits or files looks like one that a crash has
 * interrupted. The note names only what is synced, so it may be old, torn or missing at any time.
 *
 * It is in the folder's lock file, behind the process ID. Numbers are little-endian:
 *
 *	 0  "VME1", where 1 is the version
 *	 4  CRC-32C of the rest, in 32 bits
 *	 8  the four numbers of EndNote, each in 64 bits
 *
 * Threads: that of the disk. Both functions block.
 */
#pragma once

#include "commit.h"
#include "disk.h"

typedef struct {
	WalPlace end;
	uint64_t next_unit;
	uint64_t file_size; /* The size of the last file, or 0 if nothing was to follow `end`. */
} EndNote;

/* Returns zeros if there is no note, or if it cannot be read. */
EndNote end_note_read(Disk *disk);
bool    end_note_write(Disk *disk, const EndNote *note, GError **error);

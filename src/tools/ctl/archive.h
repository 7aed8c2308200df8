/* SPDX-License-Identifier: Apache-2.0 */
/*
 * archive.h - writes and reads the file of a backup, whose format is in journal/backup.h
 *
 * Fails: with a message that says what is wrong with the file, without its name.
 */
#pragma once

#include "journal/backup.h"

#include <stdio.h>

/* What a file has besides its entries: the magic text, the version, and the checksum. */
#define ARCHIVE_FRAME_BYTES \
	(sizeof(BACKUP_MAGIC) - 1 + sizeof(uint32_t) + BACKUP_HEAD_BYTES + BACKUP_CHECKSUM_BYTES)

typedef struct ArchiveWriter ArchiveWriter;

/*
 * Writes into a temporary file with the mode 0600, which only archive_commit() moves to `path`.
 * "-" is the standard output. A file that is there and is no backup is never replaced. A process
 * has one writer at a time, as signals that end it remove the temporary file.
 */
ArchiveWriter *archive_create(const char *path, GError **error);
bool           archive_begin(ArchiveWriter *writer, GError **error);
bool           archive_write(ArchiveWriter *writer, VmqBytes entries, GError **error);
bool           archive_commit(ArchiveWriter *writer, GError **error);
void           archive_close(ArchiveWriter *writer); /* accepts NULL */

typedef struct {
	BackupCounts counts;
	int64_t      began_ms, ended_ms;
	uint64_t     size;
} ArchiveSummary;

/* "-" is the standard input. What cannot be read twice is copied into a file without a name. */
FILE *archive_open(const char *path, GError **error);

/* Checks the version, the checksum, every entry, and every reference to a shared one. */
bool archive_check(FILE *file, ArchiveSummary *summary, GError **error);

/* Where a shared entry is in the file. */
typedef struct {
	uint64_t offset, size;
} ArchivePlace;

/*
 * Calls `func` for each entry of a file that was checked, until it returns false. `offset` is where
 * the next one begins. `shared` has an ArchivePlace for each reference of the entry.
 */
typedef bool (*ArchiveFunc)(const BackupEntry *entry, uint64_t offset, const GArray *shared,
                            void *data, GError **error);
bool archive_foreach(FILE *file, ArchiveFunc func, void *data, GError **error);

/* Appends the entries at these places. An ArchiveFunc may call it. */
bool archive_read_shared(FILE *file, const GArray *places, Buf *out, GError **error);

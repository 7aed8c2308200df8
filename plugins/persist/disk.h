/* SPDX-License-Identifier: Apache-2.0 */
/*
 * disk.h - a folder with files, as the write-ahead log uses it
 *
 * disk_posix_open() returns a real folder. Tests have another one in memory, which loses what was
 * not synced.
 *
 * Functions that return a bool or a pointer return false or NULL if they fail, and set the error.
 *
 * Threads: one at a time. All functions may block.
 */
#pragma once

#include <vibemq/types.h>

/* The lock file begins with so many bytes for the ID of the process. end_note.h uses the rest. */
#define DISK_LOCK_NAME  "lock"
#define DISK_LOCK_BYTES 32

typedef struct Disk     Disk;
typedef struct DiskFile DiskFile;

struct Disk {
	GPtrArray *(*list)(Disk *disk, GError **error); /* the names of all files */

	/* With `create` the file must not exist yet. */
	DiskFile *(*open)(Disk *disk, const char *name, bool create, GError **error);
	void (*close)(DiskFile *file);
	bool (*get_size)(DiskFile *file, uint64_t *size, GError **error);

	/*
	 * Gives an empty file this size. It reads as zeros, and writing to it later needs no more
	 * space. The error is G_FILE_ERROR_NOSPC if the disk is full.
	 */
	bool (*allocate)(DiskFile *file, uint64_t size, GError **error);

	/* Whether writing to it needs more space, although it would not for a new file. May be NULL. */
	bool (*is_copied_on_write)(DiskFile *file);

	/* All bytes are read or written. Reading beyond the end is an error. */
	bool (*read)(DiskFile *file, uint64_t offset, void *to, size_t size, GError **error);
	bool (*write)(DiskFile *file, uint64_t offset, const void *from, size_t size,
	              GError **error);

	/* What was written to the file survives a power cut from now on. */
	bool (*sync)(DiskFile *file, GError **error);

	/* Files that were created are still there after a power cut from now on. */
	bool (*sync_names)(Disk *disk, GError **error);

	bool (*remove)(Disk *disk, const char *name, GError **error);
	uint64_t (*get_free_bytes)(Disk *disk); /* UINT64_MAX: the file system does not say */
	void (*free)(Disk *disk);
};

/*
 * Opens a folder, which is created if it is missing, and locks it until the disk is freed. Fails if
 * another process has locked it.
 */
Disk *disk_posix_open(const char *path, GError **error);

/* The folders in a folder. Different ones may be used on different threads at the same time. */
typedef struct Folders Folders;

struct Folders {
	GPtrArray *(*list)(Folders *folders, GError **error); /* may have names of files, too */

	/* As disk_posix_open(). */
	Disk *(*open)(Folders *folders, const char *name, GError **error);

	/* With its files. A power cut may undo that, or a part of it. */
	bool (*remove)(Folders *folders, const char *name, GError **error);

	/* Survives a power cut. The error is G_FILE_ERROR_NOENT if there is no such folder. */
	bool (*rename)(Folders *folders, const char *name, const char *to, GError **error);

	void (*free)(Folders *folders);
};

Folders *disk_posix_folders(const char *path);

/* Waits until no process has locked the folder, but not longer than that. */
void disk_posix_wait(const char *path, unsigned timeout_ms);

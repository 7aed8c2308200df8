/* SPDX-License-Identifier: Apache-2.0 */
/* disk_posix.c - a folder of the file system */
#include "disk.h"

#include "calls.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <poll.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* How often it is tried whether a lock is free. */
#define LOCK_INTERVAL_MS 20

typedef struct {
	Disk  disk;
	char *path;
	int   folder;
	int   lock;
} PosixDisk;

struct DiskFile {
	char *path;
	int   fd;
};

/* Always returns false. */
static bool
fail(GError **error, const char *what, const char *path)
{
	int code = errno == EDQUOT ? ENOSPC : errno;

	g_set_error(error, G_FILE_ERROR, (int) g_file_error_from_errno(code), "cannot %s %s: %s",
	            what, path, g_strerror(code));
	return false;
}

static GPtrArray *
list_folder(const char *path, GError **error)
{
	CALLS_WATCH();
	g_autoptr(GDir) dir = g_dir_open(path, 0, error);

	if (dir == NULL)
		return NULL;

	GPtrArray *names = g_ptr_array_new_with_free_func(g_free);

	for (const char *name; (name = g_dir_read_name(dir)) != NULL;)
		g_ptr_array_add(names, g_strdup(name));
	return names;
}

static GPtrArray *
on_list(Disk *disk, GError **error)
{
	return list_folder(((PosixDisk *) disk)->path, error);
}

static DiskFile *
on_open(Disk *disk, const char *name, bool create, GError **error)
{
	CALLS_WATCH();
	PosixDisk       *posix = (PosixDisk *) disk;
	g_autofree char *path = g_build_filename(posix->path, name, NULL);
	int fd = openat(posix->folder, name, O_RDWR | O_CLOEXEC | (create ? O_CREAT | O_EXCL : 0),
	                0600);

	if (fd < 0) {
		fail(error, create ? "create" : "open", path);
		return NULL;
	}

	DiskFile *file = g_new(DiskFile, 1);

	*file = (DiskFile){g_steal_pointer(&path), fd};
	return file;
}

static void
on_close(DiskFile *file)
{
	CALLS_WATCH();
	close(file->fd);
	g_free(file->path);
	g_free(file);
}

static bool
on_get_size(DiskFile *file, uint64_t *size, GError **error)
{
	CALLS_WATCH();
	struct stat status;

	if (fstat(file->fd, &status) != 0)
		return fail(error, "get the size of", file->path);
	*size = (uint64_t) status.st_size;
	return true;
}

/*
 * Btrfs needs new space to overwrite a block, unless the file has got the attribute C of chattr(1)
 * while it was empty. Other file systems refuse it.
 */
static void
overwrite_in_place(int fd)
{
	int flags = 0;

	if (ioctl(fd, FS_IOC_GETFLAGS, &flags) != 0)
		return;
	flags = (flags & ~FS_COMPR_FL) | FS_NOCOW_FL;
	ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

static bool
on_is_copied_on_write(DiskFile *file)
{
	CALLS_WATCH();
	struct statfs status;
	int           flags = 0;

	return fstatfs(file->fd, &status) == 0 && (uint32_t) status.f_type == BTRFS_SUPER_MAGIC &&
	       ioctl(file->fd, FS_IOC_GETFLAGS, &flags) == 0 && !(flags & FS_NOCOW_FL);
}

static bool
on_allocate(DiskFile *file, uint64_t size, GError **error)
{
	CALLS_WATCH();
	int code;

	overwrite_in_place(file->fd);
	do {
		code = posix_fallocate(file->fd, 0, (off_t) size);
	} while (code == EINTR);
	errno = code;
	return code == 0 || fail(error, "allocate space for", file->path);
}

static bool
on_read(DiskFile *file, uint64_t offset, void *to, size_t size, GError **error)
{
	CALLS_WATCH();
	for (size_t done = 0; done < size;) {
		ssize_t n =
			pread(file->fd, (char *) to + done, size - done, (off_t) (offset + done));

		if (n > 0) {
			done += (size_t) n;
		} else if (n == 0) {
			errno = ENODATA;
			return fail(error, "read", file->path);
		} else if (errno != EINTR) {
			return fail(error, "read", file->path);
		}
	}
	return true;
}

static bool
on_write(DiskFile *file, uint64_t offset, const void *from, size_t size, GError **error)
{
	CALLS_WATCH();
	for (size_t done = 0; done < size;) {
		ssize_t n = pwrite(file->fd, (const char *) from + done, size - done,
		                   (off_t) (offset + done));

		if (n >= 0)
			done += (size_t) n;
		else if (errno != EINTR)
			return fail(error, "write to", file->path);
	}
	return true;
}

static bool
on_sync(DiskFile *file, GError **error)
{
	CALLS_WATCH();
	return fdatasync(file->fd) == 0 || fail(error, "sync", file->path);
}

static bool
on_sync_names(Disk *disk, GError **error)
{
	CALLS_WATCH();
	PosixDisk *posix = (PosixDisk *) disk;

	return fsync(posix->folder) == 0 || fail(error, "sync", posix->path);
}

static bool
on_remove(Disk *disk, const char *name, GError **error)
{
	CALLS_WATCH();
	PosixDisk       *posix = (PosixDisk *) disk;
	g_autofree char *path = g_build_filename(posix->path, name, NULL);

	return unlinkat(posix->folder, name, 0) == 0 || fail(error, "remove", path);
}

static uint64_t
on_get_free_bytes(Disk *disk)
{
	CALLS_WATCH();
	PosixDisk     *posix = (PosixDisk *) disk;
	struct statvfs status;

	if (fstatvfs(posix->folder, &status) != 0 || status.f_blocks == 0)
		return UINT64_MAX;
	if (status.f_files != 0 && status.f_favail == 0) /* only new files could use the space */
		return 0;
	return (uint64_t) status.f_bavail * status.f_frsize;
}

static void
on_free(Disk *disk)
{
	CALLS_WATCH();
	PosixDisk *posix = (PosixDisk *) disk;

	if (posix->lock >= 0)
		close(posix->lock);
	if (posix->folder >= 0)
		close(posix->folder);
	g_free(posix->path);
	g_free(posix);
}

/*
 * The file contains the process id of its owner, for the message that another process gets. If the
 * disk is full, it may not.
 */
static bool
lock_folder(PosixDisk *posix, GError **error)
{
	char text[DISK_LOCK_BYTES] = "";

	/* In a sticky folder, fs.protected_regular refuses O_CREAT for another user's file, even to root. */
	posix->lock = openat(posix->folder, DISK_LOCK_NAME, O_RDWR | O_CLOEXEC);
	if (posix->lock < 0)
		posix->lock =
			openat(posix->folder, DISK_LOCK_NAME, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (posix->lock < 0)
		return fail(error, "create a lock file in", posix->path);
	if (flock(posix->lock, LOCK_EX | LOCK_NB) == 0) {
		g_snprintf(text, sizeof(text), "%d\n", (int) getpid());
		return pwrite(posix->lock, text, sizeof(text), 0) == (ssize_t) sizeof(text) ||
		       ftruncate(posix->lock, 0) == 0 || errno == ENOSPC ||
		       fail(error, "write to the lock file in", posix->path);
	}
	if (errno != EWOULDBLOCK)
		return fail(error, "lock", posix->path);

	bool has_pid = pread(posix->lock, text, sizeof(text) - 1, 0) > 0;

	g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_AGAIN,
	            "%s is in use by %s%s; each broker needs a folder of its own", posix->path,
	            has_pid ? "process " : "another process", g_strchomp(text));
	return false;
}

/* The system has no call that waits for a lock for a limited time. */
void
disk_posix_wait(const char *path, unsigned timeout_ms)
{
	g_autofree char *lock = g_build_filename(path, DISK_LOCK_NAME, NULL);
	int64_t          end_us = g_get_monotonic_time() + (int64_t) timeout_ms * 1000;
	int              fd = open(lock, O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return;
	while (flock(fd, LOCK_EX | LOCK_NB) != 0 && g_get_monotonic_time() < end_us)
		poll(NULL, 0, LOCK_INTERVAL_MS);
	close(fd);
}

static bool
sync_folder(const char *path, GError **error)
{
	CALLS_WATCH();
	int  fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bool is_synced = (fd >= 0 && fsync(fd) == 0) || fail(error, "sync", path);

	if (fd >= 0)
		close(fd);
	return is_synced;
}

/* Creates the folder if it is missing. Its name is synced, or a power cut could remove it. */
static bool
create_folder(const char *path, GError **error)
{
	g_autofree char *parent = g_build_filename(path, "..", NULL);

	if (mkdir(path, 0700) != 0)
		return errno == EEXIST || fail(error, "create the folder", path);
	return sync_folder(parent, error);
}

static bool
open_folder(PosixDisk *posix, GError **error)
{
	CALLS_WATCH();
	if (!create_folder(posix->path, error))
		return false;
	posix->folder = open(posix->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (posix->folder < 0)
		return fail(error, "open the folder", posix->path);
	return lock_folder(posix, error);
}

Disk *
disk_posix_open(const char *path, GError **error)
{
	PosixDisk *posix = g_new(PosixDisk, 1);

	*posix = (PosixDisk){
		.disk = {.list = on_list,
	                 .open = on_open,
	                 .close = on_close,
	                 .get_size = on_get_size,
	                 .allocate = on_allocate,
	                 .is_copied_on_write = on_is_copied_on_write,
	                 .read = on_read,
	                 .write = on_write,
	                 .sync = on_sync,
	                 .sync_names = on_sync_names,
	                 .remove = on_remove,
	                 .get_free_bytes = on_get_free_bytes,
	                 .free = on_free},
		.path = g_strdup(path),
		.folder = -1,
		.lock = -1,
	};
	if (open_folder(posix, error))
		return &posix->disk;
	on_free(&posix->disk);
	return NULL;
}

/* ---- the folders in a folder ---- */

typedef struct {
	Folders folders;
	char   *path;
} PosixFolders;

static char *
get_path(Folders *folders, const char *name)
{
	return g_build_filename(((PosixFolders *) folders)->path, name, NULL);
}

static GPtrArray *
on_list_folders(Folders *folders, GError **error)
{
	return list_folder(((PosixFolders *) folders)->path, error);
}

/* A program that was killed may have created it without syncing its name. */
static Disk *
on_open_folder(Folders *folders, const char *name, GError **error)
{
	g_autofree char *path = get_path(folders, name);

	return sync_folder(((PosixFolders *) folders)->path, error) ? disk_posix_open(path, error)
	                                                            : NULL;
}

static bool
on_remove_folder(Folders *folders, const char *name, GError **error)
{
	CALLS_WATCH();
	g_autofree char *path = get_path(folders, name);
	g_autoptr(GPtrArray) names = list_folder(path, NULL);

	for (unsigned i = 0; names != NULL && i < names->len; i++) {
		g_autofree char *file = g_build_filename(path, names->pdata[i], NULL);

		if (unlink(file) != 0)
			return fail(error, "remove", file);
	}
	return rmdir(path) == 0 || errno == ENOENT || fail(error, "remove the folder", path);
}

static bool
on_rename_folder(Folders *folders, const char *name, const char *to, GError **error)
{
	CALLS_WATCH();
	g_autofree char *path = get_path(folders, name), *to_path = get_path(folders, to);

	return (rename(path, to_path) == 0 || fail(error, "rename", path)) &&
	       sync_folder(((PosixFolders *) folders)->path, error);
}

static void
on_free_folders(Folders *folders)
{
	g_free(((PosixFolders *) folders)->path);
	g_free(folders);
}

Folders *
disk_posix_folders(const char *path)
{
	PosixFolders *posix = g_new(PosixFolders, 1);

	*posix = (PosixFolders){
		{on_list_folders, on_open_folder, on_remove_folder, on_rename_folder,
	         on_free_folders},
		g_strdup(path),
	};
	return &posix->folders;
}

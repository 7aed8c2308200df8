/* SPDX-License-Identifier: Apache-2.0 */
/* file.c - segments as files in a folder */
#include "segment/file.h"

#include "segment/block.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define SUFFIX            ".seg"
#define UNFINISHED_SUFFIX ".new"

/* No segment is so large, so it is not read into memory. */
#define MAX_FILE_BYTES (UINT64_C(1) << 30)

guint
segment_name_hash(gconstpointer name)
{
	guint hash;

	memcpy(&hash, name, sizeof(hash));
	return hash;
}

gboolean
segment_name_equal(gconstpointer a, gconstpointer b)
{
	return memcmp(a, b, sizeof(VmqSegmentName)) == 0;
}

static char *
make_path(const char *folder, const VmqSegmentName *name, const char *suffix)
{
	SegmentText printed = segment_name_print(name);

	return g_strconcat(folder, "/", printed.text, suffix, NULL);
}

char *
segment_file_path(const char *folder, const VmqSegmentName *name)
{
	return make_path(folder, name, SUFFIX);
}

bool
segment_name_parse(const char *text, const char *suffix, VmqSegmentName *name)
{
	size_t n_digits = strspn(text, "0123456789abcdef");

	if (n_digits != 2 * sizeof(name->bytes) || !g_str_equal(text + n_digits, suffix))
		return false;
	for (size_t i = 0; i < sizeof(name->bytes); i++)
		name->bytes[i] = (uint8_t) (g_ascii_xdigit_value(text[2 * i]) * 16 +
		                            g_ascii_xdigit_value(text[2 * i + 1]));
	return true;
}

bool
segment_file_list(const char *folder, bool tidies, SegmentFileFunc func, void *data, GError **error)
{
	struct stat status;

	if (stat(folder, &status) != 0 && errno == ENOENT)
		return true;

	g_autoptr(GDir) dir = g_dir_open(folder, 0, error);

	for (const char *text; dir != NULL && (text = g_dir_read_name(dir)) != NULL;) {
		g_autofree char *path = g_build_filename(folder, text, NULL);
		VmqSegmentName   name;

		if (segment_name_parse(text, SUFFIX, &name) && stat(path, &status) == 0)
			func(&name, (uint64_t) status.st_size, data);
		else if (tidies && segment_name_parse(text, UNFINISHED_SUFFIX, &name))
			unlink(path);
	}
	return dir != NULL;
}

/* An error of the system may pass, so it never counts as damage. */
static VmqSegmentResult
explain_errno(const char *verb, const char *path, char **why)
{
	int  number = errno;
	bool is_full = number == ENOSPC || number == EDQUOT;

	*why = g_strdup_printf("cannot %s %s: %s; %s", verb, path, g_strerror(number),
	                       is_full ? "free some space" : "check the disk and the permissions");
	return is_full ? VMQ_SEGMENT_FULL : VMQ_SEGMENT_AWAY;
}

/* Sets `n_good` to the size of the blocks before the first one that is cut or bad. */
static VmqSegmentResult
check_to_end(const VmqSegmentName *name, uint64_t offset, VmqBytes bytes, size_t *n_good)
{
	VmqSegmentResult result = VMQ_SEGMENT_OK;
	bool             has_end = false;

	for (*n_good = 0; result == VMQ_SEGMENT_OK && !has_end && *n_good < bytes.size;) {
		Block block;

		result = block_open(&block, name, offset + *n_good,
		                    (VmqBytes){bytes.data + *n_good, bytes.size - *n_good});
		has_end = block.is_last;
		*n_good += result == VMQ_SEGMENT_OK ? block.size : 0;
		block_clear(&block);
	}
	return result == VMQ_SEGMENT_OK && (!has_end || *n_good < bytes.size) ? VMQ_SEGMENT_DAMAGED
	                                                                      : result;
}

static VmqSegmentResult
explain_check(VmqSegmentResult result, const char *path, uint64_t offset, char **why)
{
	if (result == VMQ_SEGMENT_LATER)
		*why = g_strdup_printf("%s was written by a later version of vibemqd, which is "
		                       "needed to read it",
		                       path);
	else
		*why = g_strdup_printf("%s is cut or damaged at byte %" G_GUINT64_FORMAT, path,
		                       offset);
	return result;
}

/* ---- writing ---- */

/* Closes `fd`, and keeps errno. */
static bool
close_after(int fd, bool is_done)
{
	int number = errno;

	close(fd);
	errno = number;
	return is_done;
}

static bool
sync_folder(const char *folder)
{
	int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd >= 0 && close_after(fd, fsync(fd) == 0);
}

static bool
make_folder(const char *folder)
{
	return mkdir(folder, 0700) == 0 || errno == EEXIST;
}

/* The parent is synced each time, as the process that made the folder may have ended before that. */
static bool
sync_names(const char *folder)
{
	g_autofree char *parent = g_path_get_dirname(folder);

	return sync_folder(parent) && sync_folder(folder);
}

static bool
write_all(int fd, VmqBytes bytes)
{
	for (size_t at = 0; at < bytes.size;) {
		ssize_t n = write(fd, bytes.data + at, bytes.size - at);

		if (n < 0 && errno != EINTR)
			return false;
		at += (size_t) MAX(n, 0);
	}
	return true;
}

/* This only saves time, so it need not be supported. But fsync() would not repeat its errors. */
static bool
write_back(int fd, unsigned flags)
{
	return sync_file_range(fd, 0, 0, flags) == 0 || errno == ENOSYS || errno == EPERM ||
	       errno == EINVAL || errno == EOPNOTSUPP;
}

/* The cache counts as memory of a container, and the file may not be read for hours. */
static void
drop_cache(int fd)
{
	posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
}

/* Keeps errno. */
static void
fail(const char *folder, NewSegmentFile *file)
{
	int              number = errno;
	g_autofree char *path = segment_file_path(folder, &file->name);

	errno = number;
	file->result = explain_errno("write", path, &file->why);
	errno = number;
}

void
segment_file_begin(const char *folder, NewSegmentFile *file, GBytes *content)
{
	g_autofree char *path = make_path(folder, &file->name, UNFINISHED_SUFFIX);
	VmqBytes         bytes = {g_bytes_get_data(content, NULL), g_bytes_get_size(content)};
	size_t           n_good;

	file->fd = -1;
	file->result = check_to_end(&file->name, 0, bytes, &n_good);
	if (file->result != VMQ_SEGMENT_OK) {
		explain_check(file->result, path, n_good, &file->why);
		return;
	}
	if (make_folder(folder))
		file->fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (file->fd < 0 || !write_all(file->fd, bytes) ||
	    !write_back(file->fd, SYNC_FILE_RANGE_WRITE))
		fail(folder, file);
}

static void
close_and_rename(const char *folder, NewSegmentFile *file)
{
	g_autofree char *path = segment_file_path(folder, &file->name);
	g_autofree char *unfinished = make_path(folder, &file->name, UNFINISHED_SUFFIX);

	drop_cache(file->fd);
	close(file->fd);
	if (file->result == VMQ_SEGMENT_OK && rename(unfinished, path) != 0)
		fail(folder, file);
	if (file->result != VMQ_SEGMENT_OK)
		unlink(unfinished);
}

/* The first fsync() leaves little to do for the others. syncfs() would wait for other programs' data. */
void
segment_files_finish(const char *folder, NewSegmentFile *files, unsigned n)
{
	for (NewSegmentFile *file = files; file < files + n; file++)
		if (file->result == VMQ_SEGMENT_OK &&
		    !write_back(file->fd, SYNC_FILE_RANGE_WAIT_BEFORE))
			fail(folder, file);
	for (NewSegmentFile *file = files; file < files + n; file++)
		if (file->result == VMQ_SEGMENT_OK && fsync(file->fd) != 0)
			fail(folder, file);
	for (NewSegmentFile *file = files; file < files + n; file++)
		if (file->fd >= 0)
			close_and_rename(folder, file);
	if (sync_names(folder))
		return;
	for (NewSegmentFile *file = files; file < files + n; file++)
		if (file->result == VMQ_SEGMENT_OK)
			fail(folder, file);
}

VmqSegmentResult
segment_file_write(const char *folder, const VmqSegmentName *name, GBytes *file, char **why)
{
	NewSegmentFile one = {.name = *name};

	segment_file_begin(folder, &one, file);
	segment_files_finish(folder, &one, 1);
	*why = one.why;
	return one.result;
}

VmqSegmentResult
segment_file_remove(const char *folder, const VmqSegmentName *name, const char *aside, char **why)
{
	g_autofree char *path = segment_file_path(folder, name);
	g_autofree char *to = aside != NULL ? segment_file_path(aside, name) : NULL;

	/* rename() leaves both names if they are hard links to one file already. */
	bool is_gone = (to == NULL ||
	                (make_folder(aside) && rename(path, to) == 0 && sync_names(aside))) &&
	               unlink(path) == 0;

	return is_gone || errno == ENOENT ? VMQ_SEGMENT_OK : explain_errno("remove", path, why);
}

/* ---- reading ---- */

/* Fills `buf` with so many bytes from `offset` on, or with all that there are. */
static bool
read_part(const char *path, uint64_t offset, uint64_t most, Buf *buf)
{
	int         fd = open(path, O_RDONLY | O_CLOEXEC);
	struct stat status;

	if (fd < 0)
		return false;
	if (fstat(fd, &status) != 0)
		return close_after(fd, false);

	uint64_t all = (uint64_t) status.st_size;
	size_t   size = (size_t) MIN(most, all - MIN(all, offset));

	for (ssize_t n = 1; n != 0 && buf_size(buf) < size;) {
		size_t at = buf_size(buf);

		n = pread(fd, buf_reserve(buf, size - at), size - at, (off_t) (offset + at));
		if (n < 0 && errno != EINTR)
			return close_after(fd, false);
		buf_added(buf, (size_t) MAX(n, 0));
	}
	if (size == all)
		drop_cache(fd);
	return close_after(fd, true);
}

static bool
read_blocks(const char *path, uint64_t offset, Buf *buf)
{
	size_t size;

	return read_part(path, offset, VMQ_SEGMENT_READ_BYTES, buf) &&
	       (block_measure(buf_bytes(buf), &size) != VMQ_SEGMENT_OK || size <= buf_size(buf) ||
	        read_part(path, offset, size, buf));
}

static bool
begins_with_our_version(const char *path)
{
	Buf    buf = {0};
	size_t size;
	bool   is_ours = read_part(path, 0, BLOCK_HEADER_SIZE, &buf) &&
	               block_measure(buf_bytes(&buf), &size) == VMQ_SEGMENT_OK;

	buf_free(&buf);
	return is_ours;
}

static VmqSegmentResult
read_checked(const char *folder, const VmqSegmentName *name, uint64_t offset, bool is_whole,
             GBytes **blocks, char **why)
{
	g_autofree char *path = segment_file_path(folder, name);
	Buf              buf = {0};
	size_t           n_good;
	VmqSegmentResult result = VMQ_SEGMENT_MISSING;

	if (is_whole ? read_part(path, 0, MAX_FILE_BYTES, &buf) : read_blocks(path, offset, &buf)) {
		result = check_to_end(name, offset, buf_bytes(&buf), &n_good);
		if (result == VMQ_SEGMENT_OK || (!is_whole && n_good > 0)) {
			*blocks = g_bytes_new_take(g_realloc(buf.data, n_good), n_good);
			return VMQ_SEGMENT_OK;
		}
		if (result == VMQ_SEGMENT_LATER && offset + n_good > 0 &&
		    begins_with_our_version(path))
			result = VMQ_SEGMENT_DAMAGED;
		explain_check(result, path, offset + n_good, why);
	} else if (errno == ENOENT) {
		*why = g_strdup_printf("%s is missing", path);
	} else {
		result = explain_errno("read", path, why);
	}
	buf_free(&buf);
	return result;
}

VmqSegmentResult
segment_file_read(const char *folder, const VmqSegmentName *name, uint64_t offset, GBytes **blocks,
                  char **why)
{
	return read_checked(folder, name, offset, false, blocks, why);
}

VmqSegmentResult
segment_file_get(const char *folder, const VmqSegmentName *name, GBytes **file, char **why)
{
	return read_checked(folder, name, 0, true, file, why);
}

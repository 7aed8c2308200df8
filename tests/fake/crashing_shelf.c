/* SPDX-License-Identifier: Apache-2.0 */
/*
 * crashing_shelf.c - with this in LD_PRELOAD, a broker is killed when it comes for the second time to the
 * step in the life of segments that $VMQ_CRASH_AT names
 */
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <vibemq/abi.h>

static atomic_bool has_shelved; /* since the last sync of the journal */

static void
reach(const char *step)
{
	static atomic_uint n;
	const char        *fatal = getenv("VMQ_CRASH_AT");

	if (fatal != NULL && strcmp(fatal, step) == 0 && ++n == 2)
		raise(SIGKILL);
}

static bool
ends_with(const char *path, const char *end)
{
	return strlen(path) >= strlen(end) && strcmp(path + strlen(path) - strlen(end), end) == 0;
}

static bool
is_file(int fd, const char *end)
{
	char link[32], path[4096] = "";

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	return readlink(link, path, sizeof(path) - 1) > 0 && ends_with(path, end);
}

VMQ_EXPORT int
fsync(int fd)
{
	if (is_file(fd, ".new"))
		reach("written");
	if (is_file(fd, "/segments")) {
		reach("renamed");
		has_shelved = true;
	}
	return (int) syscall(SYS_fsync, fd);
}

VMQ_EXPORT int
fdatasync(int fildes)
{
	if (atomic_exchange(&has_shelved, false))
		reach("journaled");
	return (int) syscall(SYS_fdatasync, fildes);
}

VMQ_EXPORT ssize_t
pread(int fd, void *buf, size_t nbytes, off_t offset)
{
	if (is_file(fd, ".seg"))
		reach(offset == 0 ? "begun" : "read");
	return preadv(fd, &(struct iovec){buf, nbytes}, 1, offset);
}

VMQ_EXPORT int
unlink(const char *name)
{
	if (!ends_with(name, ".seg"))
		return unlinkat(AT_FDCWD, name, 0);
	reach("released");
	if (unlinkat(AT_FDCWD, name, 0) != 0)
		return -1;
	reach("removed");
	return 0;
}

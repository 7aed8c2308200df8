/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dying_disk.c - with this in LD_PRELOAD, a node has no room for a folder whose path contains $VMQ_NO_FOLDER.
 * After that, the next save of its state takes a second, and the node is killed before it is written.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <vibemq/abi.h>

static atomic_bool has_refused;

VMQ_EXPORT int
mkdir(const char *path, mode_t mode)
{
	const char *refused = getenv("VMQ_NO_FOLDER");

	if (refused == NULL || strstr(path, refused) == NULL)
		return mkdirat(AT_FDCWD, path, mode);
	has_refused = true;
	errno = ENOSPC;
	return -1;
}

VMQ_EXPORT ssize_t
pwrite(int fd, const void *buf, size_t n, off_t offset)
{
	char link[32], path[4096] = "";

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	if (has_refused && readlink(link, path, sizeof(path) - 1) > 0 &&
	    strstr(path, "/cluster/state.") != NULL) {
		sleep(1);
		raise(SIGKILL);
	}
	return pwritev(fd, &(struct iovec){(void *) buf, n}, 1, offset);
}

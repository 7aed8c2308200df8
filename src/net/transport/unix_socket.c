/* SPDX-License-Identifier: Apache-2.0 */
/* unix_socket.c - listening sockets that are files, for clients of the same machine */
#include "net/transport/unix_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <gio/gio.h>
#include <string.h>
#include <unistd.h>

static bool
is_socket(const char *path)
{
	struct stat status;

	return lstat(path, &status) == 0 && S_ISSOCK(status.st_mode);
}

/* Removes the socket of a process that did not end properly: nobody accepts connections there. */
static void
remove_stale(const struct sockaddr_un *address)
{
	int fd;

	/* The kernel refuses connections to files that are no sockets in the same way. */
	if (!is_socket(address->sun_path))
		return;
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return;
	if (connect(fd, (const struct sockaddr *) address, sizeof(*address)) != 0 &&
	    errno == ECONNREFUSED)
		unlink(address->sun_path);
	close(fd);
}

static bool
is_same(const struct stat *file, const struct stat *other)
{
	return file->st_dev == other->st_dev && file->st_ino == other->st_ino;
}

bool
unix_socket_set_mode(const char *path, const struct stat *file, mode_t mode)
{
	g_autofree char *link = NULL;
	struct stat      found;
	int              fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC), status;

	if (fd < 0)
		return false;
	/* chmod(path) would follow links, and the file could be replaced before. */
	link = g_strdup_printf("/proc/self/fd/%d", fd);
	if (fstat(fd, &found) != 0 || !is_same(file, &found))
		status = ENOENT;
	else
		status = chmod(link, mode) == 0 ? 0 : errno;
	close(fd);
	errno = status;
	return status == 0;
}

void
unix_socket_remove(const char *path, const struct stat *file)
{
	struct stat found;

	if (lstat(path, &found) == 0 && is_same(file, &found))
		unlink(path);
}

/* Nobody can connect before listen(), so nobody can do so before the file has its mode. */
static bool
listen_at(int fd, const struct sockaddr_un *address, mode_t mode, struct stat *file)
{
	if (bind(fd, (const struct sockaddr *) address, sizeof(*address)) != 0 ||
	    lstat(address->sun_path, file) != 0)
		return false;
	if (unix_socket_set_mode(address->sun_path, file, mode) && listen(fd, SOMAXCONN) == 0)
		return true;

	int status = errno;

	unix_socket_remove(address->sun_path, file);
	errno = status;
	return false;
}

static const char *
get_advice(const char *path, int status)
{
	if (status == EADDRINUSE)
		return is_socket(path) ? "; \"ss -lxp\" shows which process listens there"
		                       : "; the file there is not a socket";
	return status == EACCES ? "; the broker must be able to create files in the folder" : "";
}

int
unix_socket_bind(const char *path, mode_t mode, struct stat *file, GError **error)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int                fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	g_assert(strlen(path) < UNIX_SOCKET_PATH_BYTES); /* settings.c has checked it */
	g_strlcpy(address.sun_path, path, sizeof(address.sun_path));
	if (fd >= 0)
		remove_stale(&address);
	if (fd < 0 || !listen_at(fd, &address, mode, file)) {
		int  status = errno;
		bool is_other_file = status == EADDRINUSE && !is_socket(path);

		g_set_error(error, G_IO_ERROR,
		            is_other_file ? G_IO_ERROR_EXISTS : g_io_error_from_errno(status),
		            "cannot listen on unix:%s: %s%s", path, g_strerror(status),
		            get_advice(path, status));
		if (fd >= 0)
			close(fd);
		return -1;
	}
	return fd;
}

void
unix_socket_name_peer(int fd, Address *peer)
{
	struct sockaddr_un *address = (struct sockaddr_un *) &peer->storage;
	struct ucred        process = {0};
	socklen_t           size = sizeof(process);

	getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &process, &size);
	g_snprintf(address->sun_path, sizeof(address->sun_path), "pid=%d,uid=%u", process.pid,
	           process.uid);
}

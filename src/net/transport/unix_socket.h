/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unix_socket.h - listening sockets that are files, for clients of the same machine
 *
 * Threads: control, but unix_socket_name_peer() on any worker.
 */
#pragma once

#include "net/transport/address.h"

#include <sys/stat.h>
#include <sys/un.h>

/* The longest path, with the zero byte. */
#define UNIX_SOCKET_PATH_BYTES sizeof(((struct sockaddr_un *) 0)->sun_path)

/*
 * Returns a non-blocking socket that listens at `path`, or -1. `mode` says who may connect. The
 * socket of a process that has ended is replaced; any other file there is an error. `file` is
 * filled in for the functions below.
 */
int unix_socket_bind(const char *path, mode_t mode, struct stat *file, GError **error);

/*
 * These change nothing if there is another file at `path` now, or a link. False with errno: the
 * mode stays. The file is removed before the socket is closed, because then the next broker may
 * have its own there.
 */
bool unix_socket_set_mode(const char *path, const struct stat *file, mode_t mode);
void unix_socket_remove(const char *path, const struct stat *file);

/* Clients have no address of their own: theirs becomes the process that has connected, and its user. */
void unix_socket_name_peer(int fd, Address *peer);

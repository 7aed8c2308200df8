/* SPDX-License-Identifier: Apache-2.0 */
/*
 * acceptor.h - accepts connections at an address
 *
 * Several workers can accept connections of the same listening socket. Each has an acceptor of its
 * own for it, and the kernel wakes one of them for each connection.
 *
 * Threads: the worker that created it.
 * Fails:   acceptor_bind() with the address and the kernel's reason.
 */
#pragma once

#include <vibemq/stream.h>

/*
 * Returns a non-blocking socket that listens at `address`, or -1. At "[::]:port" it accepts IPv4
 * connections, too, unless `ipv6_only`. If `shares_port`, the address may overlap with that of sockets
 * for which acceptor_share_port() was called.
 */
int acceptor_bind(const char *address, bool ipv6_only, bool shares_port, GError **error);

/*
 * Lets a TCP socket of acceptor_bind() refuse connections, or listen again. It stays bound to its
 * port, unless that was 0. False: another socket listens there by now, and errno is set.
 */
bool acceptor_set_refusing(int fd, bool is_refusing);

/* The address of a socket, with its port. Interned. */
const char *acceptor_get_bound(int fd);

/* Logs that a further address of a name, or ::1 beside 127.0.0.1, could not be bound. */
void acceptor_warn_of_further(const GError *error, const char *first);

/* Whether further sockets may listen at the same address, if they belong to the same user. */
void acceptor_share_port(int fd, bool is_shared);

/* Accepts connections of a listening socket. The caller closes the socket. */
VmqAcceptor *acceptor_new(int fd, VmqAcceptFunc on_stream, void *data);

/* Lets the acceptor use descriptors that clients cannot get, so that operators can still connect. */
void acceptor_use_reserve(VmqAcceptor *acceptor);

/* Returns whether a connection was refused for lack of descriptors, and they are still used up. */
bool acceptors_lack_descriptors(void);

/* From now on it accepts only in acceptor_drain(). */
void acceptor_stand_by(VmqAcceptor *acceptor);

/* Accepts all connections that wait. The kernel resets those that wait when their socket is closed. */
void acceptor_drain(VmqAcceptor *acceptor);

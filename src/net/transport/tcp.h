/* SPDX-License-Identifier: Apache-2.0 */
/* tcp.h - the transport over a plain TCP connection */
#pragma once

#include "net/transport/address.h"
#include "net/transport/transport.h"

/* Over a connected, non-blocking socket, which it takes over. */
Transport *tcp_new(int fd);

/* Connections inherit this from the socket that listens, which saves each a system call. */
void tcp_set_no_delay(int fd);

/* Begins to connect; handshake() returns the result. NULL, with errno set: it failed at once. */
Transport *tcp_connect(const Address *address);

/* How many bytes have arrived at a socket and were not read yet. */
size_t tcp_get_unread(int fd);

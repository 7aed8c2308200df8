/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transport.h - TLS and WebSocket, between the packets of a client and the bytes on its socket
 *
 * A transport has no socket. It converts what its client sends and receives, and all that is sent
 * in a turn is framed and encrypted together. Clients that use TCP alone have no transport.
 *
 * Threads: a Transport belongs to its client; a TlsClient may be used by all threads.
 */
#pragma once

#include "base/buf.h"

#include <glib.h>

/* ---- settings ---- */

typedef struct TlsClient TlsClient;

/*
 * Reads the PEM files: authorities that the broker's certificate is checked with, and the clients'
 * own certificate and key. NULL: the authorities of the system, or no certificate. Returns NULL
 * with `error`, which names the option.
 */
TlsClient *tls_client_new(const char *cafile, const char *cert, const char *key, bool is_insecure,
                          GError **error);
void       tls_client_free(TlsClient *tls); /* accepts NULL */

/* ---- transports ---- */

typedef struct Transport Transport;

/* What transport_receive() may return in addition to the size of what has arrived. */
#define TRANSPORT_ROOM (16u << 10)

/*
 * `tls` and `ws_path` are NULL for transports without TLS or WebSocket. `host` is the name or
 * address that the user gave. Appends to `out` what has to be sent first.
 */
Transport *transport_new(TlsClient *tls, const char *ws_path, const char *host, Buf *out);
void       transport_free(Transport *transport); /* accepts NULL */

/* Whether both ends have finished all handshakes. Until then no packets may be sent. */
bool transport_is_open(const Transport *transport);

/* Appends to `out` the bytes that carry these packets. */
void transport_send(Transport *transport, VmqBytes packets, Buf *out);

/*
 * Writes the packets that `bytes` carry to `into`, and returns their size. Appends to `answer` what
 * has to be sent. Returns -1 with `why`, which is a static string, if the connection has failed.
 */
ssize_t transport_receive(Transport *transport, VmqBytes bytes, uint8_t *into, Buf *answer,
                          const char **why);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transport.h - how a stream moves its bytes
 *
 * A stream knows when to read and write, and a transport knows how. Transports stand on each other:
 * TCP is the lowest one, and PROXY protocol, TLS and WebSocket are put on top of it in any
 * combination. Each has the same functions and uses those of the one below.
 *
 * Owner:   a stream owns the uppermost transport, and each transport owns the one below it.
 * Threads: the stream's worker.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

typedef struct Transport Transport;
typedef struct TlsCredential TlsCredential; /* a certificate or a pre-shared key */

typedef struct x509_st Certificate; /* OpenSSL's X509 */

/* The first byte of a connection that begins with TLS: a record of the handshake. */
#define TLS_FIRST_BYTE 0x16
#define UNEXPECTED_TLS "it began with TLS, which the listener does not expect (tls)"

/* Whether a client has trouble with a transport. Health checks never have. */
typedef enum {
	TROUBLE_NONE,
	TROUBLE_UNFINISHED, /* it has begun a handshake that is not complete yet */
	TROUBLE_FAILED,     /* it cannot connect, and `why` has the cause */
} TransportTrouble;

typedef struct {
	/* As read(2): the number of bytes, 0 at the end of the stream, or -1 and errno. */
	ssize_t (*read)(Transport *transport, void *into, size_t room);

	/* As writev(2). With n 0 it goes on sending what the transport itself has kept. */
	ssize_t (*write)(Transport *transport, const struct iovec *parts, int n);

	/*
	 * Continues the handshake; called whenever the descriptor is ready. Returns 0 when bytes can
	 * be sent and received, EAGAIN if it must be called again, or another errno if it failed.
	 */
	int (*handshake)(Transport *transport);

	/*
	 * Whether the other side has ended the stream and all it sent has been read. Consumes
	 * nothing.
	 */
	bool (*is_at_end)(Transport *transport);

	/* Tells the other side that nothing more comes. False: the connection is lost. */
	bool (*end)(Transport *transport);

	/* Closes the descriptor and frees the transport. */
	void (*close)(Transport *transport);

	/* Returns the verified certificate of the other side, or NULL. The function may be missing. */
	const Certificate *(*get_certificate)(const Transport *transport);
} TransportOps;

struct Transport {
	const TransportOps *ops;
	size_t              unsent; /* bytes that write() has taken and not sent yet */
	int                 fd;     /* to be watched */
	bool        has_unread;     /* read() has more, although the descriptor may not be ready */
	bool        wants_room;     /* the handshake waits until the descriptor can be written to */
	bool        may_be_remote   : 1; /* it may have passed an HTTP proxy */
	bool        is_foreign_page : 1; /* see websocket.h */
	bool        has_own_address : 1; /* this transport has found `address`, not one below it */
	uint8_t     trouble;         /* TransportTrouble */
	const char *why; /* of a failure, when errno does not say enough: a static string */

	/*
	 * What the handshake has found out of the client. Valid as long as the transport; NULL:
	 * nothing.
	 */
	const char *address; /* "192.0.2.1:49152": that of the socket, unless a proxy tells one */
	const char *user;    /* of its certificate or pre-shared key */

	const TlsCredential *credential; /* that the client has proved */
};

static inline const Certificate *
transport_get_certificate(const Transport *transport)
{
	return transport->ops->get_certificate != NULL ? transport->ops->get_certificate(transport)
	                                               : NULL;
}

/* Copies what the lower transport knows of the client to the one above it. */
static inline void
transport_inherit(Transport *transport, const Transport *lower)
{
	transport->fd = lower->fd;
	transport->has_unread = lower->has_unread;
	transport->wants_room = lower->wants_room;
	transport->why = lower->why;
	transport->trouble = lower->trouble;
	if (lower->address != NULL && !transport->has_own_address)
		transport->address = lower->address;
	if (lower->user != NULL)
		transport->user = lower->user;
	if (lower->credential != NULL)
		transport->credential = lower->credential;
}

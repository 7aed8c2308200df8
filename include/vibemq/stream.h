/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stream.h - TCP connections
 *
 * Bytes that are written during a turn are sent together at its end, or in one of the next turns if
 * many streams have something to send. What the socket does not accept waits in memory, without a
 * limit: a caller that writes much checks vmq_stream_get_unsent().
 *
 * Threads: the worker that made the stream. Callbacks run there too, but never during a call of one
 *          of these functions.
 * Memory:  vmq_stream_free() may be called at any time, also in a callback. No callback follows
 *          on_closed or vmq_stream_free().
 */
#pragma once

#include <vibemq/types.h>

G_BEGIN_DECLS

typedef struct VmqStream   VmqStream;
typedef struct VmqAcceptor VmqAcceptor;

typedef struct {
	/*
	 * `bytes` is everything that was received and not yet consumed. Returns the number of bytes
	 * that it consumes; the others are passed again when more has arrived.
	 */
	size_t (*on_bytes)(void *data, VmqBytes bytes);
	/* After vmq_stream_connect(), or vmq_stream_start_tls(). */
	void (*on_connected)(void *data);
	void (*on_closed)(void *data, const char *why); /* "end of stream", "Connection refused" */
	void (*on_drained)(void *data);                 /* everything was sent; may be NULL */
} VmqStreamEvents;

/* `address` must be numeric: "192.0.2.1:7947" or "[2001:db8::7]:7947". */
VMQ_EXPORT VmqStream *vmq_stream_connect(const char *address, const VmqStreamEvents *events,
                                         void *data, GError **error);

/*
 * Connects to this broker itself, as an MQTT client. The stream is open at once, without a call of
 * on_connected(), and the first thing to be sent is a CONNECT of MQTT 5.0. Such a client needs no
 * password, and may publish and subscribe to every topic that clients can. Its client identifier can
 * also be that of a client at a listener: they do not share a session.
 *
 * Threads: control, from on_started on.
 */
VMQ_EXPORT VmqStream *vmq_stream_connect_inside(const VmqStreamEvents *events, void *data,
                                                GError **error);

/* Takes over a connected Unix socket that does not block. The stream is open at once. */
VMQ_EXPORT VmqStream *vmq_stream_adopt(int fd, const VmqStreamEvents *events, void *data);

VMQ_EXPORT void        vmq_stream_write(VmqStream *stream, VmqBytes bytes); /* copies the bytes */
VMQ_EXPORT size_t      vmq_stream_get_unsent(const VmqStream *stream);
VMQ_EXPORT uint64_t    vmq_stream_get_sent(const VmqStream *stream);    /* bytes since the start */
VMQ_EXPORT const char *vmq_stream_get_address(const VmqStream *stream); /* of the other end */
VMQ_EXPORT void        vmq_stream_set_reading(VmqStream *stream, bool reading);
VMQ_EXPORT void        vmq_stream_flush(VmqStream *stream); /* sends now what the socket accepts */
VMQ_EXPORT void        vmq_stream_free(VmqStream *stream);  /* closes it; accepts NULL */

/* Listens at an address. `on_stream` must call vmq_stream_set_events() for the new stream. */
typedef void (*VmqAcceptFunc)(VmqStream *stream, void *data);

VMQ_EXPORT VmqAcceptor *vmq_acceptor_new(const char *address, VmqAcceptFunc on_stream, void *data,
                                         GError **error);
VMQ_EXPORT const char  *vmq_acceptor_get_address(const VmqAcceptor *acceptor); /* with its port */
VMQ_EXPORT void         vmq_acceptor_free(VmqAcceptor *acceptor);
VMQ_EXPORT void         vmq_stream_set_events(VmqStream *stream, const VmqStreamEvents *events,
                                              void *data);

/*
 * Encryption with keys that both ends know: TLS 1.3 with pre-shared keys, TLS_AES_128_GCM_SHA256
 * and an ephemeral key exchange, so recorded traffic stays secret even if a key is stolen later.
 *
 * The end that connects uses the first key; the one that accepts takes each of them.
 */
#define VMQ_TLS_KEY_BYTES  32
#define VMQ_TLS_NAME_BYTES 64

typedef struct {
	char    name[VMQ_TLS_NAME_BYTES]; /* tells the other end which key it is; not secret */
	uint8_t key[VMQ_TLS_KEY_BYTES];
} VmqTlsKey;

/* May be used by all workers. */
typedef struct VmqTls VmqTls;

VMQ_EXPORT VmqTls *vmq_tls_new_with_keys(const VmqTlsKey *keys, unsigned n_keys); /* at least 1 */

/*
 * Encryption with certificates, TLS 1.2 or 1.3, for connecting to one server, with VMQ_TLS_CONNECT.
 * The server must have a valid certificate for `host`.
 */
typedef struct {
	const char *host;       /* a name, or a numeric address without a port */
	const char *ca_file;    /* the authorities that are trusted; NULL: those of the system */
	const char *cert, *key; /* of this end, PEM files; NULL: it has none */
} VmqTlsServer;

/* Reads the files. NULL with `error`, which names the file, if one cannot be used. */
VMQ_EXPORT VmqTls *vmq_tls_new_for_server(const VmqTlsServer *server, GError **error);
VMQ_EXPORT void    vmq_tls_free(VmqTls *tls); /* accepts NULL; streams keep what they need */

/*
 * The same for accepting connections, with VMQ_TLS_ACCEPT. `cert` and `key` are PEM files, of which
 * the first has the chain, too. Clients need no certificate.
 */
VMQ_EXPORT VmqTls *vmq_tls_new_with_certificate(const char *cert, const char *key, GError **error);

/*
 * The protocol that a VmqTls of vmq_tls_new_for_server() names in its handshakes (ALPN). Call this
 * before the first stream uses it. False: the name is empty, or longer than 255 bytes.
 */
VMQ_EXPORT bool vmq_tls_set_alpn(VmqTls *tls, const char *protocol);

typedef enum {
	VMQ_TLS_CONNECT,         /* this end has called vmq_stream_connect() */
	VMQ_TLS_ACCEPT,          /* this end has accepted the connection, and refuses all but TLS */
	VMQ_TLS_ACCEPT_OR_PLAIN, /* a connection that does not begin with TLS stays unencrypted */
} VmqTlsRole;

/*
 * Why on_closed() is called at the accepting end if the other one names one of its keys, but has
 * another key.
 */
#define VMQ_TLS_WRONG_KEY "its pre-shared key has a known name, but is another one"

/* The handshake must be over in this time. */
#define VMQ_TLS_HANDSHAKE_MS 10000

/*
 * To be called directly after vmq_stream_connect(), or in a VmqAcceptFunc after
 * vmq_stream_set_events(). Then on_connected() is called at both ends when the handshake is over,
 * and on_closed() when it fails. What is written before waits until then.
 */
VMQ_EXPORT void vmq_stream_start_tls(VmqStream *stream, VmqTls *tls, VmqTlsRole role);

/*
 * The name of the key that both ends have proved to know. NULL: the stream is not encrypted, or not
 * connected. Valid as long as it is open.
 */
VMQ_EXPORT const char *vmq_stream_get_key_name(const VmqStream *stream);

G_END_DECLS

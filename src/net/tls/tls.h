/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls.h - the transport that encrypts, with OpenSSL
 *
 * TLS 1.2 and 1.3. Bytes of a turn are encrypted together, and their records share a write. An idle
 * connection keeps no buffers.
 *
 * A VmqTls has what all connections of a listener, or of a plugin, have in common: certificates and
 * keys. <vibemq/stream.h> has the functions for plugins.
 *
 * Threads: a VmqTls may be used by all workers.
 */
#pragma once

#include "net/transport/transport.h"

#include <vibemq/stream.h>

typedef enum {
	TLS_IDENTITY_NONE, /* the user name is that of CONNECT */
	TLS_IDENTITY_CN,   /* the Common Name of the client's certificate */
	TLS_IDENTITY_SAN,  /* its first DNS name or e-mail address in Subject Alternative Name */
} TlsIdentity;

/* A device with a small buffer fails at a larger record, and many do not announce their limit. */
typedef enum {
	TLS_RECORDS_FULL,    /* up to 16 KiB */
	TLS_RECORDS_SMALL,   /* up to 2 KiB */
	TLS_RECORDS_PACKETS, /* whole MQTT packets up to 2 KiB; a larger one has records of its own */
} TlsRecords;

typedef struct {
	const char *cert, *key; /* PEM files; the first has the chain, too */
} TlsCertificate;

/* A stranger may have chosen the names, so longer ones are cut. */
#define CERTIFICATE_NAME_BYTES 255

/* The names are UTF-8, like "O=Example,CN=meter17". They are for people, and may be ambiguous. */
typedef struct {
	char    subject[CERTIFICATE_NAME_BYTES + 1], issuer[CERTIFICATE_NAME_BYTES + 1];
	int64_t end_s; /* in Unix time */
} CertificateText;

void tls_describe(const Certificate *certificate, CertificateText *text);

/* For programs: the whole subject as in RFC 2253, in ASCII; empty if that fails. Free it. */
char *tls_format_subject(const Certificate *certificate);

/* The Common Name of the holder; NULL: there is no unambiguous one. Free it. */
char *tls_get_common_name(const Certificate *cert);

GBytes *tls_encode(const Certificate *certificate); /* in DER; NULL if that fails */

/* A client whose certificate or pre-shared key was refused. It has chosen the names, and proved none. */
typedef struct {
	const char *address, *why;
	const char *kind;    /* "certificate" or "key"; NULL: only `address` is set */
	const char *subject; /* of the certificate, or the identity of the key; may be empty */
	const char *user;    /* the name that it would have had; NULL: none */
} TlsRefusal;

/* vibemqd.yaml(5), tls of a listener. NULL: not set. */
typedef struct {
	const TlsCertificate *certificates; /* a client gets the first that suits it best */

	unsigned    n_certificates;
	const char *client_ca, *crl, *psk_file;
	const char *ciphers, *ciphers_1_3; /* lists as OpenSSL reads them */
	bool        require_client_cert;
	bool        is_1_3_only;
	bool        ignores_uid;
	TlsIdentity identity;
	TlsRecords  records;

	/* Called on the client's worker; without a `kind` if a required certificate is missing. May be NULL. */
	void (*on_refused)(const TlsRefusal *refusal);
} TlsSettings;

/* Reads all files. NULL with `error`, which names the file, if one cannot be used. */
VmqTls *tls_context_new(const TlsSettings *settings, GError **error);
VmqTls *tls_context_ref(VmqTls *context); /* vmq_tls_free() gives the reference back */

/*
 * Returns the context that a listener uses from now on, and takes over the reference to `next`.
 * That is `present`, which may be NULL, if clients can resume sessions there and nothing has changed.
 */
VmqTls *tls_context_succeed(VmqTls *next, VmqTls *present, uint64_t memory_limit);

/* A warning about the first name in a list of ciphers that has no effect, to be freed; or NULL. */
char *tls_doubt_ciphers(const char *list, bool is_1_3);

/*
 * Why `context`, which may be NULL, does not accept a certificate or key that an earlier context has
 * accepted; NULL: it does. Expired certificates stay accepted. The result is static.
 */
const char *tls_context_find_revocation(const VmqTls *context, const TlsCredential *credential);

/* Seconds until something expires, which are negative after that. INT64_MAX: there is none. */
typedef struct {
	int64_t certificate_s; /* the first one that the other end needs */
	int64_t client_ca_s;   /* the last authority; also negative if none is valid yet */
	int64_t crl_s;
	int64_t first_s; /* the least of these; a crl or a short life counts only once it is due for renewal */
} TlsTimes;

TlsTimes tls_context_get_times(const VmqTls *context); /* accepts NULL */

/*
 * The ends of TLS, of a server and of a client, above `lower`, which they take over. `context` is a
 * VmqTls, which they reference.
 */
Transport *tls_accept(Transport *lower, void *context);
Transport *tls_connect(Transport *lower, void *context);

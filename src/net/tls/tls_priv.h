/* SPDX-License-Identifier: Apache-2.0 */
/* tls_priv.h - what tls_context.c prepares and tls.c uses for each connection */
#pragma once

#include "net/tls/tls.h"

#include <openssl/ssl.h>

#include <vibemq/text.h>

/*
 * The most that the certificates of the other end may have together. Each has to be decoded before
 * anything is verified, so a stranger could cause much work with many of them.
 */
#define TLS_CHAIN_KIB 16

/* When the first of some certificates expires, in Unix time. */
typedef struct {
	int64_t needed_s; /* of those without which the other end certainly refuses the connection */
	int64_t any_s; /* of the rest of a chain, with old copies and what may be a cross-signature */
	int64_t start_s; /* only for authorities: before this time none is valid; INT64_MAX: no root */
	int64_t valid_from_s; /* not for authorities: the latest start of those that are needed */
	int64_t due_s;        /* from this time on, the operator is warned of `needed_s` */
} TlsExpiry;

#define TLS_NO_EXPIRY ((TlsExpiry){INT64_MAX, INT64_MAX, 0, 0, INT64_MAX})

/* So long before a certificate expires, it is due for renewal. */
#define TLS_WARNING_S (14 * 86400)

int64_t tls_expiry_to_unix(const ASN1_TIME *time); /* 0: it is malformed */

/* Returns the seconds until `needed_s`, which are negative after it; -1 before `start_s`; INT64_MAX for no end. */
int64_t tls_expiry_get_left_s(TlsExpiry expiry);
bool    tls_expiry_is_due(TlsExpiry expiry);

/*
 * Returns the present or next period in which the store always has a valid root, or else the last one.
 * `any_s` is the end of its last intermediate authority.
 */
TlsExpiry tls_expiry_of_authorities(X509_STORE *store);

/* The time that is left; INT64_MAX if that is below TLS_WARNING_S only because its life is short. */
int64_t tls_expiry_get_alert_s(TlsExpiry expiry);

void tls_expiry_note_crl(TlsExpiry *expiry, const X509_CRL *crl);
void tls_expiry_note_chain(TlsExpiry *expiry, SSL_CTX *ssl);    /* after tls_read_chain() */
bool tls_expiry_read_file(const char *path, TlsExpiry *expiry); /* false: `expiry` is unchanged */

struct TlsCredential {
	const SSL *ssl;      /* has the verified chain of a certificate */
	uint32_t
		sent; /* a bit for each place in that chain whose certificate the client has sent */
	char      *identity; /* of a pre-shared key; NULL: there is none */
	GBytes    *key;      /* belongs to the context of the connection */
};

struct VmqTls {
	gatomicrefcount refs;
	GPtrArray      *ssl;              /* an SSL_CTX for each certificate */
	GHashTable     *keys;             /* pre-shared keys by identity: GBytes */
	GPtrArray      *authorities;      /* X509 of client_ca, which belong to the first SSL_CTX */
	unsigned        n_rooted;         /* so many at their front lead to a root among them */
	GPtrArray      *revocations;      /* likewise X509_CRL */
	char           *connect_identity; /* of the key that a connecting end uses, or NULL */
	char *server_name; /* of the server to connect to; NULL: it is an address, or none */
	BIO_METHOD     *bio;
	TlsExpiry       expiry;
	TlsExpiry       client_ca;
	TlsExpiry       crl;
	TlsIdentity     identity;
	TlsRecords      records;
	char           *checksum; /* of settings and certificates; NULL: no session is resumed */
	bool            ignores_uid;
	void (*on_refused)(const TlsRefusal *refusal);
};

/* These fail with an `error` that names the option and the file. */
bool tls_read_chain(SSL_CTX *ssl, const char *path, GError **error);
bool tls_read_private_key(SSL_CTX *ssl, const char *path, GError **error); /* after the chain */
bool tls_read_authorities(SSL_CTX *ssl, const char *option, const char *path, GError **error);
bool tls_read_revocations(SSL_CTX *ssl, const char *path, GError **error);
bool tls_read_shared_keys(GHashTable *keys, const char *path, GError **error); /* VmqTls.keys */

/* The same for a file that is loaded. `error` names the line. */
bool tls_parse_shared_keys(GHashTable *keys, VmqText *text, const char *path, GError **error);

/* Sets `error` to what OpenSSL has found wrong with the value of an option, and returns false. */
bool tls_refuse(GError **error, const char *option, const char *value);

/* For SSL_CTX_set_cert_verify_callback(): also keeps the certificate, so that a refusal can name it. */
int tls_verify_client(X509_STORE_CTX *chain, void *unused);

/* Fills `authorities` and `revocations`. OpenSSL's store cannot be listed while handshakes use it. */
void tls_list_trust(VmqTls *context);

/* The position in a verified chain of the first certificate that a list revokes, or -1. */
int tls_find_revoked(const VmqTls *context, const STACK_OF(X509) * chain);

/* For SSL_CTX_set_cert_cb(); `data` is a VmqTls with several certificates. */
int tls_choose_certificate(SSL *ssl, void *data);

/* False with `error` if no client could connect with the ciphers of the settings. */
bool tls_set_ciphers(SSL_CTX *ssl, const TlsSettings *settings, GError **error);

/* Between OpenSSL and the transport below. The caller frees it. */
BIO_METHOD *tls_bio_method(void);

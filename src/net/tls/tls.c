/* SPDX-License-Identifier: Apache-2.0 */
/* tls.c - the transport that encrypts, with OpenSSL */
#include "base/buf.h"
#include "net/transport/health_check.h"
#include "net/transport/packets.h"
#include "net/tls/tls_priv.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <vibemq/http.h>

/* The most that is encrypted before it is sent. */
#define ENCRYPT_AT_ONCE (64 * 1024)

/* The data in a record that has 2 KiB with its header, IV, MAC and padding, for any cipher. */
#define SMALL_RECORD (2048 - 5 - 16 - 48 - 16)

/*
 * The work of one read is bounded, whatever a client sends: so many records, and so many bytes that
 * hold none of its data, such as updates of keys.
 */
#define RECORDS_AT_ONCE    64
#define BYTES_WITHOUT_DATA (16 * 1024)

typedef struct {
	Transport   transport;
	Transport  *lower;
	SSL        *ssl;
	VmqTls     *context;
	Buf         encrypted;      /* bytes that `lower` has not taken yet */
	Buf           first;          /* what OpenSSL has not taken yet of a client's first bytes */
	size_t      n_without_data; /* bytes that this read has received since the last data */
	size_t      packet_left;    /* bytes of a packet that has begun in an earlier record */
	bool        is_at_end;      /* `lower` is */
	bool        is_drained;     /* `lower` returned less than it could: until the next event */
	bool        has_received;   /* anything at all */
	bool        is_health_check; /* as its first bytes show */
	bool        is_complete;    /* the handshake */
	TlsCredential credential;     /* of the connecting end */
	char       *user;

	/* What a client has offered. OpenSSL forgets a certificate that it refuses. */
	X509 *offered;
	char *offered_key; /* its identity */
	bool  has_bad_authority;
} Tls;

/* ---- between OpenSSL and the transport below ---- */

/* Returns the number of bytes; 0: there are none. */
static size_t
receive(Tls *tls, BIO *bio, void *into, size_t room)
{
	ssize_t n = -1;

	errno = EAGAIN;
	if (!tls->is_drained && tls->n_without_data < BYTES_WITHOUT_DATA)
		n = tls->lower->ops->read(tls->lower, into, room);

	size_t size = n > 0 ? (size_t) n : 0;

	tls->n_without_data += size;
	tls->has_received |= n > 0;
	tls->is_at_end = n == 0;
	tls->is_drained |= n > 0 && size < room && !tls->lower->has_unread;
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		BIO_set_retry_read(bio);
	return size;
}

/*
 * Some versions of OpenSSL ask only for the header of a record, which is too little to recognise a health
 * check. So the first read has its own buffer. That is empty before a server's handshake can wait or end.
 */
static int
bio_read(BIO *bio, char *into, size_t room, size_t *size)
{
	Tls *tls = BIO_get_data(bio);

	BIO_clear_retry_flags(bio);
	if (tls->has_received ? buf_size(&tls->first) == 0 : !SSL_is_server(tls->ssl))
		return (*size = receive(tls, bio, into, room)) > 0;
	if (!tls->has_received) {
		uint8_t *first = buf_reserve(&tls->first, VMQ_HTTP_HEAD_MAX);

		buf_added(&tls->first, receive(tls, bio, first, VMQ_HTTP_HEAD_MAX));
		tls->is_health_check = health_check_matches(buf_bytes(&tls->first));
	}
	*size = MIN(room, buf_size(&tls->first));
	memcpy(into, buf_bytes(&tls->first).data, *size);
	buf_consume(&tls->first, *size);
	if (buf_size(&tls->first) == 0)
		buf_free(&tls->first);
	return *size > 0;
}

/* Takes everything, so OpenSSL never has to write a record again. */
static int
bio_write(BIO *bio, const char *data, size_t size, size_t *written)
{
	Tls *tls = BIO_get_data(bio);

	buf_append(&tls->encrypted, data, size);
	*written = size;
	return 1;
}

static long
bio_ctrl(BIO *bio, int command, long number, void *data)
{
	const Tls *tls = BIO_get_data(bio);

	(void) number, (void) data;
	return command == BIO_CTRL_FLUSH || (command == BIO_CTRL_EOF && tls->is_at_end);
}

BIO_METHOD *
tls_bio_method(void)
{
	BIO_METHOD *method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "transport");

	BIO_meth_set_read_ex(method, bio_read);
	BIO_meth_set_write_ex(method, bio_write);
	BIO_meth_set_ctrl(method, bio_ctrl);
	return method;
}

/* False with errno: EAGAIN if some of it has to wait. */
static bool
send_encrypted(Tls *tls)
{
	while (buf_size(&tls->encrypted) > 0 || tls->lower->unsent > 0) {
		VmqBytes     bytes = buf_bytes(&tls->encrypted);
		struct iovec part = {(void *) bytes.data, bytes.size};
		ssize_t      n = tls->lower->ops->write(tls->lower, &part, bytes.size > 0);

		if (n < 0 && errno == EINTR)
			continue;
		if (n > 0)
			buf_consume(&tls->encrypted, (size_t) n);
		tls->transport.unsent = buf_size(&tls->encrypted) + tls->lower->unsent;
		if (n < 0)
			return false;
	}
	buf_free(&tls->encrypted);
	tls->transport.unsent = 0;
	return true;
}

/* ---- the transport ---- */

#define REJECTS "it rejects the broker's certificate"

/* For a server. An alert is the client's own statement, and its name is kept for searching. */
static const char *
explain_client(int reason)
{
	switch (reason) {
	case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
		return REJECTS
			": it does not trust the authority, or the chain is incomplete (alert "
			"unknown ca)";
	case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
		return REJECTS
			": check its host name, authorities and clock (alert bad certificate)";
	case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
		return REJECTS ": check its host name, authorities and clock (alert certificate "
			       "unknown)";
	case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
		return REJECTS " as expired: check the certificate and the client's clock";
	case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
		return REJECTS " as revoked";
	case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
		return REJECTS ": it does not support its type or purpose";
	case SSL_R_TLSV1_ALERT_DECRYPT_ERROR:
		return "it cannot verify a signature: it may trust another authority of the same "
		       "name "
		       "(alert decrypt error)";
	case SSL_R_TLSV1_ALERT_INTERNAL_ERROR: /* libmosquitto 2.0 sends it for a wrong host name */
		return "it may reject the broker's certificate: check its host name (alert "
		       "internal "
		       "error)";
	case SSL_R_UNSUPPORTED_PROTOCOL:
	case SSL_R_VERSION_TOO_LOW:
		return "its TLS version is older than tls.min_version of the listener (unsupported "
		       "protocol)";
	default:
		return NULL;
	}
}

/* In the words of an operator, where OpenSSL has only its own; NULL: it says enough. */
static const char *
explain(const Tls *tls, int reason)
{
	bool is_server = SSL_is_server(tls->ssl);
	bool has_wrong_key = g_hash_table_size(tls->context->keys) > 0 && !tls->is_complete;

	if (is_server && explain_client(reason) != NULL)
		return explain_client(reason);
	switch (reason) {
	case SSL_R_HTTP_REQUEST:
	case SSL_R_WRONG_VERSION_NUMBER:
	case SSL_R_PACKET_LENGTH_TOO_LONG:
		return is_server ? "it did not begin with TLS, which this port requires"
		                 : "the other end does not use TLS";
	case SSL_R_NO_SHARED_CIPHER:
		return is_server ? "no shared cipher: it offers none that is in tls.ciphers of the "
		                   "listener and fits a certificate or key"
		                 : NULL;
	case SSL_R_EXCESSIVE_MESSAGE_SIZE:
		return "its certificates are longer than " G_STRINGIFY(TLS_CHAIN_KIB) " KiB";
	case SSL_R_BINDER_DOES_NOT_VERIFY:
		return has_wrong_key ? VMQ_TLS_WRONG_KEY : NULL;
	case SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM: /* there is no certificate to sign with */
	case SSL_R_DECRYPTION_FAILED_OR_BAD_RECORD_MAC:
		return has_wrong_key ? "its pre-shared key or identity is not known here" : NULL;
	case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
	case SSL_R_SSLV3_ALERT_ILLEGAL_PARAMETER:
	case SSL_R_TLSV1_ALERT_DECRYPT_ERROR: /* what OpenSSL 3.5 sends for a wrong key */
		return has_wrong_key && !is_server ? "the other end does not know the key" : NULL;
	default:
		return NULL;
	}
}

/* Empties OpenSSL's queue of errors, and returns the last one that names a cause. */
static unsigned long
take_error(void)
{
	unsigned long last = ERR_get_error();

	for (unsigned long next; (next = ERR_get_error()) != 0;) {
#ifdef SSL_R_RECORD_LAYER_FAILURE /* from OpenSSL 3.2 on, it follows each error in a record */
		if (ERR_GET_REASON(next) == SSL_R_RECORD_LAYER_FAILURE)
			continue;
#endif
		last = next;
	}
	return last;
}

/* Why the last call failed, for the log. */
static int
fail(Tls *tls)
{
	unsigned long error = take_error();
	const char   *why =
                ERR_GET_LIB(error) == ERR_LIB_SSL ? explain(tls, ERR_GET_REASON(error)) : NULL;
	long verdict = SSL_get_verify_result(tls->ssl);

	/* A session with a pre-shared key has no certificate, and the verdict is unspecified. */
	if (verdict != X509_V_OK && verdict != X509_V_ERR_UNSPECIFIED)
		why = X509_verify_cert_error_string(verdict);
	else if (why == NULL)
		why = ERR_reason_error_string(error);
	tls->transport.why = why != NULL ? why : "connection lost";
	errno = EPROTO;
	return -1;
}

/* SSL_get_error() needs an empty queue. It nearly always is, and a check is cheaper. */
static void
clear_errors(void)
{
	if (ERR_peek_error() != 0)
		ERR_clear_error();
}

static ssize_t
tls_read(Transport *transport, void *into, size_t room)
{
	Tls   *tls = (Tls *) transport;
	size_t all = 0, n;
	int    error = SSL_ERROR_NONE;

	if (buf_size(&tls->encrypted) > 2 * ENCRYPT_AT_ONCE) {
		transport->why = "it does not read what TLS answers";
		errno = EPROTO;
		return -1;
	}
	clear_errors();
	tls->n_without_data = 0;
	tls->is_drained = false;
	for (unsigned i = 0; i < RECORDS_AT_ONCE && all < room; i++) {
		int ok = SSL_read_ex(tls->ssl, (char *) into + all, room - all, &n);

		if (ok != 1) {
			error = SSL_get_error(tls->ssl, ok);
			break;
		}
		all += n;
		tls->n_without_data = 0;
		/* Another call would allocate a buffer only to find nothing. */
		if (tls->is_drained && !SSL_has_pending(tls->ssl))
			break;
	}
	/* An end that came behind data is noticed by the next read. */
	if (error == SSL_ERROR_NONE)
		transport->has_unread = SSL_has_pending(tls->ssl);
	else
		transport->has_unread =
			error != SSL_ERROR_WANT_READ || tls->n_without_data >= BYTES_WITHOUT_DATA;
	if (buf_size(&tls->encrypted) > 0)
		send_encrypted(tls); /* answers of TLS; what does not leave now is `unsent` */
	if (all > 0)
		return (ssize_t) all;
	switch (error) {
	case SSL_ERROR_WANT_READ:
		errno = EAGAIN;
		return -1;
	case SSL_ERROR_ZERO_RETURN:
		return 0;
	default:
		return fail(tls);
	}
}

/* Returns the most bytes for the record that begins with `first`, the rest of a part. */
static size_t
plan_record(Tls *tls, VmqBytes first)
{
	if (tls->context->records == TLS_RECORDS_FULL)
		return SSL3_RT_MAX_PLAIN_LENGTH;
	if (tls->context->records == TLS_RECORDS_SMALL)
		return SMALL_RECORD;
	if (tls->packet_left == 0)
		tls->packet_left = packets_get_first_size(first);

	size_t size = tls->packet_left;

	while (size < first.size) {
		size_t next =
			packets_get_first_size((VmqBytes){first.data + size, first.size - size});

		if (size + next > MIN(SMALL_RECORD, first.size))
			break;
		size += next;
	}
	return MIN(size, SSL3_RT_MAX_PLAIN_LENGTH);
}

/* The next record of `parts` from `at` on. It is copied into `room` if it spans several parts. */
static VmqBytes
next_record(Tls *tls, const struct iovec *parts, int n, size_t at,
            uint8_t room[SSL3_RT_MAX_PLAIN_LENGTH])
{
	size_t size = 0, most = SIZE_MAX;

	for (int i = 0; i < n && size < most; i++) {
		if (at >= parts[i].iov_len) {
			at -= parts[i].iov_len;
			continue;
		}

		const uint8_t *data = (const uint8_t *) parts[i].iov_base + at;

		if (size == 0)
			most = plan_record(tls, (VmqBytes){data, parts[i].iov_len - at});

		size_t part = MIN(parts[i].iov_len - at, most - size);

		if (size == 0 && (i == n - 1 || part == most))
			return (VmqBytes){data, part};
		memcpy(room + size, data, part);
		size += part;
		at = 0;
	}
	return (VmqBytes){room, size};
}

static ssize_t
tls_write(Transport *transport, const struct iovec *parts, int n)
{
	Tls     *tls = (Tls *) transport;
	uint8_t  room[SSL3_RT_MAX_PLAIN_LENGTH];
	size_t   size = 0, all = 0, written;

	if (!send_encrypted(tls))
		return -1;
	for (int i = 0; i < n; i++)
		size = MIN(size + parts[i].iov_len, ENCRYPT_AT_ONCE);
	if (size > SMALL_RECORD) { /* Several records share both buffers, ours and OpenSSL's. */
		buf_reserve(&tls->encrypted, size + size / 64);
		SSL_clear_mode(tls->ssl, SSL_MODE_RELEASE_BUFFERS);
	}
	clear_errors();
	while (all < size) {
		VmqBytes record = next_record(tls, parts, n, all, room);

		if (size > SMALL_RECORD && all + record.size >= size)
			SSL_set_mode(tls->ssl, SSL_MODE_RELEASE_BUFFERS);
		if (SSL_write_ex(tls->ssl, record.data, record.size, &written) != 1)
			return fail(tls);
		all += written;
		tls->packet_left -= MIN(tls->packet_left, written);
	}
	if (!send_encrypted(tls) && errno != EAGAIN)
		return -1;
	return (ssize_t) all;
}

/* A name with a zero byte inside would be taken for a shorter one, so it counts as none. */
static char *
take_name(const void *text, int size)
{
	return size > 0 && g_utf8_validate(text, size, NULL) ? g_strndup(text, (gsize) size) : NULL;
}

static int
kind_at(const X509_NAME *subject, int i)
{
	return OBJ_obj2nid(X509_NAME_ENTRY_get_object(X509_NAME_get_entry(subject, i)));
}

static bool
is_place(int kind)
{
	return kind == NID_domainComponent || kind == NID_countryName ||
	       kind == NID_stateOrProvinceName || kind == NID_localityName ||
	       kind == NID_organizationName || kind == NID_organizationalUnitName;
}

static bool
has_same_text(const X509_NAME_ENTRY *one, const X509_NAME_ENTRY *other)
{
	const ASN1_STRING *a = X509_NAME_ENTRY_get_data(one), *b = X509_NAME_ENTRY_get_data(other);

	return ASN1_STRING_length(a) == ASN1_STRING_length(b) &&
	       memcmp(ASN1_STRING_get0_data(a), ASN1_STRING_get0_data(b),
	              (size_t) ASN1_STRING_length(a)) == 0;
}

static bool
is_uid(int kind)
{
	return kind == NID_userId || kind == NID_uniqueIdentifier; /* OpenSSL's "UID" and "uid" */
}

/*
 * The Common Name that names the holder, which is the last (RFC 2818, 3.1). Directories also name
 * containers so: /DC=example/CN=Users/CN=alice. So if there are several, the subject must run from the
 * general to the specific and end with this name. Otherwise NULL.
 */
static X509_NAME_ENTRY *
find_common_name(const X509_NAME *subject)
{
	int last = -1, n = 0;

	for (int i = -1; (i = X509_NAME_get_index_by_NID(subject, NID_commonName, i)) >= 0; n++)
		last = i;
	if (last < 0)
		return NULL;

	X509_NAME_ENTRY *name = X509_NAME_get_entry(subject, last);
	bool is_in_order = is_place(kind_at(subject, 0)) || kind_at(subject, 0) == NID_commonName;

	for (int i = 0; i < X509_NAME_entry_count(subject); i++) {
		int  kind = kind_at(subject, i);
		bool is_beside = X509_NAME_ENTRY_set(X509_NAME_get_entry(subject, i)) ==
		                 X509_NAME_ENTRY_set(name);

		if (is_beside && kind == NID_commonName && i != last)
			return NULL;
		if (is_beside || kind == NID_pkcs9_emailAddress) /* which custom puts at the end */
			continue;
		is_in_order &= i < last || is_uid(kind);
	}
	return n == 1 || is_in_order ? name : NULL;
}

/* /UID=bob/CN=users and /UID=123/CN=dev1 have one form: only the operator knows who the holder is. */
static bool
has_rival_uid(const Tls *tls)
{
	X509 *cert = SSL_get0_peer_certificate(tls->ssl);

	if (tls->context->identity != TLS_IDENTITY_CN || tls->context->ignores_uid)
		return false;

	const X509_NAME       *subject = X509_get_subject_name(cert);
	const X509_NAME_ENTRY *name = find_common_name(subject);

	for (int i = 0; name != NULL && i < X509_NAME_entry_count(subject); i++)
		if (is_uid(kind_at(subject, i)) &&
		    !has_same_text(X509_NAME_get_entry(subject, i), name))
			return true;
	return false;
}

char *
tls_get_common_name(const Certificate *cert)
{
	X509_NAME_ENTRY *entry = find_common_name(X509_get_subject_name(cert));
	uint8_t *text = NULL;
	int size = entry != NULL ? ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(entry)) : 0;
	char *name = take_name(text, size);

	OPENSSL_free(text);
	return name;
}

/* The first DNS name or e-mail address. */
static char *
alternative_name(X509 *cert)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
	char          *name = NULL;

	for (int i = 0; name == NULL && i < sk_GENERAL_NAME_num(names); i++) {
		const GENERAL_NAME *one = sk_GENERAL_NAME_value(names, i);

		if (one->type == GEN_DNS || one->type == GEN_EMAIL)
			name = take_name(ASN1_STRING_get0_data(one->d.ia5),
			                 ASN1_STRING_length(one->d.ia5));
	}
	GENERAL_NAMES_free(names);
	return name;
}

/* A client may name any key, and then use the certificate of the other end instead. */
static bool
has_used_key(SSL *ssl)
{
	if (SSL_version(ssl) == TLS1_3_VERSION)
		return SSL_session_reused(ssl) == 1; /* contexts with keys have no tickets */
	return SSL_CIPHER_get_auth_nid(SSL_get_current_cipher(ssl)) == NID_auth_psk;
}

/* The client's name in its certificate, or that of its pre-shared key; NULL: it has none. */
static char *
find_user(const Tls *tls)
{
	X509 *cert = SSL_get0_peer_certificate(tls->ssl);

	if (tls->context->identity == TLS_IDENTITY_NONE)
		return NULL;
	if (cert == NULL)
		return has_used_key(tls->ssl) ? g_strdup(tls->credential.identity) : NULL;
	if (has_rival_uid(tls))
		return NULL;
	return tls->context->identity == TLS_IDENTITY_CN ? tls_get_common_name(cert)
	                                                 : alternative_name(cert);
}

static const char *
why_nameless(const Tls *tls)
{
	if (has_rival_uid(tls))
		return "the UID of its certificate differs from the Common Name; if that is the "
		       "user nevertheless, set tls.ignore_uid";
	return "its certificate does not have the name that identity asks for, or its Common Name "
	       "is not the most specific part of its subject";
}

int
tls_verify_client(X509_STORE_CTX *chain, G_GNUC_UNUSED void *unused)
{
	Tls *tls = SSL_get_app_data(
		X509_STORE_CTX_get_ex_data(chain, SSL_get_ex_data_X509_STORE_CTX_idx()));
	const VmqTls *context = SSL_CTX_get_app_data(SSL_get_SSL_CTX(tls->ssl));
	bool is_valid = X509_verify_cert(chain) == 1;
	/* OpenSSL applies a list in client_ca only with the option crl, which demands a current one. */
	int revoked = is_valid ? tls_find_revoked(context, X509_STORE_CTX_get0_chain(chain)) : -1;

	if (revoked >= 0) {
		X509_STORE_CTX_set_error(chain, X509_V_ERR_CERT_REVOKED);
		X509_STORE_CTX_set_error_depth(chain, revoked);
		is_valid = false;
	}
	X509_free(tls->offered);
	tls->offered = X509_STORE_CTX_get0_cert(chain);
	X509_up_ref(tls->offered);
	tls->has_bad_authority = !is_valid && X509_STORE_CTX_get_error_depth(chain) > 0;
	return is_valid;
}

/* Port scans and health checks offer neither a certificate nor a key. Call this before fail(). */
static bool
has_tried_to_log_in(const Tls *tls)
{
	return tls->offered != NULL || tls->offered_key != NULL ||
	       (SSL_get_state(tls->ssl) == TLS_ST_SR_CERT &&
	        ERR_GET_REASON(ERR_peek_last_error()) == SSL_R_EXCESSIVE_MESSAGE_SIZE);
}

/* Reports the refusal of a client for the cause in `transport.why`. Returns the handshake's errno. */
static int
refuse(const Tls *tls)
{
	CertificateText  text = {0};
	g_autofree char *user = NULL;
	g_autofree char *why =
		g_strconcat(tls->has_bad_authority ? "an authority above its certificate: " : "",
	                    tls->transport.why, NULL);
	TlsRefusal refusal = {tls->transport.address, why, "certificate", text.subject, NULL};

	if (tls->offered != NULL) {
		tls_describe(tls->offered, &text);
		refusal.user = user = tls->context->identity == TLS_IDENTITY_SAN
		                              ? alternative_name(tls->offered)
		                              : tls_get_common_name(tls->offered);
	} else if (tls->offered_key != NULL) {
		refusal.kind = "key";
		refusal.subject = refusal.user = tls->offered_key;
	}
	if (tls->context->on_refused != NULL)
		tls->context->on_refused(&refusal);
	return EPROTO;
}

/* They have been verified, and take more memory than an idle connection otherwise. */
static void
forget_authorities(Tls *tls)
{
	STACK_OF(X509) *chain = SSL_get_peer_cert_chain(tls->ssl);
	const STACK_OF(X509) *verified = SSL_get0_verified_chain(tls->ssl);

	while (sk_X509_num(chain) > 0) {
		X509 *sent = sk_X509_pop(chain);

		for (int i = 0; i < MIN(sk_X509_num(verified), 32); i++)
			if (ASN1_STRING_cmp(X509_get0_pubkey_bitstr(sent),
			                    X509_get0_pubkey_bitstr(sk_X509_value(verified, i))) ==
			    0)
				tls->credential.sent |= 1u << i;
		X509_free(sent);
	}
}

/* Returns the errno of a handshake that has failed. `error` is from SSL_get_error(). */
static int
fail_handshake(Tls *tls, int error)
{
	bool has_left = error != SSL_ERROR_SSL && tls->is_at_end && SSL_is_server(tls->ssl);

	fail(tls);
	if (has_left)
		tls->transport.why =
			"it left during the TLS handshake: it may not trust the broker's "
			"certificate";
	/* A reset is no sign of trouble: load balancers end their checks with one. */
	if ((error == SSL_ERROR_SSL || has_left) && !tls->is_health_check)
		tls->transport.trouble = TROUBLE_FAILED;
	return EPROTO;
}

static int
tls_handshake(Transport *transport)
{
	Tls *tls = (Tls *) transport;

	if (tls->is_complete) /* a transport above has a handshake of its own */
		return 0;

	/* If the client has refused us and left, its alert is still to be read. */
	int status = tls->has_received ? 0 : tls->lower->ops->handshake(tls->lower);

	transport_inherit(transport, tls->lower);
	if (status != 0)
		return status;
	ERR_clear_error();
	tls->n_without_data = 0;
	tls->is_drained = false;
	status = SSL_do_handshake(tls->ssl);

	int  error = SSL_get_error(tls->ssl, status);
	bool is_sent = send_encrypted(tls);

	transport->has_unread = tls->lower->has_unread;
	transport->wants_room = !is_sent;
	/* The client may have left before it could be told. */
	if (error == SSL_ERROR_SSL && has_tried_to_log_in(tls))
		return fail(tls), refuse(tls);
	if (error == SSL_ERROR_SSL && tls->context->on_refused != NULL &&
	    ERR_GET_REASON(ERR_peek_last_error()) == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) {
		tls->context->on_refused(&(TlsRefusal){.address = transport->address});
		return fail(tls), EPROTO;
	}
	/* A client that has not waited for its ticket may have sent all that it has. */
	if (!is_sent && errno != EAGAIN && (status != 1 || !SSL_is_server(tls->ssl)))
		return errno;
	if (status != 1 && error == SSL_ERROR_WANT_READ) {
		transport->trouble = tls->has_received ? TROUBLE_UNFINISHED : TROUBLE_NONE;
		return EAGAIN;
	}
	if (status != 1 && (tls->is_at_end || error == SSL_ERROR_SYSCALL) && !tls->has_received)
		return ECONNRESET; /* a health check */
	if (status != 1)
		return fail_handshake(tls, error);
	/* The configuration of the system may allow what `ciphers` cannot. */
	if (SSL_CIPHER_get_auth_nid(SSL_get_current_cipher(tls->ssl)) == NID_auth_null) {
		transport->why = "it has chosen an anonymous cipher, which proves nothing: add "
				 ":!aNULL to CipherString in openssl.cnf";
		transport->trouble = TROUBLE_FAILED;
		return EPROTO;
	}
	tls->user = find_user(tls);
	if (tls->user == NULL && tls->context->identity != TLS_IDENTITY_NONE &&
	    SSL_get0_peer_certificate(tls->ssl) != NULL) {
		transport->why = why_nameless(tls);
		return refuse(tls);
	}
	g_clear_pointer(&tls->offered_key, g_free);
	forget_authorities(tls);
	tls->is_complete = true;
	transport->wants_room = false;
	transport->user = tls->user;
	if (SSL_get0_peer_certificate(tls->ssl) != NULL ||
	    (tls->credential.key != NULL && has_used_key(tls->ssl)))
		transport->credential = &tls->credential;
	transport->has_unread = SSL_has_pending(tls->ssl);
	return 0;
}

static bool
tls_is_at_end(Transport *transport)
{
	Tls *tls = (Tls *) transport;

	return !SSL_has_pending(tls->ssl) && tls->lower->ops->is_at_end(tls->lower);
}

static bool
tls_end(Transport *transport)
{
	Tls *tls = (Tls *) transport;

	ERR_clear_error();
	SSL_shutdown(tls->ssl);
	send_encrypted(tls); /* one small record: the socket has just taken all others */
	return tls->lower->ops->end(tls->lower);
}

static void
tls_close(Transport *transport)
{
	Tls *tls = (Tls *) transport;

	tls->lower->ops->close(tls->lower);
	/* Otherwise OpenSSL would forget the session of a device that has lost its line. */
	SSL_set_shutdown(tls->ssl, SSL_SENT_SHUTDOWN);
	SSL_free(tls->ssl);
	vmq_tls_free(tls->context);
	buf_free(&tls->encrypted);
	buf_free(&tls->first);
	g_free(tls->credential.identity);
	g_free(tls->user);
	X509_free(tls->offered);
	g_free(tls->offered_key);
	g_free(tls);
}

static const Certificate *
tls_get_certificate(const Transport *transport)
{
	return SSL_get0_peer_certificate(((const Tls *) transport)->ssl);
}

static const TransportOps tls_ops = {
	.read = tls_read,
	.write = tls_write,
	.handshake = tls_handshake,
	.is_at_end = tls_is_at_end,
	.end = tls_end,
	.close = tls_close,
	.get_certificate = tls_get_certificate,
};

/* ---- pre-shared keys ---- */

/* Copies the key with this identity. Returns its size; 0: there is none. */
static unsigned
copy_key(Tls *tls, const char *identity, uint8_t *into, unsigned room)
{
	GBytes     *bytes = g_hash_table_lookup(tls->context->keys, identity);
	gsize       size = 0;
	const void *data = bytes != NULL ? g_bytes_get_data(bytes, &size) : NULL;

	if (size == 0 || size > room)
		return 0;
	memcpy(into, data, size);
	g_free(tls->credential.identity);
	tls->credential.identity = g_strdup(identity);
	tls->credential.key = bytes;
	return (unsigned) size;
}

static unsigned
find_key(SSL *ssl, const char *identity, uint8_t *key, unsigned room)
{
	Tls *tls = SSL_get_app_data(ssl);

	g_free(tls->offered_key);
	tls->offered_key = g_utf8_make_valid(identity, -1);
	return copy_key(tls, identity, key, room);
}

static unsigned
choose_key(SSL *ssl, const char *hint, char *identity, unsigned identity_room, uint8_t *key,
           unsigned room)
{
	Tls *tls = SSL_get_app_data(ssl);

	(void) hint;
	g_strlcpy(identity, tls->context->connect_identity, identity_room);
	return copy_key(tls, identity, key, room);
}

/* ---- creating ---- */

static Tls *
wrap(Transport *lower, VmqTls *context)
{
	Tls *tls = g_new0(Tls, 1);
	BIO *bio = BIO_new(context->bio);

	tls->transport.ops = &tls_ops;
	transport_inherit(&tls->transport, lower);
	tls->lower = lower;
	tls->context = tls_context_ref(context);
	tls->ssl = SSL_new(context->ssl->pdata[0]);
	tls->credential.ssl = tls->ssl;
	BIO_set_data(bio, tls);
	BIO_set_init(bio, 1);
	SSL_set_bio(tls->ssl, bio, bio);
	SSL_set_app_data(tls->ssl, tls);
	return tls;
}

Transport *
tls_accept(Transport *lower, void *context)
{
	Tls *tls = wrap(lower, context);

	if (g_hash_table_size(tls->context->keys) > 0)
		SSL_set_psk_server_callback(tls->ssl, find_key);
	SSL_set_accept_state(tls->ssl);
	return &tls->transport;
}

Transport *
tls_connect(Transport *lower, void *context)
{
	Tls *tls = wrap(lower, context);

	if (tls->context->connect_identity != NULL) {
		SSL_set_psk_client_callback(tls->ssl, choose_key);
		/* OpenSSL makes the session of such a key without a context, and compares it. */
		SSL_set_session_id_context(tls->ssl, NULL, 0);
	}
	if (tls->context->server_name != NULL)
		SSL_set_tlsext_host_name(tls->ssl, tls->context->server_name);
	SSL_set_connect_state(tls->ssl);
	tls->transport.wants_room = true; /* it speaks first */
	return &tls->transport;
}

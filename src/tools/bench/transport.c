/* SPDX-License-Identifier: Apache-2.0 */
/* transport.c - TLS and WebSocket, between the packets of a client and the bytes on its socket */
#include "tools/bench/transport.h"

#include "tools/bench/websocket.h"

#include <vibemq/text.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

struct TlsClient {
	SSL_CTX    *context;
	BIO_METHOD *bio;
};

struct Transport {
	SSL        *ssl; /* NULL: no TLS */
	const char *host, *ws_path;
	Websocket   websocket;

	/* OpenSSL reads from one and writes to the other, during a call only. */
	VmqBytes received;
	Buf     *to_send;
};

/* ---- between OpenSSL and its caller ---- */

static int
bio_read(BIO *bio, char *into, size_t room, size_t *size)
{
	Transport *transport = BIO_get_data(bio);
	VmqBytes  *received = &transport->received;

	*size = MIN(room, received->size);
	BIO_clear_retry_flags(bio);
	if (*size == 0) {
		BIO_set_retry_read(bio);
		return 0;
	}
	memcpy(into, received->data, *size);
	received->data += *size;
	received->size -= *size;
	return 1;
}

static int
bio_write(BIO *bio, const char *data, size_t size, size_t *written)
{
	Transport *transport = BIO_get_data(bio);

	buf_append(transport->to_send, data, size);
	*written = size;
	return 1;
}

static long
bio_ctrl(BIO *bio, int command, long number, void *data)
{
	(void) bio, (void) number, (void) data;
	return command == BIO_CTRL_FLUSH;
}

/* ---- settings ---- */

/* Always returns false. */
static bool
refuse(GError **error, const char *option, const char *path)
{
	const char *reason = ERR_reason_error_string(ERR_peek_error());

	g_set_error(error, G_OPTION_ERROR, G_OPTION_ERROR_BAD_VALUE, "--%s %s: %s", option, path,
	            reason != NULL ? reason : "cannot be used");
	return false;
}

static bool
use_authorities(SSL_CTX *context, BIO *pem)
{
	unsigned n = 0;

	for (X509 *one; (one = PEM_read_bio_X509_AUX(pem, NULL, NULL, NULL)) != NULL;
	     X509_free(one))
		n += X509_STORE_add_cert(SSL_CTX_get_cert_store(context), one) == 1;
	return n > 0;
}

static bool
use_chain(SSL_CTX *context, BIO *pem)
{
	X509 *one = PEM_read_bio_X509_AUX(pem, NULL, NULL, NULL);
	bool  is_used = one != NULL && SSL_CTX_use_certificate(context, one) == 1;

	X509_free(one);
	for (; is_used && (one = PEM_read_bio_X509(pem, NULL, NULL, NULL)) != NULL; X509_free(one))
		is_used = SSL_CTX_add1_chain_cert(context, one) == 1;
	return is_used;
}

static bool
use_key(SSL_CTX *context, BIO *pem)
{
	EVP_PKEY *key = PEM_read_bio_PrivateKey(pem, NULL, NULL, NULL);
	bool      is_used = key != NULL && SSL_CTX_use_PrivateKey(context, key) == 1;

	EVP_PKEY_free(key);
	return is_used;
}

static bool
load_file(SSL_CTX *context, const char *option, const char *path, bool (*use)(SSL_CTX *, BIO *),
          GError **error)
{
	if (path == NULL)
		return true;

	g_autoptr(GError) cause = NULL;
	g_autoptr(VmqText) text = vmq_text_load_pem(path, &cause);

	if (text == NULL) {
		g_set_error(error, G_OPTION_ERROR, G_OPTION_ERROR_BAD_VALUE, "--%s %s: %s", option,
		            path, cause->message);
		return false;
	}

	BIO *pem = BIO_new_mem_buf(vmq_text_get(text).data, -1);
	bool is_used = use(context, pem);

	/* OpenSSL reports the end of the text as an error, too. */
	if (!is_used ||
	    (ERR_peek_error() != 0 && ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE))
		is_used = refuse(error, option, path);
	ERR_clear_error();
	BIO_free(pem);
	return is_used;
}

static bool
load_files(SSL_CTX *context, const char *cafile, const char *cert, const char *key, GError **error)
{
	ERR_clear_error();
	return load_file(context, "cafile", cafile, use_authorities, error) &&
	       load_file(context, "cert", cert, use_chain, error) &&
	       load_file(context, "key", key, use_key, error);
}

TlsClient *
tls_client_new(const char *cafile, const char *cert, const char *key, bool is_insecure,
               GError **error)
{
	TlsClient *tls = g_new0(TlsClient, 1);

	tls->context = SSL_CTX_new(TLS_client_method());
	tls->bio = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "transport");
	BIO_meth_set_read_ex(tls->bio, bio_read);
	BIO_meth_set_write_ex(tls->bio, bio_write);
	BIO_meth_set_ctrl(tls->bio, bio_ctrl);
	SSL_CTX_set_min_proto_version(tls->context, TLS1_2_VERSION);
	SSL_CTX_set_options(tls->context, SSL_OP_NO_RENEGOTIATION);
	SSL_CTX_set_mode(tls->context, SSL_MODE_RELEASE_BUFFERS);
	SSL_CTX_set_verify(tls->context, is_insecure ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, NULL);
	if (cafile == NULL)
		SSL_CTX_set_default_verify_paths(tls->context);
	if (!load_files(tls->context, cafile, cert, key, error))
		g_clear_pointer(&tls, tls_client_free);
	return tls;
}

void
tls_client_free(TlsClient *tls)
{
	if (tls == NULL)
		return;
	SSL_CTX_free(tls->context);
	BIO_meth_free(tls->bio);
	g_free(tls);
}

/* ---- TLS ---- */

static void
start_tls(Transport *transport, const TlsClient *tls)
{
	BIO *bio = BIO_new(tls->bio);

	transport->ssl = SSL_new(tls->context);
	BIO_set_data(bio, transport);
	BIO_set_init(bio, 1);
	SSL_set_bio(transport->ssl, bio, bio);
	SSL_set_connect_state(transport->ssl);
	/* The certificate has to be that of an address or of a name; only names are sent. */
	if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(transport->ssl), transport->host) != 1) {
		SSL_set1_host(transport->ssl, transport->host);
		SSL_set_tlsext_host_name(transport->ssl, transport->host);
	}
	SSL_do_handshake(transport->ssl);
}

static const char *
explain(const SSL *ssl)
{
	long        verdict = SSL_get_verify_result(ssl);
	const char *reason = ERR_reason_error_string(ERR_peek_error());

	if (verdict != X509_V_OK && SSL_get_verify_mode(ssl) != SSL_VERIFY_NONE)
		return X509_verify_cert_error_string(verdict);
	return reason != NULL ? reason : "TLS failed";
}

/* Goes on with the handshake if necessary. Otherwise as transport_receive(), for TLS alone. */
static ssize_t
decrypt(Transport *transport, uint8_t *into, const char **why)
{
	SSL   *ssl = transport->ssl;
	size_t all = 0, n;
	int    status;

	ERR_clear_error();
	while ((status = SSL_read_ex(ssl, into + all, SSL3_RT_MAX_PLAIN_LENGTH, &n)) == 1)
		all += n;
	switch (SSL_get_error(ssl, status)) {
	case SSL_ERROR_WANT_READ:
	case SSL_ERROR_ZERO_RETURN: /* the end of the connection follows */
		return (ssize_t) all;
	default:
		*why = explain(ssl);
		return -1;
	}
}

static void
encrypt(Transport *transport, VmqBytes bytes)
{
	size_t written;

	/* It cannot fail: the BIO takes everything. */
	SSL_write_ex(transport->ssl, bytes.data, bytes.size, &written);
}

/* ---- transports ---- */

/* The request is the first thing that is sent through TLS. */
static void
request_websocket(Transport *transport, Buf *out)
{
	Buf request = {0};

	websocket_request(&request, transport->host, transport->ws_path);
	if (transport->ssl != NULL)
		encrypt(transport, buf_bytes(&request));
	else
		buf_append_bytes(out, buf_bytes(&request));
	buf_free(&request);
}

Transport *
transport_new(TlsClient *tls, const char *ws_path, const char *host, Buf *out)
{
	Transport *transport = g_new0(Transport, 1);

	transport->host = host;
	transport->ws_path = ws_path;
	transport->to_send = out;
	if (tls != NULL)
		start_tls(transport, tls);
	else
		request_websocket(transport, out);
	return transport;
}

void
transport_free(Transport *transport)
{
	if (transport == NULL)
		return;
	SSL_free(transport->ssl);
	websocket_clear(&transport->websocket);
	g_free(transport);
}

bool
transport_is_open(const Transport *transport)
{
	return transport->ws_path != NULL ? transport->websocket.is_open
	                                  : SSL_is_init_finished(transport->ssl);
}

void
transport_send(Transport *transport, VmqBytes packets, Buf *out)
{
	Buf frame = {0};

	transport->to_send = out;
	if (transport->ssl == NULL) {
		websocket_wrap(&transport->websocket, packets, out);
	} else if (transport->ws_path == NULL) {
		encrypt(transport, packets);
	} else {
		websocket_wrap(&transport->websocket, packets, &frame);
		encrypt(transport, buf_bytes(&frame));
		buf_free(&frame);
	}
}

ssize_t
transport_receive(Transport *transport, VmqBytes bytes, uint8_t *into, Buf *answer,
                  const char **why)
{
	Websocket *websocket = &transport->websocket;
	SSL       *ssl = transport->ssl;
	Buf        pongs = {0};
	ssize_t    n;

	if (ssl == NULL)
		return websocket_unwrap(websocket, bytes, into, answer, why);

	bool was_open = SSL_is_init_finished(ssl);

	transport->received = bytes;
	transport->to_send = answer;
	n = decrypt(transport, into, why);
	if (transport->ws_path == NULL || n < 0)
		return n;
	if (!was_open && SSL_is_init_finished(ssl))
		request_websocket(transport, answer);
	n = websocket_unwrap(websocket, (VmqBytes){into, (size_t) n}, into, &pongs, why);
	if (buf_size(&pongs) > 0)
		encrypt(transport, buf_bytes(&pongs));
	buf_free(&pongs);
	return n;
}

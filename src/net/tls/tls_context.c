/* SPDX-License-Identifier: Apache-2.0 */
/* tls_context.c - what the TLS connections of a listener, or of a plugin, have in common */
#include "net/tls/tls_priv.h"

#include <internal/certificates.h>
#include <vibemq/log.h>

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <vibemq/stream.h>

static int
choose_protocol(SSL *ssl, const uint8_t **out, uint8_t *out_size, const uint8_t *offered,
                unsigned size, void *unused)
{
	static const uint8_t known[] = "\4mqtt\10http/1.1";

	(void) ssl, (void) unused;
	return SSL_select_next_proto((uint8_t **) (void *) out, out_size, known, sizeof(known) - 1,
	                             offered, size) == OPENSSL_NPN_NEGOTIATED
	               ? SSL_TLSEXT_ERR_OK
	               : SSL_TLSEXT_ERR_NOACK;
}

static bool
load_certificate(VmqTls *context, SSL_CTX *ssl, const TlsCertificate *certificate, GError **error)
{
	if (!tls_read_chain(ssl, certificate->cert, error) ||
	    !tls_read_private_key(ssl, certificate->key, error))
		return false;
	tls_expiry_note_chain(&context->expiry, ssl);
	return true;
}

/*
 * The CRL of the authority that has signed the client's certificate is required, as with mosquitto.
 * Those of the authorities above it count if they are there.
 */
static int
allow_missing_crl(int is_valid, X509_STORE_CTX *chain)
{
	if (X509_STORE_CTX_get_error(chain) != X509_V_ERR_UNABLE_TO_GET_CRL ||
	    X509_STORE_CTX_get_error_depth(chain) == 0)
		return is_valid;
	X509_STORE_CTX_set_error(chain, X509_V_OK);
	return 1;
}

static bool
load_trust(VmqTls *context, SSL_CTX *ssl, const TlsSettings *settings, GError **error)
{
	X509_STORE *store = SSL_CTX_get_cert_store(ssl);

	if (settings->client_ca == NULL)
		return true;
	if (!tls_read_authorities(ssl, "client_ca", settings->client_ca, error))
		return false;
	context->client_ca = tls_expiry_of_authorities(store);
	SSL_CTX_set_cert_verify_callback(ssl, tls_verify_client, NULL);
	SSL_CTX_set_verify(
		ssl,
		SSL_VERIFY_PEER |
			(settings->require_client_cert ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0),
		NULL);
	if (settings->crl == NULL)
		return true;
	if (!tls_read_revocations(ssl, settings->crl, error))
		return false;
	X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
	SSL_CTX_set_verify(ssl, SSL_CTX_get_verify_mode(ssl), allow_missing_crl);
	/* When the CRL has expired, no client with a certificate can connect. */
	for (int i = 0; i < sk_X509_OBJECT_num(X509_STORE_get0_objects(store)); i++) {
		X509_CRL *crl = X509_OBJECT_get0_X509_CRL(
			sk_X509_OBJECT_value(X509_STORE_get0_objects(store), i));

		if (crl != NULL)
			tls_expiry_note_crl(&context->crl, crl);
	}
	return true;
}

/* The most certificates that lead from that of a client to an authority. */
#define CHAIN_DEPTH 8

static SSL_CTX *
make_ssl(VmqTls *context, const TlsSettings *settings)
{
	static const uint8_t name[] = "vibemq";
	SSL_CTX             *ssl = SSL_CTX_new(TLS_method());

	SSL_CTX_set_min_proto_version(ssl, settings->is_1_3_only ? TLS1_3_VERSION : TLS1_2_VERSION);
	SSL_CTX_set_options(ssl, SSL_OP_NO_RENEGOTIATION | SSL_OP_IGNORE_UNEXPECTED_EOF |
	                                 SSL_OP_CIPHER_SERVER_PREFERENCE |
	                                 SSL_OP_PRIORITIZE_CHACHA);
	SSL_CTX_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS);
	SSL_CTX_set_read_ahead(ssl, 1);
	/* Tickets need no memory here. Only listeners get a cache, in tls_context_succeed(). */
	SSL_CTX_set_session_cache_mode(ssl, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_session_id_context(ssl, name, sizeof(name) - 1);
	SSL_CTX_set_num_tickets(ssl, 1);
	SSL_CTX_set_alpn_select_cb(ssl, choose_protocol, NULL);
	SSL_CTX_set_app_data(ssl, context);
	if (settings->n_certificates > 1)
		SSL_CTX_set_cert_cb(ssl, tls_choose_certificate, context);
	SSL_CTX_set_max_cert_list(ssl, TLS_CHAIN_KIB * 1024);
	SSL_CTX_set_verify_depth(ssl, CHAIN_DEPTH);
	return ssl;
}

/*
 * The fastest first: what the machine prefers can cost ten times as much, and anybody may begin a
 * handshake. Where a group is unknown or not allowed, this fails and changes nothing.
 */
static void
set_groups(SSL_CTX *ssl, const char *groups)
{
	if (SSL_CTX_set1_groups_list(ssl, groups) != 1)
		ERR_clear_error();
}

/*
 * A resumed session would not tell which pre-shared key it has, and the certificate of its client
 * would not be verified again: it could have expired since, or have been revoked.
 */
static void
forbid_tickets(SSL_CTX *ssl)
{
	SSL_CTX_set_options(ssl, SSL_OP_NO_TICKET);
	SSL_CTX_set_num_tickets(ssl, 0);
}

static void
free_ssl(void *ssl)
{
	SSL_CTX_free(ssl);
}

static VmqTls *
make_context(TlsIdentity identity)
{
	VmqTls *context = g_new0(VmqTls, 1);

	g_atomic_ref_count_init(&context->refs);
	context->ssl = g_ptr_array_new_with_free_func(free_ssl);
	context->keys = g_hash_table_new_full(g_str_hash, g_str_equal, g_free,
	                                      (GDestroyNotify) g_bytes_unref);
	context->authorities = g_ptr_array_new();
	context->revocations = g_ptr_array_new();
	context->bio = tls_bio_method();
	context->expiry = context->client_ca = context->crl = TLS_NO_EXPIRY;
	context->identity = identity;
	return context;
}

static void
add_certificate(GChecksum *checksum, const X509 *cert)
{
	uint8_t  digest[EVP_MAX_MD_SIZE];
	unsigned size = 0;

	if (cert != NULL && X509_digest(cert, EVP_sha256(), digest, &size) == 1)
		g_checksum_update(checksum, digest, size);
}

/* It covers all that matters without client_ca and psk_file. A certificate implies its key. */
static char *
make_checksum(const VmqTls *context, const TlsSettings *settings)
{
	g_autoptr(GChecksum) checksum = g_checksum_new(G_CHECKSUM_SHA256);

	for (guint i = 0; i < context->ssl->len; i++) {
		STACK_OF(X509) *chain = NULL;

		add_certificate(checksum, SSL_CTX_get0_certificate(context->ssl->pdata[i]));
		SSL_CTX_get0_chain_certs(context->ssl->pdata[i], &chain);
		for (int k = 0; k < sk_X509_num(chain); k++)
			add_certificate(checksum, sk_X509_value(chain, k));
	}
	return g_strdup_printf("%s %u %d %d\n%s\n%s", g_checksum_get_string(checksum),
	                       context->ssl->len, settings->is_1_3_only, settings->records,
	                       settings->ciphers != NULL ? settings->ciphers : "-",
	                       settings->ciphers_1_3 != NULL ? settings->ciphers_1_3 : "-");
}

VmqTls *
tls_context_new(const TlsSettings *settings, GError **error)
{
	VmqTls  *context = make_context(settings->identity);
	unsigned n = MAX(settings->n_certificates, 1); /* none with pre-shared keys only */
	bool     is_good = true;
	bool     may_resume = settings->psk_file == NULL && settings->client_ca == NULL;

	context->records = settings->records;
	context->ignores_uid = settings->ignores_uid;
	context->on_refused = settings->on_refused;
	ERR_clear_error();
	for (unsigned i = 0; is_good && i < n; i++) {
		SSL_CTX *ssl = make_ssl(context, settings);

		if (!may_resume)
			forbid_tickets(ssl);
		/* With TLS 1.2 these are also the curves that certificates of clients may have. */
		set_groups(ssl, "X25519:P-256:P-384:P-521");
		set_groups(ssl,
		           "X25519MLKEM768:X25519:P-256:P-384:P-521"); /* from OpenSSL 3.5 on */
		g_ptr_array_add(context->ssl, ssl);
		is_good = tls_set_ciphers(ssl, settings, error) &&
		          (settings->n_certificates == 0 ||
		           load_certificate(context, ssl, &settings->certificates[i], error)) &&
		          load_trust(context, ssl, settings, error);
	}
	if (is_good)
		tls_list_trust(context);
	if (is_good && settings->psk_file != NULL)
		is_good = tls_read_shared_keys(context->keys, settings->psk_file, error);
	if (is_good && may_resume)
		context->checksum = make_checksum(context, settings);
	if (!is_good)
		g_clear_pointer(&context, vmq_tls_free);
	return context;
}

/*
 * The cache has the sessions of TLS 1.2 clients that take no ticket. Each needs about 1 KiB, so
 * a full cache takes about 3 % of the memory limit.
 */
#define CACHED_SESSIONS   20000
#define LIMIT_PER_SESSION (32 * 1024)

VmqTls *
tls_context_succeed(VmqTls *next, VmqTls *present, uint64_t memory_limit)
{
	uint64_t n = memory_limit != 0 ? 1 + memory_limit / LIMIT_PER_SESSION : CACHED_SESSIONS;

	if (next->checksum == NULL)
		return next;
	if (present != NULL && g_strcmp0(next->checksum, present->checksum) == 0) {
		vmq_tls_free(next);
		return tls_context_ref(present);
	}
	SSL_CTX_set_session_cache_mode(next->ssl->pdata[0], SSL_SESS_CACHE_SERVER);
	SSL_CTX_sess_set_cache_size(next->ssl->pdata[0], (long) MIN(n, CACHED_SESSIONS));
	return next;
}

/* Links between nodes have such keys. They read several records at once; malloc() maps larger blocks. */
#define LINK_READ_BYTES ((size_t) 100 * 1024)

VmqTls *
vmq_tls_new_with_keys(const VmqTlsKey *keys, unsigned n_keys)
{
	VmqTls  *context = make_context(TLS_IDENTITY_CN); /* here, the name of the key */
	SSL_CTX *ssl = make_ssl(context, &(TlsSettings){.is_1_3_only = true});

	g_assert(n_keys > 0);
	g_ptr_array_add(context->ssl, ssl);
	forbid_tickets(ssl);
	SSL_CTX_set_default_read_buffer_len(ssl, LINK_READ_BYTES);
	/* OpenSSL uses such keys with SHA-256 only. */
	SSL_CTX_set_ciphersuites(ssl, "TLS_AES_128_GCM_SHA256");
	set_groups(ssl, "X25519:P-256");
	/* No certificate is trusted, so nobody can use one instead of a key. */
	SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER, NULL);
	for (unsigned i = 0; i < n_keys; i++)
		g_hash_table_insert(context->keys, g_strdup(keys[i].name),
		                    g_bytes_new(keys[i].key, sizeof(keys[i].key)));
	context->connect_identity = g_strdup(keys[0].name);
	return context;
}

/* The server's certificate must be valid, and be for this host. */
static bool
trust_server(SSL_CTX *ssl, const VmqTlsServer *server, bool is_address, GError **error)
{
	X509_VERIFY_PARAM *param = SSL_CTX_get0_param(ssl);

	SSL_CTX_set_verify(ssl, SSL_VERIFY_PEER, NULL);
	X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
	if ((is_address ? X509_VERIFY_PARAM_set1_ip_asc(param, server->host)
	                : X509_VERIFY_PARAM_set1_host(param, server->host, 0)) != 1)
		return tls_refuse(error, "host", server->host);
	if (server->ca_file == NULL)
		return SSL_CTX_set_default_verify_paths(ssl) == 1 ||
		       tls_refuse(error, "ca_file", "of the system");
	return tls_read_authorities(ssl, "ca_file", server->ca_file, error);
}

VmqTls *
vmq_tls_new_for_server(const VmqTlsServer *server, GError **error)
{
	VmqTls        *context = make_context(TLS_IDENTITY_NONE);
	SSL_CTX       *ssl = make_ssl(context, &(TlsSettings){0});
	TlsCertificate own = {server->cert, server->key};
	bool           is_address = g_hostname_is_ip_address(server->host);

	ERR_clear_error();
	g_ptr_array_add(context->ssl, ssl);
	context->server_name = is_address ? NULL : g_strdup(server->host);
	if (!trust_server(ssl, server, is_address, error) ||
	    (server->cert != NULL && !load_certificate(context, ssl, &own, error)))
		g_clear_pointer(&context, vmq_tls_free);
	return context;
}

void
vmq_tls_accept_any_host(VmqTls *context)
{
	X509_VERIFY_PARAM *param = SSL_CTX_get0_param(context->ssl->pdata[0]);

	X509_VERIFY_PARAM_set1_host(param, NULL, 0);
	X509_VERIFY_PARAM_set1_ip(param, NULL, 0);
}

void
vmq_tls_require_1_3(VmqTls *context)
{
	SSL_CTX_set_min_proto_version(context->ssl->pdata[0], TLS1_3_VERSION);
}

VmqTls *
vmq_tls_new_with_certificate(const char *cert, const char *key, GError **error)
{
	TlsCertificate own = {cert, key};

	return tls_context_new(&(TlsSettings){.certificates = &own, .n_certificates = 1}, error);
}

bool
vmq_tls_set_alpn(VmqTls *context, const char *protocol)
{
	size_t  size = strlen(protocol);
	uint8_t list[1 + UINT8_MAX];

	if (size == 0 || size > UINT8_MAX)
		return false;
	list[0] = (uint8_t) size;
	memcpy(list + 1, protocol, list[0]);
	return SSL_CTX_set_alpn_protos(context->ssl->pdata[0], list, 1u + list[0]) == 0;
}

VmqTls *
tls_context_ref(VmqTls *context)
{
	g_atomic_ref_count_inc(&context->refs);
	return context;
}

void
vmq_tls_free(VmqTls *context)
{
	if (context == NULL || !g_atomic_ref_count_dec(&context->refs))
		return;
	g_ptr_array_unref(context->ssl);
	g_hash_table_unref(context->keys);
	g_ptr_array_unref(context->authorities);
	g_ptr_array_unref(context->revocations);
	g_free(context->connect_identity);
	g_free(context->server_name);
	g_free(context->checksum);
	BIO_meth_free(context->bio);
	g_free(context);
}

TlsTimes
tls_context_get_times(const VmqTls *context)
{
	if (context == NULL)
		return (TlsTimes){INT64_MAX, INT64_MAX, INT64_MAX, INT64_MAX};

	TlsTimes times = {tls_expiry_get_left_s(context->expiry),
	                  tls_expiry_get_left_s(context->client_ca),
	                  tls_expiry_get_left_s(context->crl)};

	times.first_s = MIN(tls_expiry_get_alert_s(context->expiry),
	                    tls_expiry_get_alert_s(context->client_ca));
	if (tls_expiry_is_due(context->crl))
		times.first_s = MIN(times.first_s, times.crl_s);
	return times;
}

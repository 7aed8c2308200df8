/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls_choice.c - which of the certificates of a listener a client gets
 *
 * OpenSSL could choose among types of keys itself, but by its own preference. Here the order of the
 * configuration counts, so a certificate that is added changes nothing for clients that worked before.
 */
#include "net/tls/tls_priv.h"

#include <openssl/x509v3.h>

/* In TLS 1.2, each cipher is for one type of key. */
static bool
shares_cipher(SSL *ssl, const EVP_PKEY *key)
{
	const STACK_OF(SSL_CIPHER) *offered = SSL_get_client_ciphers(ssl);
	const STACK_OF(SSL_CIPHER) *own = SSL_get_ciphers(ssl);
	bool is_rsa = EVP_PKEY_is_a(key, "RSA") || EVP_PKEY_is_a(key, "RSA-PSS");

	for (int i = 0; i < sk_SSL_CIPHER_num(own); i++) {
		const SSL_CIPHER *cipher = sk_SSL_CIPHER_value(own, i);

		if (SSL_CIPHER_get_auth_nid(cipher) != (is_rsa ? NID_auth_rsa : NID_auth_ecdsa))
			continue;
		for (int k = 0; k < sk_SSL_CIPHER_num(offered); k++)
			if (sk_SSL_CIPHER_value(offered, k) == cipher)
				return true;
	}
	return false;
}

/* In TLS 1.2, the groups of a client are also the curves of the certificates that it can use. */
static bool
knows_curve(SSL *ssl, const EVP_PKEY *key)
{
	int  n = (int) SSL_get1_groups(ssl, NULL);
	char name[64];

	if (n <= 0 || !EVP_PKEY_is_a(key, "EC") ||
	    EVP_PKEY_get_group_name(key, name, sizeof(name), NULL) != 1)
		return true;

	g_autofree int *groups = g_new(int, n);
	int             curve = OBJ_txt2nid(name);

	SSL_get1_groups(ssl, groups);
	for (int i = 0; i < n; i++)
		if (groups[i] == curve)
			return true;
	return false;
}

/* In TLS 1.3, each hash goes with one curve. */
static int
hash_of_curve(const EVP_PKEY *key)
{
	int bits = EVP_PKEY_get_bits(key);

	return bits <= 256 ? NID_sha256 : bits <= 384 ? NID_sha384 : NID_sha512;
}

static bool
knows_signature(SSL *ssl, const EVP_PKEY *key)
{
	int  n = SSL_get_sigalgs(ssl, -1, NULL, NULL, NULL, NULL, NULL);
	int  type = EVP_PKEY_get_base_id(key);
	bool is_1_3 = SSL_version(ssl) == TLS1_3_VERSION;

	for (int i = 0; i < n; i++) {
		int sign = NID_undef, hash = NID_undef;

		SSL_get_sigalgs(ssl, i, &sign, &hash, NULL, NULL, NULL);
		if (type == EVP_PKEY_RSA) {
			if (sign == EVP_PKEY_RSA_PSS || (sign == type && !is_1_3))
				return true;
		} else if (sign == type) {
			if (type != EVP_PKEY_EC || !is_1_3 || hash == hash_of_curve(key))
				return true;
		}
	}
	return n == 0; /* TLS 1.2 does not require the list */
}

static bool
can_use(SSL *ssl, const EVP_PKEY *key)
{
	return knows_signature(ssl, key) && (SSL_version(ssl) == TLS1_3_VERSION ||
	                                     (shares_cipher(ssl, key) && knows_curve(ssl, key)));
}

int
tls_choose_certificate(SSL *ssl, void *data)
{
	enum { FOR_ITS_HOST = 1, USABLE = 2 };
	const VmqTls *context = data;
	const char   *host = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
	SSL_CTX      *best = context->ssl->pdata[0];
	int           best_rank = 0;
	STACK_OF(X509) *chain = NULL;

	for (guint i = 0; i < context->ssl->len; i++) {
		SSL_CTX *one = context->ssl->pdata[i];
		int      rank = can_use(ssl, SSL_CTX_get0_privatekey(one)) ? USABLE : 0;

		if (host != NULL &&
		    X509_check_host(SSL_CTX_get0_certificate(one), host, 0, 0, NULL) == 1)
			rank += FOR_ITS_HOST;
		if (rank > best_rank) {
			best = one;
			best_rank = rank;
		}
	}
	SSL_CTX_get0_chain_certs(best, &chain);
	SSL_certs_clear(ssl);
	return SSL_use_cert_and_key(ssl, SSL_CTX_get0_certificate(best),
	                            SSL_CTX_get0_privatekey(best), chain, 1);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls_revocation.c - whether the certificate or key of a connected client is still accepted
 *
 * A reload asks this for every connection. Verifying their chains again would stop a worker for
 * seconds, so it only looks for the authority and for entries in the revocation lists.
 */
#include "net/tls/tls_priv.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

/* Moves the authorities that lead to a root to the front. An intermediate one verifies nothing by itself. */
static void
find_rooted(VmqTls *context)
{
	void   **all = context->authorities->pdata;
	unsigned n = 0;

	for (unsigned done = 0; done <= n; done++) { /* 0 looks for the roots */
		for (unsigned i = n; i < context->authorities->len; i++) {
			X509 *cert = all[i];

			if (done == 0 ? X509_self_signed(cert, 0) == 1
			              : X509_check_issued(all[done - 1], cert) == X509_V_OK) {
				all[i] = all[n];
				all[n++] = cert;
			}
		}
	}
	context->n_rooted = n;
}

void
tls_list_trust(VmqTls *context)
{
	const STACK_OF(X509_OBJECT) *objects =
		X509_STORE_get0_objects(SSL_CTX_get_cert_store(context->ssl->pdata[0]));

	for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
		const X509_OBJECT *object = sk_X509_OBJECT_value(objects, i);

		if (X509_OBJECT_get_type(object) == X509_LU_X509)
			g_ptr_array_add(context->authorities, X509_OBJECT_get0_X509(object));
		else if (X509_OBJECT_get_type(object) == X509_LU_CRL)
			g_ptr_array_add(context->revocations, X509_OBJECT_get0_X509_CRL(object));
	}
	find_rooted(context);
}

/* Returns its first index, or UINT_MAX. An authority that has renewed its certificate has kept its name and its key. */
static unsigned
find_authority(const VmqTls *context, const X509 *cert)
{
	for (unsigned i = 0; i < context->authorities->len; i++) {
		const X509 *authority = context->authorities->pdata[i];

		if (X509_subject_name_cmp(authority, cert) == 0 &&
		    EVP_PKEY_eq(X509_get0_pubkey(authority), X509_get0_pubkey(cert)) == 1)
			return i;
	}
	return UINT_MAX;
}

/* Two authorities may have the same name and the same serial numbers, so the signature decides. */
static bool
is_revoked(const VmqTls *context, X509 *cert, const X509 *issuer)
{
	for (unsigned i = 0; i < context->revocations->len; i++) {
		X509_CRL *list = context->revocations->pdata[i];

		if (X509_CRL_get0_by_cert(list, NULL, cert) == 1 &&
		    X509_CRL_verify(list, X509_get0_pubkey(issuer)) == 1)
			return true;
	}
	return false;
}

/* The chain leads from the client's certificate to a root. */
int
tls_find_revoked(const VmqTls *context, const STACK_OF(X509) * chain)
{
	int n = sk_X509_num(chain);

	for (int i = 0; i < n; i++)
		if (is_revoked(context, sk_X509_value(chain, i),
		               sk_X509_value(chain, MIN(i + 1, n - 1))))
			return i;
	return -1;
}

/* Each link up to a root must be in client_ca, or come from the client. */
static const char *
check_chain(const VmqTls *context, const STACK_OF(X509) * chain, uint32_t sent)
{
	int revoked = context != NULL ? tls_find_revoked(context, chain) : -1;

	if (revoked >= 0)
		return revoked == 0 ? "its certificate was revoked"
		                    : "an authority above its certificate was revoked";
	for (int i = 0; context != NULL && i < MIN(sk_X509_num(chain), 32); i++) {
		unsigned at = find_authority(context, sk_X509_value(chain, i));

		if (at < context->n_rooted)
			return NULL;
		if (at == UINT_MAX && i > 0 && !(sent >> i & 1))
			break;
	}
	return "the authority of its certificate is not in client_ca any more";
}

const char *
tls_context_find_revocation(const VmqTls *context, const TlsCredential *credential)
{
	if (context == SSL_CTX_get_app_data(SSL_get_SSL_CTX(credential->ssl)))
		return NULL;
	if (credential->identity == NULL) {
		const char *why = check_chain(context, SSL_get0_verified_chain(credential->ssl),
		                              credential->sent);

		ERR_clear_error();
		return why;
	}

	GBytes *key =
		context != NULL ? g_hash_table_lookup(context->keys, credential->identity) : NULL;

	return key != NULL && g_bytes_equal(key, credential->key)
	               ? NULL
	               : "its key is not in psk_file any more";
}

/* SPDX-License-Identifier: Apache-2.0 */
/* tls_expiry.c - when a chain of certificates stops working */
#include "net/tls_priv.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

void
tls_expiry_note(TlsExpiry *expiry, const ASN1_TIME *end, bool is_needed)
{
	struct tm date;

	if (end == NULL || ASN1_TIME_to_tm(end, &date) != 1)
		return;

	g_autoptr(GDateTime) utc =
		g_date_time_new_utc(date.tm_year + 1900, date.tm_mon + 1, date.tm_mday,
	                            date.tm_hour, date.tm_min, date.tm_sec);
	int64_t end_s = utc != NULL ? g_date_time_to_unix(utc) : 0;

	expiry->any_s = MIN(expiry->any_s, end_s);
	if (is_needed)
		expiry->needed_s = MIN(expiry->needed_s, end_s);
}

/* Of several copies of the issuer, the one that is valid longest. NULL: the chain has none. */
static X509 *
find_issuer(STACK_OF(X509) * chain, X509 *cert)
{
	X509 *best = NULL;

	for (int i = 0; i < sk_X509_num(chain); i++) {
		X509 *one = sk_X509_value(chain, i);

		if (X509_check_issued(one, cert) == X509_V_OK &&
		    (best == NULL ||
		     ASN1_TIME_compare(X509_get0_notAfter(one), X509_get0_notAfter(best)) > 0))
			best = one;
	}
	return best;
}

/*
 * A cross-signature is a root that an older root has signed, and a client that knows the newer root
 * ignores it. Nothing marks it as one. But a public root never signs a server's certificate itself,
 * and unlike most intermediate certificates it does not limit the length of the path below it.
 */
static bool
may_be_cross_signature(X509 *cert, int depth)
{
	return depth >= 2 && X509_get_pathlen(cert) < 0 &&
	       X509_check_issued(cert, cert) != X509_V_OK;
}

void
tls_expiry_note_chain(TlsExpiry *expiry, SSL_CTX *ssl)
{
	STACK_OF(X509) *chain = NULL;
	X509 *cert = SSL_CTX_get0_certificate(ssl);

	SSL_CTX_get0_chain_certs(ssl, &chain);
	for (int i = 0; i < sk_X509_num(chain); i++)
		tls_expiry_note(expiry, X509_get0_notAfter(sk_X509_value(chain, i)), false);
	/* A root is its own issuer, so only the length of the chain ends the search there. */
	for (int depth = 0; cert != NULL && depth <= MAX(sk_X509_num(chain), 0) &&
	                    !may_be_cross_signature(cert, depth);
	     depth++) {
		tls_expiry_note(expiry, X509_get0_notAfter(cert), true);
		cert = find_issuer(chain, cert);
	}
}

bool
tls_expiry_read_file(const char *path, TlsExpiry *expiry)
{
	SSL_CTX *ssl = SSL_CTX_new(TLS_method());

	SSL_CTX_set_security_level(ssl, 0); /* the library that uses the file judges its keys */

	bool is_read = tls_read_chain(ssl, path, NULL);

	if (is_read) {
		*expiry = TLS_NO_EXPIRY;
		tls_expiry_note_chain(expiry, ssl);
	}
	SSL_CTX_free(ssl);
	ERR_clear_error();
	return is_read;
}

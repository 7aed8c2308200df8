/* SPDX-License-Identifier: Apache-2.0 */
/* tls_expiry.c - when a chain of certificates or a revocation list stops working */
#include "net/tls/tls_priv.h"

#include "base/clock.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

int64_t
tls_expiry_to_unix(const ASN1_TIME *time)
{
	struct tm date;

	if (ASN1_TIME_to_tm(time, &date) != 1)
		return 0;

	g_autoptr(GDateTime) utc =
		g_date_time_new_utc(date.tm_year + 1900, date.tm_mon + 1, date.tm_mday,
	                            date.tm_hour, date.tm_min, date.tm_sec);

	return utc != NULL ? g_date_time_to_unix(utc) : 0;
}

int64_t
tls_expiry_get_left_s(TlsExpiry expiry)
{
	int64_t now_s = clock_wall_ms() / 1000;

	if (expiry.needed_s == INT64_MAX)
		return INT64_MAX;
	return now_s < expiry.start_s ? -1 : expiry.needed_s - now_s;
}

bool
tls_expiry_is_due(TlsExpiry expiry)
{
	return clock_wall_ms() / 1000 > expiry.due_s;
}

int64_t
tls_expiry_get_alert_s(TlsExpiry expiry)
{
	int64_t left_s = tls_expiry_get_left_s(expiry);

	return left_s < 0 || left_s > TLS_WARNING_S || tls_expiry_is_due(expiry) ? left_s
	                                                                         : INT64_MAX;
}

/* A list or certificate may last only a week or a day. It is then due in the last quarter of its time. */
static int64_t
find_due_s(int64_t start_s, int64_t end_s)
{
	return end_s - CLAMP(end_s / 4 - start_s / 4, 0, TLS_WARNING_S);
}

static void
note_needed(TlsExpiry *expiry, int64_t start_s, int64_t end_s)
{
	expiry->valid_from_s = MAX(expiry->valid_from_s, start_s);
	expiry->needed_s = MIN(expiry->needed_s, end_s);
	expiry->due_s = MIN(expiry->due_s, find_due_s(start_s, end_s));
}

void
tls_expiry_note_crl(TlsExpiry *expiry, const X509_CRL *crl)
{
	const ASN1_TIME *end = X509_CRL_get0_nextUpdate(crl);
	int64_t          start_s = tls_expiry_to_unix(X509_CRL_get0_lastUpdate(crl));
	int64_t          end_s = end != NULL ? tls_expiry_to_unix(end) : INT64_MAX;

	note_needed(expiry, start_s, end_s);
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
		expiry->any_s =
			MIN(expiry->any_s,
		            tls_expiry_to_unix(X509_get0_notAfter(sk_X509_value(chain, i))));
	/* A root is its own issuer, so only the length of the chain ends the search there. */
	for (int depth = 0; cert != NULL && depth <= MAX(sk_X509_num(chain), 0) &&
	                    !may_be_cross_signature(cert, depth);
	     depth++) {
		note_needed(expiry, tls_expiry_to_unix(X509_get0_notBefore(cert)),
		            tls_expiry_to_unix(X509_get0_notAfter(cert)));
		cert = find_issuer(chain, cert);
	}
}

static int
compare_starts(const X509 *const *one, const X509 *const *other)
{
	return ASN1_TIME_compare(X509_get0_notBefore(*one), X509_get0_notBefore(*other));
}

/*
 * Only roots are needed. OpenSSL accepts no intermediate authority without a valid root above it, and
 * clients may send a newer intermediate than the store has.
 */
TlsExpiry
tls_expiry_of_authorities(X509_STORE *store)
{
	STACK_OF(X509) *all = X509_STORE_get1_all_certs(store);
	int64_t now_s = clock_wall_ms() / 1000, from_s = INT64_MAX, until_s = INT64_MIN;
	int64_t intermediate_s = INT64_MIN; /* when the last one ends */

	sk_X509_set_cmp_func(all, compare_starts);
	sk_X509_sort(all);
	for (int i = 0; i < sk_X509_num(all); i++) {
		X509   *cert = sk_X509_value(all, i);
		int64_t start_s = tls_expiry_to_unix(X509_get0_notBefore(cert));
		int64_t end_s = tls_expiry_to_unix(X509_get0_notAfter(cert));

		if (X509_check_trust(cert, X509_TRUST_SSL_CLIENT, 0) != X509_TRUST_TRUSTED) {
			intermediate_s = MAX(intermediate_s, end_s);
		} else if (start_s <= until_s || until_s < now_s) {
			from_s = start_s > until_s ? start_s : from_s;
			until_s = MAX(until_s, end_s);
		}
	}
	sk_X509_pop_free(all, X509_free);
	return (TlsExpiry){MAX(until_s, 0),
	                   intermediate_s != INT64_MIN ? intermediate_s : INT64_MAX, from_s, 0,
	                   find_due_s(from_s, MAX(until_s, 0))};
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

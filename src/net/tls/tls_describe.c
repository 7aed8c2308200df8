/* SPDX-License-Identifier: Apache-2.0 */
/* tls_describe.c - a certificate as text for operators, and as bytes for plugins */
#include "net/tls/tls_priv.h"

#include "mqtt/utf8.h"

#include <openssl/err.h>

static void
format_name(const X509_NAME *name, char text[CERTIFICATE_NAME_BYTES + 1])
{
	BIO  *bio = BIO_new(BIO_s_mem());
	char *data = NULL;

	/* If a part cannot be decoded, those before it are still printed. */
	X509_NAME_print_ex(bio, name, 0,
	                   XN_FLAG_SEP_COMMA_PLUS | ASN1_STRFLGS_UTF8_CONVERT |
	                           ASN1_STRFLGS_ESC_CTRL);

	long             size = BIO_get_mem_data(bio, &data);
	g_autofree char *valid = g_utf8_make_valid(size > 0 ? data : "", size);

	g_strlcpy(text, valid, mqtt_utf8_cut(vmq_bytes(valid), CERTIFICATE_NAME_BYTES).size + 1);
	BIO_free(bio);
	ERR_clear_error();
}

void
tls_describe(const Certificate *certificate, CertificateText *text)
{
	format_name(X509_get_subject_name(certificate), text->subject);
	format_name(X509_get_issuer_name(certificate), text->issuer);
	text->end_s = tls_expiry_to_unix(X509_get0_notAfter(certificate));
}

char *
tls_format_subject(const Certificate *certificate)
{
	BIO  *bio = BIO_new(BIO_s_mem());
	char *data = NULL;
	bool  is_whole =
		X509_NAME_print_ex(bio, X509_get_subject_name(certificate), 0, XN_FLAG_RFC2253) > 0;
	long  size = BIO_get_mem_data(bio, &data);
	char *subject = is_whole ? g_strndup(data, (gsize) size) : g_strdup("");

	BIO_free(bio);
	ERR_clear_error();
	return subject;
}

GBytes *
tls_encode(const Certificate *certificate)
{
	uint8_t *der = NULL;
	int      size = i2d_X509(certificate, &der);
	GBytes  *bytes = size > 0 ? g_bytes_new(der, (gsize) size) : NULL;

	OPENSSL_free(der);
	return bytes;
}

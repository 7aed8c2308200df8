/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls_files.c - reads certificates, private keys, revocation lists and pre-shared keys
 *
 * OpenSSL does not open the files itself: it skips in silence a block that does not begin its line.
 */
#include "net/tls/tls_priv.h"

#include <gio/gio.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include <internal/text.h>
#include <vibemq/log.h>
#include <vibemq/text.h>

/* ---- errors ---- */

#define NONE_IN_FILE "there is none in this file, or not in PEM format"

static bool
refuse(GError **error, const char *option, const char *path, const char *reason)
{
	g_set_error(error, G_IO_ERROR, G_IO_ERROR_INVALID_ARGUMENT, "%s %s: %s", option, path,
	            reason);
	return false;
}

static bool
is_error(unsigned long error, int library, int reason)
{
	return ERR_GET_LIB(error) == library && ERR_GET_REASON(error) == reason;
}

bool
tls_refuse(GError **error, const char *option, const char *value)
{
	unsigned long first = ERR_peek_error(); /* the cause; later errors follow from it */
	const char   *reason = ERR_reason_error_string(first);

	if (is_error(first, ERR_LIB_PEM, PEM_R_NO_START_LINE))
		reason = NONE_IN_FILE;
	if (is_error(first, ERR_LIB_PEM, PEM_R_BAD_END_LINE) ||
	    is_error(first, ERR_LIB_PEM, PEM_R_BAD_BASE64_DECODE) ||
	    ERR_GET_LIB(first) == ERR_LIB_ASN1)
		reason = "a block of PEM is cut off or damaged: copy the file again";
	if (is_error(first, ERR_LIB_X509, X509_R_KEY_VALUES_MISMATCH) ||
	    is_error(first, ERR_LIB_SSL, SSL_R_NO_CERTIFICATE_ASSIGNED)) /* for such a key */
		reason = "does not belong to the certificate";
	return refuse(error, option, value, reason != NULL ? reason : "cannot be used");
}

/* `cause` is from <vibemq/text.h>, and names the file. */
static void
refuse_unreadable(GError **error, const char *option, const char *path, const GError *cause)
{
	g_autofree char *start = g_strdup_printf("cannot read \"%s\": ", path);

	if (g_str_has_prefix(cause->message, start))
		refuse(error, option, path, cause->message + strlen(start));
	else
		g_set_error(error, G_IO_ERROR, G_IO_ERROR_INVALID_ARGUMENT, "%s %s", option,
		            cause->message);
}

/* ---- PEM ---- */

typedef struct {
	VmqText *text;
	BIO     *bio;
	bool     has_passphrase;
} Pem;

static void
close_pem(Pem *pem)
{
	BIO_free(pem->bio);
	vmq_text_free(pem->text);
}

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(Pem, close_pem)

static bool
open_pem(Pem *pem, const char *option, const char *path, GError **error)
{
	g_autoptr(GError) cause = NULL;

	pem->text = vmq_text_load_pem(path, &cause);
	if (pem->text == NULL) {
		refuse_unreadable(error, option, path, cause);
		return false;
	}

	VmqBytes bytes = vmq_text_get(pem->text);

	pem->bio = BIO_new_mem_buf(bytes.data, (int) bytes.size);
	ERR_clear_error();
	return true;
}

/* Whether the last block could not be read because there are no more. */
static bool
is_at_end(void)
{
	if (!is_error(ERR_peek_error(), ERR_LIB_PEM, PEM_R_NO_START_LINE))
		return false;
	ERR_clear_error();
	return true;
}

/* OpenSSL would ask for the passphrase on the terminal, and wait. */
static int
refuse_passphrase(char *into, int room, int is_writing, void *data)
{
	Pem *pem = data;

	(void) into, (void) room, (void) is_writing;
	pem->has_passphrase = true;
	return -1;
}

bool
tls_read_chain(SSL_CTX *ssl, const char *path, GError **error)
{
	g_auto(Pem) pem = {0};

	if (!open_pem(&pem, "cert", path, error))
		return false;

	X509 *cert = PEM_read_bio_X509_AUX(pem.bio, NULL, refuse_passphrase, &pem);
	bool  is_good = cert != NULL && SSL_CTX_use_certificate(ssl, cert) == 1;

	X509_free(cert);
	while (is_good &&
	       (cert = PEM_read_bio_X509(pem.bio, NULL, refuse_passphrase, &pem)) != NULL) {
		is_good = SSL_CTX_add1_chain_cert(ssl, cert) == 1;
		X509_free(cert);
	}
	return (is_good && is_at_end()) || tls_refuse(error, "cert", path);
}

bool
tls_read_private_key(SSL_CTX *ssl, const char *path, GError **error)
{
	g_auto(Pem) pem = {0};

	if (!open_pem(&pem, "key", path, error))
		return false;

	EVP_PKEY *key = PEM_read_bio_PrivateKey(pem.bio, NULL, refuse_passphrase, &pem);

	if (key == NULL)
		return refuse(error, "key", path,
		              pem.has_passphrase
		                      ? "has a passphrase: store it without one, "
		                        "readable by vibemqd only"
		                      : "there is no whole private key in this PEM file");
	ERR_clear_error();

	bool is_good = SSL_CTX_use_PrivateKey(ssl, key) == 1 && SSL_CTX_check_private_key(ssl) == 1;

	EVP_PKEY_free(key);
	return is_good || tls_refuse(error, "key", path);
}

bool
tls_read_authorities(SSL_CTX *ssl, const char *option, const char *path, GError **error)
{
	g_auto(Pem) pem = {0};
	X509_STORE *store = SSL_CTX_get_cert_store(ssl);
	unsigned    n = 0;

	if (!open_pem(&pem, option, path, error))
		return false;

	STACK_OF(X509_INFO) *items = PEM_X509_INFO_read_bio(pem.bio, NULL, refuse_passphrase, &pem);

	if (items == NULL)
		return tls_refuse(error, option, path);
	for (int i = 0; i < sk_X509_INFO_num(items); i++) {
		const X509_INFO *item = sk_X509_INFO_value(items, i);

		if (item->x509 != NULL && X509_STORE_add_cert(store, item->x509) == 1 &&
		    SSL_CTX_add_client_CA(ssl, item->x509) == 1)
			n++;
		if (item->crl != NULL)
			X509_STORE_add_crl(store, item->crl);
	}
	sk_X509_INFO_pop_free(items, X509_INFO_free);
	return n > 0 || refuse(error, option, path, NONE_IN_FILE);
}

bool
tls_read_revocations(SSL_CTX *ssl, const char *path, GError **error)
{
	g_auto(Pem) pem = {0};
	bool      is_good = false;
	X509_CRL *crl;

	if (!open_pem(&pem, "crl", path, error))
		return false;
	while ((crl = PEM_read_bio_X509_CRL(pem.bio, NULL, refuse_passphrase, &pem)) != NULL) {
		is_good = X509_STORE_add_crl(SSL_CTX_get_cert_store(ssl), crl) == 1;
		X509_CRL_free(crl);
		if (!is_good)
			break;
	}
	return (is_good && is_at_end()) || tls_refuse(error, "crl", path);
}

/* ---- pre-shared keys ---- */

/* With an odd number of digits, a zero is put in front, as mosquitto does. NULL: they are no key. */
static GBytes *
parse_key(const char *digits)
{
	size_t n = strlen(digits), size = (n + 1) / 2;

	if (n == 0 || strspn(digits, "0123456789abcdefABCDEF") != n)
		return NULL;

	uint8_t *key = g_malloc0(size);

	for (size_t i = 0; i < n; i++) {
		uint8_t *byte = &key[(i + n % 2) / 2];

		*byte = (uint8_t) (*byte << 4 | g_ascii_xdigit_value(digits[i]));
	}
	return g_bytes_new_take(key, size);
}

/* "identity:key". Returns what is wrong with the line, or NULL. */
static const char *
add_key(GHashTable *keys, const char *path, const VmqTextLine *line)
{
	g_autofree char *identity = g_strdup(line->text);
	char            *colon = strrchr(identity, ':');
	g_autoptr(GBytes) key = colon != NULL ? parse_key(g_strchug(colon + 1)) : NULL;
	const char *doubt = NULL;

	if (key == NULL || colon == identity)
		return "is not \"identity:key\" with the key in hexadecimal digits";
	explicit_bzero(colon, strlen(colon));
	if (strlen(g_strchomp(identity)) > PSK_MAX_IDENTITY_LEN)
		doubt = "the identity is too long for OpenSSL, so it cannot connect";
	else if (g_bytes_get_size(key) > PSK_MAX_PSK_LEN)
		doubt = "the key is too long for OpenSSL, so it cannot be used";
	if (!g_hash_table_insert(keys, g_strdup(identity), g_steal_pointer(&key)))
		doubt = "the identity is also in an earlier line, whose key is not accepted";
	if (doubt != NULL)
		vmq_warn("settings", "psk_file %s:%u: %s", path, line->number, doubt);
	doubt = vmq_text_find_artifact(identity);
	if (doubt != NULL)
		vmq_warn("settings", "psk_file %s:%u: the identity has %s", path, line->number,
		         doubt);
	return NULL;
}

bool
tls_parse_shared_keys(GHashTable *keys, VmqText *text, const char *path, GError **error)
{
	for (VmqTextLine line; vmq_text_next(text, &line);) {
		const char *invisible = vmq_text_find_invisible(line.whole);
		const char *fault = add_key(keys, path, &line);

		if (fault != NULL)
			return vmq_text_fail(text, line.number, error, "%s%s%s", fault,
			                     invisible != NULL ? ": it has " : "",
			                     invisible != NULL ? invisible : "");
	}
	return true;
}

bool
tls_read_shared_keys(GHashTable *keys, const char *path, GError **error)
{
	g_autoptr(GError) cause = NULL;
	g_autoptr(VmqText) text =
		vmq_text_load(path, VMQ_TEXT_COMMENTS, VMQ_TEXT_MAX_BYTES, &cause);

	if (text == NULL || !tls_parse_shared_keys(keys, text, path, &cause)) {
		refuse_unreadable(error, "psk_file", path, cause);
		return false;
	}
	/* No error, as a reload that fails would leave the last key valid. */
	if (g_hash_table_size(keys) == 0)
		vmq_warn("settings", "psk_file %s has no keys, so no client can connect there",
		         path);
	return true;
}

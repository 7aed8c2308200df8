/* SPDX-License-Identifier: Apache-2.0 */
/* tls_ciphers.c - the ciphers that an operator has chosen for a listener */
#include "net/tls/tls_priv.h"

#include <gio/gio.h>
#include <openssl/err.h>

static bool
is_for_1_3(const SSL_CIPHER *cipher)
{
	return SSL_CIPHER_get_auth_nid(cipher) == NID_auth_any;
}

static unsigned
no_key(SSL *ssl, const char *hint, char *identity, unsigned identity_room, uint8_t *key,
       unsigned room)
{
	(void) ssl, (void) hint, (void) identity, (void) identity_room, (void) key, (void) room;
	return 0;
}

/* Whether a cipher of TLS 1.2 is left that the security level allows, and that fits the listener. */
static bool
has_usable_cipher(SSL_CTX *context, bool has_keys)
{
	SSL *ssl = SSL_new(context);
	bool is_found = false;

	SSL_set_psk_client_callback(ssl, no_key); /* or those for keys are not listed */

	STACK_OF(SSL_CIPHER) *ciphers = SSL_get1_supported_ciphers(ssl);

	for (int i = 0; i < sk_SSL_CIPHER_num(ciphers); i++) {
		int auth = SSL_CIPHER_get_auth_nid(sk_SSL_CIPHER_value(ciphers, i));

		is_found |= has_keys ? auth == NID_auth_psk
		                     : auth == NID_auth_rsa || auth == NID_auth_ecdsa;
	}
	sk_SSL_CIPHER_free(ciphers);
	SSL_free(ssl);
	return is_found;
}

static bool
has_cipher_for_1_3(const SSL_CTX *ssl)
{
	const STACK_OF(SSL_CIPHER) *ciphers = SSL_CTX_get_ciphers(ssl);

	for (int i = 0; i < sk_SSL_CIPHER_num(ciphers); i++)
		if (is_for_1_3(sk_SSL_CIPHER_value(ciphers, i)))
			return true;
	return false;
}

/* With an anonymous cipher a client would need no key. HIGH and ALL have some, at @SECLEVEL=0. */
static bool
set_list(SSL_CTX *ssl, const char *list)
{
	g_autofree char *safe = g_strconcat(list, ":!aNULL", NULL);

	return SSL_CTX_set_cipher_list(ssl, safe) == 1;
}

bool
tls_set_ciphers(SSL_CTX *ssl, const TlsSettings *settings, GError **error)
{
	bool has_keys = settings->psk_file != NULL;

	if (settings->ciphers_1_3 != NULL &&
	    (SSL_CTX_set_ciphersuites(ssl, settings->ciphers_1_3) != 1 ||
	     !has_cipher_for_1_3(ssl))) {
		g_set_error(error, G_IO_ERROR, G_IO_ERROR_INVALID_ARGUMENT,
		            "ciphers_tls13 \"%s\" has no cipher of TLS 1.3: write names such as "
		            "TLS_AES_128_GCM_SHA256, with colons between them",
		            settings->ciphers_1_3);
		return false;
	}
	if (settings->ciphers == NULL)
		return true;
	SSL_CTX_set_dh_auto(ssl, 1); /* DHE needs parameters */
	if (set_list(ssl, settings->ciphers) &&
	    (settings->is_1_3_only || has_usable_cipher(ssl, has_keys)))
		return true;
	g_set_error(error, G_IO_ERROR, G_IO_ERROR_INVALID_ARGUMENT,
	            "ciphers \"%s\" has no cipher of TLS 1.2 for %s: \"openssl ciphers -s -psk -v "
	            "ALL\" lists the names; weak ones also need :@SECLEVEL=0",
	            settings->ciphers, has_keys ? "pre-shared keys" : "certificates");
	return false;
}

static bool
share_cipher_for_1_2(const SSL_CTX *one, const SSL_CTX *other)
{
	const STACK_OF(SSL_CIPHER) *ours = SSL_CTX_get_ciphers(one);
	const STACK_OF(SSL_CIPHER) *theirs = SSL_CTX_get_ciphers(other);

	for (int i = 0; i < sk_SSL_CIPHER_num(ours); i++)
		for (int k = 0; k < sk_SSL_CIPHER_num(theirs); k++)
			if (sk_SSL_CIPHER_value(ours, i) == sk_SSL_CIPHER_value(theirs, k) &&
			    !is_for_1_3(sk_SSL_CIPHER_value(ours, i)))
				return true;
	return false;
}

/* `whole` has the ciphers of the list; those of `trial` are changed. */
static char *
doubt_name(const char *name, bool is_1_3, const SSL_CTX *whole, SSL_CTX *trial)
{
	if (is_1_3 ? SSL_CTX_set_ciphersuites(trial, name) != 1 || !has_cipher_for_1_3(trial)
	           : SSL_CTX_set_cipher_list(trial, name) != 1)
		return g_strdup_printf("OpenSSL has no cipher \"%s\" for TLS %s, so it is left out",
		                       name, is_1_3 ? "1.3" : "1.2");
	if (is_1_3 || share_cipher_for_1_2(trial, whole))
		return NULL;
	return g_strdup_printf("\"%s\" is left out: it is anonymous, or the list also removes it "
	                       "(DEFAULT removes CCM and others for good: write HIGH instead)",
	                       name);
}

char *
tls_doubt_ciphers(const char *list, bool is_1_3)
{
	g_auto(GStrv) names = g_strsplit_set(list, is_1_3 ? ":" : ":,; ", -1);
	SSL_CTX *whole = SSL_CTX_new(TLS_method()), *trial = SSL_CTX_new(TLS_method());
	char    *doubt = NULL;

	if (!is_1_3)
		set_list(whole, list);
	for (char **name = names; *name != NULL && doubt == NULL; name++) {
		if (!is_1_3 && name != names && g_str_has_prefix(*name, "DEFAULT"))
			doubt = g_strdup("\"DEFAULT\" is left out, because it counts only as the "
			                 "first name: write HIGH instead");
		else if (g_ascii_isalnum(*g_strstrip(*name))) /* others remove or sort ciphers */
			doubt = doubt_name(*name, is_1_3, whole, trial);
	}
	SSL_CTX_free(whole);
	SSL_CTX_free(trial);
	ERR_clear_error();
	return doubt;
}

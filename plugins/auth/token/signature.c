/* SPDX-License-Identifier: Apache-2.0 */
#include "token/signature.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rsa.h>
#include <string.h>

#define MIN_SECRET   32u  /* bytes; RFC 7518, 3.2 */
#define MIN_RSA_BITS 2048 /* RFC 7518, 3.3 */

typedef enum { FAMILY_HMAC, FAMILY_RSA, FAMILY_PSS, FAMILY_ECDSA, FAMILY_EDDSA } Family;

struct Algorithm {
	const char *name;
	Family      family;
	const EVP_MD *(*digest)(void);
	const char *curve; /* as OpenSSL calls it; for EdDSA, NULL is either */
};

static const Algorithm algorithms[] = {
	{"HS256", FAMILY_HMAC, EVP_sha256},
	{"HS384", FAMILY_HMAC, EVP_sha384},
	{"HS512", FAMILY_HMAC, EVP_sha512},
	{"RS256", FAMILY_RSA, EVP_sha256},
	{"RS384", FAMILY_RSA, EVP_sha384},
	{"RS512", FAMILY_RSA, EVP_sha512},
	{"PS256", FAMILY_PSS, EVP_sha256},
	{"PS384", FAMILY_PSS, EVP_sha384},
	{"PS512", FAMILY_PSS, EVP_sha512},
	{"ES256", FAMILY_ECDSA, EVP_sha256, SN_X9_62_prime256v1},
	{"ES384", FAMILY_ECDSA, EVP_sha384, SN_secp384r1},
	{"ES512", FAMILY_ECDSA, EVP_sha512, SN_secp521r1},
	{"EdDSA", FAMILY_EDDSA},
	{"Ed25519", FAMILY_EDDSA, NULL, SN_ED25519},
	{"Ed448", FAMILY_EDDSA, NULL, SN_ED448},
};

void
signature_key_clear(SignatureKey *key)
{
	if (key->secret != NULL) {
		gsize       size;
		const void *bytes = g_bytes_get_data(key->secret, &size);

		if (size > 0)
			explicit_bzero((void *) bytes, size);
		g_bytes_unref(key->secret);
	}
	EVP_PKEY_free(key->public);
	*key = (SignatureKey){0};
}

const Algorithm *
signature_find_algorithm(const char *name)
{
	for (size_t i = 0; i < G_N_ELEMENTS(algorithms); i++) {
		if (strcmp(algorithms[i].name, name) == 0)
			return &algorithms[i];
	}
	return NULL;
}

bool
signature_has_public_keys(const char *name)
{
	const Algorithm *algorithm = signature_find_algorithm(name);

	return algorithm != NULL && algorithm->family != FAMILY_HMAC;
}

static bool
is_rsa(const EVP_PKEY *key)
{
	return EVP_PKEY_is_a(key, "RSA") || EVP_PKEY_is_a(key, "RSA-PSS");
}

bool
signature_fits(const Algorithm *algorithm, const SignatureKey *key)
{
	char curve[32];

	if ((algorithm->family == FAMILY_HMAC) != (key->public == NULL))
		return false;
	switch (algorithm->family) {
	case FAMILY_HMAC:
		return g_bytes_get_size(key->secret) >=
		       (size_t) EVP_MD_get_size(algorithm->digest());
	case FAMILY_RSA:
		return EVP_PKEY_is_a(key->public, "RSA");
	case FAMILY_PSS:
		return is_rsa(key->public);
	case FAMILY_ECDSA:
		return EVP_PKEY_is_a(key->public, "EC") &&
		       EVP_PKEY_get_group_name(key->public, curve, sizeof(curve), NULL) == 1 &&
		       strcmp(curve, algorithm->curve) == 0;
	case FAMILY_EDDSA:
		return algorithm->curve != NULL ? EVP_PKEY_is_a(key->public, algorithm->curve)
		                                : EVP_PKEY_is_a(key->public, SN_ED25519) ||
		                                          EVP_PKEY_is_a(key->public, SN_ED448);
	}
	g_assert_not_reached();
}

static const char *
find_rsa_fault(const EVP_PKEY *key)
{
	BIGNUM *e = NULL;
	bool    is_sound = EVP_PKEY_get_bn_param(key, OSSL_PKEY_PARAM_RSA_E, &e) == 1 &&
	                BN_is_odd(e) && !BN_is_one(e); /* with 1, everybody can sign */
	int bits = EVP_PKEY_get_bits(key);

	BN_free(e);
	return bits < MIN_RSA_BITS             ? "an RSA key needs at least 2048 bits"
	       : bits > SIGNATURE_MAX_RSA_BITS ? "an RSA key may have at most 8192 bits"
	       : !is_sound                     ? "its numbers are not a public key"
	                                       : NULL;
}

const char *
signature_find_fault(const SignatureKey *key)
{
	if (key->public == NULL)
		return g_bytes_get_size(key->secret) < MIN_SECRET
		               ? "a secret needs at least 32 bytes"
		               : NULL;
	if (is_rsa(key->public))
		return find_rsa_fault(key->public);
	for (size_t i = 0; i < G_N_ELEMENTS(algorithms); i++) {
		if (signature_fits(&algorithms[i], key))
			return NULL;
	}
	return "only keys of RSA, P-256, P-384, P-521, Ed25519 and Ed448 are supported";
}

/* OpenSSL wants the two halves of a signature as DER. NULL if they have the wrong size. */
static uint8_t *
encode_halves(const EVP_PKEY *key, VmqBytes *signature)
{
	int half = (EVP_PKEY_get_bits(key) + 7) / 8;

	if (signature->size != 2 * (size_t) half)
		return NULL;

	ECDSA_SIG *halves = ECDSA_SIG_new();
	uint8_t   *der = g_malloc(signature->size + 16), *end = der;

	ECDSA_SIG_set0(halves, BN_bin2bn(signature->data, half, NULL),
	               BN_bin2bn(signature->data + half, half, NULL));
	*signature = (VmqBytes){der, (size_t) i2d_ECDSA_SIG(halves, &end)};
	ECDSA_SIG_free(halves);
	return der;
}

static bool
verify_public(const Algorithm *algorithm, EVP_PKEY *key, VmqBytes text, VmqBytes signature)
{
	g_autofree uint8_t *der = NULL;

	if (algorithm->family == FAMILY_ECDSA) {
		der = encode_halves(key, &signature);
		if (der == NULL)
			return false;
	}

	const EVP_MD *digest = algorithm->digest != NULL ? algorithm->digest() : NULL;
	EVP_MD_CTX   *context = EVP_MD_CTX_new();
	EVP_PKEY_CTX *options;
	bool          is_right =
		EVP_DigestVerifyInit(context, &options, digest, NULL, key) == 1 &&
		(algorithm->family != FAMILY_PSS ||
	         (EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) == 1 &&
	          EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) == 1)) &&
		EVP_DigestVerify(context, signature.data, signature.size, text.data, text.size) ==
			1;

	EVP_MD_CTX_free(context);
	ERR_clear_error();
	return is_right;
}

bool
signature_verify(const Algorithm *algorithm, const SignatureKey *key, VmqBytes text,
                 VmqBytes signature)
{
	if (key->public != NULL)
		return verify_public(algorithm, key->public, text, signature);

	gsize       size;
	const void *secret = g_bytes_get_data(key->secret, &size);
	uint8_t     expected[EVP_MAX_MD_SIZE];
	unsigned    expected_size = 0;

	return HMAC(algorithm->digest(), secret, (int) size, text.data, text.size, expected,
	            &expected_size) != NULL &&
	       signature.size == expected_size &&
	       CRYPTO_memcmp(expected, signature.data, expected_size) == 0;
}

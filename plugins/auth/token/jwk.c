/* SPDX-License-Identifier: Apache-2.0 */
#include "token/jwk.h"

#include <internal/base64.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <string.h>

#define MAX_SECRET     1024u
#define MAX_COORDINATE 66u

typedef struct {
	const char *type, *name;
	size_t      size; /* of a coordinate */
} Curve;

static const Curve curves[] = {
	{"EC", "P-256", 32},    {"EC", "P-384", 48},  {"EC", "P-521", 66},
	{"OKP", "Ed25519", 32}, {"OKP", "Ed448", 57},
};

static const Curve *
find_curve(JsonObject *jwk)
{
	for (size_t i = 0; i < G_N_ELEMENTS(curves); i++) {
		if (g_strcmp0(json_get_string(jwk, "kty"), curves[i].type) == 0 &&
		    g_strcmp0(json_get_string(jwk, "crv"), curves[i].name) == 0)
			return &curves[i];
	}
	return NULL;
}

static bool
may_verify(JsonNode *operations)
{
	JsonArray *list =
		JSON_NODE_HOLDS_ARRAY(operations) ? json_node_get_array(operations) : NULL;

	for (unsigned i = 0; list != NULL && i < json_array_get_length(list); i++) {
		JsonNode *item = json_array_get_element(list, i);

		if (json_node_get_value_type(item) == G_TYPE_STRING &&
		    (strcmp(json_node_get_string(item), "verify") == 0 ||
		     strcmp(json_node_get_string(item), "sign") == 0))
			return true;
	}
	return false;
}

const char *
jwk_get_text(JsonObject *jwk, const char *key)
{
	const char *text = json_get_string(jwk, key);

	return text != NULL && *text != '\0' ? text : NULL;
}

const char *
jwk_find_other_purpose(JsonObject *jwk)
{
	const char *type = jwk_get_text(jwk, "kty"), *use = jwk_get_text(jwk, "use");
	const char *algorithm = jwk_get_text(jwk, "alg");
	JsonNode   *operations = json_object_get_member(jwk, "key_ops");
	bool        has_curve = g_strcmp0(type, "EC") == 0 || g_strcmp0(type, "OKP") == 0;

	if (!has_curve && g_strcmp0(type, "RSA") != 0 && g_strcmp0(type, "oct") != 0)
		return "its kty is not RSA, EC, OKP or oct";
	if (has_curve && find_curve(jwk) == NULL)
		return "its crv is not P-256, P-384 or P-521 (EC), or Ed25519 or Ed448 (OKP)";
	if (use != NULL && strcmp(use, "sig") != 0)
		return "its use is not \"sig\"";
	if (operations != NULL && !json_is_empty(operations) && !may_verify(operations))
		return "its key_ops is not a list with \"verify\"";
	if (algorithm != NULL && signature_find_algorithm(algorithm) == NULL)
		return "its alg is not one of the algorithms in vibemq-auth(7)";
	return NULL;
}

bool
jwk_is_for_encryption(JsonObject *jwk)
{
	const char *algorithm = json_get_string(jwk, "alg");

	return g_strcmp0(json_get_string(jwk, "use"), "enc") == 0 ||
	       (algorithm != NULL && g_regex_match_simple("^(RSA|ECDH|A[0-9])", algorithm, 0, 0));
}

/* Some issuers write padding, or the other alphabet of Base64. */
static bool
read_bytes(JsonObject *jwk, const char *key, uint8_t *bytes, size_t max_size, size_t *size)
{
	const char *text = json_get_string(jwk, key);

	return text != NULL &&
	       vmq_base64_decode(vmq_bytes(text), BASE64_LAX, bytes, max_size, size);
}

/* Frees `numbers`. NULL if OpenSSL does not accept them. */
static EVP_PKEY *
build_public(const char *type, OSSL_PARAM_BLD *numbers)
{
	EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
	OSSL_PARAM   *params = OSSL_PARAM_BLD_to_param(numbers);
	EVP_PKEY     *key = NULL;

	if (EVP_PKEY_fromdata_init(context) != 1 ||
	    EVP_PKEY_fromdata(context, &key, EVP_PKEY_PUBLIC_KEY, params) != 1)
		key = NULL;
	ERR_clear_error();
	OSSL_PARAM_free(params);
	OSSL_PARAM_BLD_free(numbers);
	EVP_PKEY_CTX_free(context);
	return key;
}

static EVP_PKEY *
read_rsa(JsonObject *jwk)
{
	uint8_t n[SIGNATURE_MAX_RSA_BITS / 8 + 1], e[8];
	size_t  n_size, e_size;

	if (!read_bytes(jwk, "n", n, sizeof(n), &n_size) ||
	    !read_bytes(jwk, "e", e, sizeof(e), &e_size))
		return NULL;

	BIGNUM         *modulus = BN_bin2bn(n, (int) n_size, NULL);
	BIGNUM         *exponent = BN_bin2bn(e, (int) e_size, NULL);
	OSSL_PARAM_BLD *numbers = OSSL_PARAM_BLD_new();

	OSSL_PARAM_BLD_push_BN(numbers, OSSL_PKEY_PARAM_RSA_N, modulus);
	OSSL_PARAM_BLD_push_BN(numbers, OSSL_PKEY_PARAM_RSA_E, exponent);

	EVP_PKEY *key = build_public("RSA", numbers);

	BN_free(modulus);
	BN_free(exponent);
	return key;
}

/* Some issuers leave out the zeros at the beginning of a coordinate. */
static EVP_PKEY *
read_point(JsonObject *jwk, const Curve *curve)
{
	uint8_t x[MAX_COORDINATE], y[MAX_COORDINATE];
	uint8_t point[1 + 2 * MAX_COORDINATE] = {POINT_CONVERSION_UNCOMPRESSED};
	size_t  x_size, y_size;
	bool    is_ec = strcmp(curve->type, "EC") == 0;

	if (!read_bytes(jwk, "x", x, curve->size, &x_size) ||
	    (is_ec && !read_bytes(jwk, "y", y, curve->size, &y_size)))
		return NULL;

	OSSL_PARAM_BLD *numbers = OSSL_PARAM_BLD_new();

	if (!is_ec) {
		OSSL_PARAM_BLD_push_octet_string(numbers, OSSL_PKEY_PARAM_PUB_KEY, x, x_size);
		return build_public(curve->name, numbers);
	}
	memcpy(point + 1 + curve->size - x_size, x, x_size);
	memcpy(point + 1 + 2 * curve->size - y_size, y, y_size);
	OSSL_PARAM_BLD_push_utf8_string(numbers, OSSL_PKEY_PARAM_GROUP_NAME, curve->name, 0);
	OSSL_PARAM_BLD_push_octet_string(numbers, OSSL_PKEY_PARAM_PUB_KEY, point,
	                                 1 + 2 * curve->size);
	return build_public("EC", numbers);
}

const char *
jwk_read(JsonObject *jwk, SignatureKey *key)
{
	const Curve *curve = find_curve(jwk);

	*key = (SignatureKey){0};
	if (g_strcmp0(json_get_string(jwk, "kty"), "oct") == 0) {
		uint8_t secret[MAX_SECRET];
		size_t  size;

		if (!read_bytes(jwk, "k", secret, sizeof(secret), &size))
			return "k is not a secret in Base64";
		key->secret = g_bytes_new(secret, size);
		explicit_bzero(secret, size);
		return NULL;
	}
	key->public = curve != NULL ? read_point(jwk, curve) : read_rsa(jwk);
	return key->public != NULL ? NULL : "its numbers are not a public key";
}

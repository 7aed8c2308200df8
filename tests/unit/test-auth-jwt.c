/* SPDX-License-Identifier: Apache-2.0 */
#include "token/claims.h"
#include "token/jwt.h"
#include "unit.h"

#include <glib/gstdio.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>
#include <string.h>

#define NOW    1000000000
#define SECRET "a secret of more than thirty-two bytes"
#define ALICE  "{\"sub\":\"alice\",\"exp\":1000000100}"

/* ---- keys and tokens ---- */

static char *
encode(const void *bytes, size_t size)
{
	char *text = g_base64_encode(bytes, size);

	g_strdelimit(text, "+", '-');
	g_strdelimit(text, "/", '_');
	text[strcspn(text, "=")] = '\0';
	return text;
}

static EVP_PKEY *
rsa_key(void)
{
	static EVP_PKEY *key;

	if (key == NULL)
		key = EVP_RSA_gen(2048);
	return key;
}

static EVP_PKEY *
ec_key(void)
{
	static EVP_PKEY *key;

	if (key == NULL)
		key = EVP_EC_gen("P-256");
	return key;
}

static char *
public_pem(EVP_PKEY *key)
{
	BIO  *bio = BIO_new(BIO_s_mem());
	char *data;

	ck_assert_int_eq(PEM_write_bio_PUBKEY(bio, key), 1);

	long  size = BIO_get_mem_data(bio, &data);
	char *text = g_strndup(data, (gsize) size);

	BIO_free(bio);
	return text;
}

/* The signature of `text` as a token has it; the key NULL: HS256 with `secret`. */
static GBytes *
sign(const char *text, EVP_PKEY *key, const char *secret)
{
	uint8_t signature[512];
	size_t  size = sizeof(signature);

	if (key == NULL) {
		unsigned length;

		HMAC(EVP_sha256(), secret, (int) strlen(secret), (const uint8_t *) text,
		     strlen(text), signature, &length);
		return g_bytes_new(signature, length);
	}

	EVP_MD_CTX *context = EVP_MD_CTX_new();

	ck_assert_int_eq(EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL, key), 1);
	ck_assert_int_eq(
		EVP_DigestSign(context, signature, &size, (const uint8_t *) text, strlen(text)), 1);
	EVP_MD_CTX_free(context);
	if (EVP_PKEY_is_a(key, "EC")) {
		const uint8_t *at = signature;
		ECDSA_SIG     *halves = d2i_ECDSA_SIG(NULL, &at, (long) size);
		uint8_t        plain[64];

		BN_bn2binpad(ECDSA_SIG_get0_r(halves), plain, 32);
		BN_bn2binpad(ECDSA_SIG_get0_s(halves), plain + 32, 32);
		ECDSA_SIG_free(halves);
		return g_bytes_new(plain, sizeof(plain));
	}
	return g_bytes_new(signature, size);
}

static char *
make_token(const char *header, const char *claims, EVP_PKEY *key, const char *secret)
{
	g_autofree char *first = encode(header, strlen(header));
	g_autofree char *second = encode(claims, strlen(claims));
	g_autofree char *text = g_strconcat(first, ".", second, NULL);
	g_autoptr(GBytes) signature = sign(text, key, secret);
	gsize            size;
	const void      *bytes = g_bytes_get_data(signature, &size);
	g_autofree char *third = encode(bytes, size);

	return g_strconcat(text, ".", third, NULL);
}

/* Keys from a file with this text. */
static Keys *
load(const char *text, bool is_secret, GError **error)
{
	g_autofree char *dir = g_dir_make_tmp("vibemq-XXXXXX", NULL);
	g_autofree char *path = g_build_filename(dir, "keys", NULL);
	g_autoptr(Keys) keys = keys_new();
	bool is_loaded;

	ck_assert(g_file_set_contents(path, text, -1, NULL));
	is_loaded = (is_secret ? keys_add_secret_file : keys_add_file)(keys, path, error);
	g_unlink(path);
	g_rmdir(dir);
	return is_loaded ? g_steal_pointer(&keys) : NULL;
}

static Keys *
load_key(EVP_PKEY *key)
{
	g_autofree char *text = key != NULL ? public_pem(key) : g_strdup(SECRET "\n");
	Keys            *keys = load(text, key == NULL, NULL);

	ck_assert_ptr_nonnull(keys);
	return keys;
}

/* "" if the token is accepted, otherwise the reason. */
static const char *
try_token(const Keys *keys, const char *token)
{
	JwtResult result;
	g_autoptr(JsonObject) claims = jwt_verify(keys, vmq_bytes(token), NOW, &result);

	ck_assert_int_eq(claims != NULL, result.why == NULL);
	return claims != NULL ? "" : result.why;
}

#define assert_refused(keys, token, reason)                                                       \
	do {                                                                                      \
		const char *why_ = try_token(keys, token);                                        \
		ck_assert_msg(strstr(why_, reason) != NULL && *why_ != '\0', "%s: \"%s\"", token, \
		              why_);                                                              \
	} while (0)

/* ---- tests ---- */

START_TEST(a_token_is_accepted_if_its_key_has_signed_it)
{
	EVP_PKEY *const   keys[] = {NULL, rsa_key(), ec_key()};
	const char *const headers[] = {"{\"alg\":\"HS256\",\"typ\":\"JWT\"}", "{\"alg\":\"RS256\"}",
	                               "{\"alg\":\"ES256\",\"typ\":\"at+jwt\",\"kid\":\"x\"}"};

	for (unsigned i = 0; i < G_N_ELEMENTS(keys); i++) {
		g_autoptr(Keys) loaded = load_key(keys[i]);

		for (unsigned k = 0; k < G_N_ELEMENTS(keys); k++) {
			g_autofree char *token = make_token(headers[k], ALICE, keys[k], SECRET);

			ck_assert(jwt_is_token(vmq_bytes(token)));
			if (i == k)
				ck_assert_str_eq(try_token(loaded, token), "");
			else
				assert_refused(loaded, token, "no key has the algorithm");
		}
	}
}
END_TEST

/* The first is the most famous attack: a public key is no secret, and HS256 would take it as one. */
START_TEST(the_algorithm_is_that_of_the_key)
{
	g_autoptr(Keys) rsa = load_key(rsa_key());
	g_autofree char *pem = public_pem(rsa_key());
	g_autofree char *forged = make_token("{\"alg\":\"HS256\"}", ALICE, NULL, pem);
	g_autoptr(GError) error = NULL;

	assert_refused(rsa, forged, "no key has the algorithm");
	ck_assert_ptr_null(load(pem, true, &error));
	ck_assert_ptr_nonnull(strstr(error->message, "it is a PEM file: name it in \"keys\""));
}
END_TEST

START_TEST(forged_headers_are_refused)
{
	static const char *const headers[][2] = {
		{"{\"alg\":\"none\"}", "no key has the algorithm"},
		{"{\"alg\":\"None\"}", "no key has the algorithm"},
		{"{\"alg\":\"hs256\"}", "no key has the algorithm"},
		{"{\"alg\":\"\"}", "no key has the algorithm"},
		{"{\"alg\":\"HS512\"}", "no key has the algorithm"},
		{"{\"alg\":\"HS256\",\"typ\":\"JWE\"}", "another type"},
		{"{\"alg\":\"HS256\",\"typ\":7}", "another type"},
		{"{\"alg\":\"HS256\",\"crit\":[\"b64\"],\"b64\":false}", "crit"},
		{"{\"alg\":\"HS256\",\"crit\":null}", "crit"},
	};
	g_autoptr(Keys) keys = load_key(NULL);

	for (unsigned i = 0; i < G_N_ELEMENTS(headers); i++) {
		g_autofree char *token = make_token(headers[i][0], ALICE, NULL, SECRET);
		g_autofree char *unsigned_ =
			g_strndup(token, (gsize) (strrchr(token, '.') - token) + 1);

		ck_assert(jwt_is_token(vmq_bytes(token)));
		assert_refused(keys, token, headers[i][1]);
		assert_refused(keys, unsigned_, "not a signed JSON Web Token");
	}
}
END_TEST

START_TEST(a_token_with_one_changed_character_is_refused)
{
	EVP_PKEY *const   keys[] = {NULL, ec_key()};
	const char *const headers[] = {"{\"alg\":\"HS256\"}", "{\"alg\":\"ES256\"}"};

	for (unsigned i = 0; i < G_N_ELEMENTS(keys); i++) {
		g_autoptr(Keys) loaded = load_key(keys[i]);
		g_autofree char *token = make_token(headers[i], ALICE, keys[i], SECRET);

		for (char *at = token; *at != '\0'; at++) {
			char before = *at;

			*at = before == 'A' ? 'B' : 'A';
			ck_assert_str_ne(try_token(loaded, token), "");
			*at = before;
		}
		ck_assert_str_eq(try_token(loaded, token), "");
	}
}
END_TEST

START_TEST(forged_signatures_are_refused)
{
	g_autoptr(Keys) keys = load_key(ec_key());
	g_autofree char *token = make_token("{\"alg\":\"ES256\"}", ALICE, ec_key(), NULL);
	char            *third = strrchr(token, '.') + 1;
	g_autofree char *zeros = g_strnfill(86, 'A'); /* r and s are 0 */
	g_autofree char *longer = g_strconcat(token, "AAAA", NULL);
	g_autofree char *more = g_strconcat(token, ".AAAA", NULL);
	g_autofree char *padded = g_strconcat(token, "==", NULL);

	assert_refused(keys, longer, "signature");
	assert_refused(keys, more, "not a signed JSON Web Token");
	assert_refused(keys, padded, "not a signed JSON Web Token");
	memcpy(third, zeros, 86);
	assert_refused(keys, token, "signature of the token is wrong");
	third[-1] = '\0';
	assert_refused(keys, token, "not a signed JSON Web Token");
}
END_TEST

START_TEST(a_token_needs_a_time_at_which_it_expires)
{
	static const char *const claims[][2] = {
		{"{\"exp\":999999971}", ""}, /* within the leeway */
		{"{\"exp\":999999970}", "expired"},
		{"{\"exp\":1000000000.5}", ""},
		{"{\"exp\":1e300}", ""},
		{"{\"exp\":1000000100000,\"nbf\":1000000030000}", ""}, /* milliseconds */
		{"{\"exp\":1000000100000,\"nbf\":1000000031000}", "not valid yet"},
		{"{\"exp\":-1e300}", "no time at which it expires"},
		{"{\"exp\":1000000100000000000,\"nbf\":1000000031000000}", "not valid yet"},
		{"{\"exp\":\"1000000100\"}", "no time at which it expires"},
		{"{\"sub\":\"alice\"}", "no time at which it expires"},
		{"{\"exp\":1000000100,\"nbf\":1000000030}", ""},
		{"{\"exp\":1000000100,\"nbf\":1000000031}", "not valid yet"},
		{"{\"exp\":1000000100,\"nbf\":true}", "nbf is not a time"},
		{"[1]", "not a JSON object"},
		{"{\"exp\":1000000100,\"a\":\"x\\u0000y\"}", "not a JSON object"},
		{"{\"exp\":1000000100,\"a\":[[[[[[[[[[[[[[[[0]]]]]]]]]]]]]]]]}",
	         "not a JSON object"},
	};
	g_autoptr(Keys) keys = load_key(NULL);

	for (unsigned i = 0; i < G_N_ELEMENTS(claims); i++) {
		g_autofree char *token =
			make_token("{\"alg\":\"HS256\"}", claims[i][0], NULL, SECRET);
		const char *why = try_token(keys, token);

		ck_assert_msg((*why == '\0') == (*claims[i][1] == '\0') &&
		                      strstr(why, claims[i][1]) != NULL,
		              "%s: \"%s\"", claims[i][0], why);
	}
}
END_TEST

START_TEST(other_passwords_are_no_tokens)
{
	static const char *const passwords[] = {
		"",
		".",
		"secret",
		"a.b.c",
		"..",
		"eyJ.eyJ.x",
		"e30.e30.AAAA",          /* {} */
		"eyJhbGciOjF9.e30.AAAA", /* {"alg":1} */
		"WyJhbGciXQ.e30.AAAA",   /* ["alg"] */
	};
	g_autofree char *long_one = g_strnfill(65535, 'a');

	for (unsigned i = 0; i < G_N_ELEMENTS(passwords); i++)
		ck_assert_msg(!jwt_is_token(vmq_bytes(passwords[i])), "%s", passwords[i]);
	ck_assert(!jwt_is_token(vmq_bytes(long_one)));
	ck_assert(!jwt_is_token((VmqBytes){0}));
}
END_TEST

START_TEST(a_token_has_a_largest_size)
{
	g_autoptr(Keys) keys = load_key(NULL);
	g_autofree char *filler = g_strnfill(JWT_MAX_BYTES, ' ');
	g_autofree char *claims = g_strconcat(ALICE, filler, NULL);
	g_autofree char *token = make_token("{\"alg\":\"HS256\"}", claims, NULL, SECRET);

	assert_refused(keys, token, "longer than 16 KiB");
}
END_TEST

START_TEST(a_header_may_carry_certificates)
{
	g_autoptr(Keys) keys = load_key(rsa_key());
	g_autofree char *chain = g_strnfill(4000, 'A');
	g_autofree char *header = g_strdup_printf("{\"alg\":\"RS256\",\"x5c\":[\"%s\"]}", chain);
	g_autofree char *token = make_token(header, ALICE, rsa_key(), NULL);

	ck_assert_str_eq(try_token(keys, token), "");
}
END_TEST

/* ---- JSON Web Key Sets ---- */

static char *
jwk_of_ec(EVP_PKEY *key, const char *kid)
{
	uint8_t point[65];
	size_t  size;

	ck_assert_int_eq(EVP_PKEY_get_octet_string_param(key, OSSL_PKEY_PARAM_PUB_KEY, point,
	                                                 sizeof(point), &size),
	                 1);

	g_autofree char *x = encode(point + 1, 32), *y = encode(point + 33, 32);

	return g_strdup_printf("{\"kty\":\"EC\",\"crv\":\"P-256\",\"kid\":\"%s\",\"x\":\"%s\","
	                       "\"y\":\"%s\"}",
	                       kid, x, y);
}

static char *
jwk_of_rsa(EVP_PKEY *key, const char *kid)
{
	BIGNUM *n = NULL;
	uint8_t bytes[256];

	ck_assert_int_eq(EVP_PKEY_get_bn_param(key, OSSL_PKEY_PARAM_RSA_N, &n), 1);
	BN_bn2binpad(n, bytes, sizeof(bytes));
	BN_free(n);

	g_autofree char *modulus = encode(bytes, sizeof(bytes));

	return g_strdup_printf("{\"kty\":\"RSA\",\"kid\":\"%s\",\"use\":\"sig\",\"e\":\"AQAB\","
	                       "\"n\":\"%s\"}",
	                       kid, modulus);
}

START_TEST(the_kid_chooses_a_key_of_a_set)
{
	EVP_PKEY        *other = EVP_EC_gen("P-256");
	g_autofree char *first = jwk_of_ec(ec_key(), "one"), *second = jwk_of_ec(other, "two");
	g_autofree char *third = jwk_of_rsa(rsa_key(), "three");
	g_autofree char *text = g_strdup_printf(
		"{\"keys\":[%s,%s,%s,{\"kty\":\"OKP\",\"crv\":\"Ed25519\"},"
		"{\"kty\":\"RSA\",\"use\":\"enc\"},{\"kty\":\"EC\",\"crv\":\"P-384\"}]}",
		first, second, third);
	g_autoptr(Keys) keys = load(text, false, NULL);
	g_autofree char *right =
		make_token("{\"alg\":\"ES256\",\"kid\":\"two\"}", ALICE, other, NULL);
	g_autofree char *wrong =
		make_token("{\"alg\":\"ES256\",\"kid\":\"one\"}", ALICE, other, NULL);
	g_autofree char *unnamed = make_token("{\"alg\":\"ES256\"}", ALICE, other, NULL);
	g_autofree char *rsa = make_token("{\"alg\":\"RS256\"}", ALICE, rsa_key(), NULL);

	ck_assert_str_eq(try_token(keys, right), "");
	assert_refused(keys, wrong, "signature of the token is wrong");
	assert_refused(keys, unnamed, "does not tell which of several keys");
	ck_assert_str_eq(try_token(keys, rsa), ""); /* the only one for RS256 */
	EVP_PKEY_free(other);
}
END_TEST

START_TEST(unusable_files_of_keys_are_errors)
{
	static const char *const wrong[][2] = {
		{"", "neither a PEM file nor a JSON Web Key Set"},
		{"{\"keys\":[]}", "it has no key for signatures of a known algorithm"},
		{"{\"keys\":[7]}", "key 1: it is not an object"},
		{"{\"keys\":[{\"kty\":\"oct\",\"k\":\"AAAA\"}]}",
	         "key 1: a secret needs at least 32"},
		{"{\"keys\":[{\"kty\":\"RSA\",\"n\":\"AAAA\"}]}", "key 1: its numbers are not"},
		{"{\"keys\":[{\"kty\":\"RSA\",\"n\":\"wwww\",\"e\":\"AQAB\"}]}",
	         "at least 2048 bits"},
		{"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", "no public key"},
	};
	EVP_PKEY         *other = EVP_EC_gen("secp256k1");
	g_autofree char  *curve = public_pem(other), *pem = public_pem(ec_key());
	g_autofree char  *two = g_strconcat(pem, pem, NULL);
	const char *const files[][2] = {{curve, "only keys of RSA, P-256"},
	                                {two, "several keys need a JSON Web Key Set"}};

	for (unsigned i = 0; i < G_N_ELEMENTS(wrong) + G_N_ELEMENTS(files); i++) {
		const char *const *file =
			i < G_N_ELEMENTS(wrong) ? wrong[i] : files[i - G_N_ELEMENTS(wrong)];
		g_autoptr(GError) error = NULL;

		ck_assert_ptr_null(load(file[0], false, &error));
		ck_assert_msg(strstr(error->message, file[1]) != NULL, "%s", error->message);
	}
	EVP_PKEY_free(other);
}
END_TEST

/* ---- claims ---- */

static Claims *
read_claims(const char *text, const char **why)
{
	const ClaimRules rules = {"sub", "acl", "https://issuer", "mqtt"};
	g_autoptr(JsonObject) object = json_read_object(vmq_bytes(text));

	ck_assert_ptr_nonnull(object);
	return claims_read(object, &rules, why);
}

#define FOR_US "\"iss\":\"https://issuer\",\"aud\":\"mqtt\","

START_TEST(claims_tell_the_user_and_its_rights)
{
	const char *why;
	g_autoptr(Claims) claims = read_claims(
		"{" FOR_US "\"sub\":\"alice\",\"acl\":{\"publish\":[\"a/%u\"],\"deny\":[\"b\"]}}",
		&why);
	const FilterNames names = {"c", "alice"};

	ck_assert_ptr_nonnull(claims);
	ck_assert_str_eq(claims->username, "alice");
	ck_assert(rights_grant(claims->rights, VMQ_ACCESS_PUBLISH, "a/alice", &names));
	ck_assert(!rights_grant(claims->rights, VMQ_ACCESS_SUBSCRIBE, "a/alice", &names));
	ck_assert(rights_deny(claims->rights, "b", &names));
}
END_TEST

START_TEST(a_token_without_rights_gives_none)
{
	const char *why;
	g_autoptr(Claims) claims = read_claims("{" FOR_US "\"sub\":\"alice\"}", &why);
	const FilterNames names = {"c", "alice"};

	ck_assert(!rights_grant(claims->rights, VMQ_ACCESS_PUBLISH, "a", &names));
}
END_TEST

START_TEST(a_token_for_somebody_else_or_with_invalid_rights_is_refused)
{
	static const char *const wrong[][2] = {
		{"{\"sub\":\"a\",\"aud\":\"mqtt\"}", "issuer"},
		{"{\"sub\":\"a\",\"iss\":\"https://issuer\",\"aud\":[\"web\",7]}", "audience"},
		{"{\"sub\":\"a\",\"iss\":\"https://issuer\"}", "audience"},
		{"{\"sub\":\"a\",\"iss\":\"https://issuer.test\",\"aud\":\"mqtt\"}", "issuer"},
		{"{\"sub\":\"a\",\"iss\":\"https://\",\"aud\":\"mqtt\"}", "issuer"},
		{"{\"sub\":\"a\",\"iss\":\"https://issuer\",\"aud\":\"mqtt2\"}", "audience"},
		{"{\"sub\":\"a\",\"iss\":\"https://issuer\",\"aud\":[\"mqtt2\",\"\"]}", "audience"},
		{"{\"sub\":\"a\",\"iss\":\"https://issuer\",\"aud\":[]}", "audience"},
		{"{" FOR_US "\"sub\":\"\"}", "no user name"},
		{"{" FOR_US "\"sub\":7}", "no user name"},
		{"{" FOR_US "\"sub\":\"a\",\"acl\":[]}", "rights in the token are not valid"},
		{"{" FOR_US "\"sub\":\"a\",\"acl\":{\"denny\":[]}}", "rights in the token"},
		{"{" FOR_US "\"sub\":\"a\",\"acl\":{\"deny\":\"a\"}}", "rights in the token"},
		{"{" FOR_US "\"sub\":\"a\",\"acl\":{\"deny\":[\"a/#/b\"]}}", "rights in the token"},
	};

	for (unsigned i = 0; i < G_N_ELEMENTS(wrong); i++) {
		const char *why = NULL;

		ck_assert_ptr_null(read_claims(wrong[i][0], &why));
		ck_assert_msg(strstr(why, wrong[i][1]) != NULL, "%s: %s", wrong[i][0], why);
	}
}
END_TEST

/* ---- signatures ---- */

/* The right bytes follow a shortened signature in memory, so only its length can refuse it. */
START_TEST(only_the_whole_signature_counts)
{
	EVP_PKEY *const   keys[] = {NULL, ec_key()};
	const char *const algorithms[] = {"HS256", "ES256"};

	for (unsigned i = 0; i < G_N_ELEMENTS(keys); i++) {
		g_autoptr(Keys) loaded = load_key(keys[i]);
		g_autoptr(GBytes) right = sign("text", keys[i], SECRET);
		size_t      whole = g_bytes_get_size(right);
		uint8_t     bytes[80] = {0};
		const char *why;

		memcpy(bytes, g_bytes_get_data(right, NULL), whole);
		for (size_t size = 0; size <= sizeof(bytes); size++) {
			bool is_accepted =
				keys_verify(loaded, algorithms[i], NULL, vmq_bytes("text"),
			                    (VmqBytes){bytes, size}, &why);

			ck_assert_msg(is_accepted == (size == whole), "%s with %zu bytes",
			              algorithms[i], size);
		}
	}
}
END_TEST

START_TEST(a_token_that_is_cut_anywhere_is_refused)
{
	g_autoptr(Keys) keys = load_key(NULL);
	g_autofree char *token = make_token("{\"alg\":\"HS256\"}", ALICE, NULL, SECRET);

	ck_assert_str_eq(try_token(keys, token), "");
	while (*token != '\0') {
		token[strlen(token) - 1] = '\0';
		ck_assert_msg(*try_token(keys, token) != '\0', "%s", token);
	}
}
END_TEST

START_TEST(spaces_do_not_make_a_short_secret_long_enough)
{
	g_autofree char *padded = g_strdup_printf("%-40s", "short");
	g_autoptr(Keys) keys = load(padded, true, NULL);
	g_autofree char *token = make_token("{\"alg\":\"HS256\"}", ALICE, NULL, "short");

	assert_refused(keys, token, "signature of the token is wrong");
}
END_TEST

START_TEST(a_key_that_is_meant_for_something_else_verifies_nothing)
{
	static const char *const purposes[] = {"\"use\":\"enc\"", "\"key_ops\":[\"encrypt\"]"};
	g_autofree char         *jwk = jwk_of_ec(ec_key(), "one");
	g_autoptr(Keys) usable = load(jwk, false, NULL);

	ck_assert_ptr_nonnull(usable);
	ck_assert_ptr_null(load(jwk, true, NULL)); /* a public key is no secret */
	for (unsigned i = 0; i < G_N_ELEMENTS(purposes); i++) {
		g_autofree char *other = g_strdup_printf("{%s,%s", purposes[i], jwk + 1);

		ck_assert_msg(load(other, false, NULL) == NULL, "%s", other);
	}
}
END_TEST

/* With that exponent, the padded digest would be its own signature. */
START_TEST(an_rsa_key_with_the_exponent_1_is_refused)
{
	g_autofree char *modulus = g_strnfill(344, '_');
	g_autofree char *jwk =
		g_strdup_printf("{\"kty\":\"RSA\",\"e\":\"AQ\",\"n\":\"%s\"}", modulus);
	g_autoptr(GError) error = NULL;

	ck_assert_ptr_null(load(jwk, false, &error));
	ck_assert_ptr_nonnull(strstr(error->message, "its numbers are not a public key"));
}
END_TEST

START_TEST(a_token_may_have_lax_json_but_no_nul_or_wrong_surrogate_pair)
{
	static const char *const lax[] = {"\"a\tb\"", "\"\\'\"", "010", "\"\\uDBFF\\uDFFF\""};
	static const char *const wrong[] = {"\"\\0\"", "\"\\udc00\\udc00\"", "\"\\ud800\\udbff\"",
	                                    "\"\\ud800\\ue000\""};
	g_autoptr(Keys) keys = load_key(NULL);

	for (size_t i = 0; i < 2 * G_N_ELEMENTS(lax); i++) {
		g_autofree char *header = g_strdup_printf("{\"alg\":\"HS256\",\"x\":%s}",
		                                          (i % 2 ? wrong : lax)[i / 2]);
		g_autofree char *token = make_token(header, ALICE, NULL, SECRET);

		ck_assert_msg((*try_token(keys, token) != '\0') == i % 2, "%s", header);
	}
}
END_TEST

UNIT_MAIN("auth-jwt", a_token_is_accepted_if_its_key_has_signed_it,
          the_algorithm_is_that_of_the_key, forged_headers_are_refused,
          a_token_with_one_changed_character_is_refused, forged_signatures_are_refused,
          a_token_needs_a_time_at_which_it_expires, other_passwords_are_no_tokens,
          a_token_has_a_largest_size, a_header_may_carry_certificates,
          the_kid_chooses_a_key_of_a_set, unusable_files_of_keys_are_errors,
          claims_tell_the_user_and_its_rights, a_token_without_rights_gives_none,
          a_token_for_somebody_else_or_with_invalid_rights_is_refused,
          only_the_whole_signature_counts, a_token_that_is_cut_anywhere_is_refused,
          spaces_do_not_make_a_short_secret_long_enough,
          a_key_that_is_meant_for_something_else_verifies_nothing,
          an_rsa_key_with_the_exponent_1_is_refused,
          a_token_may_have_lax_json_but_no_nul_or_wrong_surrogate_pair)

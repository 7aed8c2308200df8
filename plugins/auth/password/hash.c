/* SPDX-License-Identifier: Apache-2.0 */
#include "password/hash.h"

#include "password/argon2_hash.h"
#include "password/salted.h"
#include "password/scram.h"

#include <crypt.h>
#include <errno.h>
#include <internal/base64.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <string.h>

#define DIGEST_SIZE 64u /* of SHA512 */
#define MAX_SALT 64u
#define MAX_ITERATIONS 10000000u
#define BCRYPT_BYTES   72u /* of a password; it ignores the others */

/* The hashes of crypt(3): their prefix, and the number of characters after the last $. */
static const struct {
	const char *prefix;
	size_t      tail;
} crypt_kinds[] = {
	{"$y$", 43},  {"$gy$", 43}, {"$7$", 43}, {"$2a$", 53},
	{"$2b$", 53}, {"$2y$", 53}, {"$6$", 86}, {"$5$", 43},
};

/* A hash of mosquitto_passwd(1). */
typedef struct {
	unsigned iterations; /* of PBKDF2; 0: it is a single SHA512 */
	uint8_t  salt[MAX_SALT], digest[DIGEST_SIZE];
	size_t   salt_size;
} MosquittoHash;

static bool
parse_mosquitto(const char *text, MosquittoHash *hash)
{
	if (text[0] != '$' || (text[1] != '6' && text[1] != '7') || text[2] != '$')
		return false;

	const char *salt = text + strlen("$6$");

	hash->iterations = 0;
	if (text[1] == '7') {
		char   *end;
		guint64 iterations = g_ascii_strtoull(salt, &end, 10);

		if (!g_ascii_isdigit(*salt) || *end != '$' || iterations == 0 ||
		    iterations > MAX_ITERATIONS)
			return false;
		hash->iterations = (unsigned) iterations;
		salt = end + 1;
	}

	const char *dollar = strchr(salt, '$');
	size_t      digest_size;

	return dollar != NULL &&
	       vmq_base64_decode((VmqBytes){(const uint8_t *) salt, (size_t) (dollar - salt)},
	                         BASE64_STRICT, hash->salt, MAX_SALT, &hash->salt_size) &&
	       vmq_base64_decode(vmq_bytes(dollar + 1), BASE64_STRICT, hash->digest, DIGEST_SIZE,
	                         &digest_size) &&
	       digest_size == DIGEST_SIZE;
}

static bool
is_crypt(const char *text)
{
	for (size_t i = 0; i < G_N_ELEMENTS(crypt_kinds); i++) {
		if (g_str_has_prefix(text, crypt_kinds[i].prefix))
			return strlen(strrchr(text, '$') + 1) == crypt_kinds[i].tail &&
			       strlen(text) < CRYPT_OUTPUT_SIZE &&
			       crypt_checksalt(text) != CRYPT_SALT_INVALID;
	}
	return false;
}

bool
hash_is_known(const char *hash)
{
	MosquittoHash parsed;
	ScramVerifier verifier;

	return parse_mosquitto(hash, &parsed) || scram_verifier_parse(hash, &verifier) ||
	       is_crypt(hash) || salted_is_valid(hash) || argon2_hash_find_fault(hash) == NULL;
}

/*
 * A run of digits that is long enough for a digest: 16 in hexadecimal, as old MySQL has, or 22 in any
 * alphabet of Base64, as MD5 has. Words in lower case are no digest.
 */
static bool
has_digest(const char *text)
{
	return g_regex_match_simple("[0-9A-Fa-f]{16}|(?=[-+./_a-z]*[0-9A-Z])[-+./_0-9A-Za-z]{22}",
	                            text, G_REGEX_RAW, 0);
}

/* DES and BSDi of crypt(5), whose last digit has four bits; and marks of locked accounts, such as *LK*. */
static bool
is_of_old_unix(const char *text)
{
	return g_regex_match_simple("^[!*]*(?=.+[A-Z])(_[./0-9A-Za-z]{6})?[./0-9A-Za-z]{12}"
	                            "[.26AEIMQUYcgkosw]$|^\\*[A-Z]+\\*",
	                            text, G_REGEX_RAW, 0);
}

bool
hash_may_be_foreign(const char *text)
{
	const char *brace = text[0] == '{' ? strchr(text, '}') : NULL; /* {SSHA}, {bcrypt} */
	bool has_fields = strchr(text, '$') != strrchr(text, '$'); /* PBKDF2$sha512$100000$... */

	return text[0] == '$' || (text[0] != '\0' && text[strspn(text, "!*")] == '\0') ||
	       (brace != NULL && strlen(brace) > 12) || (has_fields && strlen(text) >= 28) ||
	       strchr(text, ':') != strrchr(text, ':') || /* 1000:SALT:HASH */
	       has_digest(text) || is_of_old_unix(text);
}

/* The value of a digit of crypt(5); 64 for any other character. */
static unsigned
read_digit(char digit)
{
	static const char digits[] =
		"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
	const char *found = strchr(digits, digit);

	return found != NULL ? (unsigned) (found - digits) : 64;
}

/*
 * yescrypt and scrypt fill N blocks of 128 * r bytes. Parameters of several digits, which libcrypt
 * does not choose, count as all the memory that there is.
 */
static uint64_t
get_crypt_bytes(const char *hash)
{
	const char *at = strchr(hash + 1, '$') + 1;
	unsigned    log_n, r;

	if (g_str_has_prefix(hash, "$y$") || g_str_has_prefix(hash, "$gy$")) {
		log_n = read_digit(at[1]) + 1;
		r = read_digit(at[2]) + 1;
	} else if (g_str_has_prefix(hash, "$7$")) {
		log_n = read_digit(at[0]);
		r = g_str_has_prefix(at + 2, "....") ? read_digit(at[1]) : UINT_MAX;
	} else {
		return 0;
	}
	return log_n <= 48 && r <= 48 ? (uint64_t) 128 * r << log_n : UINT64_MAX;
}

HashCost
hash_get_cost(const char *hash)
{
	MosquittoHash parsed;

	if (parse_mosquitto(hash, &parsed))
		return (HashCost){MAX(parsed.iterations, 1), 0};
	if (g_str_has_prefix(hash, SALTED_PREFIX))
		return (HashCost){salted_count_rounds(hash), 0};
	if (g_str_has_prefix(hash, ARGON2_HASH_PREFIX))
		return (HashCost){UINT_MAX, argon2_hash_get_bytes(hash)};
	return (HashCost){UINT_MAX, get_crypt_bytes(hash)};
}

static bool
verify_mosquitto(const MosquittoHash *hash, const char *password)
{
	uint8_t digest[DIGEST_SIZE];
	size_t  length = strlen(password);
	bool    made;

	if (hash->iterations > 0) {
		made = PKCS5_PBKDF2_HMAC(password, (int) length, hash->salt, (int) hash->salt_size,
		                         (int) hash->iterations, EVP_sha512(), sizeof digest,
		                         digest) == 1;
	} else {
		EVP_MD_CTX *context = EVP_MD_CTX_new();

		made = EVP_DigestInit_ex(context, EVP_sha512(), NULL) == 1 &&
		       EVP_DigestUpdate(context, password, length) == 1 &&
		       EVP_DigestUpdate(context, hash->salt, hash->salt_size) == 1 &&
		       EVP_DigestFinal_ex(context, digest, NULL) == 1;
		EVP_MD_CTX_free(context);
	}

	bool equal = made && CRYPTO_memcmp(digest, hash->digest, sizeof digest) == 0;

	explicit_bzero(digest, sizeof digest);
	return equal;
}

static bool
verify_crypt(const char *hash, const char *password)
{
	struct crypt_data *data = g_new0(struct crypt_data, 1);
	/*
	 * Not crypt_r(): the sanitizers replace it by a wrapper, which looks for the real function before
	 * this plugin has loaded libcrypt.
	 */
	const char        *made = crypt_rn(password, hash, data, sizeof *data);
	size_t             length = strlen(hash);
	bool               equal =
		made != NULL && strlen(made) == length && CRYPTO_memcmp(made, hash, length) == 0;

	explicit_bzero(data, sizeof *data);
	g_free(data);
	return equal;
}

bool
hash_verify(const char *hash, const char *password)
{
	MosquittoHash parsed;
	ScramVerifier verifier;

	if (parse_mosquitto(hash, &parsed))
		return verify_mosquitto(&parsed, password);
	if (scram_verifier_parse(hash, &verifier))
		return scram_verifier_matches(&verifier, password);
	if (g_str_has_prefix(hash, ARGON2_HASH_PREFIX))
		return argon2_hash_matches(hash, password);
	if (g_str_has_prefix(hash, SALTED_PREFIX))
		return salted_matches(hash, password);
	return verify_crypt(hash, password);
}

bool
hash_is_of(const char *hash, const char *password)
{
	return (!g_str_has_prefix(hash, "$2") || strlen(password) < BCRYPT_BYTES) &&
	       hash_verify(hash, password);
}

bool
hash_is_current(const char *hash)
{
	return g_str_has_prefix(hash, "$y$");
}

uint32_t
hash_digest(const char *hash)
{
	return MAX(g_str_hash(hash), 1);
}

char *
hash_make(const char *password, GError **error)
{
	char               setting[CRYPT_GENSALT_OUTPUT_SIZE];
	struct crypt_data *data = g_new0(struct crypt_data, 1);
	char              *hash = NULL;

	if (crypt_gensalt_rn("$y$", 0, NULL, 0, setting, sizeof setting) != NULL) {
		const char *made = crypt_rn(password, setting, data, sizeof *data);

		hash = made != NULL && made[0] == '$' ? g_strdup(made) : NULL;
	}
	if (hash == NULL)
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_FAILED,
		            "cannot hash the password: %s", g_strerror(errno));
	explicit_bzero(data, sizeof *data);
	g_free(data);
	return hash;
}

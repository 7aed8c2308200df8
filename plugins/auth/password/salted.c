/* SPDX-License-Identifier: Apache-2.0 */
/* salted.c - the salted hashes of EMQX's user database */
#include "password/salted.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <string.h>

#define MIN_HASH_BYTES 8u /* a shorter one would admit wrong passwords */

static const struct {
	const char *name;
	const EVP_MD *(*get)(void);
} digests[] = {
	{"md5", EVP_md5},       {"sha", EVP_sha1},      {"sha224", EVP_sha224},
	{"sha256", EVP_sha256}, {"sha384", EVP_sha384}, {"sha512", EVP_sha512},
};

typedef struct {
	const EVP_MD *digest;
	guint64       iterations; /* 0: it is not PBKDF2 */
	bool          may_be_prefix, may_be_suffix;
	uint8_t       salt[SALTED_MAX_BYTES], hash[SALTED_MAX_BYTES];
	size_t        salt_size, hash_size;
} Salted;

static const EVP_MD *
find_digest(const char *name)
{
	for (size_t i = 0; i < G_N_ELEMENTS(digests); i++)
		if (g_str_equal(digests[i].name, name))
			return digests[i].get();
	return NULL;
}

size_t
salted_get_size(const char *digest)
{
	const EVP_MD *found = find_digest(digest);

	return found != NULL ? (size_t) EVP_MD_get_size(found) : 0;
}

static bool
read_hex(const char *text, uint8_t bytes[SALTED_MAX_BYTES], size_t *size)
{
	for (*size = 0; *text != '\0'; text += 2) {
		int high = g_ascii_xdigit_value(text[0]), low = g_ascii_xdigit_value(text[1]);

		if (high < 0 || low < 0 || *size == SALTED_MAX_BYTES)
			return false;
		bytes[(*size)++] = (uint8_t) (high << 4 | low);
	}
	return true;
}

static char *
write_hex(VmqBytes bytes)
{
	char *hex = g_malloc0(2 * bytes.size + 1);

	for (size_t i = 0; i < 2 * bytes.size; i++)
		hex[i] = "0123456789abcdef"[bytes.data[i / 2] >> (i % 2 == 0 ? 4 : 0) & 15];
	return hex;
}

static bool
parse(const char *text, Salted *out)
{
	if (!g_str_has_prefix(text, SALTED_PREFIX))
		return false;

	g_auto(GStrv) parts = g_strsplit(text + strlen(SALTED_PREFIX), "$", 4);

	if (g_strv_length(parts) != 4)
		return false;

	bool is_either = g_str_equal(parts[1], "either");

	*out = (Salted){.digest = find_digest(parts[0]),
	                .may_be_prefix = is_either || g_str_equal(parts[1], "prefix"),
	                .may_be_suffix = is_either || g_str_equal(parts[1], "suffix")};
	if (out->digest == NULL || !read_hex(parts[2], out->salt, &out->salt_size) ||
	    !read_hex(parts[3], out->hash, &out->hash_size))
		return false;
	if (out->may_be_prefix || out->may_be_suffix)
		return out->hash_size == salted_get_size(parts[0]);
	return out->hash_size >= MIN_HASH_BYTES &&
	       g_ascii_string_to_unsigned(parts[1], 10, 1, SALTED_MAX_ITERATIONS, &out->iterations,
	                                  NULL);
}

bool
salted_is_valid(const char *hash)
{
	Salted parsed;

	return parse(hash, &parsed);
}

unsigned
salted_count_rounds(const char *hash)
{
	Salted parsed;

	if (!parse(hash, &parsed) || parsed.iterations == 0)
		return 1;

	size_t n_blocks = (parsed.hash_size - 1) / (size_t) EVP_MD_size(parsed.digest) + 1;

	return (unsigned) (parsed.iterations * n_blocks);
}

static bool
is_digest_of(const Salted *salted, VmqBytes first, VmqBytes second)
{
	uint8_t     made[EVP_MAX_MD_SIZE];
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	bool        is_made = EVP_DigestInit_ex(context, salted->digest, NULL) == 1 &&
	               EVP_DigestUpdate(context, first.data, first.size) == 1 &&
	               EVP_DigestUpdate(context, second.data, second.size) == 1 &&
	               EVP_DigestFinal_ex(context, made, NULL) == 1;

	EVP_MD_CTX_free(context);
	return is_made && CRYPTO_memcmp(made, salted->hash, salted->hash_size) == 0;
}

static bool
derive(const Salted *salted, const char *password, uint8_t *key)
{
	return PKCS5_PBKDF2_HMAC(password, (int) strlen(password), salted->salt,
	                         (int) salted->salt_size, (int) salted->iterations, salted->digest,
	                         (int) salted->hash_size, key) == 1;
}

bool
salted_matches(const char *hash, const char *password)
{
	Salted  salted;
	uint8_t key[SALTED_MAX_BYTES];

	if (!parse(hash, &salted))
		return false;
	if (salted.iterations > 0)
		return derive(&salted, password, key) &&
		       CRYPTO_memcmp(key, salted.hash, salted.hash_size) == 0;

	VmqBytes salt = {salted.salt, salted.salt_size};
	bool is_prefix = salted.may_be_prefix && is_digest_of(&salted, salt, vmq_bytes(password));
	bool is_suffix = salted.may_be_suffix && is_digest_of(&salted, vmq_bytes(password), salt);

	return is_prefix || is_suffix;
}

char *
salted_join(const char *digest, const char *mix, VmqBytes salt, const char *hex)
{
	g_autofree char *salt_hex = write_hex(salt);
	g_autofree char *lower = g_ascii_strdown(hex, -1);

	return g_strconcat(SALTED_PREFIX, digest, "$", mix, "$", salt_hex, "$", lower, NULL);
}

char *
salted_make(const char *password)
{
	Salted made = {EVP_sha256(), SALTED_NEW_ITERATIONS, .salt_size = 16, .hash_size = 32};

	if (RAND_bytes(made.salt, (int) made.salt_size) != 1 || !derive(&made, password, made.hash))
		return NULL;

	g_autofree char *hex = write_hex((VmqBytes){made.hash, made.hash_size});

	return salted_join("sha256", G_STRINGIFY(SALTED_NEW_ITERATIONS),
	                   (VmqBytes){made.salt, made.salt_size}, hex);
}

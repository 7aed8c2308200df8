/* SPDX-License-Identifier: Apache-2.0 */
#include "password/argon2_hash.h"

#include <argon2.h>
#include <internal/base64.h>
#include <openssl/crypto.h>
#include <string.h>
#include <sys/mman.h>

/* The work is memory times passes: a few seconds at most. */
#define MAX_MEMORY_KIB (256u << 10)
#define MAX_WORK_KIB   (2048u << 10)
#define MAX_LANES      64u
#define MAX_BYTES      128u /* of the salt, and of the digest */

#define BROKEN "the hash of Argon2 is not like $argon2id$v=19$m=65536,t=3,p=4$salt$hash"

typedef struct {
	argon2_type type;
	uint32_t    version, memory_kib, passes, lanes;
	uint8_t     salt[MAX_BYTES], digest[MAX_BYTES];
	size_t      salt_size, digest_size;
} Hash;

static bool
read_type(const char *name, Hash *hash)
{
	static const argon2_type types[] = {Argon2_id, Argon2_i, Argon2_d};

	for (size_t i = 0; i < G_N_ELEMENTS(types); i++) {
		hash->type = types[i];
		if (strcmp(name, argon2_type2string(types[i], 0)) == 0)
			return true;
	}
	return false;
}

/* Libraries write them in different orders. */
static bool
read_parameters(const char *text, Hash *hash)
{
	g_auto(GStrv) pairs = g_strsplit(text, ",", 4);

	for (char **pair = pairs; *pair != NULL; pair++) {
		uint32_t *field = g_str_has_prefix(*pair, "m=")   ? &hash->memory_kib
		                  : g_str_has_prefix(*pair, "t=") ? &hash->passes
		                  : g_str_has_prefix(*pair, "p=") ? &hash->lanes
		                  : g_str_has_prefix(*pair, "v=") ? &hash->version
		                                                  : NULL;
		guint64   value;

		if (field == NULL || *field != 0 ||
		    !g_ascii_string_to_unsigned(*pair + 2, 10, 1, UINT32_MAX, &value, NULL))
			return false;
		*field = (uint32_t) value;
	}
	return true;
}

/* Base64 without padding. */
static bool
read_bytes(const char *text, uint8_t *bytes, size_t *size)
{
	g_autofree char *padded =
		g_strdup_printf("%s%.*s", text, (int) ((4 - strlen(text) % 4) % 4), "===");

	return vmq_base64_decode(vmq_bytes(padded), BASE64_STRICT, bytes, MAX_BYTES, size);
}

static const char *
parse(const char *text, Hash *hash)
{
	g_auto(GStrv) parts = g_strsplit(text, "$", 7);
	unsigned n = g_strv_length(parts);

	*hash = (Hash){0};
	if ((n != 5 && n != 6) || *parts[0] != '\0' || !read_type(parts[1], hash) ||
	    !read_parameters(parts[2], hash) || (n == 6 && !read_parameters(parts[3], hash)) ||
	    !read_bytes(parts[n - 2], hash->salt, &hash->salt_size) ||
	    !read_bytes(parts[n - 1], hash->digest, &hash->digest_size))
		return BROKEN;
	if (hash->version == 0)
		hash->version = ARGON2_VERSION_10;
	if (hash->memory_kib > MAX_MEMORY_KIB || hash->lanes > MAX_LANES ||
	    (uint64_t) hash->memory_kib * hash->passes > MAX_WORK_KIB)
		return "the hash of Argon2 costs too much: m may be 262144, m times t 2097152, and "
		       "p 64; set the password again with vibemq-passwd";
	if ((hash->version != ARGON2_VERSION_10 && hash->version != ARGON2_VERSION_13) ||
	    hash->passes == 0 || hash->lanes == 0 || hash->memory_kib < 8 * hash->lanes ||
	    hash->salt_size < ARGON2_MIN_SALT_LENGTH || hash->digest_size < 16)
		return BROKEN;
	return NULL;
}

const char *
argon2_hash_find_fault(const char *text)
{
	Hash hash;

	return parse(text, &hash);
}

uint64_t
argon2_hash_get_bytes(const char *text)
{
	Hash hash;

	return parse(text, &hash) == NULL ? (uint64_t) hash.memory_kib << 10 : 0;
}

/* malloc() would keep a freed block for each thread that has ever computed a hash. */
static int
map_memory(uint8_t **memory, size_t size)
{
	void *mapped = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	*memory = mapped != MAP_FAILED ? mapped : NULL;
	return *memory != NULL ? ARGON2_OK : ARGON2_MEMORY_ALLOCATION_ERROR;
}

static void
unmap_memory(uint8_t *memory, size_t size)
{
	munmap(memory, size);
}

/* Not argon2_verify(), which starts a thread for each lane. */
bool
argon2_hash_matches(const char *text, const char *password)
{
	Hash    hash;
	uint8_t digest[MAX_BYTES];

	if (parse(text, &hash) != NULL)
		return false;

	argon2_context context = {.out = digest,
	                          .outlen = (uint32_t) hash.digest_size,
	                          .pwd = (uint8_t *) password,
	                          .pwdlen = (uint32_t) strlen(password),
	                          .salt = hash.salt,
	                          .saltlen = (uint32_t) hash.salt_size,
	                          .t_cost = hash.passes,
	                          .m_cost = hash.memory_kib,
	                          .lanes = hash.lanes,
	                          .threads = 1,
	                          .allocate_cbk = map_memory,
	                          .free_cbk = unmap_memory,
	                          .version = hash.version};
	bool           is_equal = argon2_ctx(&context, hash.type) == ARGON2_OK &&
	                CRYPTO_memcmp(digest, hash.digest, hash.digest_size) == 0;

	explicit_bzero(digest, sizeof(digest));
	return is_equal;
}

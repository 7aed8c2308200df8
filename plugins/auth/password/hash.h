/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hash.h - checks a password against its hash
 *
 * Five kinds of hash are known:
 *
 *   - those of crypt(5) that are not legacy: $y$ (yescrypt), $gy$ (gost-yescrypt), $7$ (scrypt),
 *     $2a$, $2b$, $2y$ (bcrypt), $6$ (sha512crypt) and $5$ (sha256crypt)
 *   - those of mosquitto_passwd(1):
 *         $7$iterations$salt$hash    PBKDF2 with HMAC-SHA512
 *         $6$salt$hash               a single SHA512 of password and salt
 *   - verifiers of SCRAM-SHA-256 (scram.h)
 *   - those of Argon2 (argon2_hash.h)
 *   - those that were imported from EMQX (salted.h)
 *
 * crypt and mosquitto use $6$ and $7$ for different hashes. A hash of mosquitto is the Base64 of 64
 * bytes, so it ends with "==", and no hash of crypt contains "=".
 *
 * Threads: any, but a worker may verify only hashes of few rounds: the others are slow on purpose.
 */
#pragma once

#include <vibemq/types.h>

/* Passwords must be shorter than this, because crypt(3) takes no longer ones. */
#define HASH_MAX_PASSWORD 512u

/* Whether the whole text is a hash of a known kind. */
bool hash_is_known(const char *hash);

/*
 * Whether a text that is no known hash may be a hash of another program, a damaged one, or the mark
 * of a locked account. Some random passwords look like that, too.
 */
bool hash_may_be_foreign(const char *text);

/* A new hash, with yescrypt. It is as slow as hash_verify(). */
char *hash_make(const char *password, GError **error);

/* The memory that hash_make() takes with the default cost of libcrypt. */
#define HASH_MAKE_BYTES (16u << 20)

typedef struct {
	unsigned n_rounds; /* of a digest such as SHA512; UINT_MAX: a kind that is always slow */
	uint64_t bytes;    /* of memory; 0: hardly any */
} HashCost;

/* What hash_verify() takes for a known hash. */
HashCost hash_get_cost(const char *hash);

/* Takes the same time for right and wrong passwords. */
bool hash_verify(const char *hash, const char *password);

/* Whether the hash was made of exactly this password. That is unknown if the hash ignores its end. */
bool hash_is_of(const char *hash, const char *password);

/* Whether it is of the kind that hash_make() makes, so that hashing its password again gains nothing. */
bool hash_is_current(const char *hash);

/* For vmq_client_set_hash_digest(); never 0. Password files store it (PASSWD_REHASH_LINE). */
uint32_t hash_digest(const char *hash);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * salted.h - the salted hashes of EMQX's user database, as one text
 *
 *	$emqx$DIGEST$MIX$SALT$HASH
 *
 * DIGEST is EMQX's name, such as sha256. MIX tells where the salt stands: "prefix", "suffix", or
 * "either" if that is not known. A number there means PBKDF2 with so many iterations. SALT, which may be
 * empty, and HASH are hexadecimal.
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

#define SALTED_PREFIX         "$emqx$"
#define SALTED_MAX_BYTES      256u /* of a salt, and of a hash */
#define SALTED_MAX_ITERATIONS 10000000
#define SALTED_NEW_ITERATIONS 4096 /* of salted_make() */

bool salted_is_valid(const char *hash);
bool salted_matches(const char *hash, const char *password);

unsigned salted_count_rounds(const char *hash); /* see HashCost */

size_t salted_get_size(const char *digest); /* in bytes; 0: there is no such digest */

/* Joins the parts, and checks nothing. */
char *salted_join(const char *digest, const char *mix, VmqBytes salt, const char *hex);

/* A new hash with PBKDF2, quick enough for many thousands of passwords. NULL: OpenSSL has failed. */
char *salted_make(const char *password);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * verified.h - remembers which password has matched a user's hash, so that the hash is computed only once
 *
 * Only digests under a random key are stored. They cover the hash, so a changed password needs no notice.
 * The table has a fixed size; a user that is pushed out is checked again.
 *
 * Threads: verified_start() in init(), all else on any worker.
 */
#pragma once

#include <vibemq/types.h>

typedef struct {
	uint64_t user;  /* of name and hash */
	uint64_t proof; /* of these and the password */
} LoginDigest;

void        verified_start(void);
LoginDigest verified_digest(const char *username, const char *hash, VmqBytes password);
void        verified_add(LoginDigest login);

/*
 * Whether this login was added. Another password makes it forget the user: a broker that is too busy to
 * compute hashes would otherwise answer guesses at no cost.
 */
bool verified_try(LoginDigest login);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * argon2_hash.h - password hashes of Argon2 (RFC 9106)
 *
 *     $argon2id$v=19$m=65536,t=3,p=4$salt$hash
 *
 * Every client that knows a user name makes the broker compute one, so their cost is bounded.
 *
 * Threads: any, but never call argon2_hash_matches() on a worker.
 */
#pragma once

#include <vibemq/types.h>

#define ARGON2_HASH_PREFIX "$argon2"

/* Why the text is no such hash that can be used, a static string; or NULL. */
const char *argon2_hash_find_fault(const char *text);

bool argon2_hash_matches(const char *text, const char *password);

/* The memory that argon2_hash_matches() takes. */
uint64_t argon2_hash_get_bytes(const char *text);

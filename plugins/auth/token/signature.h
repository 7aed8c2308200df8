/* SPDX-License-Identifier: Apache-2.0 */
/*
 * signature.h - the algorithms of signed tokens (RFC 7518, 8037 and 9864)
 *
 * Each algorithm fits one kind of key, so a token cannot have a public key taken for a secret.
 *
 * Threads: any.
 */
#pragma once

#include <vibemq/types.h>

#include <openssl/types.h>

#define SIGNATURE_MAX_RSA_BITS 8192 /* larger ones take milliseconds to verify */

typedef struct Algorithm Algorithm;

/* Either a public key or a secret. */
typedef struct {
	EVP_PKEY *public;
	GBytes *secret;
} SignatureKey;

void signature_key_clear(SignatureKey *key); /* overwrites the secret */

/* Why no algorithm may use the key, a static string; or NULL. */
const char *signature_find_fault(const SignatureKey *key);

const Algorithm *signature_find_algorithm(const char *name); /* or NULL */
bool             signature_fits(const Algorithm *algorithm, const SignatureKey *key);
bool             signature_has_public_keys(const char *name); /* it is known, and needs no secret */

/* The key must fit the algorithm. */
bool signature_verify(const Algorithm *algorithm, const SignatureKey *key, VmqBytes text,
                      VmqBytes signature);

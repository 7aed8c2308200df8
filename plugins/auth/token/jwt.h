/* SPDX-License-Identifier: Apache-2.0 */
/*
 * jwt.h - JSON Web Tokens (RFC 7519) with a signature (RFC 7515)
 *
 * Nothing in a token is believed before its signature was verified, but for the algorithm and the name of the
 * key, which choose among the keys (keys.h), and the issuer and the audience, which choose a source.
 *
 * Threads: any.
 */
#pragma once

#include "common/json.h"
#include "token/keys.h"

#define JWT_MAX_BYTES 16384u
#define JWT_LEEWAY_S  30 /* by which clocks may differ */

/* Whether a password is a token: it begins with a header that names an algorithm. */
bool jwt_is_token(VmqBytes text);

/* The claims, NOT verified; NULL if there are none. Free with json_object_unref(). */
JsonObject *jwt_peek(VmqBytes token);

typedef struct {
	int64_t     expires_s;        /* until when the token is valid */
	const char *why;              /* it is refused, a static string; NULL: it is not */
	bool        is_signed;        /* a key has verified it */
	uint32_t    key_digest;       /* of that key, for keys_have() */
	bool        has_public_key;   /* that key was no shared secret */
	bool        needs_public_key; /* no key has verified it, but another public key might */
} JwtResult;

/*
 * The claims of a token with a right signature that is valid at `now_s` (seconds since 1970), or NULL. Free
 * with json_object_unref().
 */
JsonObject *jwt_verify(const Keys *keys, VmqBytes token, int64_t now_s, JwtResult *result);

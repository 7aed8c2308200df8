/* SPDX-License-Identifier: Apache-2.0 */
/* jwk.h - reads one JSON Web Key (RFC 7517) */
#pragma once

#include "common/json.h"
#include "token/signature.h"

/* A set may also have keys for other purposes and algorithms. */
bool jwk_is_for_signatures(JsonObject *jwk);
bool jwk_is_for_encryption(JsonObject *jwk);

/* For a key for signatures. Returns what is wrong, a static string; or NULL, and the caller clears `key`. */
const char *jwk_read(JsonObject *jwk, SignatureKey *key);

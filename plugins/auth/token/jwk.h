/* SPDX-License-Identifier: Apache-2.0 */
/* jwk.h - reads one JSON Web Key (RFC 7517) */
#pragma once

#include "common/json.h"
#include "token/signature.h"

/* NULL if the member is missing or empty: some issuers write all members, also unused ones. */
const char *jwk_get_text(JsonObject *jwk, const char *key);

/* Why it is no key for signatures of a known algorithm, a static string; or NULL. */
const char *jwk_find_other_purpose(JsonObject *jwk);

bool jwk_is_for_encryption(JsonObject *jwk);

/* For a key for signatures. Returns what is wrong, a static string; or NULL, and the caller clears `key`. */
const char *jwk_read(JsonObject *jwk, SignatureKey *key);

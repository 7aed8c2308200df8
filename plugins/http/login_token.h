/* SPDX-License-Identifier: Apache-2.0 */
/*
 * login_token.h - the text that proves a login: vibemq-login.UNTIL_MS.SIGNATURE.USER
 *
 * Pure: no clock, no state.
 */
#pragma once

#include <vibemq/types.h>

#define LOGIN_TOKEN_PREFIX "vibemq-login."

/* The signature also covers `version`. `until_ms` counts from the Unix epoch. */
char *login_token_make(const char *key, const char *user, uint64_t version, int64_t until_ms);

/*
 * The user that a token claims, to be freed; NULL: it is malformed. It is genuine only if
 * login_token_make() makes the same text.
 */
char *login_token_read(const char *token, int64_t *until_ms);

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-jwt.c - arbitrary tokens, and arbitrary claims
 *
 * The input is tried as a password, as the claims of a token whose signature was right, and as a set of keys.
 */
#include "token/claims.h"
#include "token/jwt.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
try_token(VmqBytes token)
{
	g_autoptr(Keys) keys = keys_new();
	JwtResult result;
	bool      is_token = jwt_is_token(token);
	g_autoptr(JsonObject) claims = jwt_verify(keys, token, 0, &result);
	g_autoptr(JsonObject) unverified = jwt_peek(token);

	g_assert(unverified == NULL || token.size > strlen(".."));
	g_assert(claims == NULL && result.why != NULL);
	g_assert(is_token || strstr(result.why, "signed JSON Web Token") != NULL ||
	         token.size > JWT_MAX_BYTES);
}

static void
try_claims(VmqBytes text)
{
	static const ClaimRules rules[] = {{.user_claim = "sub", .acl_claim = "acl"},
	                                   {"sub", "acl", "issuer", "audience", NULL, false},
	                                   {"sub", "acl", .allows_emqx_acl = true}};
	g_autoptr(JsonObject) object = json_read_object(text);

	for (unsigned i = 0; object != NULL && i < G_N_ELEMENTS(rules); i++) {
		const char *why = NULL;
		g_autoptr(Claims) claims = claims_read(object, &rules[i], &why);

		g_assert((claims == NULL) == (why != NULL));
		g_assert(claims == NULL || *claims->username != '\0');
	}
}

static void
try_keys(VmqBytes text)
{
	g_autoptr(Keys) keys = keys_new();
	g_autoptr(GError) error = NULL;
	bool is_set = keys_add_public_set(keys, text, "set", &error);

	g_assert(is_set == (error == NULL));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const VmqBytes input = {data, size};

	try_token(input);
	try_claims(input);
	try_keys(input);
	return 0;
}

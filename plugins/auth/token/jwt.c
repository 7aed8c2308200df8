/* SPDX-License-Identifier: Apache-2.0 */
#include "token/jwt.h"

#include "token/signature.h"
#include "common/wall_clock.h"

#include <internal/base64.h>
#include <math.h>
#include <string.h>

#define MAX_SIGNATURE 1024u /* bytes, of the largest RSA key */
#define MAX_TIME      9e18  /* for exp and nbf, which are numbers of any size */

/* Decodes a part of a token that is an object. */
static JsonObject *
read_part(const char *text, size_t length)
{
	g_autofree uint8_t *bytes = g_malloc(length + 1);
	size_t              size;

	if (!vmq_base64_decode((VmqBytes){(const uint8_t *) text, length}, BASE64_URL, bytes,
	                       length, &size))
		return NULL;
	return json_read_object((VmqBytes){bytes, size});
}

/* The header; NULL: the text is no token. */
static JsonObject *
read_header(VmqBytes token)
{
	const char *text = (const char *) token.data;
	const char *dot = token.size > 0 ? memchr(text, '.', MIN(token.size, JWT_MAX_BYTES)) : NULL;
	g_autoptr(JsonObject) header = dot != NULL ? read_part(text, (size_t) (dot - text)) : NULL;

	if (header == NULL || json_get_string(header, "alg") == NULL)
		return NULL;
	return g_steal_pointer(&header);
}

bool
jwt_is_token(VmqBytes text)
{
	g_autoptr(JsonObject) header = read_header(text);

	return header != NULL;
}

JsonObject *
jwt_peek(VmqBytes token)
{
	if (token.size == 0 || token.size > JWT_MAX_BYTES)
		return NULL;

	const char *text = (const char *) token.data, *end = text + token.size;
	const char *first = memchr(text, '.', token.size);
	const char *second =
		first != NULL ? memchr(first + 1, '.', (size_t) (end - first - 1)) : NULL;

	return second != NULL ? read_part(first + 1, (size_t) (second - first - 1)) : NULL;
}

/* Other types of tokens have other claims. "at+jwt" is an access token (RFC 9068). */
static bool
is_known_type(const char *type)
{
	static const char prefix[] = "application/"; /* may be left out: RFC 7515, 4.1.9 */

	if (g_ascii_strncasecmp(type, prefix, strlen(prefix)) == 0)
		type += strlen(prefix);
	return g_ascii_strcasecmp(type, "JWT") == 0 || g_ascii_strcasecmp(type, "at+jwt") == 0;
}

static const char *
check_header(JsonObject *header)
{
	if (json_object_has_member(header, "crit"))
		return "the token requires an extension (crit)";
	if (json_object_has_member(header, "typ") &&
	    (json_get_string(header, "typ") == NULL ||
	     !is_known_type(json_get_string(header, "typ"))))
		return "the token has another type than JWT";
	return NULL;
}

/* False if the claim is not a time. */
static bool
read_time(JsonObject *claims, const char *key, int64_t *time_s)
{
	JsonNode *node = json_object_get_member(claims, key);
	GType     type = node != NULL ? json_node_get_value_type(node) : G_TYPE_INVALID;

	if (type != G_TYPE_INT64 && type != G_TYPE_DOUBLE)
		return false;

	double value = json_node_get_double(node);

	if (!isfinite(value) || value < 0)
		return false;
	*time_s = wall_clock_read((int64_t) MIN(value, MAX_TIME));
	return true;
}

static const char *
check_times(JsonObject *claims, int64_t now_s, int64_t *expires_s)
{
	int64_t begins_s;

	if (!read_time(claims, "exp", expires_s))
		return "the token has no time at which it expires (exp)";
	*expires_s += JWT_LEEWAY_S;
	if (*expires_s <= now_s)
		return "the token has expired";
	if (!json_object_has_member(claims, "nbf"))
		return NULL;
	if (!read_time(claims, "nbf", &begins_s))
		return "the token's nbf is not a time";
	return begins_s > now_s + JWT_LEEWAY_S ? "the token is not valid yet (nbf)" : NULL;
}

JsonObject *
jwt_verify(const Keys *keys, VmqBytes token, int64_t now_s, JwtResult *result)
{
	g_autoptr(JsonObject) header = read_header(token);
	const char *text = (const char *) token.data, *end = text + token.size;
	const char *payload =
		header != NULL ? (const char *) memchr(text, '.', token.size) + 1 : end;
	const char *dot = header != NULL ? memchr(payload, '.', (size_t) (end - payload)) : NULL;
	uint8_t     signature[MAX_SIGNATURE];
	size_t      size;

	*result = (JwtResult){.why = "the token is not a signed JSON Web Token"};
	if (token.size > JWT_MAX_BYTES) {
		result->why = "the token is longer than 16 KiB";
		return NULL;
	}
	if (dot == NULL ||
	    !vmq_base64_decode((VmqBytes){(const uint8_t *) dot + 1, (size_t) (end - dot - 1)},
	                       BASE64_URL, signature, sizeof(signature), &size))
		return NULL;
	result->why = check_header(header);
	if (result->why != NULL)
		return NULL;

	const char *algorithm = json_get_string(header, "alg");

	result->key_digest = keys_verify(keys, algorithm, json_get_string(header, "kid"),
	                                 (VmqBytes){token.data, (size_t) (dot - text)},
	                                 (VmqBytes){signature, size}, &result->why);
	if (result->key_digest == 0) {
		result->needs_public_key = signature_has_public_keys(algorithm);
		return NULL;
	}

	g_autoptr(JsonObject) claims = read_part(payload, (size_t) (dot - payload));

	result->is_signed = true;
	result->has_public_key = signature_has_public_keys(algorithm);
	result->why = claims != NULL ? check_times(claims, now_s, &result->expires_s)
	                             : "the token's claims are not a JSON object";
	return result->why == NULL ? g_steal_pointer(&claims) : NULL;
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "password/scram.h"

#include "password/saslprep.h"
#include "common/wipe.h"

#include <internal/base64.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <string.h>

#define PREFIX "$scram-sha-256$i="
#define MALFORMED "malformed SCRAM message"

struct Scram {
	char         *username;
	char         *header;       /* gs2-header; the client-final message must repeat it */
	char         *first_bare;   /* client-first-message-bare */
	char         *nonce;        /* the client's, followed by ours after the challenge */
	char         *server_first; /* NULL before the challenge */
	ScramVerifier verifier;
};

/* ---- keys ---- */

static void
hmac(const uint8_t key[SCRAM_KEY_BYTES], VmqBytes data, uint8_t out[SCRAM_KEY_BYTES])
{
	unsigned       size = SCRAM_KEY_BYTES;
	const uint8_t *made =
		HMAC(EVP_sha256(), key, SCRAM_KEY_BYTES, data.data, data.size, out, &size);

	g_assert(made != NULL);
}

static void
hash(const uint8_t key[SCRAM_KEY_BYTES], uint8_t out[SCRAM_KEY_BYTES])
{
	unsigned size = SCRAM_KEY_BYTES;
	int      made = EVP_Digest(key, SCRAM_KEY_BYTES, out, &size, EVP_sha256(), NULL);

	g_assert(made == 1);
}

/*
 * Computes the keys from a password after SASLprep, and the salt and iteration count of the verifier
 * (RFC 5802, 3).
 */
static void
derive_keys(ScramVerifier *verifier, const char *password)
{
	uint8_t salted[SCRAM_KEY_BYTES], client_key[SCRAM_KEY_BYTES];

	int made = PKCS5_PBKDF2_HMAC(password, (int) strlen(password), verifier->salt,
	                             (int) verifier->salt_size, (int) verifier->iterations,
	                             EVP_sha256(), sizeof salted, salted);

	g_assert(made == 1);
	hmac(salted, vmq_bytes("Client Key"), client_key);
	hash(client_key, verifier->stored_key);
	hmac(salted, vmq_bytes("Server Key"), verifier->server_key);
	explicit_bzero(salted, sizeof salted);
	explicit_bzero(client_key, sizeof client_key);
}

/* ---- verifiers ---- */

bool
scram_verifier_parse(const char *text, ScramVerifier *verifier)
{
	if (!g_str_has_prefix(text, PREFIX))
		return false;

	g_auto(GStrv) fields = g_strsplit(text + strlen(PREFIX), "$", 5);
	size_t stored_size, server_size;

	if (g_strv_length(fields) != 4)
		return false;

	guint64 iterations = g_ascii_strtoull(fields[0], NULL, 10);

	if (iterations < SCRAM_MIN_ITERATIONS || iterations > SCRAM_MAX_ITERATIONS ||
	    !vmq_base64_decode(vmq_bytes(fields[1]), BASE64_STRICT, verifier->salt, SCRAM_MAX_SALT,
	                       &verifier->salt_size) ||
	    !vmq_base64_decode(vmq_bytes(fields[2]), BASE64_STRICT, verifier->stored_key,
	                       SCRAM_KEY_BYTES, &stored_size) ||
	    !vmq_base64_decode(vmq_bytes(fields[3]), BASE64_STRICT, verifier->server_key,
	                       SCRAM_KEY_BYTES, &server_size) ||
	    stored_size != SCRAM_KEY_BYTES || server_size != SCRAM_KEY_BYTES)
		return false;
	verifier->iterations = (unsigned) iterations;

	/* Refuses every other spelling, such as "i=04096". */
	g_autofree char *again = scram_verifier_format(verifier);

	return strcmp(again, text) == 0;
}

char *
scram_verifier_format(const ScramVerifier *verifier)
{
	g_autofree char *salt = g_base64_encode(verifier->salt, verifier->salt_size);
	g_autofree char *stored = g_base64_encode(verifier->stored_key, SCRAM_KEY_BYTES);
	g_autofree char *server = g_base64_encode(verifier->server_key, SCRAM_KEY_BYTES);

	return g_strdup_printf(PREFIX "%u$%s$%s$%s", verifier->iterations, salt, stored, server);
}

bool
scram_verifier_make(ScramVerifier *verifier, const char *password, VmqBytes salt,
                    unsigned iterations)
{
	char *prepared = saslprep(password);

	g_assert(salt.size > 0 && salt.size <= SCRAM_MAX_SALT);
	if (prepared == NULL)
		return false;
	verifier->iterations = iterations;
	verifier->salt_size = salt.size;
	memcpy(verifier->salt, salt.data, salt.size);
	derive_keys(verifier, prepared);
	wipe_free(prepared);
	return true;
}

bool
scram_verifier_matches(const ScramVerifier *verifier, const char *password)
{
	ScramVerifier made = *verifier;
	char         *prepared = saslprep(password);

	derive_keys(&made, prepared != NULL ? prepared : "");

	bool equal = prepared != NULL &&
	             CRYPTO_memcmp(made.stored_key, verifier->stored_key, SCRAM_KEY_BYTES) == 0;

	wipe_free(prepared);
	return equal;
}

void
scram_make_salt(const uint8_t secret[SCRAM_KEY_BYTES], const char *username,
                uint8_t salt[SCRAM_MAX_SALT])
{
	uint8_t seed[SCRAM_KEY_BYTES];

	hmac(secret, vmq_bytes(username), seed);
	hmac(seed, vmq_bytes("Salt"), salt);
	hmac(seed, vmq_bytes("More Salt"), salt + SCRAM_KEY_BYTES);
	explicit_bzero(seed, sizeof seed);
}

void
scram_verifier_mock(ScramVerifier *mock, const ScramVerifier *model,
                    const uint8_t secret[SCRAM_KEY_BYTES], const char *username)
{
	uint8_t seed[SCRAM_KEY_BYTES];

	hmac(secret, vmq_bytes(username), seed);
	mock->iterations = model->iterations;
	mock->salt_size = model->salt_size;
	scram_make_salt(secret, username, mock->salt);
	hmac(seed, vmq_bytes("Stored Key"), mock->stored_key);
	hmac(seed, vmq_bytes("Server Key"), mock->server_key);
	explicit_bzero(seed, sizeof seed);
}

/* ---- reading messages ---- */

/* The rest of a message that is being read: attributes between commas. */
typedef struct {
	const char *at;
} Attributes;

/* Returns the value of the next attribute, or NULL if the attribute is not `name`. */
static char *
take(Attributes *in, char name)
{
	if (in->at[0] != name || in->at[1] != '=')
		return NULL;

	const char *value = in->at + 2;
	size_t      length = strcspn(value, ",");

	in->at = value + length;
	return g_strndup(value, length);
}

static bool
take_comma(Attributes *in)
{
	if (*in->at != ',')
		return false;
	in->at++;
	return true;
}

/* Skips optional extensions, up to the attribute `last` or the end of the message. */
static bool
skip_extensions(Attributes *in, char last)
{
	while (*in->at == ',' && in->at[1] != last) {
		if (!g_ascii_isalpha(in->at[1]) || in->at[2] != '=' || in->at[3] == ',' ||
		    in->at[3] == '\0')
			return false;
		in->at += 3;
		in->at += strcspn(in->at, ",");
	}
	return true;
}

/* The message as a string; NULL if it is too long, is not UTF-8, or contains a NUL byte. */
static char *
read_text(VmqBytes message)
{
	if (message.size == 0 || message.size > SCRAM_MAX_MESSAGE ||
	    !g_utf8_validate_len((const char *) message.data, message.size, NULL))
		return NULL;
	return g_strndup((const char *) message.data, message.size);
}

/* Decodes a saslname, in which "=2C" is a comma and "=3D" an equals sign; NULL if it is invalid. */
static char *
read_name(const char *text)
{
	g_autoptr(GString) name = g_string_new(NULL);

	for (; *text != '\0'; text++) {
		if (*text != '=') {
			g_string_append_c(name, *text);
			continue;
		}
		if (strncmp(text, "=2C", 3) != 0 && strncmp(text, "=3D", 3) != 0)
			return NULL;
		g_string_append_c(name, text[1] == '2' ? ',' : '=');
		text += 2;
	}
	return saslprep(name->str);
}

static bool
is_nonce(const char *text)
{
	if (*text == '\0')
		return false;
	for (; *text != '\0'; text++)
		if (!g_ascii_isgraph(*text))
			return false;
	return true;
}

/* ---- the client-first message ---- */

static const char *
read_first(Scram *scram, const char *message)
{
	Attributes       in = {message};
	g_autofree char *authzid = NULL, *name = NULL, *acts_for = NULL;

	/* RFC 5802, 6: a server without channel binding refuses "p", but accepts "y". */
	if (g_str_has_prefix(message, "p="))
		return "the client requires channel binding, which is not supported";
	if (*in.at != 'n' && *in.at != 'y')
		return MALFORMED;
	in.at++;
	authzid = take_comma(&in) ? take(&in, 'a') : NULL;
	if (!take_comma(&in))
		return MALFORMED;
	scram->header = g_strndup(message, (size_t) (in.at - message));
	scram->first_bare = g_strdup(in.at);
	if (g_str_has_prefix(in.at, "m="))
		return "the client requires an unknown SCRAM extension";
	name = take(&in, 'n');
	scram->nonce = take_comma(&in) ? take(&in, 'r') : NULL;
	if (name == NULL || scram->nonce == NULL || !is_nonce(scram->nonce) ||
	    !skip_extensions(&in, '\0') || *in.at != '\0')
		return MALFORMED;
	scram->username = read_name(name);
	if (scram->username == NULL)
		return "the user name is not allowed by SASLprep";
	acts_for = authzid != NULL ? read_name(authzid) : NULL;
	if (authzid != NULL && g_strcmp0(acts_for, scram->username) != 0)
		return "the client asks to act for another user";
	return NULL;
}

Scram *
scram_new(VmqBytes message, const char **why)
{
	g_autoptr(Scram) scram = g_new0(Scram, 1);
	g_autofree char *text = read_text(message);

	*why = text != NULL ? read_first(scram, text) : MALFORMED;
	return *why == NULL ? g_steal_pointer(&scram) : NULL;
}

void
scram_free(Scram *scram)
{
	if (scram == NULL)
		return;
	g_free(scram->username);
	g_free(scram->header);
	g_free(scram->first_bare);
	g_free(scram->nonce);
	g_free(scram->server_first);
	explicit_bzero(scram, sizeof *scram);
	g_free(scram);
}

const char *
scram_username(const Scram *scram)
{
	return scram->username;
}

const char *
scram_challenge(Scram *scram, const ScramVerifier *verifier, const char *nonce)
{
	g_autofree char *theirs = g_steal_pointer(&scram->nonce);
	g_autofree char *salt = g_base64_encode(verifier->salt, verifier->salt_size);

	g_assert(scram->server_first == NULL && is_nonce(nonce));
	scram->verifier = *verifier;
	scram->nonce = g_strconcat(theirs, nonce, NULL);
	scram->server_first =
		g_strdup_printf("r=%s,s=%s,i=%u", scram->nonce, salt, verifier->iterations);
	return scram->server_first;
}

/* ---- the client-final message ---- */

/* `*without_proof` is set to the part of the message before ",p=". */
static const char *
read_final(const Scram *scram, const char *message, char **without_proof,
           uint8_t proof[SCRAM_KEY_BYTES])
{
	Attributes       in = {message};
	g_autofree char *header =
		g_base64_encode((const uint8_t *) scram->header, strlen(scram->header));
	g_autofree char *binding = take(&in, 'c');
	g_autofree char *nonce = take_comma(&in) ? take(&in, 'r') : NULL;
	size_t           size;

	if (binding == NULL || nonce == NULL || !skip_extensions(&in, 'p'))
		return MALFORMED;
	*without_proof = g_strndup(message, (size_t) (in.at - message));

	g_autofree char *encoded = take_comma(&in) ? take(&in, 'p') : NULL;

	if (encoded == NULL || *in.at != '\0' ||
	    !vmq_base64_decode(vmq_bytes(encoded), BASE64_STRICT, proof, SCRAM_KEY_BYTES, &size) ||
	    size != SCRAM_KEY_BYTES)
		return MALFORMED;
	if (strcmp(binding, header) != 0)
		return "the SCRAM messages disagree about channel binding";
	if (strcmp(nonce, scram->nonce) != 0)
		return "wrong nonce in a SCRAM message";
	return NULL;
}

/*
 * RFC 5802, 3: the proof is ClientKey XOR ClientSignature, and StoredKey is the hash of ClientKey. The
 * signature is computed over AuthMessage, the text of the three messages without the proof.
 */
static bool
is_proof_valid(const ScramVerifier *verifier, VmqBytes auth_message,
               const uint8_t proof[SCRAM_KEY_BYTES])
{
	uint8_t signature[SCRAM_KEY_BYTES], key[SCRAM_KEY_BYTES], stored[SCRAM_KEY_BYTES];

	hmac(verifier->stored_key, auth_message, signature);
	for (size_t i = 0; i < SCRAM_KEY_BYTES; i++)
		key[i] = proof[i] ^ signature[i];
	hash(key, stored);
	explicit_bzero(key, sizeof key);
	return CRYPTO_memcmp(stored, verifier->stored_key, SCRAM_KEY_BYTES) == 0;
}

char *
scram_finish(Scram *scram, VmqBytes message, const char **why)
{
	g_autofree char *text = read_text(message), *without_proof = NULL;
	uint8_t          proof[SCRAM_KEY_BYTES], signature[SCRAM_KEY_BYTES];

	g_assert(scram->server_first != NULL);
	*why = text != NULL ? read_final(scram, text, &without_proof, proof) : MALFORMED;
	if (*why != NULL)
		return NULL;

	g_autofree char *auth_message =
		g_strjoin(",", scram->first_bare, scram->server_first, without_proof, NULL);

	if (!is_proof_valid(&scram->verifier, vmq_bytes(auth_message), proof)) {
		*why = "wrong password";
		return NULL;
	}
	hmac(scram->verifier.server_key, vmq_bytes(auth_message), signature);

	g_autofree char *encoded = g_base64_encode(signature, sizeof signature);

	return g_strconcat("v=", encoded, NULL);
}

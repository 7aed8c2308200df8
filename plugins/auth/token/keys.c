/* SPDX-License-Identifier: Apache-2.0 */
#include "token/keys.h"

#include "token/jwk.h"

#include <internal/text.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <string.h>

#define MAX_FILE_BYTES (16u << 20)
#define MAX_DOUBTS     10u

typedef struct {
	SignatureKey key;
	SignatureKey spelling; /* of a secret: the other way to read its file, if there is one */
	const Algorithm *only; /* NULL: all that fit */
	char            *kid;  /* NULL: the key has no name */
	uint32_t         digest;
} Key;

struct Keys {
	GPtrArray *all; /* of Key */
	GPtrArray *doubts;
};

static void
key_free(void *data)
{
	Key *key = data;

	signature_key_clear(&key->key);
	signature_key_clear(&key->spelling);
	g_free(key->kid);
	g_free(key);
}

Keys *
keys_new(void)
{
	Keys *keys = g_atomic_rc_box_new0(Keys);

	keys->all = g_ptr_array_new_with_free_func(key_free);
	keys->doubts = g_ptr_array_new_with_free_func(g_free);
	return keys;
}

Keys *
keys_ref(Keys *keys)
{
	return g_atomic_rc_box_acquire(keys);
}

static void
clear(void *data)
{
	Keys *keys = data;

	g_ptr_array_unref(keys->all);
	g_ptr_array_unref(keys->doubts);
}

void
keys_free(Keys *keys)
{
	if (keys != NULL)
		g_atomic_rc_box_release_full(keys, clear);
}

unsigned
keys_count(const Keys *keys)
{
	return keys->all->len;
}

bool
keys_have(const Keys *keys, uint32_t digest)
{
	for (unsigned i = 0; i < keys->all->len; i++)
		if (((const Key *) keys->all->pdata[i])->digest == digest)
			return true;
	return false;
}

const GPtrArray *
keys_get_doubts(const Keys *keys)
{
	return keys->doubts;
}

/* ---- adding keys ---- */

static bool
set_error(GError **error, const char *path, const char *fault)
{
	g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "%s: %s", path, fault);
	return false;
}

/* The same for a key in PEM and in JSON, and for a secret with other white space around it. */
static uint32_t
digest_key(const Key *key)
{
	if (key->key.public == NULL)
		return g_bytes_hash(key->spelling.secret != NULL ? key->spelling.secret
		                                                 : key->key.secret);

	uint8_t *der = NULL;
	int      size = i2d_PUBKEY(key->key.public, &der);
	g_autoptr(GBytes) bytes = g_bytes_new(der, (gsize) MAX(size, 0));

	OPENSSL_free(der);
	return g_bytes_hash(bytes);
}

/* Takes over the key. Returns what is wrong, or NULL. */
static const char *
add_key(Keys *keys, Key key)
{
	Key        *added = g_memdup2(&key, sizeof(key));
	const char *fault = signature_find_fault(&key.key);

	if (fault == NULL && key.only != NULL && !signature_fits(key.only, &key.key))
		fault = "it does not fit its algorithm (alg)";
	if (fault != NULL) {
		key_free(added);
		return fault;
	}
	added->digest = MAX(digest_key(added), 1);
	g_ptr_array_add(keys->all, added);
	return NULL;
}

static const char *
add_jwk(Keys *keys, JsonNode *node, bool is_public)
{
	JsonObject *jwk = JSON_NODE_HOLDS_OBJECT(node) ? json_node_get_object(node) : NULL;
	Key         key = {0};

	if (jwk == NULL)
		return "it is not an object";

	const char *fault = jwk_find_other_purpose(jwk), *algorithm = jwk_get_text(jwk, "alg");

	if (fault != NULL)
		return jwk_is_for_encryption(jwk) ? NULL : fault;
	if (is_public && g_strcmp0(json_get_string(jwk, "kty"), "oct") == 0)
		return "it is a secret, with which everybody who can fetch it could sign";
	fault = jwk_read(jwk, &key.key);
	if (fault != NULL)
		return fault;
	key.only = algorithm != NULL ? signature_find_algorithm(algorithm) : NULL;
	key.kid = g_strdup(jwk_get_text(jwk, "kid"));
	return add_key(keys, key);
}

/* The list of a set; a single key is a list of one. */
static JsonArray *
read_list(const VmqText *text, const char *name, GError **error)
{
	g_autoptr(JsonObject) set = json_read_object(vmq_text_get(text));
	JsonNode *node = set != NULL ? json_object_get_member(set, "keys") : NULL;

	if (node != NULL && JSON_NODE_HOLDS_ARRAY(node))
		return json_node_dup_array(node);
	if (set != NULL && json_object_has_member(set, "kty")) {
		JsonArray *list = json_array_new();

		json_array_add_object_element(list, g_steal_pointer(&set));
		return list;
	}
	if (set != NULL) {
		set_error(error, name,
		          json_object_has_member(set, "jwks_uri")
		                  ? "it describes an issuer: give the URL that is its jwks_uri"
		                  : "it has no list \"keys\", so it is no JSON Web Key Set");
		return NULL;
	}

	unsigned         line;
	g_autofree char *fault = json_explain((const char *) vmq_text_get(text).data, &line);

	vmq_text_fail(text, line, error, "it is no JSON Web Key Set: %s", fault);
	return NULL;
}

/* A key that cannot be used does not spoil the others (RFC 7517, 5): the issuer writes the set. */
static bool
add_set(Keys *keys, const VmqText *text, const char *name, bool is_public, GError **error)
{
	g_autoptr(JsonArray) list = read_list(text, name, error);
	unsigned n_before = keys->all->len, n_doubts = keys->doubts->len;

	if (list == NULL)
		return false;
	for (unsigned i = 0; i < json_array_get_length(list); i++) {
		const char *fault = add_jwk(keys, json_array_get_element(list, i), is_public);

		if (fault != NULL && keys->doubts->len < MAX_DOUBTS)
			g_ptr_array_add(keys->doubts,
			                g_strdup_printf("%s: key %u: %s, so it is left out", name,
			                                i + 1, fault));
	}
	if (is_public || keys->all->len > n_before)
		return true;
	if (keys->doubts->len == n_doubts)
		return set_error(error, name, "it has no key for signatures of a known algorithm");
	g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "%s, and no other key can be used",
	            (const char *) keys->doubts->pdata[n_doubts]);
	return false;
}

bool
keys_add_public_set(Keys *keys, VmqBytes content, const char *name, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_new(content, name, VMQ_TEXT_PLAIN, error);

	return text != NULL && add_set(keys, text, name, true, error);
}

/* ---- files ---- */

static bool
add_pem(Keys *keys, const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_load_pem(path, error);

	if (text == NULL)
		return false;

	const char *pem = (const char *) vmq_text_get(text).data;
	BIO        *bio = BIO_new_mem_buf(pem, -1);
	/* With a passphrase, OpenSSL does not ask the terminal for that of a private key. */
	EVP_PKEY   *key = PEM_read_bio_PUBKEY(bio, NULL, NULL, (char *) "");
	const char *fault = key != NULL ? add_key(keys, (Key){.key.public = key})
	                                : "there is no public key in it; make one of a certificate "
	                                  "with \"openssl x509 -pubkey -noout\"";

	BIO_free(bio);
	ERR_clear_error();
	if (fault == NULL && strstr(pem, "-----BEGIN ") != g_strrstr(pem, "-----BEGIN "))
		fault = "there is more than one key in it: several keys need a JSON Web Key Set";
	return fault == NULL || set_error(error, path, fault);
}

bool
keys_add_file(Keys *keys, const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_OR_BYTES, MAX_FILE_BYTES, error);

	if (text == NULL)
		return false;

	const char *all = (const char *) vmq_text_get(text).data;

	if (all[0] == '0' ||
	    (all[strspn(all, " \t\n")] != '{' && strstr(all, "-----BEGIN ") != NULL))
		return add_pem(keys, path, error); /* DER begins with 0x30 */
	if (strchr(all, '{') == NULL)
		return set_error(error, path, "it is neither a PEM file nor a JSON Web Key Set");
	return add_set(keys, text, path, false, error);
}

static GBytes *
copy_trimmed(VmqBytes text)
{
	while (text.size > 0 && g_ascii_isspace(text.data[text.size - 1]))
		text.size--;
	while (text.size > 0 && g_ascii_isspace(text.data[0]))
		text = (VmqBytes){text.data + 1, text.size - 1};
	return g_bytes_new(text.data, text.size);
}

/* Of random bytes, three in eight are printable. */
static bool
is_mostly_text(VmqBytes bytes)
{
	size_t n_text = 0;

	for (size_t i = 0; i < bytes.size; i++)
		n_text += bytes.data[i] == 0 || g_ascii_isgraph(bytes.data[i]) ||
		          g_ascii_isspace(bytes.data[i]);
	return n_text >= bytes.size - bytes.size / 8;
}

static void
doubt_secret(Keys *keys, VmqText *text, const char *path)
{
	VmqBytes    all = vmq_text_get(text);
	VmqTextLine line;
	const char *odd = NULL;

	if (!g_utf8_validate_len((const char *) all.data, all.size, NULL)) {
		if (is_mostly_text(all))
			g_ptr_array_add(keys->doubts,
			                g_strdup_printf("%s: it has bytes that are not UTF-8 text, "
			                                "which are a part of the secret",
			                                path));
		return;
	}
	for (unsigned n = 0; odd == NULL && vmq_text_next(text, &line); n++) {
		odd = n > 0 ? "a second line" : vmq_text_find_invisible(line.whole);

		const char *wrapping = odd == NULL ? vmq_text_find_wrapping(line.text) : NULL;

		if (wrapping != NULL)
			g_ptr_array_add(keys->doubts, g_strdup_printf("%s:%u: " VMQ_TEXT_WRAPPING,
			                                              path, line.number, wrapping));
	}
	if (odd != NULL)
		g_ptr_array_add(keys->doubts,
		                g_strdup_printf("%s:%u: there is %s, which is a part of the secret",
		                                path, line.number, odd));
}

/* The issuer has the text of the secret, or it has read the bytes of the same file. Both count. */
bool
keys_add_secret_file(Keys *keys, const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_OR_BYTES, MAX_FILE_BYTES, error);

	if (text == NULL)
		return false;

	VmqBytes raw = vmq_text_get_raw(text), clean = vmq_text_get(text);
	g_autoptr(JsonObject) json = json_read_object(clean);

	/* Everybody knows a public key, and could sign with it as a secret. */
	if (strstr((const char *) clean.data, "-----BEGIN ") != NULL)
		return set_error(error, path, "it is a PEM file: name it in \"keys\"");
	if (json != NULL &&
	    (json_object_has_member(json, "keys") || json_object_has_member(json, "kty")))
		return set_error(error, path, "it has JSON Web Keys: name it in \"keys\"");
	raw.size -= raw.size > 0 && raw.data[raw.size - 1] == '\n';

	Key         key = {.key.secret = g_bytes_new(raw.data, raw.size),
	                   .spelling.secret = copy_trimmed(clean)};
	bool        is_short = signature_find_fault(&key.spelling) != NULL;
	const char *fault = add_key(keys, key);

	if (fault != NULL)
		return set_error(error, path, fault);
	if (is_short)
		g_ptr_array_add(
			keys->doubts,
			g_strdup_printf("%s:1: as text the secret has less than 32 bytes, so "
		                        "only the bytes of the file count, with its spaces, "
		                        "its CR or its UTF-16",
		                        path));
	doubt_secret(keys, text, path);
	return true;
}

/* ---- signatures ---- */

static bool
has_signed(const Key *key, const Algorithm *algorithm, VmqBytes text, VmqBytes signature)
{
	return signature_verify(algorithm, &key->key, text, signature) ||
	       (key->spelling.secret != NULL && signature_fits(algorithm, &key->spelling) &&
	        signature_verify(algorithm, &key->spelling, text, signature));
}

uint32_t
keys_verify(const Keys *keys, const char *name, const char *kid, VmqBytes text, VmqBytes signature,
            const char **why)
{
	const Algorithm *algorithm = signature_find_algorithm(name);
	const Key       *unnamed = NULL;
	unsigned         n_named = 0, n_unnamed = 0;

	for (unsigned i = 0; algorithm != NULL && i < keys->all->len; i++) {
		const Key *key = keys->all->pdata[i];
		bool       is_named = kid != NULL && key->kid != NULL;

		if ((is_named && strcmp(key->kid, kid) != 0) ||
		    (key->only != NULL && key->only != algorithm) ||
		    !signature_fits(algorithm, &key->key))
			continue;
		if (is_named && has_signed(key, algorithm, text, signature))
			return key->digest;
		n_named += is_named;
		n_unnamed += !is_named;
		unnamed = is_named ? unnamed : key;
	}
	if (n_named == 0 && n_unnamed == 1 && has_signed(unnamed, algorithm, text, signature))
		return unnamed->digest;
	*why = n_named > 0 || n_unnamed == 1 ? "the signature of the token is wrong"
	       : n_unnamed > 0 ? "the token does not tell which of several keys has signed it"
	                       : "no key has the algorithm and the kid of the token";
	return 0;
}

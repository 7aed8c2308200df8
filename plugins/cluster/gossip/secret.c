/* SPDX-License-Identifier: Apache-2.0 */
/* secret.c - the file with the secret that all nodes of a cluster share */
#include "gossip/secret.h"

#include <errno.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/kdf.h>
#include <openssl/params.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <vibemq/text.h>

/* Room for the keys, with many comments. */
#define MAX_FILE_BYTES (64 * 1024)

void
secret_derive(VmqBytes key, VmqBytes salt, const char *label, uint8_t *out, size_t size)
{
	EVP_KDF     *kdf = EVP_KDF_fetch(NULL, OSSL_KDF_NAME_HKDF, NULL);
	EVP_KDF_CTX *context = EVP_KDF_CTX_new(kdf);
	OSSL_PARAM   params[5], *next = params;

	*next++ = OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, (char *) "SHA256", 0);
	*next++ =
		OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, (void *) key.data, key.size);
	*next++ = OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_SALT, (void *) salt.data,
	                                            salt.size);
	*next++ = OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, (void *) label,
	                                            strlen(label));
	*next = OSSL_PARAM_construct_end();

	int status = EVP_KDF_derive(context, out, size, params);

	g_assert(status == 1);
	EVP_KDF_CTX_free(context);
	EVP_KDF_free(kdf);
}

/* ---- keys ---- */

static void
derive_key(VmqBytes line, SecretKey *key)
{
	static const VmqBytes no_salt = {(const uint8_t *) "", 0};

	secret_derive(line, no_salt, "vibemq key id", key->id, sizeof(key->id));
	secret_derive(line, no_salt, "vibemq gossip", key->gossip, sizeof(key->gossip));
	secret_derive(line, no_salt, "vibemq link", key->link, sizeof(key->link));
}

bool
secret_parse(VmqBytes file, const char *path, Secret *secret, GError **error)
{
	g_autoptr(VmqText) text =
		vmq_text_new(file, path, VMQ_TEXT_COMMENTS | VMQ_TEXT_OR_BYTES, error);

	*secret = (Secret){0};
	if (text == NULL)
		return false;
	for (VmqTextLine line; vmq_text_next(text, &line);) {
		VmqBytes key = {(const uint8_t *) line.text, line.size};

		if (key.size < SECRET_MIN_LINE)
			return vmq_text_fail(text, line.number, error,
			                     "this key has %zu characters and needs at least %d; "
			                     "\"openssl rand -base64 32\" prints a good one",
			                     key.size, SECRET_MIN_LINE);
		if (secret->n_keys == SECRET_MAX_KEYS)
			return vmq_text_fail(text, line.number, error,
			                     "there are more than %d keys: remove those that no "
			                     "node uses any more",
			                     SECRET_MAX_KEYS);
		derive_key(key, &secret->keys[secret->n_keys++]);
	}
	return secret->n_keys > 0 ||
	       vmq_text_fail(text, 1, error,
	                     "there is no key in this file; \"openssl rand -base64 32\" prints a "
	                     "good one");
}

/* ---- files ---- */

/* Why the file cannot be read and what to do, or NULL. A pipe could make the broker wait forever. */
static const char *
find_obstacle(const char *path)
{
	struct stat status;

	if (stat(path, &status) != 0 || access(path, R_OK) != 0)
		return errno == EACCES ? NULL /* vmq_text_load() says more */
		       : errno == ENOENT
		               ? "there is no such file; copy it from another node, or make the "
		                 "first one: openssl rand -base64 32"
		               : g_strerror(errno);
	if (!S_ISREG(status.st_mode))
		return "it is not a regular file";
	return status.st_size > MAX_FILE_BYTES ? "it is larger than 64 KiB" : NULL;
}

bool
secret_load(const char *path, Secret *secret, GError **error)
{
	const char *obstacle = find_obstacle(path);
	g_autoptr(VmqText) text = NULL;

	/* A file that is gone may have been passed on: see vmq_conf_export(). */
	if (obstacle == NULL || access(path, R_OK) != 0)
		text = vmq_text_load(path, VMQ_TEXT_OR_BYTES, MAX_FILE_BYTES,
		                     obstacle == NULL ? error : NULL);
	if (text == NULL && obstacle != NULL)
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "cannot read \"%s\": %s", path,
		            obstacle);
	return text != NULL && secret_parse(vmq_text_get_raw(text), path, secret, error);
}

bool
secret_equal(const Secret *a, const Secret *b)
{
	return a->n_keys == b->n_keys &&
	       CRYPTO_memcmp(a->keys, b->keys, a->n_keys * sizeof(a->keys[0])) == 0;
}

void
secret_wipe(Secret *secret)
{
	explicit_bzero(secret, sizeof(*secret));
}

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

#define MARK      "\xef\xbb\xbf"
#define MARK_SIZE 3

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

static bool
has_key(const Secret *secret, const SecretKey *key)
{
	for (unsigned i = 0; i < secret->n_keys; i++)
		if (CRYPTO_memcmp(&secret->keys[i], key, sizeof(*key)) == 0)
			return true;
	return false;
}

static void
add_key(Secret *secret, const SecretKey *key)
{
	if (has_key(secret, key))
		return;
	g_assert(secret->n_keys < SECRET_ROOM);
	secret->keys[secret->n_keys++] = *key;
}

static void
add_keys(Secret *secret, const Secret *more)
{
	for (unsigned i = 0; i < more->n_keys; i++)
		add_key(secret, &more->keys[i]);
}

static void
add_line(Secret *secret, VmqBytes line)
{
	static const VmqBytes no_salt = {(const uint8_t *) "", 0};
	SecretKey             key;

	secret_derive(line, no_salt, "vibemq key id", key.id, sizeof(key.id));
	secret_derive(line, no_salt, "vibemq gossip", key.gossip, sizeof(key.gossip));
	secret_derive(line, no_salt, "vibemq link", key.link, sizeof(key.link));
	add_key(secret, &key);
	explicit_bzero(&key, sizeof(key));
	secret->n_lines++;
}

static void
add_marked_line(Secret *secret, VmqBytes line)
{
	g_autofree uint8_t *marked = g_malloc(MARK_SIZE + line.size);

	memcpy(marked, MARK, MARK_SIZE);
	memcpy(marked + MARK_SIZE, line.data, line.size);
	add_line(secret, (VmqBytes){marked, MARK_SIZE + line.size});
	explicit_bzero(marked, MARK_SIZE + line.size);
}

/* ---- the two ways to read a file ---- */

/* The line without white space around it. */
static VmqBytes
strip(const uint8_t *line, size_t size)
{
	while (size > 0 && g_ascii_isspace(line[size - 1]))
		size--;
	while (size > 0 && g_ascii_isspace(*line)) {
		line++;
		size--;
	}
	return (VmqBytes){line, size};
}

/* As earlier versions did. False if these refused the file. */
static bool
read_bytes(VmqBytes file, Secret *secret)
{
	for (size_t at = 0; at < file.size;) {
		const uint8_t *start = file.data + at;
		const uint8_t *newline = memchr(start, '\n', file.size - at);
		size_t         size = newline != NULL ? (size_t) (newline - start) : file.size - at;
		VmqBytes       line = strip(start, size);

		at += size + 1;
		if (line.size == 0 || line.data[0] == '#')
			continue;
		if (line.size < SECRET_MIN_LINE || secret->n_lines == SECRET_MAX_KEYS)
			return false;
		add_line(secret, line);
	}
	return secret->n_lines > 0;
}

static bool
read_text(VmqBytes file, const char *path, Secret *secret, Secret *marked, GError **error)
{
	g_autoptr(VmqText) text =
		vmq_text_new(file, path, VMQ_TEXT_COMMENTS | VMQ_TEXT_OR_BYTES, error);

	if (text == NULL)
		return false;
	for (VmqTextLine line; vmq_text_next(text, &line);) {
		VmqBytes key = {(const uint8_t *) line.text, line.size};

		if (key.size < SECRET_MIN_LINE)
			return vmq_text_fail(text, line.number, error,
			                     "this key has %zu characters and needs at least %d; "
			                     "\"openssl rand -base64 32\" prints a good one",
			                     key.size, SECRET_MIN_LINE);
		if (secret->n_lines == SECRET_MAX_KEYS)
			return vmq_text_fail(text, line.number, error,
			                     "there are more than %d keys: remove those that no "
			                     "node uses any more",
			                     SECRET_MAX_KEYS);
		add_line(secret, key);
		add_marked_line(marked, key);
	}
	return secret->n_lines > 0 ||
	       vmq_text_fail(text, 1, error,
	                     "there is no key in this file; \"openssl rand -base64 32\" prints a "
	                     "good one");
}

bool
secret_parse(VmqBytes text, const char *path, Secret *secret, GError **error)
{
	Secret clean = {0}, marked = {0}, raw = {0};
	bool   has_raw = read_bytes(text, &raw);
	bool   has_clean = read_text(text, path, &clean, &marked, has_raw ? NULL : error);

	*secret = (Secret){0};
	if (has_raw && (!has_clean || !has_key(&raw, &clean.keys[0]))) {
		add_key(secret, &raw.keys[0]);
		secret->is_unclean = !has_clean || !has_key(&marked, &raw.keys[0]);
	}
	if (has_clean) {
		add_keys(secret, &clean);
		add_keys(secret, &marked);
	}
	if (has_raw)
		add_keys(secret, &raw);
	secret->n_lines = has_clean ? clean.n_lines : raw.n_lines;
	secret_wipe(&clean);
	secret_wipe(&marked);
	secret_wipe(&raw);
	return has_clean || has_raw;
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

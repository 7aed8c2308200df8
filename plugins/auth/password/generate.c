/* SPDX-License-Identifier: Apache-2.0 */
/* generate.c - random passwords for devices */
#include "password/generate.h"

#include <glib.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <string.h>
#include <sys/random.h>

#define PASSWORD_LENGTH 24u
#define SALT_BYTES      12u /* mosquitto 2.0 reads no other size */

static void
fill_randomly(void *bytes, size_t size)
{
	if (getrandom(bytes, size, 0) != (ssize_t) size)
		g_error("getrandom failed");
}

char *
generate_password(void)
{
	char *password = g_malloc0(PASSWORD_LENGTH + 1);

	for (unsigned i = 0; i < PASSWORD_LENGTH; i++)
		while (!g_ascii_isalnum(password[i]))
			fill_randomly(&password[i], 1);
	return password;
}

char *
generate_hash(const char *password)
{
	uint8_t salt[SALT_BYTES], digest[SHA512_DIGEST_LENGTH];

	fill_randomly(salt, sizeof(salt));
	if (PKCS5_PBKDF2_HMAC(password, (int) strlen(password), salt, sizeof(salt), 1, EVP_sha512(),
	                      sizeof(digest), digest) != 1)
		g_error("OpenSSL cannot compute PBKDF2 with SHA512");

	g_autofree char *salt_text = g_base64_encode(salt, sizeof(salt));
	g_autofree char *digest_text = g_base64_encode(digest, sizeof(digest));

	return g_strconcat("$7$1$", salt_text, "$", digest_text, NULL);
}

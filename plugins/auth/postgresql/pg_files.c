/* SPDX-License-Identifier: Apache-2.0 */
#include "postgresql/pg_files.h"

#include "common/wipe.h"
#include "postgresql/pg_pool.h"

#include <vibemq/log.h>

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/stat.h>

#define NEEDS_PEM "it must be a readable PEM file in ASCII, without indentation"

/* Returns "" if neither the option nor the URL names a file. */
static char *
find_path(const VmqConf *conf, const char *key, const char *url_key)
{
	return vmq_conf_has(conf, key) ? g_strdup(vmq_conf_get_string(conf, key))
	                               : pg_pool_get_url_option(conf, url_key);
}

static void
warn(const char *key, const char *path, const char *why)
{
	vmq_warn("auth", "libpq will refuse the %s file %s, so TLS to the database will fail: %s",
	         key, path, why);
}

static void
check_key(SSL_CTX *context, const char *path)
{
	struct stat status;
	bool        has_cert = SSL_CTX_get0_certificate(context) != NULL;

	if (stat(path, &status) != 0 || !S_ISREG(status.st_mode))
		warn("key", path, "it must be a regular file");
	else if (status.st_mode &
	         (status.st_uid == 0 ? S_IWGRP | S_IXGRP | S_IRWXO : S_IRWXG | S_IRWXO))
		warn("key", path,
		     "its permissions are too wide; run chmod 600, or 640 if root owns it");
	else if ((SSL_CTX_use_PrivateKey_file(context, path, SSL_FILETYPE_PEM) != 1 &&
	          SSL_CTX_use_PrivateKey_file(context, path, SSL_FILETYPE_ASN1) != 1) ||
	         (has_cert && SSL_CTX_check_private_key(context) != 1))
		warn("key", path, NEEDS_PEM ", match cert, and need no password but sslpassword");
}

void
pg_files_warn(const VmqConf *conf)
{
	g_autofree char *ca = find_path(conf, "ca", "sslrootcert");
	g_autofree char *cert = find_path(conf, "cert", "sslcert");
	g_autofree char *key = find_path(conf, "key", "sslkey");
	SSL_CTX         *context = *ca != '\0' || *cert != '\0' || *key != '\0'
	                                   ? SSL_CTX_new(TLS_client_method())
	                                   : NULL;

	if (context == NULL)
		return;

	char *password = pg_pool_get_url_option(conf, "sslpassword");

	/* With a password, even an empty one, OpenSSL does not prompt. */
	SSL_CTX_set_default_passwd_cb_userdata(context, password);
	if (*ca != '\0' && !g_str_equal(ca, "system") &&
	    SSL_CTX_load_verify_locations(context, ca, NULL) != 1)
		warn("ca", ca, NEEDS_PEM);
	if (*cert != '\0' && SSL_CTX_use_certificate_chain_file(context, cert) != 1)
		warn("cert", cert, NEEDS_PEM);
	if (*key != '\0' && strchr(key, ':') == NULL) /* a colon names an engine of OpenSSL */
		check_key(context, key);
	SSL_CTX_free(context);
	ERR_clear_error();
	wipe_free(password);
}

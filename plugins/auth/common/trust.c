/* SPDX-License-Identifier: Apache-2.0 */
#include "common/trust.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <sys/mman.h>
#include <unistd.h>

struct Trust {
	GBytes     *pem;
	const char *file, *folder; /* of the system, as libcurl is built */
	X509_STORE *store; /* NULL: libcurl has another library for TLS, and parses them itself */
	int         fd;    /* `pem` as a file for such a library; -1: none */
};

/* libcurl takes certificates from memory only from 7.77 on, and not with every library for TLS. */
static int
make_file(GBytes *pem)
{
	gsize       size;
	const void *data = g_bytes_get_data(pem, &size);
	int         fd = memfd_create("authorities", MFD_CLOEXEC);

	if (fd >= 0 && write(fd, data, size) != (ssize_t) size) {
		close(fd);
		return -1;
	}
	return fd;
}

Trust *
trust_new(GBytes *pem)
{
	Trust                        *trust = g_new0(Trust, 1);
	const curl_version_info_data *built = curl_version_info(CURLVERSION_NOW);
	const char                   *library = built->ssl_version;

	trust->file = built->cainfo;
	trust->folder = built->capath;
	trust->pem = pem != NULL ? g_bytes_ref(pem) : NULL;
	if (library != NULL &&
	    g_str_has_prefix(library, "OpenSSL/" G_STRINGIFY(OPENSSL_VERSION_MAJOR) "."))
		trust->store = X509_STORE_new();
	trust->fd = -1;
	return trust;
}

void
trust_free(Trust *trust)
{
	g_clear_pointer(&trust->pem, g_bytes_unref);
	X509_STORE_free(trust->store);
	if (trust->fd >= 0)
		close(trust->fd);
	g_free(trust);
}

/* False: the text has none. */
static bool
add_certificates(X509_STORE *store, VmqBytes pem)
{
	BIO *bio = BIO_new_mem_buf(pem.data, (int) pem.size);
	STACK_OF(X509_INFO) *all = PEM_X509_INFO_read_bio(bio, NULL, NULL, (char *) "");
	bool has_one = false;

	for (int i = 0; i < sk_X509_INFO_num(all); i++) {
		X509 *certificate = sk_X509_INFO_value(all, i)->x509;

		has_one |= certificate != NULL && X509_STORE_add_cert(store, certificate) == 1;
	}
	sk_X509_INFO_pop_free(all, X509_INFO_free);
	BIO_free(bio);
	ERR_clear_error();
	return has_one;
}

bool
trust_has_certificate(VmqBytes pem)
{
	X509_STORE *store = X509_STORE_new();
	bool        has_one = add_certificates(store, pem);

	X509_STORE_free(store);
	return has_one;
}

static void
add_system(const Trust *trust)
{
	X509_STORE *store = trust->store;

	if (trust->file != NULL)
		X509_STORE_load_file(store, trust->file);
	if (trust->folder != NULL)
		X509_STORE_load_path(store, trust->folder);
	if (trust->file == NULL && trust->folder == NULL)
		X509_STORE_set_default_paths(store);
	ERR_clear_error();
}

void
trust_load(Trust *trust)
{
	if (trust->store == NULL)
		return;
	/* As in libcurl, an authority need not be a root. */
	X509_STORE_set_flags(trust->store, X509_V_FLAG_PARTIAL_CHAIN);
	if (trust->pem == NULL)
		add_system(trust);
	else
		add_certificates(trust->store, (VmqBytes){g_bytes_get_data(trust->pem, NULL),
		                                          g_bytes_get_size(trust->pem)});
}

static CURLcode
on_context(G_GNUC_UNUSED CURL *easy, void *context, void *store)
{
	return SSL_CTX_set1_verify_cert_store(context, store) == 1 ? CURLE_OK : CURLE_OUT_OF_MEMORY;
}

void
trust_apply(Trust *trust, CURL *easy)
{
	char path[32];

	if (trust->store == NULL && trust->pem == NULL)
		return;
	curl_easy_setopt(easy, CURLOPT_CAINFO, NULL);
	curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
	if (trust->store != NULL) {
		curl_easy_setopt(easy, CURLOPT_SSL_CTX_FUNCTION, on_context);
		curl_easy_setopt(easy, CURLOPT_SSL_CTX_DATA, trust->store);
	} else {
		/* If the file cannot be made, its path leads nowhere, and the request fails. */
		if (trust->fd < 0)
			trust->fd = make_file(trust->pem);
		g_snprintf(path, sizeof(path), "/proc/self/fd/%d", trust->fd);
		curl_easy_setopt(easy, CURLOPT_CAINFO, path);
	}
}

/* SPDX-License-Identifier: Apache-2.0 */
/* coordinator.c - from the options to a store */
#include "store/coordinator.h"

#include "store/etcd.h"
#include "store/kubernetes.h"

#include <internal/certificates.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>
#include <vibemq/loop.h>
#include <vibemq/text.h>

/* Where the kubelet puts the files of the pod's service account. */
#define ACCOUNT "/var/run/secrets/kubernetes.io/serviceaccount/"

#define KUBERNETES_TIMEOUT_S 5

#define LABEL "[a-z0-9]([-a-z0-9]*[a-z0-9])?"

typedef enum { BUILTIN, ETCD, KUBERNETES } Kind;

const char *const coordinator_names[] = {
	[BUILTIN] = "builtin", [ETCD] = "etcd", [KUBERNETES] = "kubernetes", NULL};

/* clang-format off */
const VmqOption coordinator_etcd_options[] = {
	{.key = "endpoints", .type = VMQ_OPTION_LIST, .required = true,
	 .help = "the URLs of the members of etcd, such as http://etcd1:2379"},
	{.key = "key", .type = VMQ_OPTION_STRING, .max = 1024,
	 .help = "the key of the cluster map; default: /vibemq/CLUSTER_ID/map"},
	{.key = "user", .type = VMQ_OPTION_STRING,
	 .help = "a user of etcd that may read and write the key"},
	{.key = "password_file", .type = VMQ_OPTION_STRING, .secret_file = true,
	 .help = "the file of that user's password"},
	{.key = "ca_file", .type = VMQ_OPTION_STRING, .restricts = true,
	 .help = "the authorities that etcd's certificate is checked with; default: the system's"},
	{.key = "cert_file", .type = VMQ_OPTION_STRING,
	 .help = "the certificate that this node shows to etcd"},
	{.key = "key_file", .type = VMQ_OPTION_STRING, .secret_file = true,
	 .help = "the private key of that certificate"},
	{.key = "timeout", .type = VMQ_OPTION_DURATION, .fallback = "2s", .min = 100, .max = 60000,
	 .help = "how long an endpoint may take to answer, before the next one is tried"},
	VMQ_OPTIONS_END,
};

const VmqOption coordinator_kubernetes_options[] = {
	{.key = "config_map", .type = VMQ_OPTION_STRING,
	 .help = "the name of the ConfigMap with the cluster map; default: CLUSTER_ID-map"},
	{.key = "namespace", .type = VMQ_OPTION_STRING,
	 .help = "the namespace of the ConfigMap; default: that of the pod"},
	{.key = "api_server", .type = VMQ_OPTION_STRING,
	 .help = "the URL of the API server; default: from the environment of the pod"},
	{.key = "token_file", .type = VMQ_OPTION_STRING, .secret_file = true,
	 .help = "the file of the bearer token; default: that of the pod's service account"},
	{.key = "ca_file", .type = VMQ_OPTION_STRING, .restricts = true,
	 .help = "the authorities of the API server; default: those of the pod's service account"},
	{.key = "timeout", .type = VMQ_OPTION_DURATION,
	 .fallback = G_STRINGIFY(KUBERNETES_TIMEOUT_S) "s", .min = 100, .max = 60000,
	 .help = "how long the API server may take to answer"},
	VMQ_OPTIONS_END,
};
/* clang-format on */

static Kind
get_kind(const VmqConf *conf)
{
	const char *name = vmq_conf_get_string(conf, "coordinator");

	for (Kind kind = BUILTIN; kind <= KUBERNETES; kind++)
		if (g_ascii_strcasecmp(coordinator_names[kind], name) == 0)
			return kind;
	g_assert_not_reached();
}

const char *
coordinator_get_name(const VmqConf *conf)
{
	return coordinator_names[get_kind(conf)];
}

/* ---- the section of a coordinator, which may be missing ---- */

typedef struct {
	const VmqConf *plugin, *own;
	GError       **error;
} Section;

static const char *
get(const Section *section, const char *key, const char *fallback)
{
	const char *value = section->own != NULL ? vmq_conf_get_string(section->own, key) : NULL;

	return value != NULL ? value : fallback;
}

static G_GNUC_PRINTF(3, 4) bool refuse(const Section *section, const char *key, const char *format,
                                       ...)
{
	va_list args;

	va_start(args, format);
	g_autofree char *why = g_strdup_vprintf(format, args);

	va_end(args);
	if (section->own != NULL)
		vmq_conf_set_error(section->own, section->error, key, "%s", why);
	else
		vmq_conf_set_error(section->plugin, section->error, "coordinator", "%s: %s", key,
		                   why);
	return false;
}

static bool
refuse_file(const Section *section, const char *key, const GError *why)
{
	if (get(section, key, NULL) != NULL)
		return refuse(section, key, "%s", why->message);
	return refuse(section, key,
	              "%s; in a pod, set automountServiceAccountToken: true; elsewhere, set %s in "
	              "the section kubernetes",
	              why->message, key);
}

static bool
check_pem(const Section *section, const char *key, const char *path)
{
	g_autoptr(GError) why = NULL;
	g_autoptr(VmqText) text = path != NULL ? vmq_text_load_pem(path, &why) : NULL;

	return why == NULL || refuse_file(section, key, why);
}

static bool
check_pair(const Section *section, const char *first, const char *second)
{
	bool has_first = get(section, first, NULL) != NULL;

	return has_first == (get(section, second, NULL) != NULL) ||
	       refuse(section, has_first ? first : second, "set %s, too",
	              has_first ? second : first);
}

/* URLs appear in the log, so they must not have a password. */
static bool
check_url(const Section *section, const char *key, const char *url, bool needs_tls)
{
	g_autoptr(GUri) uri = g_uri_parse(url, G_URI_FLAGS_NONE, NULL);
	const char *scheme = uri != NULL ? g_uri_get_scheme(uri) : "";
	const char *host = uri != NULL ? g_uri_get_host(uri) : NULL;

	if (strchr(url, '@') != NULL)
		return refuse(section, key, "write the URL without a user and a password");
	if (host == NULL || *host == '\0' || strpbrk(url, "?#, \t\r\n") != NULL ||
	    !(g_str_equal(scheme, "https") || g_str_equal(scheme, "http")))
		return refuse(section, key, "\"%s\" is not the URL of a server: write %s", url,
		              needs_tls ? "https://host:6443"
		                        : "http://host:2379 or https://host:2379, and several as a "
		                          "list");
	return !needs_tls || g_str_equal(scheme, "https") ||
	       refuse(section, key, "with \"%s\" others could read the token: write https://", url);
}

/* ---- etcd ---- */

static bool
check_password(const Section *section, const char *path)
{
	g_autoptr(GError) why = NULL;
	g_autofree char *doubt = NULL;

	if (path == NULL)
		return true;

	g_autoptr(VmqText) text =
		vmq_text_load(path, VMQ_TEXT_PLAIN, ETCD_MAX_PASSWORD_BYTES, &why);

	if (text == NULL)
		return refuse_file(section, "password_file", why);
	if (*vmq_text_get_secret(text, &doubt) == '\0')
		return refuse(section, "password_file",
		              "\"%s\" is empty: write the password into it", path);
	if (doubt != NULL && vmq_checks_all())
		vmq_warn("cluster", "%s", doubt);
	return true;
}

static bool
read_endpoints(const Section *section, GPtrArray *urls)
{
	const VmqConf *list = vmq_conf_get(section->own, "endpoints");
	bool           wants_tls =
		get(section, "ca_file", NULL) != NULL || get(section, "cert_file", NULL) != NULL;

	for (unsigned i = 0; i < vmq_conf_length(list); i++) {
		const char *url = vmq_conf_scalar(vmq_conf_at(list, i));

		if (!check_url(section, "endpoints", url, false))
			return false;
		if (wants_tls && g_ascii_strncasecmp(url, "https:", 6) != 0)
			return refuse(section, "endpoints",
			              "\"%s\" is not encrypted, although certificates are set: "
			              "write https://",
			              url);
		g_ptr_array_add(urls, (char *) url);
	}
	g_ptr_array_add(urls, NULL);
	return urls->len > 1 || refuse(section, "endpoints", "name at least one member of etcd");
}

static bool
open_etcd(const Section *section, Store **store)
{
	if (section->own == NULL)
		return refuse(section, "etcd",
		              "the section is missing: add etcd: {endpoints: [http://host:2379]}");

	g_autoptr(GPtrArray) urls = g_ptr_array_new();
	g_autofree char *key = g_strdup_printf("/vibemq/%s/map",
	                                       vmq_conf_get_string(section->plugin, "cluster_id"));
	EtcdConfig       config = {.key = get(section, "key", key),
	                           .user = get(section, "user", NULL),
	                           .password_file = get(section, "password_file", NULL)};
	RemoteConfig     server = {.ca_file = get(section, "ca_file", NULL),
	                           .cert_file = get(section, "cert_file", NULL),
	                           .key_file = get(section, "key_file", NULL),
	                           .timeout_ms = (unsigned) vmq_conf_get_int(section->own, "timeout"),
	                           .offload = vmq_offload};

	if (*config.key == '\0')
		return refuse(section, "key", "it is empty: leave it out, or write one like %s",
		              key);
	if (!read_endpoints(section, urls) || !check_pair(section, "user", "password_file") ||
	    !check_pair(section, "cert_file", "key_file") ||
	    !check_password(section, config.password_file) ||
	    !check_pem(section, "ca_file", server.ca_file) ||
	    !check_pem(section, "cert_file", server.cert_file) ||
	    !check_pem(section, "key_file", server.key_file))
		return false;
	server.endpoints = (const char *const *) urls->pdata;
	if (store != NULL)
		*store = etcd_new(&server, &config);
	if (store != NULL || vmq_checks_all())
		vmq_certificates_add_file("coordinator", "etcd", server.cert_file);
	return true;
}

/* ---- Kubernetes ---- */

static char *
find_api_server(const Section *section)
{
	const char *url = get(section, "api_server", NULL);
	const char *host = g_getenv("KUBERNETES_SERVICE_HOST");
	const char *port = g_getenv("KUBERNETES_SERVICE_PORT");

	if (url != NULL)
		return g_strdup(url);
	if (host == NULL || *host == '\0') {
		refuse(section, "api_server",
		       "this is no pod, as KUBERNETES_SERVICE_HOST is not set: set api_server in "
		       "the "
		       "section kubernetes, or choose another coordinator");
		return NULL;
	}
	return kubernetes_make_url(host, port);
}

static char *
read_word(const Section *section, const char *key, const char *path)
{
	g_autoptr(GError) why = NULL;
	char *word = kubernetes_read_word(path, &why);

	if (word == NULL)
		refuse_file(section, key, why);
	return word;
}

static bool
check_name(const Section *section, const char *key, const char *name, const char *pattern,
           size_t max_bytes)
{
	return (strlen(name) <= max_bytes && g_regex_match_simple(pattern, name, 0, 0)) ||
	       refuse(section, key,
	              "Kubernetes does not accept the name \"%s\": set %s to at most %zu "
	              "lower-case "
	              "letters, digits and \"-\"",
	              name, key, max_bytes);
}

static bool
open_kubernetes(const Section *section, Store **store)
{
	g_autofree char *url = find_api_server(section);
	g_autofree char *name =
		g_strconcat(vmq_conf_get_string(section->plugin, "cluster_id"), "-map", NULL);
	g_autofree char *token = NULL, *namespace = NULL;
	KubernetesConfig config = {.name = get(section, "config_map", name),
	                           .namespace = get(section, "namespace", NULL),
	                           .token_file = get(section, "token_file", ACCOUNT "token")};
	RemoteConfig     server = {.endpoints = (const char *[]){url, NULL},
	                           .ca_file = get(section, "ca_file", ACCOUNT "ca.crt"),
	                           .timeout_ms = KUBERNETES_TIMEOUT_S * 1000,
	                           .offload = vmq_offload};

	if (url == NULL || !check_url(section, "api_server", url, true) ||
	    !check_name(section, "config_map", config.name, "^" LABEL "(\\." LABEL ")*\\z", 253))
		return false;
	token = read_word(section, "token_file", config.token_file);
	if (token == NULL || !check_pem(section, "ca_file", server.ca_file))
		return false;
	if (config.namespace == NULL)
		config.namespace = namespace = read_word(section, "namespace", ACCOUNT "namespace");
	if (config.namespace == NULL ||
	    !check_name(section, "namespace", config.namespace, "^" LABEL "\\z", 63))
		return false;
	if (section->own != NULL)
		server.timeout_ms = (unsigned) vmq_conf_get_int(section->own, "timeout");
	if (store != NULL)
		*store = kubernetes_new(&server, &config);
	return true;
}

/* ---- the interface ---- */

/* With `store` NULL it only checks. */
static bool
open_store(const VmqConf *conf, Store **store, GError **error)
{
	Kind kind = get_kind(conf);

	/* A node that overlooked such a section would found a second cluster. */
	for (Kind other = ETCD; other <= KUBERNETES; other++) {
		const char *name = coordinator_names[other];

		if (other != kind && vmq_conf_has(conf, name)) {
			vmq_conf_set_error(
				conf, error, name,
				"the coordinator is %s: add \"coordinator: %s\", or remove "
				"this section",
				coordinator_names[kind], name);
			return false;
		}
	}
	if (kind == BUILTIN)
		return true;
	if (vmq_conf_get_string(conf, "secret_file") == NULL) {
		vmq_conf_set_error(conf, error, "coordinator",
		                   "without a secret there is no failover to agree on: set "
		                   "secret_file");
		return false;
	}

	const char *name = coordinator_names[kind];
	Section section = {conf, vmq_conf_has(conf, name) ? vmq_conf_get(conf, name) : NULL, error};

	return kind == ETCD ? open_etcd(&section, store) : open_kubernetes(&section, store);
}

bool
coordinator_check(const VmqConf *conf, GError **error)
{
	return open_store(conf, NULL, error);
}

bool
coordinator_open(const VmqConf *conf, Store **store, GError **error)
{
	*store = NULL;
	return open_store(conf, store, error);
}

void
coordinator_close(Store *store)
{
	remote_free(store);
}

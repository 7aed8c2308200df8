/* SPDX-License-Identifier: Apache-2.0 */
/* settings.c - the broker's own options */
#include "daemon/settings.h"

#include "conf/conf.h"
#include "conf/node.h"
#include "conf/value.h"
#include "daemon/settings_rules.h"
#include "mqtt/packet.h"
#include "mqtt/topic.h"
#include "mqtt/utf8.h"
#include "net/listener/mount.h"
#include "net/transport/address.h"
#include "net/transport/unix_socket.h"
#include "net/transport/websocket.h"

#include <internal/loopback.h>
#include <string.h>

#define KIB INT64_C(1024)
#define MIB (1024 * KIB)
#define GIB (1024 * MIB)

/* The longest text that is sent to clients. */
#define MAX_TEXT 1024

/* With less memory than this the broker may accept no client at all. */
#define LEAST_MEMORY (16 * MIB)

/* ---- the tables ---- */

/* These make a table of options from a list of options: see base/options.h. */
#define ROW_NUMBER(type_, key_, kind_, default_, min_, max_, help_) \
	{.key = #key_,                                              \
	 .type = VMQ_OPTION_##kind_,                                \
	 .fallback = default_,                                      \
	 .min = min_,                                               \
	 .max = max_,                                               \
	 .help = help_,                                             \
	 .reload = true},
#define ROW_TIME(type_, key_, unit_, default_, min_, max_, help_) \
	ROW_NUMBER(type_, key_, DURATION, default_, min_, max_, help_)
#define ROW_SWITCH(key_, default_, help_) ROW_NUMBER(bool, key_, BOOL, default_, 0, 0, help_)

/* In the order of TlsIdentity and VmqLogLevel. */
static const char *const identities[] = {"none", "cn", "san", NULL};
static const char *const tls_versions[] = {"1.2", "1.3", NULL};
static const char *const mqtt_versions[] = {"3.1", "3.1.1", "5.0", NULL};
static const char *const levels[] = {"error", "warn", "info", "debug", NULL};
static const char *const log_formats[] = {"text", "json", NULL};

/* clang-format off */
static const VmqOption certificate_options[] = {
	{.key = "cert", .type = VMQ_OPTION_STRING, .required = true,
	 .help = "a PEM file with the certificate and those that it was signed with"},
	{.key = "key", .type = VMQ_OPTION_STRING, .secret_file = true, .required = true,
	 .help = "a PEM file with its private key"},
	VMQ_OPTIONS_END,
};

static const VmqOption tls_options[] = {
	{.key = "cert", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "a PEM file with the certificate and those that it was signed with"},
	{.key = "key", .type = VMQ_OPTION_STRING, .secret_file = true, .reload = true,
	 .help = "a PEM file with its private key"},
	{.key = "certificates", .type = VMQ_OPTION_SECTIONS, .section = certificate_options,
	 .reload = true, .help = "further certificates, for other hosts or other types of keys"},
	{.key = "client_ca", .type = VMQ_OPTION_STRING, .restricts = true, .reload = true,
	 .help = "a PEM file with the authorities that sign certificates of clients"},
	{.key = "require_client_cert", .type = VMQ_OPTION_BOOL, .restricts = true, .fallback = "false", .reload = true,
	 .help = "whether clients without a certificate are refused"},
	{.key = "identity", .type = VMQ_OPTION_ENUM, .restricts = true, .choices = identities, .fallback = "none",
	 .reload = true, .help = "which name of a client's certificate becomes its user name"},
	{.key = "ignore_uid", .type = VMQ_OPTION_BOOL, .fallback = "false", .reload = true,
	 .help = "whether the Common Name is the user even if the certificate has another UID"},
	{.key = "crl", .type = VMQ_OPTION_STRING, .restricts = true, .reload = true,
	 .help = "a PEM file with revoked certificates of clients"},
	{.key = "psk_file", .type = VMQ_OPTION_STRING, .secret_file = true, .restricts = true, .reload = true,
	 .help = "a file with pre-shared keys: a line identity:key for each"},
	{.key = "min_version", .type = VMQ_OPTION_ENUM, .restricts = true, .choices = tls_versions, .fallback = "1.2",
	 .reload = true, .help = "the lowest version of TLS that clients may use"},
	{.key = "ciphers", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "the ciphers of TLS 1.2, as a list for OpenSSL; by default its own"},
	{.key = "ciphers_tls13", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "the ciphers of TLS 1.3, with colons between them; by default those of OpenSSL"},
	VMQ_OPTIONS_END,
};

static const VmqOption websocket_options[] = {
	{.key = "path", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "the only path that URLs may have, such as /mqtt; by default any"},
	{.key = "origins", .type = VMQ_OPTION_LIST, .restricts = true, .reload = true,
	 .help = "the sites whose pages may connect, such as https://example.org; * for all"},
	{.key = "trusted_proxies", .type = VMQ_OPTION_LIST, .restricts = true, .reload = true,
	 .help = "networks of proxies whose X-Forwarded-For names the client; by default none"},
	VMQ_OPTIONS_END,
};

static const VmqOption listener_table[] = {
	{.key = "address", .type = VMQ_OPTION_STRING, .required = true,
	 .help = "the host:port at which clients connect; with port 0 the system chooses one"},
	{.key = "allow_anonymous", .type = VMQ_OPTION_BOOL, .restricts = true, .reload = true,
	 .help = "true: clients need no login, unless a plugin asks for one; false: they need a user name"},
	{.key = "mode", .type = VMQ_OPTION_STRING, .fallback = "0660", .reload = true,
	 .help = "who may connect to a Unix socket, as for chmod"},
	{.key = "protocol_versions", .type = VMQ_OPTION_LIST, .choices = mqtt_versions, .reload = true,
	 .help = "any of 3.1, 3.1.1 and 5.0; by default all"},
	{.key = "tls", .type = VMQ_OPTION_SECTION, .section = tls_options, .reload = true,
	 .help = "clients connect with TLS"},
	{.key = "websocket", .type = VMQ_OPTION_SECTION, .section = websocket_options, .reload = true,
	 .help = "clients connect with WebSocket"},
	{.key = "proxy_protocol", .type = VMQ_OPTION_BOOL, .fallback = "false", .reload = true,
	 .help = "whether a proxy tells the addresses of its clients (PROXY protocol)"},
	{.key = "proxy_identity", .type = VMQ_OPTION_BOOL, .fallback = "false", .reload = true,
	 .help = "whether the Common Name of a certificate that the proxy has verified is the user"},
	{.key = "from", .type = VMQ_OPTION_LIST, .restricts = true, .reload = true,
	 .help = "networks of these proxies; by default loopback and private networks"},
	{.key = "mount_point", .type = VMQ_OPTION_STRING, .restricts = true, .reload = true,
	 .help = "a prefix for all topics of these clients, such as tenant1/"},
	{.key = "assigned_id_prefix", .type = VMQ_OPTION_STRING, .fallback = "auto-",
	 .reload = true, .help = "the beginning of the client identifiers that the broker assigns"},
	LISTENER_OPTIONS(ROW_NUMBER, ROW_SWITCH)
	VMQ_OPTIONS_END,
};

static const VmqOption log_options[] = {
	{.key = "level", .type = VMQ_OPTION_ENUM, .choices = levels, .fallback = "info",
	 .reload = true, .help = "the least important lines that are written"},
	{.key = "format", .type = VMQ_OPTION_ENUM, .choices = log_formats, .fallback = "text",
	 .reload = true, .help = "text, or json: an object for each line"},
	{.key = "connections", .type = VMQ_OPTION_BOOL, .fallback = "true", .reload = true,
	 .help = "whether a line is written when a client connects or disconnects"},
	VMQ_OPTIONS_END,
};

static const VmqOption control_options[] = {
	{.key = "path", .type = VMQ_OPTION_STRING,
	 .help = "the socket for vibemqctl; default: control.sock in the folder that systemd made, "
	         "or in one of this user"},
	{.key = "mode", .type = VMQ_OPTION_STRING, .fallback = "0660",
	 .help = "who may use it, as for chmod"},
	VMQ_OPTIONS_END,
};

static const VmqOption limits_options[] = {
	LIMITS(ROW_NUMBER, ROW_TIME, ROW_SWITCH)
	CLIENT_LIMITS(ROW_NUMBER)
	{.key = "drop_policy", .type = VMQ_OPTION_ENUM, .choices = drop_policy_names,
	 .fallback = "newest", .reload = true,
	 .help = "which message is dropped when the queue of a client is full"},
	{.key = "memory_limit", .type = VMQ_OPTION_STRING, .fallback = "auto", .reload = true,
	 .help = "a size; auto: 80 % of the limit of the control group; 0: no limit"},
	{.key = "max_retained_messages", .type = VMQ_OPTION_INT, .fallback = "0", .min = 0,
	 .max = 1000000000, .reload = true,
	 .help = "topics with a retained message; 0: no limit"},
	{.key = "clients", .type = VMQ_OPTION_SECTIONS, .section = settings_rules_client_options,
	 .reload = true, .help = "other limits for certain users or client identifiers"},
	{.key = "groups", .type = VMQ_OPTION_SECTIONS, .section = settings_rules_group_options,
	 .reload = true, .help = "how certain shared groups choose a member and keep their jobs"},
	VMQ_OPTIONS_END,
};

const VmqOption settings_options[] = {
	{.key = "listeners", .type = VMQ_OPTION_SECTIONS, .section = listener_table, .reload = true,
	 .help = "the addresses at which clients connect"},
	{.key = "workers", .type = VMQ_OPTION_STRING, .fallback = "auto",
	 .help = "threads that serve clients: 1 to 64; auto: one per core"},
	{.key = "status_file", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "a file that says whether the broker is ready"},
	{.key = "watch_files", .type = VMQ_OPTION_LIST, .reload = true,
	 .help = "files whose change causes a reload"},
	{.key = "server_reference", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "the server that MQTT 5 clients should use when the broker stops"},
	{.key = "response_information", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "the Response Information for MQTT 5 clients; %c is the client identifier"},
	SETTINGS(ROW_TIME, ROW_SWITCH)
	{.key = "log", .type = VMQ_OPTION_SECTION, .section = log_options, .help = "logging"},
	{.key = "control", .type = VMQ_OPTION_SECTION, .section = control_options,
	 .help = "the socket for vibemqctl"},
	{.key = "limits", .type = VMQ_OPTION_SECTION, .section = limits_options, .help = "limits"},
	{.key = "plugins", .type = VMQ_OPTION_SECTIONS,
	 .help = "the plugins, in the order in which they are asked"},
	VMQ_OPTIONS_END,
};
/* clang-format on */

/* ---- reading ---- */

/* These read one option from the section `from` into the struct `to`. */
#define READ_NUMBER(type_, key_, ...)      to->key_ = (type_) vmq_conf_get_int(from, #key_);
#define READ_TIME(type_, key_, unit_, ...) to->key_##_##unit_ = (type_) read_##unit_(from, #key_);
#define READ_SWITCH(key_, ...)             to->key_ = vmq_conf_get_bool(from, #key_);

static int64_t
read_ms(const VmqConf *conf, const char *key)
{
	return vmq_conf_get_int(conf, key);
}

/* Rounded up, as 0 often means "no limit". */
static int64_t
read_s(const VmqConf *conf, const char *key)
{
	return (vmq_conf_get_int(conf, key) + 999) / 1000;
}

static unsigned
read_choice(const VmqConf *conf, const char *key, const char *const *choices)
{
	const char *text = vmq_conf_get_string(conf, key);
	unsigned    i = 0;

	while (!g_str_equal(text, choices[i]))
		i++;
	return i;
}

static bool
read_workers(const VmqConf *conf, Settings *settings, GError **error)
{
	const char *text = vmq_conf_get_string(conf, "workers");
	char       *end;

	if (g_ascii_strcasecmp(text, "auto") == 0) {
		settings->workers = 0;
		return true;
	}

	guint64 n = g_ascii_strtoull(text, &end, 10);

	if (!g_ascii_isdigit(*text) || *end != '\0' || n < 1 || n > 64) {
		vmq_conf_set_error(conf, error, "workers",
		                   "\"%s\" is not valid: write auto, or a number from 1 to 64",
		                   text);
		return false;
	}
	settings->workers = (unsigned) n;
	return true;
}

static bool
read_memory_limit(const VmqConf *conf, Limits *limits, GError **error)
{
	const char *text = vmq_conf_get_string(conf, "memory_limit"), *complaint;
	int64_t     bytes;

	if (g_ascii_strcasecmp(text, "auto") == 0) {
		limits->memory_limit = SETTINGS_AUTO;
		return true;
	}

	bool             is_size = value_parse(VMQ_OPTION_SIZE, text, &bytes, &complaint);
	g_autofree char *meanings = is_size ? NULL : value_offer_sizes(text);

	if (meanings != NULL) {
		vmq_conf_set_error(conf, error, "memory_limit", "\"%s\" is ambiguous: %s", text,
		                   meanings);
		return false;
	}
	if (!is_size || bytes > 1024 * GIB) {
		vmq_conf_set_error(
			conf, error, "memory_limit",
			"\"%s\" is not valid: write auto, 0 for no limit, or a size up to "
			"1024GiB, such as 512MiB",
			text);
		return false;
	}
	limits->memory_limit = (uint64_t) bytes;
	if (bytes > 0 && bytes < LEAST_MEMORY) {
		g_autoptr(GError) warning = NULL;

		vmq_conf_set_error(conf, &warning, "memory_limit",
		                   "%s may be too little to let clients in: write 16MiB or more",
		                   text);
		vmq_warn("settings", "%s", warning->message);
	}
	return true;
}

static bool
read_limits(const VmqConf *from, Limits *to, GError **error)
{
	LIMITS(READ_NUMBER, READ_TIME, READ_SWITCH)
	if (to->session_expiry_max_s == 0)
		to->session_expiry_max_s = UINT32_MAX;
	return settings_rules_read(from, to, error) && read_memory_limit(from, to, error);
}

/* A text that is sent to clients; NULL if the option is not set. */
static bool
read_text(const VmqConf *conf, const char *key, const char **text, GError **error)
{
	*text = vmq_conf_get_string(conf, key);
	if (*text == NULL)
		return true;
	if (**text == '\0' || strlen(*text) > MAX_TEXT) {
		vmq_conf_set_error(conf, error, key, "must have 1 to %d bytes", MAX_TEXT);
		return false;
	}
	if (!g_utf8_validate(*text, -1, NULL)) {
		vmq_conf_set_error(conf, error, key, "is not valid UTF-8");
		return false;
	}
	return true;
}

static bool
read_response_information(const VmqConf *conf, Limits *limits, GError **error)
{
	if (!read_text(conf, "response_information", &limits->response_information, error))
		return false;
	for (const char *at = limits->response_information;
	     at != NULL && (at = strchr(at, '%')) != NULL; at += 2) {
		if (at[1] == 'c' || at[1] == '%')
			continue;
		vmq_conf_set_error(
			conf, error, "response_information",
			"\"%.2s\" is not valid: write %%c for the client identifier, and "
			"%%%% for a percent sign",
			at);
		return false;
	}
	return true;
}

/* The broker works without the file, so a wrong path causes only a warning. */
static void
read_status_file(const VmqConf *conf, Settings *settings)
{
	const char *path = vmq_conf_get_string(conf, "status_file");

	if (path == NULL || *path == '\0')
		return;
	settings->status_file = path;

	g_autofree char *folder = g_path_get_dirname(path);
	g_autoptr(GError) warning = NULL;

	if (g_file_test(folder, G_FILE_TEST_IS_DIR))
		return;
	vmq_conf_set_error(conf, &warning, "status_file",
	                   "there is no folder \"%s\", so the file cannot be written", folder);
	vmq_warn("settings", "%s", warning->message);
}

/* ---- listeners ---- */

/* An empty section or list counts, too. */
static bool
is_written(const VmqConf *conf, const char *key)
{
	const NodeEntry *entry = node_find(conf, key);

	return entry != NULL && !entry->value->is_added;
}

static bool
read_address(const VmqConf *conf, SettingsListener *listener, GError **error)
{
	const char *text = vmq_conf_get_string(conf, "address");
	const char *path = address_unix_name(text);

	listener->address = text;
	if (path != NULL ? *path == '/' && strlen(path) < UNIX_SOCKET_PATH_BYTES
	                 : value_is_address(text))
		return true;
	if (path != NULL)
		vmq_conf_set_error(conf, error, "address",
		                   "\"%s\" is not valid: write unix: and a path that begins with / "
		                   "and has at most %zu bytes",
		                   text, UNIX_SOCKET_PATH_BYTES - 1);
	else
		vmq_conf_set_error(conf, error, "address",
		                   "\"%s\" is not an address: write host:port, 192.0.2.1:1883, "
		                   "unix:/path or, with the quotes, \"[2001:db8::1]:1883\"",
		                   text);
	return false;
}

static bool
read_mode(const VmqConf *conf, uint16_t *socket_mode, GError **error)
{
	const char *text = vmq_conf_get_string(conf, "mode");
	guint64     mode;

	if (!g_ascii_string_to_unsigned(text, 8, 0, 0777, &mode, NULL)) {
		vmq_conf_set_error(conf, error, "mode",
		                   "\"%s\" is not valid: write octal digits, such as 0660", text);
		return false;
	}
	*socket_mode = (uint16_t) mode;
	return true;
}

static bool
read_protocol_versions(const VmqConf *conf, ListenerOptions *options, GError **error)
{
	static const struct {
		const char *text;
		uint8_t     level;
	} versions[] = {
		{"3.1", MQTT_V3_1}, {"3.1.1", MQTT_V3_1_1}, {"5.0", MQTT_V5}, {"5", MQTT_V5}};

	const VmqConf *list = vmq_conf_get(conf, "protocol_versions");

	if (!is_written(conf, "protocol_versions")) {
		options->protocol_levels = 1 << MQTT_V3_1 | 1 << MQTT_V3_1_1 | 1 << MQTT_V5;
		return true;
	}
	for (unsigned i = 0; i < vmq_conf_length(list); i++) {
		const char *text = vmq_conf_scalar(vmq_conf_at(list, i));
		unsigned    k = 0;

		while (k < G_N_ELEMENTS(versions) && !g_str_equal(text, versions[k].text))
			k++;
		if (k == G_N_ELEMENTS(versions)) {
			vmq_conf_set_error(conf, error, "protocol_versions",
			                   "\"%s\" is not one of 3.1, 3.1.1, 5.0", text);
			return false;
		}
		options->protocol_levels |= (uint8_t) (1u << versions[k].level);
	}
	if (options->protocol_levels == 0)
		vmq_conf_set_error(conf, error, "protocol_versions", "the list is empty");
	return options->protocol_levels != 0;
}

static bool
read_mount_point(const VmqConf *conf, ListenerOptions *options, GError **error)
{
	const char *text = vmq_conf_get_string(conf, "mount_point");

	if (text == NULL || *text == '\0')
		return true;
	if (!mount_is_valid(text)) {
		vmq_conf_set_error(conf, error, "mount_point",
		                   "\"%s\" is not valid: write topic levels without wildcards that "
		                   "end with a slash and do not begin with $, such as tenant1/",
		                   text);
		return false;
	}
	if (!options->literal_mount_point && mount_has_foreign_placeholder(text)) {
		vmq_conf_set_error(conf, error, "mount_point",
		                   "\"%s\" would be the same prefix for all clients: the only "
		                   "placeholder is %%u, for the user name. If that is meant, set "
		                   "literal_mount_point: true",
		                   text);
		return false;
	}
	options->mount = text;
	return true;
}

static bool
read_id_prefix(const VmqConf *conf, ListenerOptions *options, GError **error)
{
	const char *text = vmq_conf_get_string(conf, "assigned_id_prefix");

	if (strlen(text) >= sizeof(options->id_prefix) || !mqtt_utf8_is_valid(vmq_bytes(text))) {
		vmq_conf_set_error(conf, error, "assigned_id_prefix",
		                   "has more than %zu bytes, or is not valid UTF-8",
		                   sizeof(options->id_prefix) - 1);
		return false;
	}
	g_strlcpy(options->id_prefix, text, sizeof(options->id_prefix));
	return true;
}

static bool
read_texts(const VmqConf *conf, const char *key, const char **texts, unsigned most, GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, key);

	if (vmq_conf_length(list) > most) {
		vmq_conf_set_error(conf, error, key, "has more than %u items", most);
		return false;
	}
	for (unsigned i = 0; i < vmq_conf_length(list); i++)
		texts[i] = vmq_conf_scalar(vmq_conf_at(list, i));
	return true;
}

/* Lists that are copied from elsewhere often have old names, too, so this is no error. */
static const char *
read_ciphers(const VmqConf *conf, const char *key, bool is_1_3)
{
	const char      *list = vmq_conf_get_string(conf, key);
	g_autofree char *doubt = list != NULL ? tls_doubt_ciphers(list, is_1_3) : NULL;
	g_autoptr(GError) warning = NULL;

	if (doubt != NULL) {
		vmq_conf_set_error(conf, &warning, key, "%s", doubt);
		vmq_warn("settings", "%s", warning->message);
	}
	return list;
}

static bool
read_tls(const VmqConf *conf, LayerSettings *layers, GError **error)
{
	const VmqConf *more = vmq_conf_get(conf, "certificates");
	TlsSettings   *tls = &layers->tls;
	TlsCertificate first = {vmq_conf_get_string(conf, "cert"),
	                        vmq_conf_get_string(conf, "key")};

	tls->psk_file = vmq_conf_get_string(conf, "psk_file");
	tls->client_ca = vmq_conf_get_string(conf, "client_ca");
	tls->crl = vmq_conf_get_string(conf, "crl");
	tls->ciphers = read_ciphers(conf, "ciphers", false);
	tls->ciphers_1_3 = read_ciphers(conf, "ciphers_tls13", true);
	tls->require_client_cert = vmq_conf_get_bool(conf, "require_client_cert");
	tls->identity = (TlsIdentity) read_choice(conf, "identity", identities);
	tls->ignores_uid = vmq_conf_get_bool(conf, "ignore_uid");
	tls->is_1_3_only = read_choice(conf, "min_version", tls_versions) == 1;
	if ((first.cert == NULL) != (first.key == NULL) ||
	    (first.cert == NULL && tls->psk_file == NULL)) {
		vmq_conf_set_error(conf, error, NULL, "tls needs cert and key, or a psk_file");
		return false;
	}
	if (tls->psk_file != NULL &&
	    (first.cert != NULL || vmq_conf_length(more) > 0 || tls->client_ca != NULL)) {
		/* Some could connect without a key; those with one show no certificate. */
		vmq_conf_set_error(conf, error, "psk_file",
		                   "cannot be used together with certificates: give each a "
		                   "listener");
		return false;
	}
	if (tls->identity != TLS_IDENTITY_NONE && tls->client_ca == NULL && tls->psk_file == NULL) {
		vmq_conf_set_error(conf, error, "identity", "needs client_ca or psk_file");
		return false;
	}
	if ((tls->require_client_cert || tls->crl != NULL) && tls->client_ca == NULL) {
		vmq_conf_set_error(conf, error, tls->crl != NULL ? "crl" : "require_client_cert",
		                   "needs client_ca");
		return false;
	}
	if (vmq_conf_length(more) >= LAYERS_MAX_CERTIFICATES) {
		vmq_conf_set_error(conf, error, "certificates", "has more than %d items",
		                   LAYERS_MAX_CERTIFICATES - 1);
		return false;
	}
	if (first.cert != NULL)
		layers->certificates[tls->n_certificates++] = first;
	for (unsigned i = 0; i < vmq_conf_length(more); i++)
		layers->certificates[tls->n_certificates++] =
			(TlsCertificate){vmq_conf_get_string(vmq_conf_at(more, i), "cert"),
		                         vmq_conf_get_string(vmq_conf_at(more, i), "key")};
	return true;
}

/* Opens the files, too. An error is said to be in the section `key`. */
static bool
check_layers(const VmqConf *conf, const char *key, const LayerSettings *layers, GError **error)
{
	Layers *made = layers_new(layers, error);

	if (made == NULL)
		conf_prefix_place(conf, key, error);
	layers_free(made);
	return made != NULL;
}

static const char *const private_networks[] = {"127.0.0.0/8",    "10.0.0.0/8", "172.16.0.0/12",
                                               "192.168.0.0/16", "::1",        "fc00::/7"};

/* Some browsers send "file://" for a local file. */
#define ORIGIN_PATTERN                                                                  \
	"^(file://|(?!wss?:|mqtts?:)[a-z][a-z0-9+.-]*://([a-z0-9._-]+|\\[[0-9a-f:.]+])" \
	"(:([1-9]\\d{0,3}|[1-6]\\d{4}))?)$"

static bool
read_websocket(const VmqConf *conf, LayerSettings *layers, GError **error)
{
	LayerSettings only_forwarders = {0};

	if (!read_texts(conf, "origins", layers->origins, LAYERS_MAX_ITEMS, error) ||
	    !read_texts(conf, "trusted_proxies", layers->forwarders, LAYERS_MAX_ITEMS, error))
		return false;
	if (layers->origins[0] == NULL && is_written(conf, "origins")) {
		vmq_conf_set_error(conf, error, "origins",
		                   "the list is empty: list your sites, or remove the key. "
		                   "[\"*\"] admits the pages of all sites");
		return false;
	}
	layers->path = vmq_conf_get_string(conf, "path");
	if (layers->path != NULL && (layers->path[0] != '/' || strchr(layers->path, '?') != NULL)) {
		vmq_conf_set_error(conf, error, "path", "must begin with / and have no ?");
		return false;
	}
	for (unsigned i = 0; layers->origins[i] != NULL; i++) {
		if (g_str_equal(layers->origins[i], WEBSOCKET_ANY_ORIGIN) ||
		    g_regex_match_simple(ORIGIN_PATTERN, layers->origins[i],
		                         G_REGEX_RAW | G_REGEX_CASELESS | G_REGEX_DOLLAR_ENDONLY,
		                         0))
			continue;
		vmq_conf_set_error(conf, error, "origins",
		                   "no browser sends \"%s\": write the site of the page, such as "
		                   "https://example.org, in ASCII, without a wildcard, and without "
		                   "a / at the end",
		                   layers->origins[i]);
		return false;
	}
	memcpy(only_forwarders.forwarders, layers->forwarders, sizeof(layers->forwarders));
	return check_layers(conf, "trusted_proxies", &only_forwarders, error);
}

static bool
read_layers(const VmqConf *conf, LayerSettings *layers, GError **error)
{
	layers->has_proxy = vmq_conf_get_bool(conf, "proxy_protocol");
	layers->proxy_identifies = vmq_conf_get_bool(conf, "proxy_identity");
	if (layers->has_proxy && !layers->proxy_identifies && !is_written(conf, "from"))
		memcpy(layers->proxies, private_networks, sizeof(private_networks));
	layers->has_tls = is_written(conf, "tls");
	layers->has_websocket = is_written(conf, "websocket");
	if (!read_texts(conf, "from", layers->proxies, LAYERS_MAX_ITEMS, error) ||
	    (layers->has_tls && !read_tls(vmq_conf_get(conf, "tls"), layers, error)) ||
	    (layers->has_websocket &&
	     !read_websocket(vmq_conf_get(conf, "websocket"), layers, error)))
		return false;
	if (layers->proxies[0] != NULL && !layers->has_proxy) {
		vmq_conf_set_error(conf, error, "from",
		                   "is used only with proxy_protocol: true; for X-Forwarded-For, "
		                   "write websocket.trusted_proxies");
		return false;
	}

	LayerSettings without_tls = *layers; /* if these cannot be used, it is because of `from` */

	without_tls.has_tls = false;
	return check_layers(conf, "from", &without_tls, error) &&
	       check_layers(conf, "tls", layers, error);
}

/* Behind a proxy, the clients of a loopback address come from anywhere. */
static void
derive_trust(SettingsListener *listener)
{
	ListenerOptions *options = &listener->options;
	LayerSettings   *layers = &listener->layers;
	bool is_local = vmq_address_is_loopback(listener->address) && !layers->has_proxy &&
	                layers->forwarders[0] == NULL;

	options->is_local = is_local;
	options->needs_credential = layers->tls.require_client_cert ||
	                            layers->tls.psk_file != NULL || layers->proxy_identifies;
	options->is_open = options->anonymous == ANONYMOUS_ALLOWED ||
	                   (options->anonymous == ANONYMOUS_UNSET && is_local);
	layers->trusts_loopback = is_local && options->anonymous != ANONYMOUS_ALLOWED;
}

static bool
read_listener(const VmqConf *from, SettingsListener *listener, GError **error)
{
	ListenerOptions *to = &listener->options;

	listener->conf = from;
	to->has_tls = is_written(from, "tls");
	LISTENER_OPTIONS(READ_NUMBER, READ_SWITCH)
	if (vmq_conf_has(from, "allow_anonymous"))
		to->anonymous = vmq_conf_get_bool(from, "allow_anonymous") ? ANONYMOUS_ALLOWED
		                                                           : ANONYMOUS_REFUSED;
	if (!read_address(from, listener, error) || !read_mode(from, &to->socket_mode, error) ||
	    !read_layers(from, &listener->layers, error))
		return false;
	derive_trust(listener);
	return read_protocol_versions(from, to, error) && read_mount_point(from, to, error) &&
	       read_id_prefix(from, to, error);
}

/* Without a path, the socket is in the folder that systemd has made, or else in one of the user. */
static bool
read_control(const VmqConf *conf, Settings *settings, GError **error)
{
	const char      *path = vmq_conf_get_string(conf, "path");
	const char      *folder = g_getenv("RUNTIME_DIRECTORY");
	g_autofree char *fallback = NULL;

	settings->control = path != NULL ? conf : NULL;
	settings->has_user_socket = path == NULL && folder == NULL;
	if (path == NULL && folder != NULL && *folder == '/' && strchr(folder, ':') == NULL) {
		fallback = g_build_filename(folder, "control.sock", NULL);
		path = g_intern_string(fallback);
	}
	settings->control_path = path != NULL && *path != '\0' ? path : NULL;
	if (settings->control_path != NULL &&
	    (*path != '/' || strlen(path) >= UNIX_SOCKET_PATH_BYTES)) {
		vmq_conf_set_error(conf, error, "path",
		                   "\"%s\" is not valid: write a path that begins with / and has "
		                   "at most %zu bytes",
		                   path, UNIX_SOCKET_PATH_BYTES - 1);
		return false;
	}
	return read_mode(conf, &settings->control_mode, error);
}

/* Equal to a section that has only an address, but it listens at ::1, too. */
static void
make_default_listener(SettingsListener *listener)
{
	NodePlace place = {.file = "default"};
	g_autoptr(VmqConf) conf = node_new(NODE_MAPPING, place);

	node_add(conf, "address", place, node_new_scalar(SETTINGS_DEFAULT_ADDRESS, place));
	if (!conf_check(conf, listener_table, NULL) || !read_listener(conf, listener, NULL))
		g_assert_not_reached();
	listener->address = SETTINGS_DEFAULT_ADDRESS;
	listener->options.has_both_loopbacks = true;
	listener->conf = NULL;
}

/* Checked here because the error of bind() would not name the other listener. */
static bool
check_overlap(const SettingsListener *first, const SettingsListener *second, GError **error)
{
	if (!address_overlaps(first->address, second->address))
		return true;

	g_autofree char *place = node_place_text(first->conf->place);

	vmq_conf_set_error(
		second->conf, error, "address",
		"%s is taken by the listener at %s, %s: give one of them another address",
		second->address, first->address, place);
	return false;
}

static bool
read_listeners(const VmqConf *conf, Settings *settings, GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, "listeners");

	if (vmq_conf_length(list) > SETTINGS_MAX_LISTENERS) {
		vmq_conf_set_error(conf, error, "listeners", "there are more than %d",
		                   SETTINGS_MAX_LISTENERS);
		return false;
	}
	for (; settings->n_listeners < vmq_conf_length(list); settings->n_listeners++)
		if (!read_listener(vmq_conf_at(list, settings->n_listeners),
		                   &settings->listeners[settings->n_listeners], error))
			return false;
	for (unsigned i = 0; i < settings->n_listeners; i++)
		for (unsigned k = 0; k < i; k++)
			if (!check_overlap(&settings->listeners[k], &settings->listeners[i], error))
				return false;
	settings->has_default_listener = settings->n_listeners == 0;
	if (settings->has_default_listener)
		make_default_listener(&settings->listeners[settings->n_listeners++]);
	return true;
}

bool
settings_read(VmqConf *from, Settings *to, GError **error)
{
	*to = (Settings){0};
	if (!conf_check(from, settings_options, error))
		return false;

	const VmqConf *limits = vmq_conf_get(from, "limits"), *log = vmq_conf_get(from, "log");

	SETTINGS(READ_TIME, READ_SWITCH)
	to->log_level = (VmqLogLevel) read_choice(log, "level", levels);
	to->logs_json = read_choice(log, "format", log_formats) == 1;
	to->limits.log_connections = vmq_conf_get_bool(log, "connections");
	to->max_retained_messages = (uint32_t) vmq_conf_get_int(limits, "max_retained_messages");
	to->is_traffic_default = !vmq_conf_has(limits, "max_traffic_bytes");
	if (!read_workers(from, to, error) || !read_listeners(from, to, error) ||
	    !read_control(vmq_conf_get(from, "control"), to, error) ||
	    !read_text(from, "server_reference", &to->limits.server_reference, error) ||
	    !read_response_information(from, &to->limits, error) ||
	    !read_limits(limits, &to->limits, error))
		return false;
	if (to->server_moved && to->limits.server_reference == NULL) {
		vmq_conf_set_error(from, error, "server_moved", "needs a server_reference");
		return false;
	}
	settings_rules_warn_of_groups(from, &to->limits);
	read_status_file(from, to);
	to->watch_files = vmq_conf_get(from, "watch_files");
	return true;
}

void
settings_listen_only_at(Settings *settings, const char *loopback)
{
	settings->listeners[0].address = loopback;
	settings->listeners[0].options.has_both_loopbacks = true;
	settings->listeners[0].conf = NULL;
	settings->n_listeners = 1;
	settings->has_default_listener = false;
	derive_trust(&settings->listeners[0]);
}

bool
settings_prepare_listener(const Settings *settings, unsigned i, GError **error)
{
	const SettingsListener *listener = &settings->listeners[i];
	const char             *all[SETTINGS_MAX_LISTENERS + 1] = {NULL};

	for (unsigned other = 0; other < settings->n_listeners; other++)
		all[other] = settings->listeners[other].address;
	if (listeners_prepare(listener->address, all, &listener->options, &listener->layers, error))
		return true;
	conf_prefix_place(listener->conf, "address", error);
	return false;
}

/* ---- reloading ---- */

static void
note_if(bool is_changed, const char *key, GPtrArray *changed)
{
	if (is_changed)
		g_ptr_array_add(changed, g_strdup(key));
}

void
settings_keep_until_restart(const Settings *running, Settings *next, GPtrArray *changed)
{
	note_if(running->workers != next->workers, "workers", changed);
	next->workers = running->workers;
	note_if(g_strcmp0(running->control_path, next->control_path) != 0 ||
	                running->has_user_socket != next->has_user_socket ||
	                running->control_mode != next->control_mode,
	        "control", changed);
	next->control_path = running->control_path;
	next->has_user_socket = running->has_user_socket;
	next->control_mode = running->control_mode;
}

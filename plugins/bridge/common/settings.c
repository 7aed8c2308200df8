/* SPDX-License-Identifier: Apache-2.0 */
/* settings.c - the options of a bridge to one other broker */
#include "common/settings.h"

#include "common/topics.h"

#include "mqtt/types.h"

#include <gio/gio.h>

#include <internal/certificates.h>
#include <internal/text.h>
#include <vibemq/broker.h>
#include <vibemq/log.h>

#define PORT     1883
#define TLS_PORT 8883

#define MAX_PASSWORD_FILE_BYTES ((size_t) 1024 * 1024)

/* At the port of HTTPS, AWS IoT Core takes MQTT with a client certificate only under this name. */
#define AWS_ALPN_PORT "443"
#define AWS_ALPN      "x-amzn-mqtt-ca"

static const char *const versions[] = {"5.0", "5", "3.1.1", NULL};
static const char *const tls_versions[] = {"1.2", "1.3", NULL};
static const char *const services[] = {"auto", "aws", "azure", "other", NULL}; /* as Service */

/* clang-format off */
const VmqOption remote_options[] = {
	{.key = "name", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "the name of the bridge, in the log and in $SYS; default: host:port"},
	{.key = "address", .type = VMQ_OPTION_STRING, .required = true, .reload = true,
	 .help = "mqtt://host:port, or mqtts://host:port with TLS"},
	{.key = "other_addresses", .type = VMQ_OPTION_LIST, .reload = true,
	 .help = "further nodes of the same broker, which are tried in turn after a failure"},
	{.key = "client_id", .type = VMQ_OPTION_STRING, .max = MQTT_MAX_STRING, .reload = true,
	 .help = "the client identifier at the other broker; required, and another one at each site"},
	{.key = "username", .type = VMQ_OPTION_STRING, .max = MQTT_MAX_STRING, .reload = true,
	 .help = "the user name at the other broker"},
	{.key = "password", .type = VMQ_OPTION_STRING, .max = MQTT_MAX_STRING, .reload = true,
	 .help = "its password"},
	{.key = "password_file", .type = VMQ_OPTION_STRING, .secret_file = true, .reload = true,
	 .help = "or a file with the password in its first line"},
	{.key = "ca_file", .type = VMQ_OPTION_STRING, .restricts = true, .reload = true,
	 .help = "with TLS: the authorities whose certificates are accepted; default: those of the "
		 "system"},
	{.key = "check_hostname", .type = VMQ_OPTION_BOOL, .fallback = "true", .reload = true,
	 .help = "with TLS: whether the certificate of the other broker must name its host"},
	{.key = "cert", .type = VMQ_OPTION_STRING, .reload = true,
	 .help = "with TLS: the certificate of this broker as a client"},
	{.key = "key", .type = VMQ_OPTION_STRING, .secret_file = true, .reload = true, .help = "its private key"},
	{.key = "min_version", .type = VMQ_OPTION_ENUM, .fallback = "1.2", .choices = tls_versions,
	 .reload = true, .help = "with TLS: the lowest version that the other broker may use"},
	{.key = "alpn", .type = VMQ_OPTION_STRING, .max = UINT8_MAX, .reload = true,
	 .help = "with TLS: the protocol that is named in the handshake"},
	{.key = "protocol_version", .type = VMQ_OPTION_ENUM, .fallback = "5.0", .choices = versions,
	 .reload = true, .help = "the version of MQTT"},
	{.key = "keep_alive", .type = VMQ_OPTION_DURATION, .fallback = "60s", .min = 5000,
	 .max = 65535000, .reload = true,
	 .help = "how often the connection is tested while no messages come"},
	{.key = "clean_session", .type = VMQ_OPTION_BOOL, .fallback = "false", .reload = true,
	 .help = "whether messages are lost while the connection is"},
	{.key = "try_private", .type = VMQ_OPTION_BOOL, .fallback = "true", .reload = true,
	 .help = "with MQTT 3.1.1: whether the protocol level of bridges is tried"},
	{.key = "state_topic", .type = VMQ_OPTION_STRING, .max = MQTT_MAX_STRING, .reload = true,
	 .help = "a topic at the other broker that is 1 while the bridge is connected, and else 0"},
	{.key = "local_state_topic", .type = VMQ_OPTION_STRING, .max = MQTT_MAX_STRING,
	 .reload = true, .help = "a topic at this broker that tells the same"},
	{.key = "service", .type = VMQ_OPTION_ENUM, .fallback = "auto", .choices = services,
	 .reload = true, .help = "the cloud service whose documented limits apply"},
	{.key = "retain", .type = VMQ_OPTION_BOOL, .fallback = "true", .reload = true,
	 .help = "whether the other broker accepts the retain flag"},
	{.key = "max_qos", .type = VMQ_OPTION_INT, .fallback = "2", .min = 0, .max = 2,
	 .reload = true, .help = "the highest QoS that it accepts"},
	{.key = "max_packet_size", .type = VMQ_OPTION_SIZE, .fallback = "0", .min = 0,
	 .max = UINT32_MAX, .reload = true, .help = "the largest packet that it accepts; 0: any"},
	{.key = "max_payload_size", .type = VMQ_OPTION_SIZE, .fallback = "0", .min = 0,
	 .max = UINT32_MAX, .reload = true, .help = "the largest payload that it accepts; 0: any"},
	{.key = "max_rate", .type = VMQ_OPTION_INT, .fallback = "0", .min = 0, .max = 10000000,
	 .reload = true, .help = "the most messages per second that it accepts; 0: any number"},
	{.key = "max_inflight", .type = VMQ_OPTION_INT, .fallback = G_STRINGIFY(MAX_INFLIGHT),
	 .min = 1, .max = MAX_INFLIGHT, .reload = true,
	 .help = "the most unacknowledged messages that it accepts"},
	{.key = "max_incoming_size", .type = VMQ_OPTION_SIZE, .fallback = "0", .min = 0,
	 .max = MQTT_MAX_REMAINING, .reload = true,
	 .help = "the largest packet that it may send; it discards larger ones; 0: any"},
	{.key = "topics", .type = VMQ_OPTION_SECTIONS, .section = topic_options, .required = true,
	 .reload = true, .help = "what is forwarded"},
	VMQ_OPTIONS_END,
};
/* clang-format on */

void
remote_settings_free(RemoteSettings *settings)
{
	if (settings == NULL)
		return;
	g_free(settings->name);
	g_free(settings->client_id);
	for (unsigned i = 0; i < settings->n_addresses; i++) {
		g_free(settings->addresses[i].url);
		g_free(settings->addresses[i].host);
		g_free(settings->addresses[i].port);
		vmq_tls_free(settings->addresses[i].tls);
	}
	g_free(settings->addresses);
	g_free(settings->username);
	if (settings->password != NULL)
		explicit_bzero(settings->password, strlen(settings->password));
	g_free(settings->password);
	g_free(settings->password_doubt);
	g_free(settings->state_topic);
	g_free(settings->local_state_topic);
	g_free(settings->checksum);
	g_free(settings->route_checksum);
	g_free(settings->old_route_checksum);
	g_clear_pointer(&settings->topics, g_ptr_array_unref);
	g_free(settings);
}

static bool
has_tls(const RemoteAddress *address)
{
	return g_str_has_prefix(address->url, "mqtts://");
}

/* Appends `text`, which is a value of the option `key`, to the addresses. */
static bool
read_address(RemoteSettings *settings, const VmqConf *conf, const char *key, const char *text,
             GError **error)
{
	RemoteAddress *address = &settings->addresses[settings->n_addresses++];
	g_autoptr(GRegex) login =
		g_regex_new("^(\\w+://|).*@", G_REGEX_DOTALL | G_REGEX_RAW, 0, NULL);
	g_autoptr(GSocketConnectable) parsed = NULL;

	address->url = g_regex_replace(login, text, -1, 0, "\\1", 0, NULL);
	if (has_tls(address) || g_str_has_prefix(text, "mqtt://"))
		parsed =
			g_network_address_parse_uri(text, has_tls(address) ? TLS_PORT : PORT, NULL);
	if (parsed != NULL)
		address->host = g_strdup(g_network_address_get_hostname(G_NETWORK_ADDRESS(parsed)));
	/*
	 * GLib accepts an empty host, and takes "a, mqtt:" for a host. A spare address with such a
	 * mistake would go unnoticed until it is needed.
	 */
	if (parsed == NULL || (settings->n_addresses > 1 &&
	                       (*address->host == '\0' || strpbrk(address->host, ", ") != NULL))) {
		vmq_conf_set_error(
			conf, error, key,
			"\"%s\" is not like mqtt://broker.example.org:1883 or "
			"mqtts://broker.example.org:8883%s",
			address->url,
			strchr(address->url, ',') != NULL
				? "; write further addresses as a list in other_addresses"
				: "");
		return false;
	}
	if (strpbrk(address->host, ", ") != NULL) {
		g_autoptr(GError) warning = NULL;

		vmq_conf_set_error(
			conf, &warning, key,
			"the host name has a comma or a space, so the bridge cannot "
			"connect; write one address here, and the rest in other_addresses");
		vmq_warn("bridge", "%s", warning->message);
	}
	if (has_tls(address) != has_tls(&settings->addresses[0])) {
		vmq_conf_set_error(conf, error, key,
		                   "only one of %s and %s has TLS; use mqtts:// for all or none",
		                   settings->addresses[0].url, address->url);
		return false;
	}
	address->port =
		g_strdup_printf("%u", g_network_address_get_port(G_NETWORK_ADDRESS(parsed)));
	return true;
}

static bool
read_addresses(RemoteSettings *settings, const VmqConf *conf, GError **error)
{
	const VmqConf *others = vmq_conf_get(conf, "other_addresses");
	unsigned       n_others = others != NULL ? vmq_conf_length(others) : 0;

	settings->addresses = g_new0(RemoteAddress, 1 + n_others);
	if (!read_address(settings, conf, "address", vmq_conf_get_string(conf, "address"), error))
		return false;
	for (unsigned i = 0; i < n_others; i++)
		if (!read_address(settings, conf, "other_addresses",
		                  vmq_conf_scalar(vmq_conf_at(others, i)), error))
			return false;
	return true;
}

static bool
read_password(RemoteSettings *settings, const VmqConf *conf, GError **error)
{
	const char *path = vmq_conf_get_string(conf, "password_file");
	g_autoptr(GError) cause = NULL;

	settings->password = g_strdup(vmq_conf_get_string(conf, "password"));
	if (path == NULL)
		return true;
	if (settings->password != NULL) {
		vmq_conf_set_error(conf, error, "password_file", "there is a password, too");
		return false;
	}

	g_autoptr(VmqText) text =
		vmq_text_load(path, VMQ_TEXT_PLAIN, MAX_PASSWORD_FILE_BYTES, &cause);

	if (text == NULL) {
		vmq_conf_set_error(conf, error, "password_file", "%s", cause->message);
		return false;
	}
	settings->password = g_strdup(vmq_text_get_secret(text, &settings->password_doubt));
	if (*settings->password == '\0' && settings->password_doubt == NULL)
		settings->password_doubt =
			g_strdup_printf("%s has no password, so an empty one is sent", path);
	if (strlen(settings->password) > MQTT_MAX_STRING) {
		vmq_conf_set_error(conf, error, "password_file",
		                   "the first line of %s is longer than a password can be", path);
		return false;
	}
	return true;
}

static void
read_limits(RemoteSettings *settings, const VmqConf *conf)
{
	g_autofree char *host = g_ascii_strdown(settings->addresses[0].host, -1);

	while (!g_str_equal(services[settings->service], vmq_conf_get_string(conf, "service")))
		settings->service++;
	if (settings->service == SERVICE_AUTO) {
		if (g_pattern_match_simple("*.iot.*.amazonaws.com*", host) ||
		    g_pattern_match_simple("*.iot-fips.*.amazonaws.com", host))
			settings->service = SERVICE_AWS;
		else if (g_str_has_suffix(host, ".eventgrid.azure.net"))
			settings->service = SERVICE_AZURE;
	}
	settings->may_retain = vmq_conf_get_bool(conf, "retain");
	settings->max_qos = (uint8_t) vmq_conf_get_int(conf, "max_qos");
	settings->max_inflight = (uint8_t) vmq_conf_get_int(conf, "max_inflight");
	settings->has_max_rate = vmq_conf_has(conf, "max_rate");
	settings->limits = (RemoteLimits){(uint32_t) vmq_conf_get_int(conf, "max_packet_size"),
	                                  (uint32_t) vmq_conf_get_int(conf, "max_payload_size"),
	                                  (uint32_t) vmq_conf_get_int(conf, "max_rate")};
}

/* CONNACK and the other answers have to fit, too. */
#define LEAST_INCOMING_SIZE 1024

static bool
read_incoming_size(RemoteSettings *settings, const VmqConf *conf, GError **error)
{
	settings->max_incoming_size = (uint32_t) vmq_conf_get_int(conf, "max_incoming_size");
	if (settings->max_incoming_size == 0 ||
	    (settings->max_incoming_size >= LEAST_INCOMING_SIZE && settings->protocol == MQTT_V5))
		return true;
	vmq_conf_set_error(conf, error, "max_incoming_size", "%s",
	                   settings->protocol == MQTT_V5
	                           ? "it must be at least 1KiB, or 0 for no limit"
	                           : "MQTT 3.1.1 cannot announce a limit: remove it, or use "
	                             "protocol_version 5.0");
	return false;
}

static bool
read_alpn(RemoteAddress *address, Service service, const VmqConf *conf, GError **error)
{
	const char *alpn = vmq_conf_get_string(conf, "alpn");

	if (alpn == NULL && service == SERVICE_AWS && g_str_equal(address->port, AWS_ALPN_PORT) &&
	    vmq_conf_get_string(conf, "cert") != NULL)
		alpn = AWS_ALPN;
	if (alpn == NULL || (address->tls != NULL && vmq_tls_set_alpn(address->tls, alpn)))
		return true;
	vmq_conf_set_error(conf, error, "alpn", "%s",
	                   address->tls == NULL ? "it needs an address with mqtts://"
	                                        : "it must name a protocol, such as mqtt");
	return false;
}

static bool
read_topic(char **topic, const VmqConf *conf, const char *key, GError **error)
{
	*topic = g_strdup(vmq_conf_get_string(conf, key));
	if (*topic == NULL || vmq_topic_is_valid(vmq_bytes(*topic)))
		return true;
	vmq_conf_set_error(conf, error, key, "\"%s\" is not a topic", *topic);
	return false;
}

static bool
read_tls(RemoteAddress *address, const VmqConf *conf, GError **error)
{
	VmqTlsServer server = {.host = address->host,
	                       .ca_file = vmq_conf_get_string(conf, "ca_file"),
	                       .cert = vmq_conf_get_string(conf, "cert"),
	                       .key = vmq_conf_get_string(conf, "key")};
	g_autoptr(GError) cause = NULL;

	if (!has_tls(address) && vmq_conf_has(conf, "min_version")) {
		vmq_conf_set_error(conf, error, "min_version", "it needs an address with mqtts://");
		return false;
	}
	if (!has_tls(address) && server.ca_file == NULL && server.cert == NULL &&
	    server.key == NULL)
		return true;
	if (!has_tls(address)) {
		vmq_conf_set_error(conf, error, "address", "ca_file, cert and key need mqtts://");
		return false;
	}
	if ((server.cert == NULL) != (server.key == NULL)) {
		vmq_conf_set_error(conf, error, NULL, "cert and key need each other");
		return false;
	}
	address->tls = vmq_tls_new_for_server(&server, &cause);
	if (address->tls == NULL)
		vmq_conf_set_error(conf, error, NULL, "%s", cause->message);
	else if (!vmq_conf_get_bool(conf, "check_hostname"))
		vmq_tls_accept_any_host(address->tls);
	if (address->tls != NULL && g_str_equal(vmq_conf_get_string(conf, "min_version"), "1.3"))
		vmq_tls_require_1_3(address->tls);
	return address->tls != NULL;
}

/* ---- what a reload compares ---- */

static void
add_text(GChecksum *sum, const char *text)
{
	if (text != NULL)
		g_checksum_update(sum, (const guchar *) text, (gssize) strlen(text) + 1);
	g_checksum_update(sum, (const guchar *) "\377", 1);
}

/* All options of the table that have a single value. */
static void
add_options(GChecksum *sum, const VmqConf *conf, const VmqOption *options)
{
	for (const VmqOption *option = options; option->key != NULL; option++) {
		int64_t number = 0;

		if (option->type == VMQ_OPTION_STRING || option->type == VMQ_OPTION_ENUM)
			add_text(sum, vmq_conf_get_string(conf, option->key));
		else if (option->type == VMQ_OPTION_BOOL)
			number = vmq_conf_get_bool(conf, option->key);
		else if (option->type != VMQ_OPTION_SECTIONS && option->type != VMQ_OPTION_LIST)
			number = vmq_conf_get_int(conf, option->key);
		g_checksum_update(sum, (const guchar *) &number, sizeof(number));
	}
}

static void
add_route_text(GChecksum *sum, const VmqConf *topic, const char *key, const char *unset)
{
	add_text(sum, vmq_conf_has(topic, key) ? vmq_conf_get_string(topic, key) : unset);
	g_checksum_update(sum, (const guchar *) &(int64_t){0}, sizeof(int64_t));
}

/*
 * This checksum names the notes, so it is a stored format (docs/internals/derived-names.md), and does
 * not follow the table of options. `no_prefix` stands for a prefix that is not set.
 */
static char *
make_route_checksum(const RemoteSettings *settings, const VmqConf *conf, const char *no_prefix)
{
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);

	add_text(sum, settings->addresses[0].host);
	add_text(sum, settings->addresses[0].port);
	for (unsigned i = 0; i < settings->topics->len; i++) {
		const VmqConf *topic = vmq_conf_at(vmq_conf_get(conf, "topics"), i);
		int64_t        qos = vmq_conf_get_int(topic, "qos");

		add_route_text(sum, topic, "out", NULL);
		add_route_text(sum, topic, "in", NULL);
		add_route_text(sum, topic, "both", NULL);
		g_checksum_update(sum, (const guchar *) &qos, sizeof(qos));
		add_route_text(sum, topic, "prefix", no_prefix);
		add_route_text(sum, topic, "local_prefix", no_prefix);
	}
	return g_strdup(g_checksum_get_string(sum));
}

static char *
make_checksum(const RemoteSettings *settings, const VmqConf *conf)
{
	static const char *const files[] = {"ca_file", "cert", "key"};
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);

	add_options(sum, conf, remote_options);
	for (unsigned i = 1; i < settings->n_addresses; i++)
		add_text(sum, settings->addresses[i].url);
	for (unsigned i = 0; i < settings->topics->len; i++)
		add_options(sum, vmq_conf_at(vmq_conf_get(conf, "topics"), i), topic_options);
	add_text(sum, settings->password);
	add_text(sum, settings->has_max_rate ? "max_rate" : NULL);
	for (unsigned i = 0; i < G_N_ELEMENTS(files); i++) {
		const char *path = vmq_conf_get_string(conf, files[i]);
		g_autoptr(VmqText) text = path != NULL ? vmq_text_load(path, VMQ_TEXT_OR_BYTES,
		                                                       VMQ_TEXT_MAX_BYTES, NULL)
		                                       : NULL;

		if (text != NULL)
			g_checksum_update(sum, vmq_text_get_raw(text).data,
			                  (gssize) vmq_text_get_raw(text).size);
	}
	return g_strdup(g_checksum_get_string(sum));
}

RemoteSettings *
remote_settings_read(const VmqConf *conf, GError **error)
{
	g_autoptr(RemoteSettings) settings = g_new0(RemoteSettings, 1);
	const char *name = vmq_conf_get_string(conf, "name");

	if (!read_addresses(settings, conf, error))
		return NULL;
	read_limits(settings, conf);
	for (unsigned i = 0; i < settings->n_addresses; i++)
		if (!read_tls(&settings->addresses[i], conf, error) ||
		    !read_alpn(&settings->addresses[i], settings->service, conf, error))
			return NULL;
	if (!read_password(settings, conf, error) ||
	    !read_topic(&settings->state_topic, conf, "state_topic", error) ||
	    !read_topic(&settings->local_state_topic, conf, "local_state_topic", error) ||
	    (settings->topics = topics_read(conf, error)) == NULL)
		return NULL;
	settings->name = name != NULL ? g_strdup(name)
	                              : g_strdup_printf("%s:%s", settings->addresses[0].host,
	                                                settings->addresses[0].port);
	if (!vmq_topic_is_valid(vmq_bytes(settings->name))) {
		vmq_conf_set_error(conf, error, "name", "\"%s\" cannot be a part of a topic",
		                   settings->name);
		return NULL;
	}
	settings->username = g_strdup(vmq_conf_get_string(conf, "username"));
	if (settings->password != NULL && settings->username == NULL) {
		vmq_conf_set_error(conf, error, NULL, "a password needs a username");
		return NULL;
	}
	settings->client_id = g_strdup(vmq_conf_get_string(conf, "client_id"));
	settings->keep_alive_s = (uint16_t) (vmq_conf_get_int(conf, "keep_alive") / 1000);
	settings->protocol = g_str_equal(vmq_conf_get_string(conf, "protocol_version"), "3.1.1")
	                             ? MQTT_V3_1_1
	                             : MQTT_V5;
	if (!read_incoming_size(settings, conf, error))
		return NULL;
	settings->is_clean = vmq_conf_get_bool(conf, "clean_session");
	settings->tries_private = vmq_conf_get_bool(conf, "try_private");
	settings->route_checksum = make_route_checksum(settings, conf, "");
	settings->old_route_checksum = make_route_checksum(settings, conf, NULL);
	settings->checksum = make_checksum(settings, conf);
	if (settings->local_state_topic != NULL) /* not in the checksum, which names the notes */
		topics_exclude(settings->topics, settings->local_state_topic);
	return g_steal_pointer(&settings);
}

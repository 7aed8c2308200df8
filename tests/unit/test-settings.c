/* SPDX-License-Identifier: Apache-2.0 */
#include "daemon/settings.h"

#include "conf/conf.h"
#include "conf/node.h"
#include "conf/value.h"
#include "conf/yaml.h"
#include "unit.h"

static VmqConf *
read_text(const char *text, const char *file)
{
	g_autoptr(GError) error = NULL;
	VmqConf *root = yaml_read(text, strlen(text), file, &error);

	ck_assert_msg(root != NULL, "%s", error != NULL ? error->message : "no error");
	return root;
}

static VmqConf *
read_settings(const char *text, Settings *settings)
{
	g_autoptr(GError) error = NULL;
	VmqConf *root = read_text(text, "f.yaml");

	ck_assert_msg(settings_read(root, settings, &error), "%s",
	              error != NULL ? error->message : "no error");
	return root;
}

/* ---- the values ---- */

START_TEST(by_default_the_broker_serves_this_machine_only)
{
	Settings settings;
	g_autoptr(VmqConf) root = read_settings("", &settings);

	ck_assert_uint_eq(settings.n_listeners, 1);
	ck_assert_str_eq(settings.listeners[0].address, "127.0.0.1:1883");
	ck_assert(settings.has_default_listener);
}
END_TEST

START_TEST(the_defaults_are_those_of_the_manual)
{
	Settings settings;
	g_autoptr(VmqConf) root = read_settings("", &settings);

	ck_assert_uint_eq(settings.workers, 0);
	ck_assert_int_eq(settings.log_level, VMQ_LOG_INFO);
	ck_assert_uint_eq(settings.drain_timeout_ms, 10000);
	ck_assert_ptr_null(settings.status_file);
	ck_assert_int_eq(settings.retained_tombstone_ttl_ms, 86400000);
	ck_assert_uint_eq(settings.sys_interval_ms, 10000);
	ck_assert_uint_eq(settings.limits.max_packet_size, 1048576);
	ck_assert_uint_eq(settings.limits.max_connect_size, 65536);
	ck_assert_uint_eq(settings.limits.max_inflight, 32);
	ck_assert_uint_eq(settings.limits.receive_maximum, 1000);
	ck_assert_uint_eq(settings.limits.max_queued_messages, 1000);
	ck_assert_uint_eq(settings.limits.max_queued_bytes, 16777216);
	ck_assert_uint_eq(settings.limits.max_queued_messages_total, 0);
	ck_assert_uint_eq(settings.limits.max_queued_bytes_total, 0);
	ck_assert_uint_eq(settings.limits.max_inflight_bytes, 16 << 20);
	ck_assert_uint_eq(settings.limits.memory_limit, SETTINGS_AUTO);
	ck_assert_uint_eq(settings.limits.max_unsent_bytes, 4194304);
	ck_assert_uint_eq(settings.limits.max_connections, 0);
	ck_assert_uint_eq(settings.limits.max_connections_per_address, 0);
	ck_assert_uint_eq(settings.limits.max_connect_rate_per_address, 0);
	ck_assert_uint_eq(settings.limits.max_subscriptions, 0);
	ck_assert_uint_eq(settings.max_retained_messages, 0);
	ck_assert_uint_eq(settings.limits.max_topic_levels, 128);
	ck_assert_uint_eq(settings.limits.topic_alias_maximum, 16);
	ck_assert_uint_eq(settings.limits.keep_alive_max_s, 0);
	ck_assert_uint_eq(settings.limits.session_expiry_max_s, UINT32_MAX);
	ck_assert_uint_eq(settings.limits.connect_timeout_ms, 30000);
	ck_assert_int_eq(settings.limits.drop_policy, DROP_NEWEST);
	ck_assert(!settings.limits.queue_qos0);
	ck_assert_uint_eq(settings.limits.max_qos, 2);
	ck_assert(settings.limits.retained_available);
	ck_assert_ptr_null(settings.limits.server_reference);
	ck_assert_ptr_null(settings.limits.response_information);
	ck_assert(!settings.server_moved);
	ck_assert(settings.limits.check_retain_source);
	ck_assert(settings.limits.wildcard_available);
	ck_assert(settings.limits.shared_available);
	ck_assert(settings.limits.subscription_id_available);
}
END_TEST

START_TEST(the_defaults_of_a_listener_are_those_of_the_manual)
{
	static const char *const texts[] = {"", "listeners: [{address: '127.0.0.1:1883'}]\n"};

	for (unsigned i = 0; i < G_N_ELEMENTS(texts); i++) {
		Settings settings;
		g_autoptr(VmqConf) root = read_settings(texts[i], &settings);
		const SettingsListener *listener = &settings.listeners[0];

		ck_assert_uint_eq(settings.n_listeners, 1);
		ck_assert_str_eq(listener->address, "127.0.0.1:1883");
		ck_assert_uint_eq(listener->options.protocol_levels, 1 << 3 | 1 << 4 | 1 << 5);
		ck_assert_uint_eq(listener->options.max_connections, 0);
		ck_assert_uint_eq(listener->options.max_qos, 2);
		ck_assert_uint_eq(listener->options.topic_alias_maximum, 65535);
		ck_assert_uint_eq(listener->options.topic_alias_maximum_out, 65535);
		ck_assert_uint_eq(listener->options.socket_mode, 0660);
		ck_assert_ptr_null(listener->options.mount);
		ck_assert_int_eq(listener->options.anonymous, ANONYMOUS_UNSET);
		ck_assert(listener->options.allow_empty_client_id);
		ck_assert_str_eq(listener->options.id_prefix, "auto-");
	}
}
END_TEST

START_TEST(every_option_of_a_listener_reaches_its_field)
{
	Settings settings;
	g_autoptr(VmqConf) root = read_settings(
		"listeners:\n- address: '127.0.0.1:1'\n- address: '127.0.0.1:2'\n"
		"  protocol_versions: [3.1, 5.0]\n  max_connections: 3\n  max_qos: 1\n"
		"  topic_alias_maximum: 4\n  topic_alias_maximum_out: 5\n"
		"  mount_point: a/b/\n  allow_anonymous: false\n"
		"  allow_empty_client_id: false\n  assigned_id_prefix: ''\n"
		"- {address: '127.0.0.1:3', protocol_versions: 5, mount_point: '${VMQ_UNSET:-}'}\n",
		&settings);
	const SettingsListener *listener = &settings.listeners[1];

	ck_assert_uint_eq(settings.n_listeners, 3);
	ck_assert_uint_eq(listener->options.protocol_levels, 1 << 3 | 1 << 5);
	ck_assert_uint_eq(listener->options.max_connections, 3);
	ck_assert_uint_eq(listener->options.max_qos, 1);
	ck_assert_uint_eq(listener->options.topic_alias_maximum, 4);
	ck_assert_uint_eq(listener->options.topic_alias_maximum_out, 5);
	ck_assert_str_eq(listener->options.mount, "a/b/");
	ck_assert_int_eq(listener->options.anonymous, ANONYMOUS_REFUSED);
	ck_assert(!listener->options.allow_empty_client_id);
	ck_assert_str_eq(listener->options.id_prefix, "");
	ck_assert_uint_eq(settings.listeners[2].options.protocol_levels, 1 << 5);
	ck_assert_ptr_null(settings.listeners[2].options.mount);
	ck_assert_int_eq(settings.listeners[0].options.anonymous, ANONYMOUS_UNSET);
}
END_TEST

START_TEST(every_option_reaches_its_field)
{
	Settings settings;
	g_autoptr(VmqConf) root = read_settings(
		"listeners: [{address: '0.0.0.0:1883'}, {address: '[::]:1884'}]\n"
		"workers: 3\ndrain_timeout: 1s\nretained_tombstone_ttl: 1h\n"
		"sys_interval: 100ms\nlog: {level: debug}\nstatus_file: /run/x\n"
		"server_reference: b.example.org c.example.org:1884\nserver_moved: true\n"
		"response_information: 'answers/%c/100%%'\n"
		"limits:\n"
		"  max_packet_size: 256MiB\n  max_connect_size: 1KiB\n  max_inflight: 1\n"
		"  receive_maximum: 2\n  max_queued_messages: 3\n  max_queued_bytes: 1000GB\n"
		"  max_queued_messages_total: 4000000000\n  max_queued_bytes_total: 41\n"
		"  max_inflight_bytes: 42\n  memory_limit: 1KiB\n"
		"  max_unsent_bytes: 16GiB\n  max_connections: 5\n  max_connections_per_address: "
		"51\n"
		"  max_connect_rate_per_address: 52\n  max_subscriptions: 6\n"
		"  max_retained_messages: 7\n  max_topic_levels: 8\n  topic_alias_maximum: 9\n"
		"  keep_alive_max: 65535s\n  session_expiry_max: 4294967294s\n"
		"  connect_timeout: 11s\n  drop_policy: disconnect\n  queue_qos0: true\n"
		"  retained_available: false\n  check_retain_source: false\n  wildcard_available: "
		"false\n"
		"  shared_available: false\n  subscription_id_available: false\n  max_qos: 0\n",
		&settings);

	ck_assert_uint_eq(settings.n_listeners, 2);
	ck_assert_str_eq(settings.listeners[0].address, "0.0.0.0:1883");
	ck_assert_str_eq(settings.listeners[1].address, "[::]:1884");
	ck_assert(!settings.has_default_listener);
	ck_assert_uint_eq(settings.workers, 3);
	ck_assert_uint_eq(settings.drain_timeout_ms, 1000);
	ck_assert_str_eq(settings.status_file, "/run/x");
	ck_assert_int_eq(settings.retained_tombstone_ttl_ms, 3600000);
	ck_assert_str_eq(settings.limits.server_reference, "b.example.org c.example.org:1884");
	ck_assert(settings.server_moved);
	ck_assert_str_eq(settings.limits.response_information, "answers/%c/100%%");
	ck_assert_uint_eq(settings.sys_interval_ms, 100);
	ck_assert_int_eq(settings.log_level, VMQ_LOG_DEBUG);
	ck_assert_uint_eq(settings.limits.max_packet_size, 268435456);
	ck_assert_uint_eq(settings.limits.max_connect_size, 1024);
	ck_assert_uint_eq(settings.limits.max_inflight, 1);
	ck_assert_uint_eq(settings.limits.receive_maximum, 2);
	ck_assert_uint_eq(settings.limits.max_queued_messages, 3);
	ck_assert_uint_eq(settings.limits.max_queued_bytes, UINT64_C(1000000000000));
	ck_assert_uint_eq(settings.limits.max_unsent_bytes, UINT64_C(17179869184));
	ck_assert_uint_eq(settings.limits.max_queued_messages_total, 4000000000);
	ck_assert_uint_eq(settings.limits.max_queued_bytes_total, 41);
	ck_assert_uint_eq(settings.limits.max_inflight_bytes, 42);
	ck_assert_uint_eq(settings.limits.memory_limit, 1024);
	ck_assert_uint_eq(settings.limits.max_connections, 5);
	ck_assert_uint_eq(settings.limits.max_connections_per_address, 51);
	ck_assert_uint_eq(settings.limits.max_connect_rate_per_address, 52);
	ck_assert_uint_eq(settings.limits.max_subscriptions, 6);
	ck_assert_uint_eq(settings.max_retained_messages, 7);
	ck_assert_uint_eq(settings.limits.max_topic_levels, 8);
	ck_assert_uint_eq(settings.limits.topic_alias_maximum, 9);
	ck_assert_uint_eq(settings.limits.keep_alive_max_s, 65535);
	ck_assert_uint_eq(settings.limits.session_expiry_max_s, UINT32_MAX - 1);
	ck_assert_uint_eq(settings.limits.connect_timeout_ms, 11000);
	ck_assert_int_eq(settings.limits.drop_policy, DROP_DISCONNECT);
	ck_assert(settings.limits.queue_qos0);
	ck_assert_uint_eq(settings.limits.max_qos, 0);
	ck_assert(!settings.limits.retained_available);
	ck_assert(!settings.limits.check_retain_source);
	ck_assert(!settings.limits.wildcard_available);
	ck_assert(!settings.limits.shared_available);
	ck_assert(!settings.limits.subscription_id_available);
}
END_TEST

START_TEST(an_empty_list_of_proxies_is_not_the_default)
{
	Settings settings;
	g_autoptr(VmqConf) root =
		read_settings("listeners:\n- {address: 'a:1', proxy_protocol: true, from: []}\n"
	                      "- {address: 'a:2', proxy_protocol: true}\n"
	                      "- address: 'a:3'\n  proxy_protocol: true\n  from: ${VMQ_UNSET:-}\n"
	                      "  protocol_versions:\n",
	                      &settings);

	ck_assert_ptr_null(settings.listeners[0].layers.proxies[0]);
	for (unsigned i = 1; i < 3; i++)
		ck_assert_pstr_eq(settings.listeners[i].layers.proxies[0], "127.0.0.0/8");
	ck_assert_uint_eq(settings.listeners[2].options.protocol_levels, 1 << 3 | 1 << 4 | 1 << 5);
}
END_TEST

START_TEST(a_fraction_of_a_second_is_rounded_up)
{
	Settings settings;
	g_autoptr(VmqConf) root = read_settings(
		"limits: {keep_alive_max: 1ms, session_expiry_max: 1500ms}\n", &settings);

	ck_assert_uint_eq(settings.limits.keep_alive_max_s, 1);
	ck_assert_uint_eq(settings.limits.session_expiry_max_s, 2);
}
END_TEST

static const struct {
	const char *text, *complaint;
} bad_texts[] = {
	{"listenrs: []\n", "f.yaml:1:1: unknown key \"listenrs\", did you mean \"listeners\"?"},
	{"limits: {max_infligth: 1}\n",
         "f.yaml:1:10: unknown key \"max_infligth\", did you mean \"max_inflight\"?"},
	{"workers: 0\n",
         "f.yaml:1:10: workers: \"0\" is not valid: write auto, or a number from 1 to 64"},
	{"workers: 65\n",
         "f.yaml:1:10: workers: \"65\" is not valid: write auto, or a number from 1 to 64"},
	{"workers: 4x\n",
         "f.yaml:1:10: workers: \"4x\" is not valid: write auto, or a number from 1 to 64"},
	{"workers: -1\n",
         "f.yaml:1:10: workers: \"-1\" is not valid: write auto, or a number from 1 to 64"},
	{"listeners:\n  - {}\n",
         "f.yaml:2:5: \"address\" is missing: the host:port at which clients connect; "
         "with port 0 the system chooses one"},
	{"listeners:\n  - address: 1883\n",
         "f.yaml:2:14: address: \"1883\" is not an address: write host:port, 192.0.2.1:1883, "
         "unix:/path or, with the quotes, \"[2001:db8::1]:1883\""},
	{"listeners:\n  - address: unix:mqtt.sock\n",
         "f.yaml:2:14: address: \"unix:mqtt.sock\" is not valid: write unix: and a path that "
         "begins "
         "with / and has at most 107 bytes"},
	{"listeners: [{address: 'unix:/x'}, {address: 'unix:/x'}]\n",
         "f.yaml:1:45: address: unix:/x is taken by the listener at unix:/x, f.yaml:1:13: give one "
         "of "
         "them another address"},
	{"listeners: [{address: 'unix:/x', mode: 0680}]\n",
         "f.yaml:1:40: mode: \"0680\" is not valid: write octal digits, such as 0660"},
	{"listeners:\n  - address: 0.0.0.0:1883\n  - address: 127.0.0.1:1883\n",
         "f.yaml:3:14: address: 127.0.0.1:1883 is taken by the listener at 0.0.0.0:1883, "
         "f.yaml:2:5: "
         "give one of them another address"},
	{"listeners:\n  - address: a.example:1\n  - address: A.example:1\n",
         "f.yaml:3:14: address: A.example:1 is taken by the listener at a.example:1, f.yaml:2:5: "
         "give one of them another address"},
	{"listeners:\n  - address: 192.0.2.300:1883\n",
         "f.yaml:2:14: address: \"192.0.2.300:1883\" is not an address: write host:port, "
         "192.0.2.1:1883, unix:/path or, with the quotes, \"[2001:db8::1]:1883\""},
	{"server_moved: true\n", "f.yaml:1:15: server_moved: needs a server_reference"},
	{"server_reference: ''\n", "f.yaml:1:19: server_reference: must have 1 to 1024 bytes"},
	{"response_information: 'a/%u'\n",
         "f.yaml:1:23: response_information: \"%u\" is not valid: write %c for the client "
         "identifier, and %% for a percent sign"},
	{"response_information: '%%%'\n",
         "f.yaml:1:23: response_information: \"%\" is not valid: write %c for the client "
         "identifier, and %% for a percent sign"},
	{"listeners: [{address: '[::]:1', protocol_versions: [5.0, 4]}]\n",
         "f.yaml:1:52: protocol_versions: \"4\" is not one of 3.1, 3.1.1, 5.0"},
	{"listeners: [{address: '[::]:1', protocol_versions: []}]\n",
         "f.yaml:1:52: protocol_versions: the list is empty"},
	{"listeners: [{address: '[::]:1', mount_point: a}]\n",
         "f.yaml:1:46: mount_point: \"a\" is not valid: write topic levels without wildcards that "
         "end with a slash and do not begin with $, such as tenant1/"},
	{"listeners: [{address: '[::]:1', mount_point: +/}]\n",
         "f.yaml:1:46: mount_point: \"+/\" is not valid: write topic levels without wildcards that "
         "end with a slash and do not begin with $, such as tenant1/"},
	{"listeners: [{address: '[::]:1', mount_point: $share/}]\n",
         "f.yaml:1:46: mount_point: \"$share/\" is not valid: write topic levels without wildcards "
         "that "
         "end with a slash and do not begin with $, such as tenant1/"},
	{"listeners: [{address: '[::]:1', assigned_id_prefix: "
         "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}]\n",
         "f.yaml:1:53: assigned_id_prefix: has more than 64 bytes, or is not valid UTF-8"},
	{"limits: {max_packet_size: 257MiB}\n",
         "f.yaml:1:27: max_packet_size: 257MiB is out of range, which is 1KiB to 256MiB"},
	{"limits: {memory_limit: 80%}\n",
         "f.yaml:1:24: memory_limit: \"80%\" is not valid: write auto, 0 for no limit, or a size "
         "up to 1024GiB, such as 512MiB"},
	{"limits: {memory_limit: 1025GiB}\n",
         "f.yaml:1:24: memory_limit: \"1025GiB\" is not valid: write auto, 0 for no limit, or a "
         "size up to 1024GiB, such as 512MiB"},
	{"limits: {memory_limit: 512M}\n",
         "f.yaml:1:24: memory_limit: \"512M\" is ambiguous: write 512MiB for 536870912 bytes, or "
         "512MB for 512000000"},
	{"limits: {max_inflight: 0}\n",
         "f.yaml:1:24: max_inflight: 0 is out of range, which is 1 to 65535"},
	{"limits: {connect_timeout: 10}\n", "f.yaml:1:27: connect_timeout: \"10\" is not valid: "
                                            "write a number with a unit: 250ms, 30s, "
                                            "5m, 24h, 7d"},
	{"limits: {drop_policy: old}\n",
         "f.yaml:1:23: drop_policy: \"old\" is not one of newest, oldest, disconnect"},
	{"log: {level: warning}\n",
         "f.yaml:1:14: level: \"warning\" is not one of error, warn, info, "
         "debug; did you mean \"warn\"?"},
};

START_TEST(an_error_names_the_place_and_the_remedy)
{
	for (unsigned i = 0; i < G_N_ELEMENTS(bad_texts); i++) {
		g_autoptr(VmqConf) root = read_text(bad_texts[i].text, "f.yaml");
		g_autoptr(GError) error = NULL;
		Settings settings;

		ck_assert_msg(!settings_read(root, &settings, &error), "%s", bad_texts[i].text);
		ck_assert_str_eq(error->message, bad_texts[i].complaint);
	}
}
END_TEST

START_TEST(the_number_of_listeners_is_limited)
{
	g_autoptr(GString) text = g_string_new("listeners:\n");
	g_autoptr(GError) error = NULL;
	Settings settings;

	for (unsigned i = 0; i <= SETTINGS_MAX_LISTENERS; i++)
		g_string_append_printf(text, "- address: 127.0.0.1:%u\n", 2000 + i);

	g_autoptr(VmqConf) root = read_text(text->str, "f.yaml");

	ck_assert(!settings_read(root, &settings, &error));
	ck_assert_str_eq(error->message, "f.yaml:2:1: listeners: there are more than 32");
}
END_TEST

/* ---- the table ---- */

typedef void (*OptionEach)(const VmqOption *option, const char *section, void *data);

static void
each_option(OptionEach each, void *data)
{
	for (const VmqOption *option = settings_options; option->key != NULL; option++) {
		each(option, "", data);
		for (const VmqOption *inner = option->section; inner != NULL && inner->key != NULL;
		     inner++)
			each(inner, option->key, data);
	}
}

/* Environment variables can only name keys of lower-case letters and single underscores. */
static void
assert_sound(const VmqOption *option, const char *section, void *unused)
{
	(void) section;
	(void) unused;
	ck_assert_ptr_nonnull(option->help);
	for (const char *at = option->key; *at != '\0'; at++)
		ck_assert(g_ascii_islower(*at) || g_ascii_isdigit(*at) || *at == '_');
	ck_assert_ptr_null(strstr(option->key, "__"));
	if (option->type == VMQ_OPTION_INT || option->type == VMQ_OPTION_DURATION ||
	    option->type == VMQ_OPTION_SIZE) {
		const char *complaint;
		int64_t     value;

		ck_assert(value_parse(option->type, option->fallback, &value, &complaint));
		ck_assert(value >= option->min && value <= option->max &&
		          option->min < option->max);
	}
	if (option->type == VMQ_OPTION_ENUM)
		ck_assert(g_strv_contains(option->choices, option->fallback));
}

START_TEST(defaults_are_in_range_and_keys_fit_environment_variables)
{
	each_option(assert_sound, NULL);
}
END_TEST

/* ---- the documents ---- */

static char *
read_document(const char *name)
{
	g_autofree char *path = g_build_filename(g_getenv("VMQ_TOP_SRCDIR"), name, NULL);
	char            *text = NULL;

	ck_assert_msg(g_file_get_contents(path, &text, NULL, NULL), "%s", path);
	return text;
}

/* Removes the "#" from options. A comment has "#" and one space, or nothing after the "#". */
static char *
uncomment(const char *text)
{
	g_autoptr(GString) out = g_string_new(NULL);
	g_auto(GStrv) lines = g_strsplit(text, "\n", -1);

	for (char **line = lines; *line != NULL; line++) {
		bool is_option = **line == '#' && (*line)[1] != '\0' &&
		                 ((*line)[1] != ' ' || (*line)[2] == ' ');

		g_string_append_printf(out, "%s\n", is_option ? *line + 1 : *line);
	}
	return g_string_free(g_steal_pointer(&out), FALSE);
}

START_TEST(the_shipped_file_changes_nothing)
{
	g_autofree char *text = read_document("etc/vibemqd.yaml");
	Settings         settings;
	g_autoptr(VmqConf) root = read_settings(text, &settings);

	ck_assert(settings.has_default_listener);
	ck_assert(!vmq_conf_has(root, "limits"));
	ck_assert(!vmq_conf_has(root, "plugins"));
}
END_TEST

/* Returns the section; for listeners, the first one. */
static const VmqConf *
find_section(const VmqConf *root, const char *section)
{
	const VmqConf *found = *section != '\0' ? vmq_conf_get(root, section) : root;

	ck_assert_msg(found != NULL, "%s is not in etc/vibemqd.yaml", section);
	return g_str_equal(section, "listeners") ? vmq_conf_at(found, 0) : found;
}

static void
assert_says_default(const VmqOption *option, const char *section, void *data)
{
	const VmqConf *where = find_section(data, section);

	ck_assert_msg(node_find(where, option->key) != NULL, "%s %s is not in etc/vibemqd.yaml",
	              section, option->key);
	if (option->fallback != NULL)
		ck_assert_str_eq(conf_text(where, option->key), option->fallback);
}

START_TEST(the_shipped_file_uncommented_has_every_option_at_its_default)
{
	g_autofree char *text = read_document("etc/vibemqd.yaml");
	g_autofree char *bare = uncomment(text);
	Settings         settings;
	g_autoptr(VmqConf) root = read_settings(bare, &settings);

	each_option(assert_says_default, root);
	ck_assert(!settings.has_default_listener);
	ck_assert_uint_eq(settings.n_listeners, 1);
	ck_assert_str_eq(settings.listeners[0].address, SETTINGS_DEFAULT_ADDRESS);
}
END_TEST

START_TEST(the_shipped_file_has_an_example_of_each_plugin)
{
	g_autofree char *text = read_document("etc/vibemqd.yaml");
	g_autofree char *bare = uncomment(text);
	Settings         settings;
	g_autoptr(VmqConf) root = read_settings(bare, &settings);
	const VmqConf *plugins = vmq_conf_get(root, "plugins");

	ck_assert_uint_eq(vmq_conf_length(plugins), 8);
	ck_assert_str_eq(conf_text(vmq_conf_at(plugins, 0), "name"), "auth");
	ck_assert_str_eq(conf_text(vmq_conf_at(plugins, 1), "name"), "persist");
	ck_assert_str_eq(conf_text(vmq_conf_at(plugins, 2), "name"), "bridge");
	ck_assert_str_eq(conf_text(vmq_conf_at(plugins, 3), "name"), "http");
	ck_assert_str_eq(conf_text(vmq_conf_at(plugins, 4), "name"), "receipts");
	ck_assert_str_eq(conf_text(vmq_conf_at(plugins, 5), "name"), "sparkplug");
	ck_assert_str_eq(conf_text(vmq_conf_at(plugins, 6), "name"), "export");
	ck_assert_str_eq(conf_text(vmq_conf_at(plugins, 7), "name"), "cluster");
}
END_TEST

UNIT_MAIN("settings", by_default_the_broker_serves_this_machine_only,
          the_defaults_are_those_of_the_manual, the_defaults_of_a_listener_are_those_of_the_manual,
          every_option_reaches_its_field, every_option_of_a_listener_reaches_its_field,
          an_empty_list_of_proxies_is_not_the_default, a_fraction_of_a_second_is_rounded_up,
          an_error_names_the_place_and_the_remedy, the_number_of_listeners_is_limited,
          defaults_are_in_range_and_keys_fit_environment_variables,
          the_shipped_file_changes_nothing,
          the_shipped_file_uncommented_has_every_option_at_its_default,
          the_shipped_file_has_an_example_of_each_plugin)

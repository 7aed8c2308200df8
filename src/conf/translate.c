/* SPDX-License-Identifier: Apache-2.0 */
#include "conf/translate.h"

#include <string.h>

#define FOLDER "/etc/vibemq/"

/* A key of theirs, with dots between its tables, and ours. A bare number gets the unit. */
typedef struct {
	const char *theirs, *ours, *unit;
} Rule;

static const Rule top_rules[] = {{"mqtt.sys_interval", "sys_interval", "s"}, {NULL}};

static const Rule limit_rules[] = {
	{"limits.max_connections", "max_connections"},
	{"limits.max_packet_size", "max_packet_size"},
	{"limits.max_inflight", "max_inflight"},
	{"limits.max_queued_messages", "max_queued_messages"},
	{"limits.max_awaiting_rel", "receive_maximum"},
	{"limits.max_topic_levels", "max_topic_levels"},
	{"session.max_keep_alive", "keep_alive_max", "s"},
	{"session.max_topic_aliases", "topic_alias_maximum"},
	{"mqtt.max_qos", "max_qos"},
	{"mqtt.retain_available", "retained_available"},
	{"mqtt.wildcard_subscriptions", "wildcard_available"},
	{"mqtt.subscription_identifiers", "subscription_id_available"},
	{"mqtt.shared_subscriptions", "shared_available"},
	{NULL},
};

/* They write 0 for no limit; we take the largest value, or the default. */
static const char *const for_zero[][2] = {
	{"limits.max_packet_size", "256MiB"}, {"limits.max_inflight", "65535"},
	{"limits.max_awaiting_rel", "65535"}, {"limits.max_topic_levels", "65535"},
	{"server.workers", "auto"},
};

static const Rule tls_rules[] = {
	{"server.tls.cert", "cert"},
	{"server.tls.key", "key"},
	{"server.tls.ca_cert", "client_ca"},
	{"server.tls.require_client_cert", "require_client_cert"},
	{NULL},
};

static const Rule cluster_rules[] = {
	{"node_id", "node_id"},
	{"gossip_addr", "gossip_addr"},
	{"gossip_advertise_addr", "gossip_advertise_addr"},
	{"peer_addr", "peer_addr"},
	{"peer_advertise_addr", "peer_advertise_addr"},
	{"seeds", "seeds"},
	{"gossip_interval", "gossip_interval", "s"},
	{"dead_node_grace_period", "dead_node_grace_period", "s"},
	{NULL},
};

static const Rule bridge_rules[] = {
	{"name", "name"},
	{"client_id", "client_id"},
	{"username", "username"},
	{"keepalive", "keep_alive", "s"},
	{"clean_start", "clean_session"},
	{"tls.ca_cert", "ca_file"},
	{"tls.client_cert", "cert"},
	{"tls.client_key", "key"},
	{NULL},
};

static const Rule role_rules[] = {{"publish", "publish"}, {"subscribe", "subscribe"}, {NULL}};

/*
 * Their defaults that differ from ours, and are only named in a comment. Some of them would admit more
 * clients, or keep fewer messages.
 */
typedef struct {
	const char *key, *theirs, *ours;
} Difference;

static const Difference top_differences[] = {
	{"limits.max_connections", "100000", "no limit"},
	{"limits.max_queued_messages", "1000", "with persist, a queue continues on disk"},
	{"limits.max_awaiting_rel", "100", "receive_maximum is 1000"},
	{"limits.max_topic_levels", "no limit", "128"},
	{"limits.retry_interval", "30s", "messages are sent again only after a reconnect"},
	{"session.default_keep_alive", "60", "a client may have no keep alive"},
	{"session.max_topic_aliases", "65535", "topic_alias_maximum is 16"},
	{NULL},
};

static const Difference auth_differences[] = {{"auth.allow_anonymous", "true", "false"}, {NULL}};

static const Difference persist_differences[] = {
	{"persistence.path", "./data", "the path of vibemq-persist(7)"},
	{"persistence.flush_interval", "100ms", "acknowledgements wait for the disk"},
	{NULL},
};

static const Difference bridge_differences[] = {
	{"client_id", "vibemq-bridge-PID", "the one above, which must differ at each site"},
	{"clean_start", "true", "clean_session is false, so messages wait in an outage"},
	{NULL},
};

static const Difference forward_differences[] = {{"qos", "1", "2"}, {NULL}};
static const Difference cluster_differences[] = {{"dead_node_grace_period", "30s", "24h"}, {NULL}};

/* ---- their tree; `is_told` marks what has been dealt with ---- */

static VmqConf *
find(VmqConf *table, const char *path)
{
	g_auto(GStrv) keys = g_strsplit(path, ".", -1);

	for (char **key = keys; *key != NULL && table != NULL; key++) {
		NodeEntry *entry = node_find(table, *key);

		table = entry != NULL ? entry->value : NULL;
	}
	return table;
}

static const char *
take(VmqConf *table, const char *path, const char *fallback)
{
	VmqConf *node = find(table, path);

	if (node == NULL || node->text == NULL)
		return fallback;
	node->is_told = true;
	return node->text;
}

/* A variable counts as true, so that no guard is left out. */
static bool
is_on(VmqConf *table, const char *path, const char *fallback)
{
	return strcmp(take(table, path, fallback), "false") != 0;
}

static void
drop(VmqConf *node)
{
	if (node != NULL)
		node->is_told = true;
}

/* [[name]] is a list of tables, and [name] a list of one. */
static VmqConf *
get_item(VmqConf *list, unsigned i)
{
	if (list != NULL && list->kind == NODE_MAPPING)
		return i == 0 ? list : NULL;
	return i < node_length(list) ? node_entry(list, i)->value : NULL;
}

/* ---- our text ---- */

static void
add_text(GString *out, const char *text)
{
	const char *safe = G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "_./-";

	if (*text != '\0' && *text != '-' && text[strspn(text, safe)] == '\0' &&
	    strcmp(text, "null") != 0) {
		g_string_append(out, text);
		return;
	}
	g_string_append_c(out, '"');
	for (const char *at = text; *at != '\0'; at = g_utf8_next_char(at)) {
		gunichar c = g_utf8_get_char(at);

		if (c == '"' || c == '\\')
			g_string_append_c(out, '\\');
		if (g_unichar_isprint(c) && (c == ' ' || !g_unichar_isspace(c)))
			g_string_append_unichar(out, c);
		else
			g_string_append_printf(out, "\\U%08x", c);
	}
	g_string_append_c(out, '"');
}

static void
add_pair(GString *out, const char *indent, const char *key, const char *text)
{
	if (text == NULL)
		return;
	g_string_append_printf(out, "%s%s: ", indent, key);
	add_text(out, text);
	g_string_append_c(out, '\n');
}

static void
add_list(GString *out, const char *indent, const char *key, VmqConf *list)
{
	g_string_append_printf(out, "%s%s: [", indent, key);
	for (unsigned i = 0; i < node_length(list); i++) {
		VmqConf *item = node_entry(list, i)->value;

		if (item->text == NULL)
			continue;
		g_string_append(out, out->str[out->len - 1] != '[' ? ", " : "");
		add_text(out, item->text);
		drop(item);
	}
	g_string_append(out, "]\n");
}

static void
add_rules(GString *out, const char *indent, VmqConf *table, const Rule *rules)
{
	for (const Rule *rule = rules; rule->theirs != NULL; rule++) {
		VmqConf    *node = find(table, rule->theirs);
		const char *text = take(table, rule->theirs, NULL);

		if (node != NULL && node->kind == NODE_SEQUENCE)
			add_list(out, indent, rule->ours, node);
		if (text == NULL)
			continue;

		bool needs_unit =
			rule->unit != NULL && !g_regex_match_simple("[a-z]}?$", text, 0, 0);
		g_autofree char *value = g_strconcat(text, needs_unit ? rule->unit : NULL, NULL);

		add_pair(out, indent, rule->ours, value);
	}
}

static void
add_differences(GString *out, const char *indent, VmqConf *table, const Difference *differences)
{
	for (const Difference *one = differences; one->key != NULL; one++)
		if (find(table, one->key) == NULL)
			g_string_append_printf(out, "%s# Default of %s in VibeMQ: %s. Here: %s.\n",
			                       indent, one->key, one->theirs, one->ours);
}

/* Puts a heading before what was added since `start`, if that is anything. */
static void
add_heading(GString *out, size_t start, const char *heading)
{
	if (out->len > start)
		g_string_insert(out, (gssize) start, heading);
}

/* ---- sections ---- */

static bool
add_listener(GString *out, VmqConf *toml, const char *prefix, const char *fallback)
{
	g_autofree char *bind = g_strconcat("server.", prefix, "bind", NULL);
	g_autofree char *proxy = g_strconcat("server.", prefix, "proxy_protocol.enabled", NULL);
	const char      *address = take(toml, bind, fallback);

	add_pair(out, "  - ", "address", address);
	if (address == NULL)
		return false;
	if (!is_on(toml, "auth.enabled", "false"))
		add_pair(out, "    ", "allow_anonymous", "true");
	add_pair(out, "    ", "proxy_protocol", take(toml, proxy, NULL));
	return true;
}

static void
add_broker(GString *out, VmqConf *toml)
{
	const char *level = take(toml, "log.level", NULL);
	const char *path = take(toml, "server.ws_path", "/mqtt");
	size_t      start;

	g_string_append(out, "listeners:\n");
	add_listener(out, toml, "", "0.0.0.0:1883");
	if (add_listener(out, toml, "tls_", NULL)) {
		g_string_append(out, "    tls:\n");
		add_rules(out, "      ", toml, tls_rules);
	}
	if (add_listener(out, toml, "ws_", NULL))
		add_pair(out, "    websocket:\n      ", "path", path);
	add_pair(out, "", "workers", take(toml, "server.workers", NULL));
	if (is_on(toml, "mqtt.sys_topics", "true"))
		add_rules(out, "", toml, top_rules);
	else
		add_pair(out, "", "sys_interval", "0");
	add_pair(out, "log:\n  ", "level", g_strcmp0(level, "trace") == 0 ? "debug" : level);
	start = out->len;
	add_rules(out, "  ", toml, limit_rules);
	add_heading(out, start, "limits:\n");
	add_differences(out, "", toml, top_differences);
}

static void
add_acl(GString *out, VmqConf *toml)
{
	VmqConf *item;
	size_t   start;

	if (find(toml, "acl.default") != NULL)
		g_string_append(out, "# In VibeMQ, users with a role also have the rights of "
		                     "acl.default. Here they do not.\n");
	g_string_append(out, "# Save this, without the \"#\", as " FOLDER "acl.yaml:\n#roles:\n");
	for (unsigned i = 0; (item = get_item(find(toml, "acl.roles"), i)) != NULL; i++) {
		add_pair(out, "#  - ", "name", take(item, "name", ""));
		add_rules(out, "#    ", item, role_rules);
	}
	g_string_append(out, "#  - name: without-role\n");
	add_rules(out, "#    ", find(toml, "acl.default"), role_rules);
	g_string_append(out, "#anonymous: [without-role]\n");
	start = out->len;
	for (unsigned i = 0; (item = get_item(find(toml, "auth.users"), i)) != NULL; i++) {
		add_pair(out, "#  - ", "name", take(item, "username", ""));
		add_pair(out, "#    ", "roles", take(item, "role", "without-role"));
	}
	add_heading(out, start, "#users:\n");
}

static void
add_auth(GString *out, VmqConf *toml, bool has_acl)
{
	bool        has_users = is_on(toml, "auth.enabled", "false");
	const char *anonymous = take(toml, "auth.allow_anonymous", "false");
	VmqConf    *user;

	if (!has_users && !has_acl) {
		drop(find(toml, "auth"));
		return;
	}
	g_string_append(out, "  - name: auth\n");
	add_pair(out, "    ", "allow_anonymous", has_users ? anonymous : "true");
	if (has_acl)
		g_string_append(out, "    acl: " FOLDER "acl.yaml\n");
	if (!has_users)
		return;
	add_differences(out, "    ", toml, auth_differences);
	g_string_append(
		out, "    # Write a line user:password or user:hash into this file for each user,\n"
		     "    # and run vibemq-passwd -U on it.\n"
		     "    users: " FOLDER "passwd\n");
	for (unsigned i = 0; (user = get_item(find(toml, "auth.users"), i)) != NULL; i++) {
		g_autofree char *line = g_strdup_printf("user of line %u", user->place.line);

		add_pair(out, "    #   ", line, take(user, "username", ""));
		drop(find(user, "password"));
		drop(find(user, "password_hash"));
	}
}

/* Their two filters become ours if they differ only in how they begin. */
static void
add_forward(GString *out, VmqConf *forward)
{
	const char *local = take(forward, "local_topic", take(forward, "local", "#"));
	const char *remote = take(forward, "remote_topic", take(forward, "remote", local));
	const char *direction = take(forward, "direction", "out"), *filter = local;

	for (; !g_str_has_suffix(remote, filter); filter = strchr(filter, '/') + 1) {
		if (strchr(filter, '/') == NULL) {
			g_string_append_printf(out,
			                       "          # Line %u: a bridge can only change "
			                       "how topics begin.\n",
			                       forward->place.line);
			return;
		}
	}

	g_autofree char *local_prefix = g_strndup(local, (size_t) (filter - local));
	g_autofree char *prefix = g_strndup(remote, strlen(remote) - strlen(filter));

	g_string_append(out, "          - ");
	add_text(out, direction);
	add_pair(out, "", "", filter);
	add_pair(out, "            ", "qos", take(forward, "qos", NULL));
	add_pair(out, "            ", "prefix", *prefix != '\0' ? prefix : NULL);
	add_pair(out, "            ", "local_prefix", *local_prefix != '\0' ? local_prefix : NULL);
	add_differences(out, "            ", forward, forward_differences);
}

static void
add_bridge(GString *out, VmqConf *bridge)
{
	g_autofree char *address = g_strconcat(take(bridge, "protocol", "mqtt"), "://",
	                                       take(bridge, "address", ""), NULL);
	const char      *list = find(bridge, "forwards") != NULL ? "forwards" : "forward";
	VmqConf         *forward;

	if (!is_on(bridge, "enabled", "true")) {
		drop(bridge);
		return;
	}
	add_pair(out, "      - ", "address", address);
	add_rules(out, "        ", bridge, bridge_rules);
	if (find(bridge, "client_id") == NULL) {
		g_autofree char *id =
			g_strjoin(".", take(bridge, "username", g_get_host_name()),
		                  take(bridge, "name", take(bridge, "address", "")), NULL);

		add_pair(out, "        ", "client_id", id);
	}
	add_differences(out, "        ", bridge, bridge_differences);
	if (take(bridge, "password", NULL) != NULL)
		g_string_append_printf(out,
		                       "        # Write its password into this file.\n"
		                       "        password_file: " FOLDER "bridge-%u.password\n",
		                       bridge->place.line);
	g_string_append(out, "        topics:\n");
	for (unsigned i = 0; (forward = get_item(find(bridge, list), i)) != NULL; i++)
		add_forward(out, forward);
}

#define CLUSTER_NEEDS_SECRET                                                                   \
	"    # Without a secret, any machine could join, and bypass users and rights. Write\n" \
	"    # the output of \"openssl rand -base64 32\" into this file on all nodes:\n"       \
	"    #secret_file: " FOLDER "cluster.secret\n"                                         \
	"    # Nodes of VibeMQ know no secret. Beside them, write this instead:\n"             \
	"    #secret_mode: none\n"

static void
add_plugins(GString *out, VmqConf *toml, bool has_acl)
{
	VmqConf    *cluster = get_item(find(toml, "cluster"), 0), *bridge;
	const char *path = take(toml, "persistence.path", NULL);
	const char *address = take(toml, "metrics.bind", "0.0.0.0:9090");
	bool        is_guarded = has_acl || is_on(toml, "auth.enabled", "false");
	size_t      start;

	add_auth(out, toml, has_acl);
	if (is_on(toml, "persistence.enabled", "true")) {
		g_string_append(out, "  # The files of VibeMQ are not read.\n  - name: persist\n");
		add_pair(out, "    ", "path", path);
		add_differences(out, "    ", toml, persist_differences);
	}
	if (is_on(toml, "metrics.enabled", "false")) {
		g_string_append(out, "  - name: http\n");
		add_pair(out, "    ", "address", address);
		if (!g_str_has_prefix(address, "127.") && !g_str_has_prefix(address, "[::1]"))
			g_string_append(out,
			                "    # At this address, /metrics needs a token, and health "
			                "checks do not: vibemq-http(7).\n"
			                "    # Write the output of \"openssl rand -base64 32\" "
			                "into this file.\n"
			                "    token_file: " FOLDER "http.token\n");
	}
	start = out->len;
	for (unsigned i = 0; (bridge = get_item(find(toml, "bridge"), i)) != NULL; i++)
		add_bridge(out, bridge);
	add_heading(out, start, "  - name: bridge\n    remotes:\n");
	if (cluster != NULL) {
		g_string_append(out, "  - name: cluster\n");
		add_pair(out, "    ", "enabled", take(cluster, "enabled", "false"));
		add_rules(out, "    ", cluster, cluster_rules);
		g_string_append(out, is_guarded ? CLUSTER_NEEDS_SECRET : "    secret_mode: none\n");
		add_differences(out, "    ", cluster, cluster_differences);
	}
}

/* toml_read() limits the depth. Values are not shown: one may be a secret. */
static void
add_rest(GString *out, const VmqConf *node, const char *path)
{
	if (node->is_told)
		return;
	if (node->kind == NODE_SCALAR) {
		g_string_append_printf(out, "# Line %u is not translated: ", node->place.line);
		add_text(out, path + 1);
		g_string_append_c(out, '\n');
	}
	for (unsigned i = 0; i < node_length(node); i++) {
		const NodeEntry *entry = node_entry(node, i);
		g_autofree char *inner =
			g_strconcat(path, entry->key != NULL ? "." : NULL, entry->key, NULL);

		add_rest(out, entry->value, inner);
	}
}

char *
translate_toml(VmqConf *toml)
{
	GString *out = g_string_new(NULL);
	bool     has_acl = is_on(toml, "acl.enabled", "false");

	for (size_t i = 0; i < G_N_ELEMENTS(for_zero); i++) {
		VmqConf *node = find(toml, for_zero[i][0]);

		if (node != NULL && g_strcmp0(node->text, "0") == 0) {
			g_free(node->text);
			node->text = g_strdup(for_zero[i][1]);
		}
	}
	add_broker(out, toml);

	size_t start = out->len;

	add_plugins(out, toml, has_acl);
	add_heading(out, start, "plugins:\n");
	if (has_acl)
		add_acl(out, toml);
	else
		drop(find(toml, "acl"));
	add_rest(out, toml, "");
	return g_string_free(out, FALSE);
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * in_force.c - the commands "config" and "limits", which list the options in force
 *
 * The options are listed twice: as they are in force, and as the latest configuration has them.
 * An option whose two values differ waits for a restart.
 */
#include "daemon/in_force.h"

#include "conf/node.h"
#include "conf/value.h"
#include "control/common/answer.h"
#include "control/common/commands.h"
#include "control/health/drift.h"
#include "core/common/core.h"
#include "daemon/in_use.h"
#include "plugin/plugin.h"

#include <internal/control.h>
#include <internal/loopback.h>
#include <internal/text.h>

/*
 * The only texts and lists that are shown, as patterns for Section.kind and a key. Any other one
 * may contain a secret: URLs, headers, a bridge's login and topics, and all texts of other plugins.
 */
/* clang-format off */
static const char *const harmless[] = {
	"listeners.*", "limits.*", "control.*", "workers", "status_file", "watch_files",
	"server_reference", "response_information",
	"auth:users", "auth:*.users", "auth:acl", "auth:*.acl", "auth:listeners.address",
	"bridge:remotes.name", "bridge:remotes.*_file", "bridge:remotes.cert",
	"cluster:*_id", "cluster:*_addr", "cluster:seeds", "cluster:zone", "cluster:secret_file",
	"export:to.name", "export:to.topics", "export:to.exclude", "export:to.dead_letter_topic",
	"export:to.table", "export:to.measurement", "export:to.kafka_topic", "export:to.*_file",
	"export:to.cert", "export:to.columns.*", "export:to.tags.*", "export:to.time_member",
	"http:address", "http:token_file", "http:tokens.*", "http:tls.*",
	"persist:path",
};
/* clang-format on */

#define HIDDEN "(hidden)"

typedef enum { IN_FORCE, AFTER_RESTART, N_VIEWS } View;

typedef struct {
	char *text;   /* NULL: the option has no value */
	char *source; /* the place where it is written; NULL: it is the default */
	bool  is_hidden;
} Value;

typedef struct {
	char *name;
	Value values[N_VIEWS];
} Row;

typedef struct {
	GPtrArray  *rows;
	GHashTable *row_of_name;
	View        view; /* that is being filled */
} Listing;

typedef struct Section Section;
struct Section {
	const char    *name; /* begins the names of its rows: "plugins.bridge.remotes[0]." */
	const char    *kind; /* the same without numbers and the user's names: "bridge:remotes." */
	const VmqConf *conf; /* NULL: all options have their defaults */
	const VmqOption *options;
	const Section   *owner; /* if this is an item of a list: the section with that list */
};

static struct {
	const VmqConf  *first;
	VmqConf *const *latest;
	const Settings *settings;
} broker;

/* ---- the listing ---- */

static void
free_row(void *data)
{
	Row *row = data;

	for (View view = 0; view < N_VIEWS; view++) {
		g_free(row->values[view].text);
		g_free(row->values[view].source);
	}
	g_free(row->name);
	g_free(row);
}

static void
clear_listing(void *data)
{
	Listing *listing = data;

	g_clear_pointer(&listing->row_of_name, g_hash_table_unref);
	g_clear_pointer(&listing->rows, g_ptr_array_unref);
}

/* Takes ownership of the texts of `value`. */
static void
set_value(Listing *listing, const char *prefix, const char *key, Value value)
{
	g_autofree char *name = g_strconcat(prefix, key, NULL);
	Row             *row = g_hash_table_lookup(listing->row_of_name, name);

	if (row == NULL) {
		row = g_new0(Row, 1);
		row->name = g_steal_pointer(&name);
		g_ptr_array_add(listing->rows, row);
		g_hash_table_insert(listing->row_of_name, row->name, row);
	}
	g_free(row->values[listing->view].text);
	g_free(row->values[listing->view].source);
	row->values[listing->view] = value;
}

/* Returns "[a, b]". Of items that are sections, it has the names. */
static char *
format_list(const VmqConf *list)
{
	GString *text = g_string_new("[");

	for (unsigned i = 0; i < node_length(list); i++) {
		const VmqConf *item = vmq_conf_at(list, i);

		g_string_append_printf(text, "%s%s", i > 0 ? ", " : "",
		                       item->text != NULL ? item->text : conf_text(item, "name"));
	}
	return g_string_free(g_string_append_c(text, ']'), FALSE);
}

/* Equal numbers get the same text, however they are written. */
static char *
format_scalar(VmqOptionType type, const char *text)
{
	const char *advice;
	int64_t     number;

	if (text == NULL || type < VMQ_OPTION_BOOL || type > VMQ_OPTION_SIZE ||
	    !value_parse(type, text, &number, &advice))
		return g_strdup(text);
	return type == VMQ_OPTION_BOOL ? g_strdup(number != 0 ? "true" : "false")
	                               : value_format(type, number);
}

static bool
may_be_secret(const char *kind, VmqOptionType type)
{
	if (type != VMQ_OPTION_STRING && type != VMQ_OPTION_ADDRESS && type != VMQ_OPTION_LIST)
		return false;
	for (size_t i = 0; i < G_N_ELEMENTS(harmless); i++)
		if (g_pattern_match_simple(harmless[i], kind))
			return false;
	return true;
}

/* Returns NULL if the configuration has no value for the key. */
static const VmqConf *
find_written(const VmqConf *conf, const char *key)
{
	const NodeEntry *entry = conf != NULL ? node_find(conf, key) : NULL;

	return entry != NULL && node_has_value(entry->value) && !entry->value->is_added
	               ? entry->value
	               : NULL;
}

/* An item that leaves out an option of its owner has the owner's value, not a default. */
static bool
is_inherited(const Section *section, const char *key)
{
	if (section->owner == NULL || find_written(section->conf, key) != NULL)
		return false;
	for (const VmqOption *option = section->owner->options; option->key != NULL; option++)
		if (g_str_equal(option->key, key))
			return true;
	return false;
}

static void add_option(Listing *listing, const Section *section, const VmqOption *option);

/* NOLINTBEGIN(misc-no-recursion): YAML_MAX_DEPTH limits the recursion */
static void
add_section(Listing *listing, const Section *section)
{
	for (const VmqOption *at = section->options; at != NULL && at->key != NULL; at++)
		if (!is_inherited(section, at->key))
			add_option(listing, section, at);
}

static void
add_option(Listing *listing, const Section *section, const VmqOption *option)
{
	const VmqConf   *node = find_written(section->conf, option->key);
	g_autofree char *kind = g_strconcat(section->kind, option->key, NULL);
	g_autofree char *inner_kind = g_strconcat(kind, ".", NULL);
	Value            value = {.is_hidden = may_be_secret(kind, option->type)};

	/* Below the top, a section that is left out, such as tls, is off, and has no defaults. */
	if (option->type == VMQ_OPTION_SECTION && (node != NULL || *section->name == '\0')) {
		g_autofree char *name = g_strconcat(section->name, option->key, ".", NULL);

		add_section(listing, &(Section){name, inner_kind, node, option->section, NULL});
		return;
	}
	if (option->type == VMQ_OPTION_SECTIONS && node_length(node) > 0) {
		for (unsigned i = 0; i < node_length(node); i++) {
			g_autofree char *name =
				g_strdup_printf("%s%s[%u].", section->name, option->key, i);

			add_section(listing, &(Section){name, inner_kind, vmq_conf_at(node, i),
			                                option->section, section});
		}
		return;
	}
	if (node != NULL)
		value.source = node_place_text(node->place);
	if (node != NULL && option->type >= VMQ_OPTION_LIST)
		value.text = format_list(node);
	else
		value.text =
			format_scalar(option->type, node != NULL ? node->text : option->fallback);
	set_value(listing, section->name, option->key, value);
}
/* NOLINTEND(misc-no-recursion) */

/* A listener may also be the default one, or come from the command line. */
static void
add_listeners(Listing *listing, const VmqOption *option)
{
	const VmqConf *list = find_written(*broker.latest, option->key);

	for (unsigned i = 0; i < broker.settings->n_listeners; i++) {
		const SettingsListener *listener = &broker.settings->listeners[i];
		const VmqConf          *conf = i < node_length(list) ? vmq_conf_at(list, i) : NULL;
		g_autofree char        *name = g_strdup_printf("listeners[%u].", i);
		const char *source = broker.settings->has_default_listener ? NULL : "command line";

		add_section(listing, &(Section){name, "listeners.", conf, option->section, NULL});
		if (listener->conf == NULL)
			set_value(listing, name, "address",
			          (Value){g_strdup(listener->address), g_strdup(source), false});
	}
}

/* Replaces the value of an option that was just added, unless `text` is NULL. Its source stays. */
static void
replace_text(Listing *listing, const char *prefix, const char *key, const char *text)
{
	g_autofree char *name = g_strconcat(prefix, key, NULL);
	Row             *row = g_hash_table_lookup(listing->row_of_name, name);

	if (text == NULL)
		return;
	g_free(row->values[listing->view].text);
	row->values[listing->view].text = g_strdup(text);
}

static void
add_plugins(Listing *listing, const VmqConf *root)
{
	/* Its value is hidden, because a plugin may have an option of its own with this key. */
	static const VmqOption file = {.key = "file", .type = VMQ_OPTION_STRING};

	const VmqConf *list = find_written(root, "plugins");
	PluginInfo     plugin;

	set_value(listing, "", "plugins",
	          (Value){format_list(list), list != NULL ? node_place_text(list->place) : NULL,
	                  false});
	for (unsigned i = 0; plugins_get(i, root, &plugin); i++) {
		g_autofree char *name = g_strconcat("plugins.", plugin.name, ".", NULL);
		g_autofree char *kind = g_strconcat(plugin.kind, ":", NULL);
		Section          section = {name, kind, plugin.section, plugin.options, NULL};

		if (plugin.section == NULL)
			continue;
		if (find_written(plugin.section, file.key) != NULL)
			add_option(listing, &section, &file);
		for (unsigned k = 0; plugin.options[k].key != NULL; k++) {
			if (listing->view == IN_FORCE)
				section.conf = plugin.in_force[k];
			add_option(listing, &section, &plugin.options[k]);
			if (plugin.derive != NULL)
				replace_text(listing, name, plugin.options[k].key,
				             plugin.derive(section.conf, plugin.options[k].key));
		}
	}
}

static void
add_view(Listing *listing, View view)
{
	/* See settings_keep_until_restart(). */
	static const char *const need_restart[] = {"workers", "control", NULL};

	const VmqConf *of_restart = view == IN_FORCE ? broker.first : *broker.latest;

	listing->view = view;
	for (const VmqOption *option = settings_options; option->key != NULL; option++) {
		bool           stays = g_strv_contains(need_restart, option->key);
		const VmqConf *root = stays ? of_restart : *broker.latest;

		if (g_str_equal(option->key, "listeners"))
			add_listeners(listing, option);
		else if (g_str_equal(option->key, "plugins"))
			add_plugins(listing, of_restart);
		else
			add_option(listing, &(Section){"", "", root, settings_options, NULL},
			           option);
	}
}

static void
begin_listing(Listing *listing)
{
	listing->rows = g_ptr_array_new_with_free_func(free_row);
	listing->row_of_name = g_hash_table_new(g_str_hash, g_str_equal);
}

/* ---- config ---- */

/* An "@" may follow a password that was written into an address. */
static const char *
get_shown(const Value *value)
{
	return value->text != NULL && (value->is_hidden || strchr(value->text, '@') != NULL)
	               ? HIDDEN
	               : value->text;
}

static void
put_row(VmqAnswer *answer, const Row *row)
{
	const Value *now = &row->values[IN_FORCE], *next = &row->values[AFTER_RESTART];

	vmq_answer_line(answer, "option");
	vmq_answer_text(answer, "option", row->name);
	vmq_answer_text(answer, "value", get_shown(now));
	if (g_strcmp0(now->text, next->text) != 0)
		vmq_answer_text(answer, "after_restart",
		                next->text != NULL ? get_shown(next) : "(none)");
	vmq_answer_text(answer, "source", now->source != NULL ? now->source : "default");
}

/* "listeners", "tls.cert" and "cert" are parts of "listeners[0].tls.cert". */
static bool
has_part(const char *name, const char *pattern)
{
	g_autofree char *whole = g_strconcat(".", name, ".", NULL);
	g_autofree char *of_key = g_strconcat("*.", pattern, ".*", NULL);
	g_autofree char *of_list = g_strconcat("*.", pattern, "[*", NULL);

	return g_pattern_match_simple(of_key, whole) || g_pattern_match_simple(of_list, whole);
}

static VmqAnswerState
run_config(G_GNUC_UNUSED void *unused, const VmqRequest *request, VmqAnswer *answer,
           uint64_t *position)
{
	Listing    *listing = vmq_request_get_state(request, sizeof(Listing), clear_listing);
	const char *pattern = vmq_request_get(request, "option");

	if (listing->rows == NULL) {
		begin_listing(listing);
		add_view(listing, IN_FORCE);
		add_view(listing, AFTER_RESTART);
	}
	while (*position < listing->rows->len) {
		if (vmq_answer_is_full(answer))
			return VMQ_ANSWER_MORE;

		const Row *row = listing->rows->pdata[(*position)++];

		if (pattern == NULL || has_part(row->name, pattern))
			put_row(answer, row);
	}
	if (in_use_is_outdated())
		answer_warn(answer,
		            "the last reload%s%s failed, so its files may say something else",
		            answer->node != NULL ? " of " : "",
		            answer->node != NULL ? answer->node : "");
	return VMQ_ANSWER_DONE;
}

/* ---- limits ---- */

typedef void (*LimitFunc)(void *data, const char *key, const char *value);

static void
put_limit(void *answer, const char *key, const char *value)
{
	vmq_answer_line(answer, "limit");
	vmq_answer_text(answer, "limit", key);
	vmq_answer_text(answer, "value", value);
}

/* The entries of limits.clients and limits.groups are too long to tell, so they get a checksum. */
static char *
describe_entries(const Section *section, const VmqOption *option)
{
	unsigned n = node_length(find_written(section->conf, option->key));
	Listing  listing = {0};
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);

	begin_listing(&listing);
	add_option(&listing, section, option);
	for (unsigned i = 0; i < listing.rows->len; i++) {
		const Row       *row = listing.rows->pdata[i];
		g_autofree char *line =
			g_strconcat("\n", row->name, "=", row->values[IN_FORCE].text, NULL);

		g_checksum_update(sum, (const guchar *) line, -1);
	}
	clear_listing(&listing);
	return n > 0 ? g_strdup_printf("%u %s #%.8s", n, n == 1 ? "entry" : "entries",
	                               g_checksum_get_string(sum))
	             : g_strdup("none");
}

/* Such a limit follows from the memory of the machine, so it may well differ between nodes. */
static bool
is_derived(const VmqConf *limits, const char *key)
{
	if (g_str_equal(key, "memory_limit"))
		return broker.settings->limits.memory_limit == SETTINGS_AUTO;
	if (g_str_equal(key, "queue_memory"))
		return broker.settings->limits.queue_memory == 0;
	return g_str_equal(key, "max_traffic_bytes") && !vmq_conf_has(limits, key);
}

static void
list_limits(LimitFunc func, void *data)
{
	const VmqConf *limits = vmq_conf_get(*broker.latest, "limits");

	for (const VmqOption *option = limits->options; option->key != NULL; option++) {
		g_autofree char *text = NULL;

		if (is_derived(limits, option->key))
			continue;
		if (option->type == VMQ_OPTION_SECTIONS)
			text = describe_entries(&(Section){"", "", limits, limits->options, NULL},
			                        option);
		else /* The only string is memory_limit. */
			text = format_scalar(option->type == VMQ_OPTION_STRING ? VMQ_OPTION_SIZE
			                                                       : option->type,
			                     vmq_conf_get_string(limits, option->key));
		func(data, option->key, text);
	}
}

static VmqAnswerState
run_limits(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED const VmqRequest *request, VmqAnswer *answer,
           G_GNUC_UNUSED uint64_t *position)
{
	/* Only a stand-in has no listener. Its limits are those of the node that it runs on. */
	if (broker.settings->n_listeners > 0)
		list_limits(put_limit, answer);
	return VMQ_ANSWER_DONE;
}

/* ---- what the nodes compare ---- */

static const VmqDigestKind limit_kind = {
	"limits", "limits.", "a client's limits depend on its node", VMQ_DIGEST_OPTIONAL};
static const VmqDigestKind listener_kind = {
	"listener_logins", "the authentication, TLS or mount points of their listeners",
	"who may connect, and to which topics, depends on the node", VMQ_DIGEST_OPTIONAL};
static const VmqDigestKind file_kind = {"listener_files", "the contents of their listeners' ",
                                        "who may connect depends on the node", VMQ_DIGEST_OPTIONAL};
static const VmqDigestKind plugin_kind = {
	"plugin", "the plugin ", "logins or rights depend on the node", VMQ_DIGEST_EXPECTED};
static const VmqDigestKind receipts_kind = {"receipts", "the plugin receipts or its options",
                                            "some messages get no receipts, or different ones",
                                            VMQ_DIGEST_ESSENTIAL};
static const VmqDigestKind hook_kind = {
	"plugin_hooks", "the plugins that check messages or subscriptions",
	"what a client can publish or subscribe to depends on its node", VMQ_DIGEST_OPTIONAL};

static void
add_limit_digest(G_GNUC_UNUSED void *unused, const char *key, const char *value)
{
	drift_add_value(&limit_kind, key, value != NULL ? value : "none");
}

/* Lists the certificates and revocation lists in a file, but not its comments and private keys. */
static void
list_pem_blocks(const char *path, GPtrArray *items)
{
	g_autoptr(VmqText) text = vmq_text_load_pem(path, NULL);
	g_auto(GStrv) parts =
		g_strsplit(text != NULL ? (const char *) vmq_text_get(text).data : "", "-----", -1);

	for (char **at = parts; *at != NULL && at[1] != NULL; at++) {
		gsize size = 0;

		if (!g_str_has_prefix(*at, "BEGIN ") || strstr(*at, "KEY") != NULL)
			continue;

		g_autofree guchar *block = g_base64_decode(at[1], &size);

		g_ptr_array_add(items, g_compute_checksum_for_data(G_CHECKSUM_SHA256, block, size));
	}
}

static void
list_identities(const char *path, GPtrArray *items)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_COMMENTS, VMQ_TEXT_MAX_BYTES, NULL);

	for (VmqTextLine line; text != NULL && vmq_text_next(text, &line);) {
		const char *colon = strrchr(line.text, ':');

		if (colon != NULL)
			g_ptr_array_add(items, g_strchomp(g_strndup(line.text,
			                                            (gsize) (colon - line.text))));
	}
}

/* Until in_use_end(), a node of a cluster gets the same bytes whenever it loads a file again. */
static void
add_file_digest(const char *key, void (*list)(const char *path, GPtrArray *items))
{
	g_autoptr(GPtrArray) files = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < broker.settings->n_listeners; i++) {
		const SettingsListener *listener = &broker.settings->listeners[i];
		const VmqConf *file = find_written(find_written(listener->conf, "tls"), key);
		g_autoptr(GPtrArray) items = g_ptr_array_new_with_free_func(g_free);

		if (file == NULL)
			continue;
		list(file->text, items);
		g_ptr_array_add(files, vmq_digest_set(items));
	}

	g_autofree char *text = vmq_digest_set(files);

	if (files->len > 0)
		vmq_digest_add(&file_kind, key, text);
}

/* A further listener makes no difference if it is as reachable and as strict as one of the others. */
static void
add_listener_digest(void)
{
	g_autoptr(GPtrArray) kinds = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < broker.settings->n_listeners; i++) {
		const SettingsListener *listener = &broker.settings->listeners[i];
		const ListenerOptions  *options = &listener->options;
		const TlsSettings      *tls = &listener->layers.tls;
		bool                    is_reachable = !vmq_address_is_loopback(listener->address);

		g_ptr_array_add(kinds,
		                g_strdup_printf("%d %d %d %d %d %d %d %d %d %d %s", is_reachable,
		                                is_reachable && listener->layers.has_tls,
		                                options->anonymous != ANONYMOUS_REFUSED,
		                                listener->layers.proxy_identifies,
		                                tls->require_client_cert, tls->identity,
		                                tls->psk_file != NULL, tls->client_ca != NULL,
		                                tls->crl != NULL, options->literal_mount_point,
		                                options->mount != NULL ? options->mount : ""));
	}

	g_autofree char *text = vmq_digest_set(kinds);

	vmq_digest_add(&listener_kind, NULL, text);
}

/* A node without such plugins says "none", because a node that lacks the digest is not compared. */
static void
add_hook_digest(void)
{
	g_autoptr(GSList) names = NULL;
	g_autoptr(GString) text = g_string_new(NULL);
	PluginInfo plugin;

	for (unsigned i = 0; plugins_get(i, broker.first, &plugin); i++)
		if (plugin.checks_traffic)
			names = g_slist_insert_sorted(
				names, (char *) (*plugin.kind != '\0' ? plugin.kind : plugin.name),
				(GCompareFunc) strcmp);
	for (const GSList *at = names; at != NULL; at = at->next)
		g_string_append_printf(text, "%s%s", at != names ? " and " : "", (char *) at->data);
	drift_add_value(&hook_kind, NULL, names != NULL ? text->str : "none");
}

/*
 * The plugin cannot add this itself, as it uses only the public interface. A reload changes all its
 * options, so they come from one section.
 */
static void
add_receipts_digest(const PluginInfo *plugin)
{
	g_autofree char *text = vmq_digest_section(plugin->in_force[0], "topics id_property");

	vmq_digest_add(&receipts_kind, NULL, text);
}

void
in_force_add_digests(void)
{
	PluginInfo plugin;

	if (core.node_id == NULL)
		return;
	vmq_digests_remove(&limit_kind);
	add_limit_digest(NULL, "memory_limit", "auto"); /* a written one replaces it */
	list_limits(add_limit_digest, NULL);
	add_listener_digest();
	add_hook_digest();
	vmq_digests_remove(&file_kind);
	add_file_digest("client_ca", list_pem_blocks);
	add_file_digest("crl", list_pem_blocks);
	add_file_digest("psk_file", list_identities);
	/* The plugin auth adds digests of its own. The options of others may be secrets. */
	for (unsigned i = 0; plugins_get(i, broker.first, &plugin); i++) {
		if (plugin.is_guard && !g_str_equal(plugin.kind, "auth"))
			drift_add_value(&plugin_kind,
			                *plugin.kind != '\0' ? plugin.kind : plugin.name,
			                "running");
		if (g_str_equal(plugin.kind, "receipts"))
			add_receipts_digest(&plugin);
	}
}

static const VmqArgument arguments_of_config[] = {
	{.name = "option",
         .value = "PATTERN",
         .is_first = true,
         .help = "only the options with this key, or in this section: * stands for any text"},
	{.name = NULL},
};

static const VmqCommand config_command[] = {
	{.name = "config",
         .help = "lists the options in force, without secrets, and what waits for a restart",
         .arguments = arguments_of_config,
         .flags = VMQ_COMMAND_PRIVILEGED,
         .run = run_config},
	{.name = NULL},
};

static const VmqCommand limits_command[] = {
	{.name = "limits",
         .help = "lists the limits that should be the same on all nodes",
         .run = run_limits},
	{.name = NULL},
};

void
in_force_start(const VmqConf *first, VmqConf *const *latest, const Settings *settings)
{
	broker.first = first;
	broker.latest = latest;
	broker.settings = settings;
	if (commands_find("config") == NULL)
		vmq_commands_add(NULL, config_command, NULL);
	if (commands_find("limits") == NULL)
		vmq_commands_add(NULL, limits_command, NULL);
	in_force_add_digests();
}

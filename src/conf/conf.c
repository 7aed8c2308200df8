/* SPDX-License-Identifier: Apache-2.0 */
/* conf.c - checks a configuration tree against tables of options, and reads its values */
#include "conf/conf.h"

#include "conf/doubt.h"
#include "conf/table.h"
#include "conf/value.h"
#include "conf/yaml.h"

#include <internal/text.h>
#include <string.h>

/* ---- several mistakes ---- */

static _Thread_local GPtrArray *collected;

GPtrArray *
conf_collect_mistakes(GPtrArray *mistakes)
{
	GPtrArray *earlier = collected;

	collected = mistakes;
	return earlier;
}

bool
conf_pass_over(GError **error)
{
	if (collected == NULL || error == NULL || *error == NULL)
		return false;
	g_ptr_array_add(collected, g_steal_pointer(error));
	return true;
}

/* ---- tables ---- */

/* The options of a plugin's section that the broker reads. */
static const VmqOption plugin_options[] = {
	{.key = "name", .type = VMQ_OPTION_STRING, .required = true, .help = "which plugin"},
	{.key = "file", .type = VMQ_OPTION_STRING, .help = "the file of the plugin"},
	VMQ_OPTIONS_END,
};

static const VmqOption *
find_option(const VmqOption *options, const char *key)
{
	for (; options != NULL && options->key != NULL; options++)
		if (g_str_equal(options->key, key))
			return options;
	return NULL;
}

/* Other brokers have keys for the parts of an address. */
static bool
explain_address(const NodeEntry *entry, const VmqOption *options, GError **error)
{
	static const char *const parts[] = {"port", "host",   "hostname",     "ip",
	                                    "bind", "listen", "bind_address", NULL};

	const VmqOption *listeners = find_option(options, "listeners");
	bool             is_here = find_option(options, "address") != NULL;
	const char      *port = entry->value->text;

	if (!g_strv_contains(parts, entry->key) ||
	    (!is_here && (listeners == NULL || find_option(listeners->section, "address") == NULL)))
		return false;
	if (port == NULL || !g_ascii_string_to_unsigned(port, 10, 0, 65535, NULL, NULL))
		port = "1883";
	node_set_error(entry->place, error,
	               "unknown key \"%s\": host and port are one value, as in "
	               "\"%saddress: 127.0.0.1:%s%s\"",
	               entry->key, is_here ? "" : "listeners: [{", port, is_here ? "" : "}]");
	return true;
}

/* Returns whether the key resembles nothing, so that the remedy is to remove it. */
static bool
set_unknown_key(const NodeEntry *entry, const VmqOption *options, bool is_plugin, GError **error)
{
	g_autoptr(GPtrArray) keys = g_ptr_array_new();
	const char *section = NULL, *list = NULL; /* those that have such a key */

	for (const VmqOption *option = options; option != NULL && option->key != NULL; option++) {
		g_ptr_array_add(keys, (char *) option->key);
		if (option->type == VMQ_OPTION_SECTION &&
		    find_option(option->section, entry->key) != NULL)
			section = option->key;
		if (option->type == VMQ_OPTION_SECTIONS &&
		    find_option(option->section, entry->key) != NULL)
			list = option->key;
	}
	for (const VmqOption *option = plugin_options; is_plugin && option->key != NULL; option++)
		g_ptr_array_add(keys, (char *) option->key);
	g_ptr_array_add(keys, NULL);

	const char      *nearest = text_find_nearest(entry->key, (const char *const *) keys->pdata);
	g_autofree char *all = g_strjoinv(", ", (char **) keys->pdata);

	if (doubt_lacks_space(entry->key))
		node_set_error(entry->place, error, COLON_NEEDS_SPACE);
	else if (section != NULL)
		node_set_error(entry->place, error,
		               "\"%s\" is a key of the section \"%s\": write it there", entry->key,
		               section);
	else if (list != NULL)
		node_set_error(entry->place, error,
		               "\"%s\" is a key of the items of \"%s\": write it there", entry->key,
		               list);
	else if (nearest != NULL)
		node_set_error(entry->place, error, "unknown key \"%s\", did you mean \"%s\"?",
		               entry->key, nearest);
	else
		node_set_error(entry->place, error,
		               "unknown key \"%s\": remove or correct it; the keys here are %s",
		               entry->key, all);
	return !doubt_lacks_space(entry->key) && section == NULL && list == NULL && nearest == NULL;
}

/* ---- values ---- */

static bool
check_number(const VmqConf *node, const VmqOption *option, GError **error)
{
	int64_t     value;
	const char *advice;

	if (!value_parse(option->type, node->text, &value, &advice)) {
		g_autofree char *meanings =
			option->type == VMQ_OPTION_SIZE ? value_offer_sizes(node->text) : NULL;

		node_set_error(node->place, error, "%s: \"%s\" is %s: %s", option->key, node->text,
		               meanings != NULL ? "ambiguous" : "not valid",
		               meanings != NULL ? meanings : advice);
		return false;
	}
	if ((option->min != 0 || option->max != 0) &&
	    (value < option->min || value > option->max)) {
		g_autofree char *min = value_format(option->type, option->min);
		g_autofree char *max = value_format(option->type, option->max);

		node_set_error(node->place, error, "%s: %s is out of range, which is %s to %s",
		               option->key, node->text, min, max);
		return false;
	}
	return true;
}

/* Gives the value the spelling of the table. */
static bool
check_choice(VmqConf *node, const VmqOption *option, GError **error)
{
	if (g_strv_contains(option->choices, node->text))
		return true;
	for (const char *const *choice = option->choices; *choice != NULL; choice++) {
		if (g_ascii_strcasecmp(*choice, node->text) == 0) {
			g_free(node->text);
			node->text = g_strdup(*choice);
			return true;
		}
	}

	g_autofree char *choices = g_strjoinv(", ", (char **) option->choices);
	const char      *nearest = text_find_nearest(node->text, option->choices);

	if (nearest != NULL)
		node_set_error(node->place, error,
		               "%s: \"%s\" is not one of %s; did you mean \"%s\"?", option->key,
		               node->text, choices, nearest);
	else
		node_set_error(node->place, error, "%s: \"%s\" is not one of %s", option->key,
		               node->text, choices);
	return false;
}

static bool
check_scalar(VmqConf *node, const VmqOption *option, GError **error)
{
	if (node->kind != NODE_SCALAR) {
		node_set_error(node->place, error, "%s: takes one value, not a %s", option->key,
		               node->kind == NODE_MAPPING ? "section" : "list");
		return false;
	}
	if (node->text == NULL) /* "key:" without a value means the default */
		return true;
	if (option->type == VMQ_OPTION_ENUM)
		return check_choice(node, option, error);
	if (option->type == VMQ_OPTION_ADDRESS) {
		if (value_is_address(node->text))
			return true;
		node_set_error(node->place, error,
		               "%s: \"%s\" is not an address: write host:port, 192.0.2.1:1883 or, "
		               "with the quotes, \"[2001:db8::1]:1883\"",
		               option->key, node->text);
		return false;
	}
	if (option->type == VMQ_OPTION_STRING) {
		if (option->max == 0 || strlen(node->text) <= (size_t) option->max)
			return true;
		node_set_error(node->place, error,
		               "%s: has %zu bytes; the maximum is %" G_GINT64_FORMAT, option->key,
		               strlen(node->text), option->max);
		return false;
	}
	return check_number(node, option, error);
}

/* Quotes keep a variable with [word] one value, if the option takes any text, such as a topic. */
static bool
is_kept_whole(const VmqConf *node, const VmqOption *option)
{
	return !node->is_plain && node->as_list != NULL && option->type == VMQ_OPTION_LIST &&
	       option->choices == NULL && strpbrk(node->text, ",\"'") == NULL;
}

/* Only a variable can give a value without quotes that begins with a bracket. */
static bool
expand_list(NodeEntry *entry, const VmqOption *option, GError **error)
{
	if ((option->type != VMQ_OPTION_LIST && option->type != VMQ_OPTION_SECTIONS) ||
	    is_kept_whole(entry->value, option))
		return true;
	node_use_list(entry);

	const VmqConf *node = entry->value;

	if (!node->is_plain || node->text == NULL || *node->text == '-' ||
	    !yaml_begins_list(node->text))
		return true;
	node_set_error(node->place, error,
	               "%s: this is not a list: write [a, b], with quotes around items "
	               "such as \"#\" and \"[::1]:7946\"",
	               option->key);
	return false;
}

/* Makes a list of a single scalar. "key:" without a value means the default. */
static bool
check_list(NodeEntry *entry, const VmqOption *option, GError **error)
{
	VmqConf *node = entry->value;

	if (node->kind == NODE_MAPPING) {
		node_set_error(node->place, error, "%s: takes a list, not a section", option->key);
		return false;
	}
	if (node->kind == NODE_SCALAR) {
		entry->value = node_new(NODE_SEQUENCE, node->place);
		entry->value->is_added = node->text == NULL;
		if (node->text != NULL)
			node_add(entry->value, NULL, node->place, node);
		else
			vmq_conf_free(node);
		return true;
	}
	for (unsigned i = 0; i < node_length(node); i++) {
		const VmqConf *item = node_entry(node, i)->value;

		if (item->kind != NODE_SCALAR || item->text == NULL) {
			node_set_error(item->place, error, "%s: takes a list of plain values%s",
			               option->key,
			               item->is_cut ? "; one that begins with \"#\" needs quotes"
			                            : "");
			return false;
		}
	}
	return true;
}

/* Two items with the same name are probably a plugin, user or role that was written twice. */
static bool
check_names(const VmqConf *list, const VmqOption *option, GError **error)
{
	g_autoptr(GHashTable) items = g_hash_table_new(g_str_hash, g_str_equal);

	for (unsigned i = 0; i < node_length(list); i++) {
		VmqConf    *item = node_entry(list, i)->value;
		const char *name = conf_text(item, "name");
		VmqConf    *first = name != NULL ? g_hash_table_lookup(items, name) : NULL;

		if (first != NULL) {
			node_set_error(item->place, error,
			               "%s: \"%s\" appears twice; the first one is in line %u",
			               option->key, name, first->place.line);
			return false;
		}
		if (name != NULL)
			g_hash_table_insert(items, (char *) name, item);
	}
	return true;
}

/* The item is a value such as 0.0.0.0:1883, perhaps with its key: "address:0.0.0.0:1883" needs a space. */
static void
set_no_section(const VmqConf *item, const VmqOption *option, GError **error)
{
	const char      *key = option->section != NULL ? option->section->key : "name";
	const char      *text = item->kind == NODE_SCALAR && item->text != NULL ? item->text : "...";
	g_autofree char *prefix = g_strconcat(key, ":", NULL);

	if (g_str_has_prefix(text, prefix))
		text += strlen(prefix);
	node_set_error(item->place, error, "%s: each item is a section: write \"- %s: %s\"",
	               option->key, key, text);
}

static bool
check_sections(VmqConf *node, const VmqOption *option, GError **error)
{
	if (node->kind == NODE_SCALAR && node->text == NULL)
		return true;
	if (node->kind != NODE_SEQUENCE) {
		node_set_error(node->place, error, "%s: takes a list, %s", option->key,
		               node->place.line == 0 ? "all in one variable: [{key: value}, ...]"
		                                     : "each item beginning with \"- \"");
		return false;
	}
	for (unsigned i = 0; i < node_length(node); i++) {
		VmqConf *item = node_entry(node, i)->value;

		if (item->kind != NODE_MAPPING) {
			set_no_section(item, option, error);
			return false;
		}
		/* The sections of plugins have no table here: conf_check_section() checks them. */
		if (option->section != NULL && !conf_check(item, option->section, error))
			return false;
	}
	return check_names(node, option, error);
}

/* Makes an empty section of "key:" without a value. */
static bool
check_section(NodeEntry *entry, const VmqOption *option, GError **error)
{
	VmqConf *node = entry->value;

	if (node->kind == NODE_SCALAR && node->text == NULL) {
		entry->value = node_new(NODE_MAPPING, node->place);
		vmq_conf_free(node);
		node = entry->value;
	}
	if (node->kind != NODE_MAPPING) {
		node_set_error(node->place, error,
		               "%s: takes a section, \"key: value\" lines below it%s", option->key,
		               doubt_lacks_space(node->text) ? "; " COLON_NEEDS_SPACE : "");
		return false;
	}
	return conf_check(node, option->section, error);
}

static bool
check_entry(NodeEntry *entry, const VmqOption *option, GError **error)
{
	switch (option->type) {
	case VMQ_OPTION_STRING:
	case VMQ_OPTION_BOOL:
	case VMQ_OPTION_INT:
	case VMQ_OPTION_DURATION:
	case VMQ_OPTION_SIZE:
	case VMQ_OPTION_ADDRESS:
	case VMQ_OPTION_ENUM:
		return check_scalar(entry->value, option, error);
	case VMQ_OPTION_LIST:
		return check_list(entry, option, error);
	case VMQ_OPTION_SECTION:
		return check_section(entry, option, error);
	case VMQ_OPTION_SECTIONS:
		return check_sections(entry->value, option, error);
	}
	g_assert_not_reached();
}

/*
 * Checks that a required option is there. Adds a section that was left out, so that its options
 * have their defaults, unless the section has a required option.
 */
static bool
complete(VmqConf *mapping, const VmqOption *option, GError **error)
{
	NodeEntry *entry = node_find(mapping, option->key);

	if (option->required && (entry == NULL || !node_has_value(entry->value))) {
		node_set_error(mapping->place, error, "\"%s\" is missing: %s", option->key,
		               option->help);
		return false;
	}
	if (entry == NULL && option->type == VMQ_OPTION_SECTION &&
	    table_has_no_required(option->section)) {
		VmqConf *empty = node_new(NODE_MAPPING, mapping->place);

		empty->is_added = true;
		node_add(mapping, option->key, mapping->place, empty);
		return conf_check(empty, option->section, error);
	}
	return true;
}

/* `may_go`: removing the key is a remedy for the error. */
static bool
check_key(NodeEntry *entry, const VmqOption *options, bool is_plugin, bool *may_go, GError **error)
{
	const VmqOption *option = find_option(options, entry->key);

	if (option == NULL && is_plugin)
		option = find_option(plugin_options, entry->key);
	if (option == NULL) {
		*may_go = !explain_address(entry, options, error) &&
		          set_unknown_key(entry, options, is_plugin, error);
		return false;
	}
	if (!expand_list(entry, option, error))
		return false;
	*may_go = option->restricts && !doubt_check_restriction(entry->value, option, error);
	return !*may_go && doubt_check(entry->value, option, error) &&
	       check_entry(entry, option, error);
}

static bool
check_mapping(VmqConf *mapping, const VmqOption *options, bool is_plugin, GError **error)
{
	for (const VmqOption *option = options; option != NULL && option->key != NULL; option++)
		if (!table_check_option(mapping, option, error))
			return false;
	for (unsigned i = 0; i < node_length(mapping);) {
		NodeEntry *entry = node_entry(mapping, i);
		bool       may_go = false;

		if (check_key(entry, options, is_plugin, &may_go, error))
			i++;
		else if (may_go && conf_pass_over(error))
			vmq_conf_free(node_take(mapping, entry->key));
		else
			return false;
	}
	for (const VmqOption *option = options; option != NULL && option->key != NULL; option++)
		if (!complete(mapping, option, error))
			return false;
	if (is_plugin && !complete(mapping, &plugin_options[0], error))
		return false;
	mapping->options = options;
	return true;
}

bool
conf_check(VmqConf *mapping, const VmqOption *options, GError **error)
{
	return check_mapping(mapping, options, false, error);
}

bool
conf_check_section(VmqConf *section, const VmqOption *options, GError **error)
{
	if (check_mapping(section, options, true, error))
		return true;
	table_name_plugin(error, conf_text(section, "name"));
	return false;
}

/* ---- reading ---- */

/* The text of a value, or the default. It is a bug if the table does not have the key. */
static const char *
find_text(const VmqConf *conf, const char *key, const VmqOption **option)
{
	const char *text = conf_text(conf, key);

	*option = find_option(conf->options, key);
	g_assert(*option != NULL);
	return text != NULL ? text : (*option)->fallback;
}

const char *
vmq_conf_get_string(const VmqConf *conf, const char *key)
{
	const VmqOption *option;

	return find_text(conf, key, &option);
}

int64_t
vmq_conf_get_int(const VmqConf *conf, const char *key)
{
	const VmqOption *option;
	const char      *text = find_text(conf, key, &option), *advice;
	int64_t          value = 0;

	if (text == NULL || value_parse(option->type, text, &value, &advice))
		return value;
	table_note_bad_read(conf, option, advice);
	return 0;
}

bool
vmq_conf_get_bool(const VmqConf *conf, const char *key)
{
	return vmq_conf_get_int(conf, key) != 0;
}

bool
vmq_conf_has(const VmqConf *conf, const char *key)
{
	NodeEntry *entry = node_find(conf, key);

	g_assert(find_option(conf->options, key) != NULL);
	return entry != NULL && node_has_value(entry->value) &&
	       (entry->value->kind != NODE_MAPPING || node_length(entry->value) > 0);
}

const VmqConf *
vmq_conf_get(const VmqConf *conf, const char *key)
{
	NodeEntry *entry = node_find(conf, key);

	g_assert(find_option(conf->options, key) != NULL);
	return entry != NULL && node_has_value(entry->value) ? entry->value : NULL;
}

bool
conf_is_same(const VmqConf *a, const VmqConf *b, const char *key)
{
	const VmqOption *option = find_option(a->options, key);

	g_assert(option != NULL);
	if (option->type >= VMQ_OPTION_LIST)
		return node_is_equal(vmq_conf_get(a, key), vmq_conf_get(b, key));

	const char *of_a = vmq_conf_get_string(a, key), *of_b = vmq_conf_get_string(b, key);

	if (of_a != NULL && of_b != NULL && of_a != of_b && option->type >= VMQ_OPTION_BOOL &&
	    option->type <= VMQ_OPTION_SIZE)
		return vmq_conf_get_int(a, key) == vmq_conf_get_int(b, key);
	return g_strcmp0(of_a, of_b) == 0;
}

unsigned
vmq_conf_length(const VmqConf *list)
{
	return node_length(list);
}

const VmqConf *
vmq_conf_at(const VmqConf *list, unsigned i)
{
	return node_entry(list, i)->value;
}

const char *
vmq_conf_scalar(const VmqConf *node)
{
	return node->text;
}

void
vmq_conf_set_error(const VmqConf *conf, GError **error, const char *key, const char *format, ...)
{
	NodeEntry *entry = key != NULL ? node_find(conf, key) : NULL;
	va_list    args;

	va_start(args, format);
	g_autofree char *message = g_strdup_vprintf(format, args);

	va_end(args);
	if (key != NULL)
		node_set_error(entry != NULL ? entry->value->place : conf->place, error, "%s: %s",
		               key, message);
	else
		node_set_error(conf->place, error, "%s", message);
}

void
conf_prefix_place(const VmqConf *conf, const char *key, GError **error)
{
	if (conf == NULL)
		return;

	NodeEntry       *entry = key != NULL ? node_find(conf, key) : NULL;
	g_autofree char *place = node_place_text(entry != NULL ? entry->value->place : conf->place);

	g_prefix_error(error, "%s: %s%s", place, key != NULL ? key : "", key != NULL ? ": " : "");
}

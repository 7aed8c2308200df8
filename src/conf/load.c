/* SPDX-License-Identifier: Apache-2.0 */
/* load.c - loads the configuration from files, the folder conf.d and the environment */
#include "base/text.h"
#include "conf/conf.h"
#include "conf/foreign.h"
#include "conf/yaml.h"

#include <internal/parsed_files.h>
#include <internal/text.h>
#include <vibemq/log.h>

#include <string.h>

#define PREFIX "VIBEMQ__"

static VmqText *
load_text(const char *path, size_t max_bytes, GError **error)
{
	g_autoptr(GError) fault = NULL;
	g_autofree char *prefix = g_strdup_printf("cannot read \"%s\": ", path);
	VmqText         *text = vmq_text_load(path, VMQ_TEXT_COMMENTS, max_bytes, &fault);

	if (text == NULL && g_str_has_prefix(fault->message, prefix))
		g_set_error(error, CONF_ERROR, 0, "%s: %s", path, fault->message + strlen(prefix));
	else if (text == NULL)
		g_set_error_literal(error, CONF_ERROR, 0, fault->message);
	return text;
}

static VmqConf *
parse(const VmqText *text, const char *path, unsigned max_nodes, GError **error)
{
	return yaml_read_up_to((const char *) vmq_text_get(text).data, vmq_text_get(text).size,
	                       path, max_nodes, error);
}

/* The names of variables that look like settings and are none, but for those of Kubernetes' Services. */
static GPtrArray *
list_strays(void)
{
	g_auto(GStrv) names = g_listenv();
	GPtrArray *strays = g_ptr_array_new_with_free_func(g_free);

	for (char **name = names; *name != NULL; name++)
		if (!g_str_has_prefix(*name, PREFIX) &&
		    g_regex_match_simple(
			    "^VIBEMQD?(.*__|[_.](LISTENERS?|LIMITS|PLUGINS?|LOG|WORKERS|"
			    "STATUS_FILE|SERVER_REFERENCE|AUTH|ACL|CLUSTER)([_.]|$))",
			    *name, G_REGEX_CASELESS | G_REGEX_RAW, 0) &&
		    !g_regex_match_simple("_SERVICE_(HOST|PORT)|[^_]_PORT($|_[0-9]+_)", *name,
		                          G_REGEX_RAW, 0))
			g_ptr_array_add(strays, g_strdup(*name));
	return strays;
}

static void
remove_used(GPtrArray *strays, VmqBytes text)
{
	for (guint i = strays->len; i-- > 0;) {
		g_autofree char *use = g_strconcat("${", strays->pdata[i], NULL);

		if (memmem(text.data, text.size, use, strlen(use)) != NULL)
			g_ptr_array_remove_index(strays, i);
	}
}

/* Reads a file of the broker's own configuration. The variables that it uses are no `strays`. */
static VmqConf *
read_file(const char *path, GPtrArray *strays, GError **error)
{
	g_autoptr(VmqText) text = load_text(path, YAML_MAX_BYTES, error);
	g_autofree char *foreign = text != NULL ? foreign_explain(text, path) : NULL;

	if (text != NULL)
		remove_used(strays, vmq_text_get(text));
	if (foreign != NULL)
		g_set_error_literal(error, CONF_ERROR, 0, foreign);
	return text != NULL && foreign == NULL ? parse(text, path, YAML_MAX_NODES, error) : NULL;
}

VmqConf *
vmq_conf_parse(const VmqText *text, const char *path, const VmqOption *options, GError **error)
{
	if (vmq_text_get_raw(text).size > YAML_LARGE_BYTES) {
		g_set_error(error, CONF_ERROR, 0, "%s: it is larger than %d MiB", path,
		            YAML_LARGE_BYTES >> 20);
		return NULL;
	}

	g_autoptr(VmqConf) root = parse(text, path, YAML_LARGE_NODES, error);
	/* The plugin that asks for this file gets its errors, and may explain them. */
	GPtrArray *mistakes = conf_collect_mistakes(NULL);
	bool       is_valid = root != NULL && conf_check(root, options, error);

	conf_collect_mistakes(mistakes);
	return is_valid ? g_steal_pointer(&root) : NULL;
}

VmqConf *
vmq_conf_load(const char *path, const VmqOption *options, GError **error)
{
	g_autoptr(VmqText) text = load_text(path, YAML_LARGE_BYTES, error);

	return text != NULL ? vmq_conf_parse(text, path, options, error) : NULL;
}

/* ---- conf.d ---- */

static int
by_name(const void *a, const void *b)
{
	return strcmp(*(char *const *) a, *(char *const *) b);
}

/* Copies that editors and packages leave, and names that say that a file is not to be read. */
static bool
is_put_aside(const char *name)
{
	return g_regex_match_simple(
		"^[.#]|^README|~$|[.](bak|old|orig|save|swp|disabled|off|example|"
		"sample|dpkg-[a-z]+|ucf-[a-z]+|rpm[a-z]+)$",
		name, G_REGEX_CASELESS | G_REGEX_RAW, 0);
}

/*
 * Whether the file was meant to be read. The folder may also hold passwords and certificates, and a
 * name such as a.yaml.1 or a.yaml.in is that of a copy or a template.
 */
static bool
is_misnamed(const char *path, const char *lower)
{
	if (g_regex_match_simple("[.]ya?ml(?![.](txt|conf)$)", lower, G_REGEX_RAW, 0) ||
	    !g_file_test(path, G_FILE_TEST_IS_REGULAR))
		return false;

	g_autoptr(VmqText) text = load_text(path, YAML_MAX_BYTES, NULL);
	VmqBytes         bytes = text != NULL ? vmq_text_get(text) : vmq_bytes("");
	g_autofree char *content = g_strndup((const char *) bytes.data, bytes.size);

	return content != NULL &&
	       g_regex_match_simple("^([{]\\s*)?\"?(limits|listeners|plugins)\"?:([\\s[{]|$)",
	                            content, G_REGEX_MULTILINE | G_REGEX_RAW, 0);
}

#define NOT_READ                                                                                 \
	"%s is not read, because its name does not end in .yaml or .yml: rename it, or move it " \
	"elsewhere"

static bool
add_name(GPtrArray *names, const char *folder, const char *name, GError **error)
{
	g_autofree char *lower = g_ascii_strdown(name, -1);
	g_autofree char *path = g_build_filename(folder, name, NULL);

	if (name[0] != '.' &&
	    (g_str_has_suffix(lower, ".yaml") || g_str_has_suffix(lower, ".yml"))) {
		g_ptr_array_add(names, g_steal_pointer(&path));
		return true;
	}
	if (is_put_aside(name))
		return true;
	if (is_misnamed(path, lower)) {
		g_set_error(error, CONF_ERROR, 0, NOT_READ, path);
		return false;
	}
	vmq_warn("settings", NOT_READ, path);
	return true;
}

/* The files of a folder in the order of their names; none if there is no such folder. */
static GPtrArray *
list_folder(const char *folder, GError **error)
{
	g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
	g_autoptr(GError) failure = NULL;
	g_autoptr(GDir) dir = g_dir_open(folder, 0, &failure);

	if (g_error_matches(failure, G_FILE_ERROR, G_FILE_ERROR_ACCES)) {
		g_autofree char *cause = vmq_text_explain_denial(folder);

		g_set_error(error, CONF_ERROR, 0, "%s: %s", folder, cause);
		return NULL;
	}
	if (failure != NULL && !g_error_matches(failure, G_FILE_ERROR, G_FILE_ERROR_NOENT)) {
		g_propagate_error(error, g_steal_pointer(&failure));
		return NULL;
	}
	for (const char *name; dir != NULL && (name = g_dir_read_name(dir)) != NULL;)
		if (!add_name(names, folder, name, error))
			return NULL;

	g_autofree char *deleted = names->len == 0 ? text_explain_deleted(folder) : NULL;

	if (deleted != NULL) {
		g_set_error_literal(error, CONF_ERROR, 0, deleted);
		return NULL;
	}
	g_ptr_array_sort(names, by_name);
	return g_steal_pointer(&names);
}

static const VmqConf *
find_listener(const VmqConf *list, const char *address)
{
	for (unsigned i = 0; address != NULL && i < node_length(list); i++)
		if (g_strcmp0(conf_text(node_entry(list, i)->value, "address"), address) == 0)
			return node_entry(list, i)->value;
	return NULL;
}

static bool
repeats_address(const VmqConf *earlier, const VmqConf *later)
{
	for (unsigned i = 0; i < node_length(earlier); i++) {
		const char *address = conf_text(node_entry(earlier, i)->value, "address");

		if (find_listener(later, address) != NULL && !g_str_has_suffix(address, ":0"))
			return true;
	}
	return false;
}

/*
 * Listeners from a variable replace the earlier ones. Listeners in a file replace those from a variable
 * if they repeat an address, so that the two lists could not be joined.
 */
static void
drop_replaced_listeners(VmqConf *root, const VmqConf *over)
{
	const NodeEntry *to = node_find(root, "listeners"), *from = node_find(over, "listeners");
	const VmqConf   *earlier = to != NULL ? node_get_list(to->value) : NULL;
	const VmqConf   *later = from != NULL ? node_get_list(from->value) : NULL;

	if (earlier == NULL || later == NULL ||
	    (later == from->value && (earlier == to->value || !repeats_address(earlier, later))))
		return;
	for (unsigned i = 0; i < node_length(earlier); i++) {
		const VmqConf   *dropped = node_entry(earlier, i)->value;
		const char      *address = conf_text(dropped, "address");
		g_autofree char *place = node_place_text(later->place);
		g_autofree char *old_place = node_place_text(dropped->place);

		if (address != NULL && !node_is_equal(dropped, find_listener(later, address)))
			vmq_warn("settings",
			         "%s: listeners: this list replaces the earlier one, as one of "
			         "them is from a variable, so the listener %s of %s is dropped: "
			         "copy it into this list, or remove it",
			         place, address, old_place);
	}
	vmq_conf_free(node_take(root, "listeners"));
}

/* Whether `other` has each key of the listener with the same value. An empty ${NAME:-} counts as no key. */
static bool
is_within(const VmqConf *listener, const VmqConf *other)
{
	for (unsigned i = 0; i < node_length(listener); i++) {
		const NodeEntry *own = node_entry(listener, i), *same = node_find(other, own->key);

		if (same != NULL ? !node_is_equal(own->value, same->value)
		                 : node_has_value(own->value) || !own->value->is_optional)
			return false;
	}
	return true;
}

/* A file may repeat a listener of an earlier one, such as that of the Docker image. */
static void
drop_repeated_listeners(const VmqConf *root, VmqConf *over)
{
	const NodeEntry *to = node_find(root, "listeners");
	NodeEntry       *from = node_find(over, "listeners");

	if (to == NULL || from == NULL || node_get_list(to->value) == NULL ||
	    from->value->kind != NODE_SEQUENCE)
		return;

	VmqConf *rest = node_new(NODE_SEQUENCE, from->value->place);

	for (unsigned i = 0; i < node_length(from->value); i++) {
		NodeEntry     *item = node_entry(from->value, i);
		const char    *address = conf_text(item->value, "address");
		const VmqConf *earlier = find_listener(node_get_list(to->value), address);

		if (earlier == NULL || g_str_has_suffix(address, ":0") ||
		    !is_within(earlier, item->value) || !is_within(item->value, earlier))
			node_add(rest, NULL, item->place, g_steal_pointer(&item->value));
	}
	vmq_conf_free(from->value);
	from->value = rest;
}

static bool
merge_folder(VmqConf *root, const char *path, GPtrArray *strays, GError **error)
{
	g_autofree char *parent = g_path_get_dirname(path);
	g_autofree char *folder = g_build_filename(parent, "conf.d", NULL);
	g_autoptr(GPtrArray) files = list_folder(folder, error);

	if (files == NULL)
		return false;
	for (guint i = 0; i < files->len; i++) {
		VmqConf *over = read_file(files->pdata[i], strays, error);

		if (over == NULL)
			return false;
		drop_replaced_listeners(root, over);
		drop_repeated_listeners(root, over);
		node_merge(root, over);
	}
	return true;
}

/* ---- the environment ---- */

/* Finds the item of a list by its name, or adds it, unless the name may be a misspelled one. */
static VmqConf *
find_item(VmqConf *list, const char *name, NodePlace place, GError **error)
{
	g_autoptr(GPtrArray) names = g_ptr_array_new();

	for (unsigned i = 0; i < node_length(list); i++) {
		VmqConf    *item = node_entry(list, i)->value;
		const char *item_name = conf_text(item, "name");

		if (item_name != NULL && g_ascii_strcasecmp(item_name, name) == 0)
			return item;
		if (item_name != NULL)
			g_ptr_array_add(names, (char *) item_name);
	}
	g_ptr_array_add(names, NULL);

	const char *nearest = text_find_nearest(name, (const char *const *) names->pdata);

	if (nearest != NULL) {
		node_set_error(place, error, "there is no \"%s\", did you mean \"%s\"?", name,
		               nearest);
		return NULL;
	}

	VmqConf *item = node_new(NODE_MAPPING, place);

	node_add(item, "name", place, node_new_scalar(name, place));
	node_add(list, NULL, place, item);
	return item;
}

/* Finds the section or list at a key, or adds it. */
static VmqConf *
find_section(VmqConf *mapping, const char *key, NodePlace place)
{
	NodeEntry *entry = node_find(mapping, key);

	node_use_list(entry);
	if (entry != NULL && entry->value->kind != NODE_SCALAR)
		return entry->value;

	/* `plugins` is the only list whose items have names. */
	VmqConf *made = node_new(g_str_equal(key, "plugins") ? NODE_SEQUENCE : NODE_MAPPING, place);

	if (entry != NULL) {
		vmq_conf_free(entry->value);
		entry->value = made;
	} else {
		node_add(mapping, key, place, made);
	}
	return made;
}

/* An empty value sets the key to its default. */
static void
set_scalar(VmqConf *mapping, const char *key, const char *value, NodePlace place)
{
	NodeEntry *entry = node_find(mapping, key);
	VmqConf   *scalar = node_new_scalar(*value != '\0' ? value : NULL, place);

	scalar->is_plain = true;
	scalar->as_list = yaml_read_list(value, place);
	if (entry != NULL) {
		vmq_conf_free(entry->value);
		entry->value = scalar;
		entry->place = place;
	} else {
		node_add(mapping, key, place, scalar);
	}
}

/* VIBEMQ__PLUGINS__CLUSTER__NODE_ID, for example, is `node_id` of the plugin "cluster". */
static bool
override(VmqConf *root, const char *name, const char *value, GError **error)
{
	g_autofree char *lower = g_ascii_strdown(name + strlen(PREFIX), -1);
	g_auto(GStrv) steps = g_strsplit(lower, "__", -1);
	unsigned  n = g_strv_length(steps);
	VmqConf  *node = root;
	NodePlace place = {g_intern_string(name), 0, 0};

	if (n == 0 || n > YAML_MAX_DEPTH) {
		node_set_error(place, error, "write " PREFIX "SECTION__KEY");
		return false;
	}
	if (!g_utf8_validate(value, -1, NULL)) {
		node_set_error(place, error, "the value is not valid UTF-8");
		return false;
	}
	for (unsigned i = 0; i + 1 < n; i++) {
		node = node->kind == NODE_SEQUENCE ? find_item(node, steps[i], place, error)
		                                   : find_section(node, steps[i], place);
		if (node == NULL)
			return false;
	}
	if (node->kind != NODE_MAPPING) {
		node_set_error(place, error,
		               "names a list, write " PREFIX "PLUGINS__<name>__<key>");
		return false;
	}
	set_scalar(node, steps[n - 1], value, place);
	return true;
}

static bool
has_variable_below(const char *name, const char *const *environment)
{
	for (const char *const *at = environment; *at != NULL; at++)
		if (g_str_has_prefix(*at, name) && g_str_has_prefix(*at + strlen(name), "__"))
			return true;
	return false;
}

static bool
override_some(VmqConf *root, const char *const *environment, bool are_parents, GError **error)
{
	for (const char *const *at = environment; at != NULL && *at != NULL; at++) {
		const char *equals = strchr(*at, '=');

		if (!g_str_has_prefix(*at, PREFIX) || equals == NULL)
			continue;

		g_autofree char *name = g_strndup(*at, (gsize) (equals - *at));

		if (has_variable_below(name, environment) == are_parents &&
		    !override(root, name, equals + 1, error))
			return false;
	}
	return true;
}

/* A whole list is set before the keys of its items, whatever the order of the environment is. */
bool
conf_override(VmqConf *root, const char *const *environment, GError **error)
{
	return override_some(root, environment, true, error) &&
	       override_some(root, environment, false, error);
}

#define NO_EFFECT                                                                           \
	"the variable %s has no effect: write two underscores after VIBEMQ and after each " \
	"section, "                                                                         \
	"as in " PREFIX "LIMITS__MAX_PACKET_SIZE"

/* A name such as VIBEMQ_AUTH_USER may be for another program that shares the environment. */
static bool
check_strays(const GPtrArray *strays, GError **error)
{
	for (guint i = 0; i < strays->len; i++) {
		const char *name = strays->pdata[i];

		if (g_regex_match_simple("^VIBEMQD?[_.]+((LIMITS|LISTENERS|PLUGINS)([_.]|$)|"
		                         "(AUTH[_.]+)?ACL([_.]+FILE)?$)",
		                         name, G_REGEX_CASELESS | G_REGEX_RAW, 0)) {
			g_set_error(error, CONF_ERROR, 0, NO_EFFECT, name);
			return false;
		}
		vmq_warn("settings", NO_EFFECT, name);
	}
	return true;
}

VmqConf *
conf_load_all(const char *path, GError **error)
{
	g_auto(GStrv) environment = g_get_environ();
	g_autoptr(GPtrArray) strays = list_strays();
	g_autoptr(VmqConf) root = path != NULL
	                                  ? read_file(path, strays, error)
	                                  : node_new(NODE_MAPPING, (NodePlace){"no file", 0, 0});

	if (root == NULL || (path != NULL && !merge_folder(root, path, strays, error)) ||
	    !conf_override(root, (const char *const *) environment, error) ||
	    !check_strays(strays, error))
		return NULL;
	node_use_list(node_find(root, "plugins")); /* a stand-in filters them before the check */
	return g_steal_pointer(&root);
}

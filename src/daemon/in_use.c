/* SPDX-License-Identifier: Apache-2.0 */
/* in_use.c - the configuration in use, for the processes that this one starts from its own program */
#include "daemon/in_use.h"

#include "base/text.h"
#include "conf/conf.h"
#include "daemon/file_watch.h"

#include <vibemq/broker.h>
#include <vibemq/log.h>

#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

/* A tree, and the files by their paths. Another format needs another variable. */
#define PACKED_TYPE "(va(ayay))"

/* Kind, file, line, column, is_plain, text, entries. The only entry of a scalar is its as_list. */
#define NODE_TYPE "(yayuubmsa(msv))"

/* This key among the files says that a later reload has failed. No file has an empty path. */
#define OUTDATED_KEY ""

/* The keys of notes begin with this. No file can be below it. */
#define NOTE_PREFIX "/dev/null/"

typedef struct {
	GVariant   *tree; /* as it was before any check */
	GHashTable *files;
} Reading;

static Reading        pending, current;
static GVariant      *first_tree;
static const VmqConf *first_checked; /* it knows which options a reload can change */

/* ---- trees; YAML_MAX_DEPTH and GVariant limit the recursion ---- */

static GVariant *
pack(const VmqConf *node)
{
	GVariantBuilder entries;

	g_variant_builder_init(&entries, G_VARIANT_TYPE("a(msv)"));
	if (node->as_list != NULL)
		g_variant_builder_add(&entries, "(msv)", NULL, pack(node->as_list));
	for (unsigned i = 0; i < node_length(node); i++)
		g_variant_builder_add(&entries, "(msv)", node_entry(node, i)->key,
		                      pack(node_entry(node, i)->value));
	return g_variant_new("(y^ayuubmsa(msv))", node->kind, node->place.file, node->place.line,
	                     node->place.column, node->is_plain, node->text, &entries);
}

/* NULL: it is malformed. */
static VmqConf *
unpack(GVariant *packed)
{
	g_autoptr(GVariantIter) entries = NULL;
	NodePlace   place;
	guchar      kind;
	gboolean    is_plain;
	const char *text, *key;

	if (!g_variant_is_of_type(packed, G_VARIANT_TYPE(NODE_TYPE)))
		return NULL;
	g_variant_get(packed, "(y^&ayuubm&sa(msv))", &kind, &place.file, &place.line, &place.column,
	              &is_plain, &text, &entries);
	place.file = g_intern_string(place.file);
	if (kind > NODE_SEQUENCE)
		return NULL;

	g_autoptr(VmqConf) node = node_new(kind, place);

	node->text = g_strdup(text);
	node->is_plain = is_plain;
	for (GVariant *inner; g_variant_iter_next(entries, "(m&sv)", &key, &inner);) {
		bool     fits = (kind == NODE_MAPPING) == (key != NULL) && node->as_list == NULL;
		VmqConf *value = fits ? unpack(inner) : NULL;

		g_variant_unref(inner);
		if (value == NULL)
			return NULL;
		if (kind == NODE_SCALAR)
			node->as_list = value;
		else
			node_add(node, key, value->place, value);
	}
	return g_steal_pointer(&node);
}

static VmqConf *
find_plugin(const VmqConf *root, const char *name)
{
	const NodeEntry *list = node_find(root, "plugins");

	for (unsigned i = 0; list != NULL && i < node_length(list->value); i++)
		if (g_strcmp0(conf_text(node_entry(list->value, i)->value, "name"), name) == 0)
			return node_entry(list->value, i)->value;
	return NULL;
}

static void
move_option(VmqConf *from, VmqConf *to, const char *key)
{
	VmqConf *value = node_take(from, key);

	vmq_conf_free(node_take(to, key));
	if (value != NULL)
		node_add(to, key, value->place, value);
}

/* That of the last reload, but with the values of the start for all that needs a restart. */
static VmqConf *
make_tree(void)
{
	g_autoptr(VmqConf) first = unpack(first_tree);
	VmqConf       *last = unpack(current.tree);
	const VmqConf *plugins = vmq_conf_get(first_checked, "plugins");

	for (unsigned i = 0; i < vmq_conf_length(plugins); i++) {
		const char      *name = conf_text(vmq_conf_at(plugins, i), "name");
		const VmqOption *option = vmq_conf_at(plugins, i)->options;
		VmqConf         *reloaded = find_plugin(last, name);

		for (; reloaded != NULL && option != NULL && option->key != NULL; option++)
			if (option->reload)
				move_option(reloaded, find_plugin(first, name), option->key);
	}
	move_option(first, last, "plugins");
	move_option(first, last, "workers");
	move_option(first, last, "control");
	return last;
}

/* ---- from process to process ---- */

int
vmq_conf_export(void)
{
	GVariantBuilder files;
	GHashTableIter  iter;

	if (current.tree == NULL) {
		errno = ENOTSUP;
		return -1;
	}
	g_variant_builder_init(&files, G_VARIANT_TYPE("a(ayay)"));
	g_hash_table_iter_init(&iter, current.files);
	for (gpointer path, content; g_hash_table_iter_next(&iter, &path, &content);)
		g_variant_builder_add(
			&files, "(^ay@ay)", path,
			g_variant_new_from_bytes(G_VARIANT_TYPE_BYTESTRING, content, TRUE));

	g_autoptr(VmqConf) tree = make_tree();
	g_autoptr(GVariant) all =
		g_variant_ref_sink(g_variant_new(PACKED_TYPE, pack(tree), &files));
	size_t size = g_variant_get_size(all);
	int    fd = memfd_create("configuration", MFD_CLOEXEC);

	if (fd < 0 || write(fd, g_variant_get_data(all), size) == (ssize_t) size)
		return fd;
	close(fd);
	errno = ENOMEM;
	return -1;
}

/* NULL: the descriptor has no configuration. */
static VmqConf *
import(int fd)
{
	g_autoptr(GMappedFile) file = g_mapped_file_new_from_fd(fd, FALSE, NULL);

	if (file == NULL)
		return NULL;

	g_autoptr(GBytes) bytes = g_mapped_file_get_bytes(file);
	g_autoptr(GVariant) all =
		g_variant_new_from_bytes(G_VARIANT_TYPE(PACKED_TYPE), bytes, FALSE);
	g_autoptr(GVariant) tree = NULL;
	g_autoptr(GVariantIter) files = NULL;
	char *path;

	close(fd);
	g_variant_get(all, PACKED_TYPE, &tree, &files);
	for (GVariant *content; g_variant_iter_next(files, "(^ay@ay)", &path, &content);) {
		g_hash_table_insert(pending.files, path, g_variant_get_data_as_bytes(content));
		g_variant_unref(content);
	}
	return unpack(tree);
}

/* No reading is noted, so all watch_files count as changed. */
static VmqConf *
inherit(const char *number, GError **error)
{
	guint64 fd;
	g_autoptr(VmqConf) conf = g_ascii_string_to_unsigned(number, 10, 3, INT_MAX, &fd, NULL)
	                                  ? import((int) fd)
	                                  : NULL;

	g_unsetenv(VMQ_CONF_FD);
	if (conf != NULL && conf->kind == NODE_MAPPING)
		return g_steal_pointer(&conf);
	g_set_error_literal(error, CONF_ERROR, 0,
	                    VMQ_CONF_FD " names no configuration of a running broker: unset it");
	return NULL;
}

/* ---- starts and reloads ---- */

static void
clear(Reading *reading)
{
	g_clear_pointer(&reading->tree, g_variant_unref);
	g_clear_pointer(&reading->files, g_hash_table_unref);
}

VmqConf *
in_use_begin(const char *path, GError **error)
{
	const char *number = g_getenv(VMQ_CONF_FD);

	text_use_files(NULL);
	clear(&pending);
	pending.files = g_hash_table_new_full(g_str_hash, g_str_equal, g_free,
	                                      (GDestroyNotify) g_bytes_unref);
	if (number == NULL)
		file_watch_note_reading();

	VmqConf *conf = number != NULL ? inherit(number, error) : conf_load_all(path, error);

	if (conf == NULL ||
	    find_plugin(first_checked != NULL ? first_checked : conf, "cluster") == NULL)
		return conf;
	pending.tree = g_variant_ref_sink(pack(conf));
	text_use_files(pending.files);
	return conf;
}

GHashTable *
in_use_get_pending_files(void)
{
	return pending.tree != NULL ? pending.files : NULL;
}

void
in_use_end(const VmqConf *conf)
{
	text_use_files(NULL);
	if (conf == NULL) {
		clear(&pending);
		g_hash_table_insert(current.files, g_strdup(OUTDATED_KEY), g_bytes_new(NULL, 0));
		return;
	}
	clear(&current);
	current = pending;
	pending = (Reading){0};
	if (first_checked != NULL)
		return;
	first_checked = conf;
	first_tree = current.tree != NULL ? g_variant_ref(current.tree) : NULL;
}

bool
in_use_is_outdated(void)
{
	return current.files != NULL && g_hash_table_contains(current.files, OUTDATED_KEY);
}

void
in_use_set_note(const char *name, const char *text)
{
	g_autofree char *key = g_strconcat(NOTE_PREFIX, name, NULL);

	if (text != NULL)
		g_hash_table_insert(current.files, g_steal_pointer(&key),
		                    g_bytes_new(text, strlen(text) + 1));
	else
		g_hash_table_remove(current.files, key);
}

const char *
in_use_get_note(const char *name)
{
	g_autofree char *key = g_strconcat(NOTE_PREFIX, name, NULL);
	GBytes *note = current.files != NULL ? g_hash_table_lookup(current.files, key) : NULL;

	return note != NULL ? g_bytes_get_data(note, NULL) : NULL;
}

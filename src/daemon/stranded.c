/* SPDX-License-Identifier: Apache-2.0 */
/* stranded.c - finds stored data that the configuration does not reach */
#include "daemon/stranded.h"

#include "conf/conf.h"
#include "core/common/core.h"
#include "core/storage/retained.h"
#include "net/listener/mount.h"
#include "session/kind.h"

static bool
is_reached(const Settings *settings, const char *mount)
{
	for (unsigned i = 0; i < settings->n_listeners; i++) {
		const ListenerOptions *options = &settings->listeners[i].options;

		if (options->literal_mount_point && g_strcmp0(options->mount, mount) == 0)
			return true;
	}
	return false;
}

static unsigned
count_sessions(const Image *image, const char *mount)
{
	GHashTableIter iter;
	gpointer       key;
	unsigned       n = 0;

	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &key, NULL)) {
		const ImageSession *stored = key;

		n += stored->move == NULL && g_strcmp0(stored->mount, mount) == 0;
	}
	return n;
}

void
stranded_report(const Settings *settings, const Image *image)
{
	for (unsigned i = 0; i < settings->n_listeners; i++) {
		const char *mount = settings->listeners[i].options.mount;

		if (!mount_names_user(mount) || is_reached(settings, mount))
			continue;

		g_autofree char *filter = g_strconcat(mount, "#", NULL);
		g_autoptr(GPtrArray) found = retained_collect(core.retained, filter, RETAINED_ALL);
		unsigned n_sessions = count_sessions(image, mount);

		if (n_sessions > 0 || found->len > 0)
			vmq_warn(
				"broker",
				"%u sessions and %u retained messages are stored below the literal "
				"prefix \"%s\". Clients of %s do not reach them, because %%u "
				"stands for the user name. To reach them, set literal_mount_point: "
				"true there, or in another listener with the same mount_point",
				n_sessions, found->len, mount, settings->listeners[i].address);
	}
}

static bool
has_bridge_plugin(const VmqConf *conf)
{
	const VmqConf *list = vmq_conf_get(conf, "plugins");

	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++)
		if (g_strcmp0(conf_text(vmq_conf_at(list, i), "name"), "bridge") == 0)
			return true;
	return false;
}

char *
stranded_find_bridge(const VmqConf *conf, const Image *image)
{
	GHashTableIter iter;
	gpointer       key;

	if (image == NULL || has_bridge_plugin(conf))
		return NULL;
	g_hash_table_iter_init(&iter, image->sessions);
	while (g_hash_table_iter_next(&iter, &key, NULL)) {
		const ImageSession *stored = key;

		if (stored->client_id != NULL && stored->move == NULL &&
		    g_strcmp0(stored->mount, INSIDE_MOUNT) == 0 &&
		    g_str_has_prefix(stored->client_id, BRIDGE_PREFIX) && stored->filters != NULL &&
		    g_hash_table_size(stored->filters) > 0)
			return g_strdup_printf(
				"the journal has the subscriptions of the bridge %s, whose queue "
				"would "
				"keep growing without the plugin bridge: add that plugin. To "
				"remove "
				"the bridge, start once with \"{name: bridge, remotes: []}\"",
				stored->client_id + strlen(BRIDGE_PREFIX));
	}
	return NULL;
}

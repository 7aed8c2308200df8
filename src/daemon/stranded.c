/* SPDX-License-Identifier: Apache-2.0 */
/* stranded.c - finds data that was stored while the %u of a mount point was plain text */
#include "daemon/stranded.h"

#include "core/common/core.h"
#include "core/storage/retained.h"
#include "net/listener/mount.h"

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

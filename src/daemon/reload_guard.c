/* SPDX-License-Identifier: Apache-2.0 */
/* reload_guard.c - refuses a reload that would open more than the new configuration does */
#include "daemon/reload_guard.h"

#include "conf/node.h"
#include "daemon/settings.h"
#include "plugin/plugin.h"

#include <internal/digest.h>

/* The listener's own certificates may be renewed under other names. They let nobody in. */
#define LISTENER_KEYS "!cert !key !certificates *"

/* Returns a digest for each listener, in their order. */
static GPtrArray *
digest_listeners(const VmqConf *conf)
{
	const VmqConf *list = vmq_conf_get(conf, "listeners");
	GPtrArray     *digests = g_ptr_array_new_with_free_func(g_free);

	for (unsigned i = 0; i < vmq_conf_length(list); i++)
		g_ptr_array_add(digests, vmq_digest_section(vmq_conf_at(list, i), LISTENER_KEYS));
	if (digests->len == 0)
		g_ptr_array_add(digests, g_strdup("the default listener"));
	return digests;
}

bool
reload_guard_check(const VmqConf *running, const VmqConf *next, GError **error)
{
	const char *plugin = plugins_find_missing_guard(next);

	if (plugin == NULL)
		return true;

	const VmqConf *list = vmq_conf_get(next, "listeners");
	g_autoptr(GPtrArray) open = digest_listeners(running);
	g_autoptr(GPtrArray) wanted = digest_listeners(next);

	/* The default listener may be written out. This is what vmq_digest_section() makes of it. */
	if (vmq_conf_length(vmq_conf_get(running, "listeners")) == 0) {
		g_autoptr(GPtrArray) lines = g_ptr_array_new();

		g_ptr_array_add(lines, (char *) "address=" SETTINGS_DEFAULT_ADDRESS);
		g_ptr_array_add(open, vmq_digest_set(lines));
	}

	for (unsigned i = 0, at; i < wanted->len; i++) {
		if (g_ptr_array_find_with_equal_func(open, wanted->pdata[i], g_str_equal, &at)) {
			g_ptr_array_remove_index(open, at); /* several may have port 0 */
			continue;
		}
		g_set_error(error, RELOAD_GUARD_ERROR, 0,
		            "restart the broker, because a reload cannot load the plugin %s, and "
		            "would open the new or changed listener %s without it",
		            plugin,
		            i < vmq_conf_length(list) ? conf_text(vmq_conf_at(list, i), "address")
		                                      : SETTINGS_DEFAULT_ADDRESS);
		return false;
	}
	return true;
}

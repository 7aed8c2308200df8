/* SPDX-License-Identifier: Apache-2.0 */
#include "daemon/listener_guard.h"

#include "conf/conf.h"
#include "net/listener/mount.h"
#include "plugin/plugin.h"

static const char *
explain(const SettingsListener *listener)
{
	if (listener->options.anonymous == ANONYMOUS_REFUSED)
		return ", so any user name and password would do";
	if (listener->layers.tls.client_ca != NULL)
		return " without a certificate";
	if (listener->layers.has_proxy || listener->layers.forwarders[0] != NULL)
		return " through its proxy";
	return "";
}

/* A certificate or key admits the client, but only `identity` binds it to a user name. */
static bool
check_user_trees(const SettingsListener *listener, GError **error)
{
	const ListenerOptions *options = &listener->options;

	if (options->literal_mount_point || !mount_names_user(options->mount) ||
	    listener->layers.tls.identity != TLS_IDENTITY_NONE || listener->layers.proxy_identifies)
		return true;
	g_set_error(error, CONF_ERROR, 0,
	            "nothing checks the user names at %s, so each client could choose the topics "
	            "of any user: write \"identity: cn\" in its section tls, or add \"- name: "
	            "auth\" to \"plugins\". To trust the names that clients send, write "
	            "\"allow_anonymous: true\" in this listener",
	            listener->address);
	conf_prefix_place(listener->conf, "mount_point", error);
	return false;
}

bool
listener_guard_check(const VmqConf *conf, const Settings *settings, GError **error)
{
	if (plugins_decide_logins(conf))
		return true;
	for (unsigned i = 0; i < settings->n_listeners; i++) {
		const SettingsListener *listener = &settings->listeners[i];

		if (listener->options.is_open)
			continue;
		if (listener->options.needs_credential) {
			if (!check_user_trees(listener, error) && !conf_pass_over(error))
				return false;
			continue;
		}
		g_set_error(error, CONF_ERROR, 0,
		            "nothing checks who connects to %s%s: %sadd \"- name: auth\" to "
		            "\"plugins\" and create users, see vibemq-auth(7). To admit everybody, "
		            "write \"allow_anonymous: true\" in this listener",
		            listener->address, explain(listener),
		            listener->layers.tls.client_ca != NULL
		                    ? "set \"require_client_cert: true\", or "
		                    : "");
		conf_prefix_place(listener->conf, "address", error);
		if (!conf_pass_over(error))
			return false;
	}
	return true;
}

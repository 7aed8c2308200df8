/* SPDX-License-Identifier: Apache-2.0 */
#include "settings.h"

#include "service/http.h"

#include <internal/logins.h>
#include <vibemq/plugin.h>

/* If only max_pending is set, an address gets half of it, but at least so many. */
#define MIN_PER_ADDRESS 100u

static const VmqOption listener_options[] = {
	{.key = "address",
         .type = VMQ_OPTION_STRING,
         .required = true,
         .help = "the address of a listener, as in its own section"},
	POLICY_OPTIONS,
	{.key = "allow_unknown_users",
         .type = VMQ_OPTION_BOOL,
         .fallback = "false",
         .help = "accept every user name that no source knows, with any password",
         .reload = true},
	VMQ_OPTIONS_END,
};

const VmqOption settings_options[] = {
	POLICY_OPTIONS,
	{
		.key = "listeners",
		.type = VMQ_OPTION_SECTIONS,
		.section = listener_options,
		.help = "other users and rights for clients of some listeners",
		.reload = true,
	},
	{
		.key = "max_pending",
		.type = VMQ_OPTION_INT,
		.min = 1,
		.max = 1000000,
		.help = "passwords that may wait for their check; further clients get Server busy",
		.reload = true,
	},
	{
		.key = "max_pending_per_address",
		.type = VMQ_OPTION_INT,
		.min = 1,
		.max = 1000000,
		.help = "passwords from one IP address that may wait for their check",
		.reload = true,
	},
	{
		.key = "max_pending_bytes",
		.type = VMQ_OPTION_SIZE,
		.fallback = "64MiB",
		.min = 64 << 10,
		.max = 1 << 30,
		.help = "memory of the logins that wait for their check",
		.reload = true,
	},
	{
		.key = "disconnect_on_password_change",
		.type = VMQ_OPTION_BOOL,
		.fallback = "true",
		.help = "end the connections whose password or token would not log in any more",
		.reload = true,
	},
	{
		.key = "replace_idle_sessions",
		.type = VMQ_OPTION_BOOL,
		.fallback = "false",
		.help = "another user may end the idle session of a user of tokens or a service",
		.reload = true,
	},
	VMQ_OPTIONS_END,
};

static bool
check_either(const VmqConf *conf, bool has_effect, GError **error)
{
	if (has_effect || !policy_says_either(conf))
		return true;
	vmq_conf_set_error(conf, error, "combine_rights",
	                   "\"either\" needs a source with rights_url or rights_query");
	return false;
}

static bool
load_listeners(Settings *settings, const VmqConf *conf, GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, "listeners");

	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++) {
		const VmqConf *item = vmq_conf_at(list, i);
		Policy        *policy =
			policy_load(item, conf, settings->passwords, &settings->limits, error);

		if (policy == NULL)
			return false;
		if (policy_names_users(item))
			settings->n_users += policy->n_users;
		if (!g_hash_table_replace(settings->listeners,
		                          g_strdup(vmq_conf_get_string(item, "address")), policy)) {
			vmq_conf_set_error(item, error, "address", "the list has it twice");
			return false;
		}
		g_ptr_array_add(settings->all, policy);
		settings->has_either |= policy->is_either;
		if (!check_either(item, policy->is_either, error))
			return false;
	}
	return check_either(conf, settings->has_either, error);
}

static unsigned
get_limit(const VmqConf *conf, const char *key, unsigned fallback)
{
	return vmq_conf_has(conf, key) ? (unsigned) vmq_conf_get_int(conf, key) : fallback;
}

static void
read_limits(CheckLimits *limits, const VmqConf *conf)
{
	unsigned all = get_limit(conf, "max_pending", CHECKS_NO_LIMIT);
	unsigned share = all == CHECKS_NO_LIMIT ? all : MAX(all / 2, MIN_PER_ADDRESS);

	limits->max_pending = all;
	limits->max_pending_per_address = get_limit(conf, "max_pending_per_address", share);
	limits->max_pending_bytes = (unsigned) vmq_conf_get_int(conf, "max_pending_bytes");
}

static const char *
name_unlimited(const Policy *policy, bool identifies)
{
	if (policy_limits_all(policy) || policy->all_topics != ALL_TOPICS_UNSET)
		return NULL;
	if (identifies)
		return "clients that TLS identifies";
	if (policy->allow_anonymous)
		return "anonymous clients";
	if (policy->allows_unknown)
		return "unknown users";
	if (policy->n_users > 0)
		return "the users of the password file";
	if (policy->has_plain_tokens)
		return "tokens without acl_claim";
	if (policy->service != NULL)
		return "the users of the HTTP service or database";
	return NULL;
}

static char *
find_unlimited(const Settings *settings)
{
	const char *address;
	bool        identifies;

	for (unsigned at = 0; (address = vmq_next_listener(&at, &identifies)) != NULL;) {
		const Policy *own = g_hash_table_lookup(settings->listeners, address);
		const char *who = name_unlimited(own != NULL ? own : settings->policy, identifies);

		if (who != NULL)
			return g_strdup_printf("%s at %s", who, address);
	}
	return NULL;
}

Settings *
settings_load(const VmqConf *conf, const Settings *old, GError **error)
{
	g_autoptr(Settings) settings = g_new0(Settings, 1);

	settings->listeners = g_hash_table_new_full(g_str_hash, g_str_equal, g_free,
	                                            (GDestroyNotify) policy_free);
	settings->closed = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	settings->all = g_ptr_array_new();
	settings->replaces_idle = vmq_conf_get_bool(conf, "replace_idle_sessions");
	settings->disconnects_on_change = vmq_conf_get_bool(conf, "disconnect_on_password_change");
	read_limits(&settings->limits, conf);
	settings->passwords = old != NULL ? checks_ref(old->passwords)
	                                  : checks_new_for_passwords(&settings->limits);
	settings->policy = policy_load(conf, conf, settings->passwords, &settings->limits, error);
	if (settings->policy == NULL)
		return NULL;
	settings->n_users = settings->policy->n_users;
	settings->has_either = settings->policy->is_either;
	g_ptr_array_add(settings->all, settings->policy);
	if (!load_listeners(settings, conf, error))
		return NULL;
	settings->unlimited = find_unlimited(settings);
	return g_steal_pointer(&settings);
}

void
settings_list_files(const VmqConf *conf)
{
	const VmqConf *list = vmq_conf_get(conf, "listeners");

	policy_list_files(conf);
	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++)
		policy_list_files(vmq_conf_at(list, i));
}

void
settings_free(void *data)
{
	Settings *settings = data;

	if (settings == NULL)
		return;
	g_hash_table_unref(settings->listeners);
	g_hash_table_unref(settings->closed);
	g_ptr_array_unref(settings->all);
	policy_free(settings->policy);
	checks_free(settings->passwords);
	g_free(settings->unlimited);
	g_free(settings);
}

bool
settings_check_listeners(const VmqConf *conf, GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, "listeners");

	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++) {
		const VmqConf *item = vmq_conf_at(list, i);

		if (!vmq_has_listener(vmq_conf_get_string(item, "address"))) {
			vmq_conf_set_error(
				item, error, "address",
				"no listener has this address: copy it from \"listeners\" of "
				"the broker");
			return false;
		}
	}
	return true;
}

static void
close_removed(Settings *settings, GHashTable *listeners)
{
	GHashTableIter iter;
	gpointer       address;

	g_hash_table_iter_init(&iter, listeners);
	while (g_hash_table_iter_next(&iter, &address, NULL)) {
		if (vmq_has_listener(address))
			continue;
		g_hash_table_add(settings->closed, g_strdup(address));
		vmq_info("auth",
		         "clients that are still connected to listener %s can do nothing any more: "
		         "the configuration has neither the listener nor its rules",
		         (const char *) address);
	}
}

void
settings_close_removed(Settings *settings, const Settings *old)
{
	close_removed(settings, old->listeners);
	close_removed(settings, old->closed);
}

const Policy *
settings_get_policy(const Settings *settings, const VmqClient *client)
{
	const char   *listener = vmq_client_get_listener(client);
	const Policy *policy;

	/* This runs for each message, and GLib would hash the address even for an empty table. */
	if (listener == NULL ||
	    g_hash_table_size(settings->listeners) + g_hash_table_size(settings->closed) == 0)
		return settings->policy;
	if (g_hash_table_contains(settings->closed, listener))
		return NULL;
	policy = g_hash_table_lookup(settings->listeners, listener);
	return policy != NULL ? policy : settings->policy;
}

static void
warn_of_certified(const Settings *settings)
{
	const char *address;
	bool        identifies;

	for (unsigned at = 0; (address = vmq_next_listener(&at, &identifies)) != NULL;) {
		const Policy *own = g_hash_table_lookup(settings->listeners, address);
		const Source *service = (own != NULL ? own : settings->policy)->service;

		if (identifies && service != NULL)
			http_warn_of_certified(service, address);
	}
}

void
settings_warn(const Settings *settings, const VmqConf *conf)
{
	const VmqConf *list = vmq_conf_get(conf, "listeners");

	warn_of_certified(settings);
	policy_warn(settings->policy, conf, list != NULL ? " at other listeners" : "");
	for (unsigned i = 0; list != NULL && i < vmq_conf_length(list); i++) {
		const VmqConf   *item = vmq_conf_at(list, i);
		const char      *address = vmq_conf_get_string(item, "address");
		g_autofree char *where = g_strconcat(" at ", address, NULL);

		policy_warn(g_hash_table_lookup(settings->listeners, address), item, where);
	}
}

/* SPDX-License-Identifier: Apache-2.0 */
/* settings.c - reads and checks the option emqx_api */
#include "emqx.h"
#include "rules.h"

#include <internal/logins.h>
#include <internal/section.h>
#include <vibemq/log.h>

const VmqOption emqx_options[] = {
	{.key = "default_roles",
         .type = VMQ_OPTION_LIST,
         .restricts = true,
         .help = "the roles of users whose rules do not end with a denial of everything",
         .reload = true},
	{.key = "superuser_roles",
         .type = VMQ_OPTION_LIST,
         .help = "the roles that is_superuser gives",
         .reload = true},
	VMQ_OPTIONS_END,
};

/*
 * Listeners can be inspected in on_check(), but not in init(). The first flag stays set after a reload,
 * because the clients of such a listener stay connected.
 */
static bool has_tls_names, is_all_mounted;

static GStrv
read_roles(const VmqConf *section, const char *key)
{
	const VmqConf *list = vmq_conf_get(section, key);
	unsigned       n = list != NULL ? vmq_conf_length(list) : 0;
	GStrv          roles = g_new0(char *, n + 1);

	for (unsigned i = 0; i < n; i++)
		roles[i] = g_strstrip(g_strdup(vmq_conf_scalar(vmq_conf_at(list, i))));
	return roles;
}

static bool
check_roles(const VmqConf *section, const char *key, const char *other_key, GError **error)
{
	g_auto(GStrv) roles = read_roles(section, key);
	g_auto(GStrv) others = read_roles(section, other_key);

	for (char **role = roles; *role != NULL; role++) {
		const char *why;

		if (**role == '\0' || strpbrk(*role, ",\r\n") != NULL)
			why = "is not the name of a role: write a list, such as [a, b]";
		else if (g_str_has_prefix(*role, RULES_ROLE_PREFIX))
			why = "is reserved for the rules of a user: choose another name";
		else if (g_strv_contains((const char *const *) others, *role))
			why = "is in both default_roles and superuser_roles: give each its own "
			      "role";
		else
			continue;
		vmq_conf_set_error(section, error, key, "\"%s\" %s", *role, why);
		return false;
	}
	return true;
}

bool
emqx_settings_check(const VmqConf *conf, GError **error)
{
	const VmqConf *section = vmq_conf_get_written(conf, "emqx_api");
	const VmqConf *tokens = vmq_conf_get(conf, "tokens");
	bool           identifies;

	is_all_mounted = vmq_all_listeners_mount();
	for (unsigned at = 0; vmq_next_listener(&at, &identifies) != NULL;)
		has_tls_names |= identifies;
	if (section == NULL)
		return true;
	if (tokens == NULL || vmq_conf_length(tokens) == 0) {
		vmq_conf_set_error(
			conf, error, "emqx_api",
			"this needs the option tokens: applications log in with the name "
			"and the value of a token");
		return false;
	}
	return check_roles(section, "default_roles", "superuser_roles", error) &&
	       check_roles(section, "superuser_roles", "default_roles", error);
}

EmqxSettings *
emqx_settings_new(const VmqConf *conf, const EmqxSettings *old)
{
	const VmqConf *section = vmq_conf_get_written(conf, "emqx_api");

	if (section == NULL)
		return NULL;

	g_auto(GStrv) defaults = read_roles(section, "default_roles");
	g_auto(GStrv) supers = read_roles(section, "superuser_roles");
	EmqxSettings settings = {g_strjoinv(",", defaults), g_strjoinv(",", supers), has_tls_names,
	                         is_all_mounted};

	if (old != NULL && (!g_str_equal(old->default_roles, settings.default_roles) ||
	                    !g_str_equal(old->superuser_roles, settings.superuser_roles)))
		vmq_warn("http",
		         "emqx_api: users keep the former default_roles [%s] and superuser_roles "
		         "[%s], and the API takes away only roles that are still listed: change "
		         "the others with `vibemqctl role set NAME --publish FILTER --subscribe "
		         "FILTER`",
		         old->default_roles, old->superuser_roles);
	return g_rc_box_dup(sizeof(settings), &settings);
}

static void
clear_settings(void *data)
{
	EmqxSettings *settings = data;

	g_free(settings->default_roles);
	g_free(settings->superuser_roles);
}

void
emqx_settings_unref(EmqxSettings *settings)
{
	if (settings != NULL)
		g_rc_box_release_full(settings, clear_settings);
}

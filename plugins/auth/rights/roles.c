/* SPDX-License-Identifier: Apache-2.0 */
#include "rights/roles.h"

#include <internal/parsed_files.h>
#include <vibemq/conf.h>
#include <vibemq/log.h>

#include <string.h>

typedef struct {
	Acl        *acl;
	GHashTable *roles; /* name to Rights */
} Reader;

static const VmqOption role_options[] = {
	{.key = "name",
         .type = VMQ_OPTION_STRING,
         .required = true,
         .help = "the name that users refer to"},
	{.key = "publish",
         .type = VMQ_OPTION_LIST,
         .help = "filters of topics that the role may publish to"},
	{.key = "subscribe",
         .type = VMQ_OPTION_LIST,
         .help = "filters that the role may subscribe to"},
	{.key = "deny",
         .type = VMQ_OPTION_LIST,
         .restricts = true,
         .help = "filters of topics that are forbidden"},
	VMQ_OPTIONS_END,
};

static const VmqOption user_options[] = {
	{.key = "name", .type = VMQ_OPTION_STRING, .help = "the user name"},
	{.key = "prefix", .type = VMQ_OPTION_STRING, .help = "or what user names begin with"},
	{.key = "roles", .type = VMQ_OPTION_LIST, .required = true, .help = "names of roles"},
	VMQ_OPTIONS_END,
};

static const VmqOption acl_options[] = {
	{.key = "roles",
         .type = VMQ_OPTION_SECTIONS,
         .section = role_options,
         .help = "lists of permissions"},
	{.key = "users",
         .type = VMQ_OPTION_SECTIONS,
         .section = user_options,
         .help = "the roles of each user"},
	{.key = "anonymous",
         .type = VMQ_OPTION_LIST,
         .help = "roles of clients without a user name"},
	{.key = "authenticated",
         .type = VMQ_OPTION_LIST,
         .help = "roles of every client with a user name"},
	VMQ_OPTIONS_END,
};

static unsigned
length_of(const VmqConf *list)
{
	return list != NULL ? vmq_conf_length(list) : 0;
}

const char *
roles_find_doubt(const char *filter)
{
	if (strchr(filter, '*') != NULL && g_regex_match_simple(ROLES_STAR, filter, 0, 0))
		return ROLES_STAR_ADVICE;
	if (strchr(filter, '{') != NULL && g_regex_match_simple(ROLES_BRACES, filter, 0, 0))
		return ROLES_BRACES_ADVICE;
	if (strstr(filter, "/ /") != NULL)
		return "a level is one space: the wildcard is +, or %2B in a URL or a form";
	return NULL;
}

static void
warn_if_odd(const VmqConf *item, const char *key)
{
	const char *advice = roles_find_doubt(vmq_conf_scalar(item));
	g_autoptr(GError) warning = NULL;

	if (advice == NULL)
		return;
	vmq_conf_set_error(item, &warning, NULL, "%s: %s", key, advice);
	vmq_warn("auth", "%s", warning->message);
}

/* Appends the compiled filters of the list at `key`. */
static bool
read_filters(const VmqConf *conf, const char *key, GPtrArray *filters, GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, key);

	for (unsigned i = 0; i < length_of(list); i++) {
		const VmqConf *at = vmq_conf_at(list, i);
		g_autoptr(GError) reason = NULL;
		char *filter = filter_compile(vmq_conf_scalar(at), &reason);

		if (filter == NULL) {
			vmq_conf_set_error(at, error, NULL, "%s: %s", key, reason->message);
			return false;
		}
		warn_if_odd(at, key);
		g_ptr_array_add(filters, filter);
	}
	return true;
}

static bool
read_role(Reader *reader, const VmqConf *conf, GError **error)
{
	const char *name = vmq_conf_get_string(conf, "name");
	Rights     *role = acl_add_rights(reader->acl);

	if (!g_hash_table_insert(reader->roles, g_strdup(name), role)) {
		vmq_conf_set_error(conf, error, "name", "there is a role \"%s\" already", name);
		return false;
	}
	return read_filters(conf, "publish", role->publish, error) &&
	       read_filters(conf, "subscribe", role->subscribe, error) &&
	       read_filters(conf, "deny", role->deny, error);
}

/* Appends the roles that the list at `key` names. */
static bool
read_role_names(const Reader *reader, const VmqConf *conf, const char *key, GPtrArray *roles,
                GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, key);

	for (unsigned i = 0; i < length_of(list); i++) {
		const VmqConf *at = vmq_conf_at(list, i);
		Rights        *role = g_hash_table_lookup(reader->roles, vmq_conf_scalar(at));

		if (role == NULL) {
			vmq_conf_set_error(at, error, NULL, "%s: there is no role \"%s\"", key,
			                   vmq_conf_scalar(at));
			return false;
		}
		g_ptr_array_add(roles, role);
	}
	return true;
}

static bool
read_prefix(Reader *reader, const VmqConf *conf, GError **error)
{
	AclPrefix prefix = {g_strdup(vmq_conf_get_string(conf, "prefix")), g_ptr_array_new()};

	g_array_append_val(reader->acl->prefixes, prefix);
	if (prefix.text == NULL || *prefix.text == '\0') {
		vmq_conf_set_error(conf, error, "prefix",
		                   "it is empty: \"authenticated\" gives roles to every user name");
		return false;
	}
	return read_role_names(reader, conf, "roles", prefix.roles, error);
}

static bool
read_user(Reader *reader, const VmqConf *conf, GError **error)
{
	const char *name = vmq_conf_get_string(conf, "name");

	if ((name != NULL) == vmq_conf_has(conf, "prefix")) {
		vmq_conf_set_error(conf, error, NULL, "a user needs either \"name\" or \"prefix\"");
		return false;
	}
	if (name == NULL)
		return read_prefix(reader, conf, error);

	GPtrArray *roles = g_ptr_array_new();

	if (!g_hash_table_insert(reader->acl->users, g_strdup(name), roles)) {
		vmq_conf_set_error(conf, error, "name", "there is a user \"%s\" already", name);
		return false;
	}
	return read_role_names(reader, conf, "roles", roles, error);
}

/* Calls `read` for every mapping in the sequence at `key`. */
static bool
read_all(Reader *reader, const VmqConf *conf, const char *key,
         bool (*read)(Reader *reader, const VmqConf *conf, GError **error), GError **error)
{
	const VmqConf *list = vmq_conf_get(conf, key);

	for (unsigned i = 0; i < length_of(list); i++) {
		if (!read(reader, vmq_conf_at(list, i), error))
			return false;
	}
	return true;
}

Acl *
roles_parse(const VmqText *text, const char *path, GError **error)
{
	g_autoptr(VmqConf) conf = vmq_conf_parse(text, path, acl_options, error);

	if (conf == NULL)
		return NULL;

	g_autoptr(Acl) acl = acl_new();
	Reader reader = {acl, acl->roles};

	if (!read_all(&reader, conf, "roles", read_role, error) ||
	    !read_all(&reader, conf, "users", read_user, error) ||
	    !read_role_names(&reader, conf, "anonymous", acl->anonymous, error) ||
	    !read_role_names(&reader, conf, "authenticated", acl->authenticated, error))
		return NULL;
	return g_steal_pointer(&acl);
}

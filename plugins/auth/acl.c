/* SPDX-License-Identifier: Apache-2.0 */
#include "acl.h"

Acl *
acl_new(void)
{
	Acl *acl = g_new0(Acl, 1);

	acl->all = g_ptr_array_new_with_free_func(rights_free);
	acl->users = g_hash_table_new_full(g_str_hash, g_str_equal, g_free,
	                                   (GDestroyNotify) g_ptr_array_unref);
	acl->roles = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	acl->anonymous = g_ptr_array_new();
	acl->authenticated = g_ptr_array_new();
	return acl;
}

void
acl_free(Acl *acl)
{
	if (acl == NULL)
		return;
	g_ptr_array_unref(acl->anonymous);
	g_ptr_array_unref(acl->authenticated);
	g_hash_table_unref(acl->users);
	g_hash_table_unref(acl->roles);
	g_ptr_array_unref(acl->all);
	g_free(acl);
}

Rights *
acl_add_rights(Acl *acl)
{
	Rights *rights = rights_new();

	g_ptr_array_add(acl->all, rights);
	return rights;
}

static bool
any_denies(const GPtrArray *all, const char *topic, const FilterNames *names)
{
	for (unsigned i = 0; i < all->len; i++) {
		if (rights_deny(all->pdata[i], topic, names))
			return true;
	}
	return false;
}

static bool
any_grants(const GPtrArray *all, VmqAccessKind kind, const char *topic, const FilterNames *names)
{
	for (unsigned i = 0; i < all->len; i++) {
		if (rights_grant(all->pdata[i], kind, topic, names))
			return true;
	}
	return false;
}

/* Mosquitto lets no such client use a pattern, whether or not the pattern has its name. */
static bool
is_wildcard_name(const char *name)
{
	return name != NULL && strpbrk(name, "+#") != NULL;
}

/* Why the second step does not allow it; NULL: it does. */
static const char *
ask_patterns(const Rights *patterns, VmqAccessKind kind, const char *topic,
             const FilterNames *names)
{
	if (is_wildcard_name(names->client_id) || is_wildcard_name(names->username))
		return "patterns are not for a client with + or # in a name";
	if (rights_deny(patterns, topic, names))
		return "the acl denies it";
	return rights_grant(patterns, kind, topic, names) ? NULL : "the acl does not grant it";
}

/* Rights of all clients with a user name, or of all without. */
static const GPtrArray *
get_common(const Acl *acl, const FilterNames *names)
{
	return names->username != NULL ? acl->authenticated : acl->anonymous;
}

/* Rights of the user; NULL: none. */
static const GPtrArray *
get_own(const Acl *acl, const FilterNames *names)
{
	return names->username != NULL ? g_hash_table_lookup(acl->users, names->username) : NULL;
}

bool
acl_denies(const Acl *acl, const char *topic, const FilterNames *names)
{
	const GPtrArray *own = get_own(acl, names);

	return any_denies(get_common(acl, names), topic, names) ||
	       (own != NULL && any_denies(own, topic, names)) ||
	       (acl->given != NULL && any_denies(acl->given, topic, names));
}

bool
acl_allows(const Acl *acl, const Rights *extra, VmqAccessKind kind, const char *topic,
           const FilterNames *names, const char **why)
{
	const GPtrArray *common = get_common(acl, names);
	const GPtrArray *own = get_own(acl, names);

	if (any_denies(common, topic, names) || (own != NULL && any_denies(own, topic, names)) ||
	    (acl->given != NULL && any_denies(acl->given, topic, names))) {
		*why = "the acl denies it";
		return false;
	}
	if (extra != NULL && rights_deny(extra, topic, names)) {
		*why = "the client's token denies it";
		return false;
	}
	if (any_grants(common, kind, topic, names) ||
	    (own != NULL && any_grants(own, kind, topic, names)) ||
	    (acl->given != NULL && any_grants(acl->given, kind, topic, names)) ||
	    (extra != NULL && rights_grant(extra, kind, topic, names)))
		return true;
	if (acl->patterns != NULL) {
		*why = ask_patterns(acl->patterns, kind, topic, names);
		return *why == NULL;
	}
	*why = common->len == 0 && own == NULL && extra == NULL && acl->given == NULL
	               ? "the acl has nothing for this client"
	               : "the acl does not grant it";
	return false;
}

static bool
any_grants_some(const GPtrArray *all, const char *filter, const FilterNames *names)
{
	for (unsigned i = 0; all != NULL && i < all->len; i++) {
		if (rights_grant_some(all->pdata[i], filter, names))
			return true;
	}
	return false;
}

static bool
any_denies_all(const GPtrArray *all, const char *filter, const FilterNames *names)
{
	for (unsigned i = 0; all != NULL && i < all->len; i++) {
		if (rights_deny_all(all->pdata[i], filter, names))
			return true;
	}
	return false;
}

bool
acl_allows_some(const Acl *acl, const Rights *extra, const char *filter, const FilterNames *names)
{
	const GPtrArray *common = get_common(acl, names);
	const GPtrArray *own = get_own(acl, names);

	if (any_denies_all(common, filter, names) || any_denies_all(own, filter, names) ||
	    any_denies_all(acl->given, filter, names))
		return false;
	return any_grants_some(common, filter, names) || any_grants_some(own, filter, names) ||
	       any_grants_some(acl->given, filter, names) ||
	       (extra != NULL && rights_grant_some(extra, filter, names)) ||
	       (acl->patterns != NULL && rights_grant_some(acl->patterns, filter, names));
}

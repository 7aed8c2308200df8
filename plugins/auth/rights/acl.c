/* SPDX-License-Identifier: Apache-2.0 */
#include "rights/acl.h"

static void
clear_prefix(void *data)
{
	AclPrefix *prefix = data;

	g_free(prefix->text);
	g_ptr_array_unref(prefix->roles);
}

Acl *
acl_new(void)
{
	Acl *acl = g_new0(Acl, 1);

	acl->all = g_ptr_array_new_with_free_func(rights_free);
	acl->users = g_hash_table_new_full(g_str_hash, g_str_equal, g_free,
	                                   (GDestroyNotify) g_ptr_array_unref);
	acl->roles = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
	acl->prefixes = g_array_new(FALSE, FALSE, sizeof(AclPrefix));
	g_array_set_clear_func(acl->prefixes, clear_prefix);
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
	g_array_unref(acl->prefixes);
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

/* What is asked of each role of a client. */
typedef enum { TEST_EXISTS, TEST_DENIES, TEST_DENIES_ALL, TEST_GRANTS, TEST_GRANTS_SOME } Test;

typedef struct {
	const Acl         *acl;
	const GPtrArray   *own; /* the roles of the user name; NULL: none */
	VmqAccessKind      kind;
	const char        *topic;
	const FilterNames *names;
} Query;

static Query
make_query(const Acl *acl, VmqAccessKind kind, const char *topic, const FilterNames *names)
{
	const GPtrArray *own =
		names->username != NULL ? g_hash_table_lookup(acl->users, names->username) : NULL;

	return (Query){acl, own, kind, topic, names};
}

static inline bool
passes(const Rights *rights, Test test, const Query *query)
{
	switch (test) {
	case TEST_DENIES:
		return rights_deny(rights, query->topic, query->names);
	case TEST_DENIES_ALL:
		return rights_deny_all(rights, query->topic, query->names);
	case TEST_GRANTS:
		return rights_grant(rights, query->kind, query->topic, query->names);
	case TEST_GRANTS_SOME:
		return rights_grant_some(rights, query->topic, query->names);
	case TEST_EXISTS:
		break;
	}
	return true;
}

static inline bool
any_of(const GPtrArray *roles, Test test, const Query *query)
{
	for (unsigned i = 0; roles != NULL && i < roles->len; i++) {
		if (passes(roles->pdata[i], test, query))
			return true;
	}
	return false;
}

static bool
any_of_prefixes(Test test, const Query *query)
{
	for (unsigned i = 0; i < query->acl->prefixes->len; i++) {
		const AclPrefix *prefix = &g_array_index(query->acl->prefixes, AclPrefix, i);

		if (g_str_has_prefix(query->names->username, prefix->text) &&
		    any_of(prefix->roles, test, query))
			return true;
	}
	return false;
}

/* Whether one of the client's roles passes the test. Each caller gets a copy without the switch. */
static inline __attribute__((always_inline)) bool
any_role(Test test, const Query *query)
{
	const Acl *acl = query->acl;
	bool       has_name = query->names->username != NULL;

	return any_of(has_name ? acl->authenticated : acl->anonymous, test, query) ||
	       any_of(query->own, test, query) || any_of(acl->given, test, query) ||
	       (has_name && acl->prefixes->len > 0 && any_of_prefixes(test, query));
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

bool
acl_denies(const Acl *acl, const char *topic, const FilterNames *names)
{
	const Query query = make_query(acl, VMQ_ACCESS_SUBSCRIBE, topic, names);

	return any_role(TEST_DENIES, &query);
}

bool
acl_allows(const Acl *acl, const Rights *extra, VmqAccessKind kind, const char *topic,
           const FilterNames *names, const char **why)
{
	const Query query = make_query(acl, kind, topic, names);

	if (any_role(TEST_DENIES, &query)) {
		*why = "the acl denies it";
		return false;
	}
	if (extra != NULL && rights_deny_kind(extra, kind, topic, names)) {
		*why = "the client's token denies it";
		return false;
	}
	if (any_role(TEST_GRANTS, &query) ||
	    (extra != NULL && rights_grant(extra, kind, topic, names)))
		return true;
	if (acl->patterns != NULL) {
		*why = ask_patterns(acl->patterns, kind, topic, names);
		return *why == NULL;
	}
	*why = query.own == NULL && extra == NULL && acl->given == NULL &&
	                       !any_role(TEST_EXISTS, &query)
	               ? "the acl has nothing for this client"
	               : "the acl does not grant it";
	return false;
}

bool
acl_grants(const Acl *acl, const Rights *extra, VmqAccessKind kind, const char *topic,
           const FilterNames *names)
{
	const Query query = make_query(acl, kind, topic, names);

	return any_role(TEST_GRANTS, &query) ||
	       (extra != NULL && rights_grant(extra, kind, topic, names)) ||
	       (acl->patterns != NULL && !is_wildcard_name(names->client_id) &&
	        !is_wildcard_name(names->username) &&
	        rights_grant(acl->patterns, kind, topic, names));
}

const char *
acl_find_denial(const Acl *acl, const Rights *extra, VmqAccessKind kind, const char *topic,
                const FilterNames *names)
{
	const char *why = NULL;

	if (!acl_denies(acl, topic, names) &&
	    (extra == NULL || !rights_deny_kind(extra, kind, topic, names)) &&
	    (acl->patterns == NULL || !rights_deny(acl->patterns, topic, names)))
		return NULL;
	/* A grant of the first step comes before the denial of a pattern. */
	return acl_allows(acl, extra, kind, topic, names, &why) ? NULL : why;
}

bool
acl_denies_all(const Acl *acl, const char *filter, const FilterNames *names)
{
	const Query query = make_query(acl, VMQ_ACCESS_SUBSCRIBE, filter, names);

	return any_role(TEST_DENIES_ALL, &query);
}

bool
acl_allows_some(const Acl *acl, const Rights *extra, const char *filter, const FilterNames *names)
{
	const Query query = make_query(acl, VMQ_ACCESS_SUBSCRIBE, filter, names);

	if (any_role(TEST_DENIES_ALL, &query))
		return false;
	return any_role(TEST_GRANTS_SOME, &query) ||
	       (extra != NULL && rights_grant_some(extra, filter, names)) ||
	       (acl->patterns != NULL && rights_grant_some(acl->patterns, filter, names));
}

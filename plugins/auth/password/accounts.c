/* SPDX-License-Identifier: Apache-2.0 */
#include "password/accounts.h"

#include "password/hash.h"
#include "password/passwd.h"

#include <internal/emqx_users.h>
#include <vibemq/hash.h>
#include <vibemq/loop.h>

/* A new user hardly concerns sessions that exist, so many of them share one review. */
#define NEW_USERS_MS 200

static struct {
	Decoys    decoys;
	VmqTimer *timer; /* NULL: it was never needed */
	bool      is_timer_set, is_review_invoked;

	/* The names of the roles with EMQX rules that another user has had since the start. */
	GHashTable *shared_roles;

	_Atomic bool has_roles;
	void (*on_first_role)(void);
} accounts;

/* ---- reading ---- */

const Account *
accounts_find(const char *username)
{
	const VmqEntry *entry = username != NULL && accounts.decoys.n > 0
	                                ? vmq_registry_find(ACCOUNTS_USER, username)
	                                : NULL;

	return entry != NULL ? entry->object : NULL;
}

const Account *
accounts_find_former(const char *username)
{
	static char         *no_roles[] = {NULL};
	static const Account former = {.roles = no_roles, .is_limited = true};

	if (username == NULL || vmq_registry_find(ACCOUNTS_USER, username) == NULL)
		return NULL;
	return &former;
}

static bool
has_rules_of(const char *role, const char *username)
{
	g_autofree char *owner =
		g_str_has_prefix(role, RULES_ROLE_PREFIX)
			? g_uri_unescape_string(role + strlen(RULES_ROLE_PREFIX), NULL)
			: NULL;

	return g_strcmp0(owner, username) == 0;
}

bool
accounts_is_private_role(const char *role, const char *username)
{
	return has_rules_of(role, username) && !g_hash_table_contains(accounts.shared_roles, role);
}

unsigned
accounts_count(unsigned at_most)
{
	unsigned n = 0;

	for (const VmqEntry *entry = vmq_registry_next(ACCOUNTS_USER, NULL);
	     entry != NULL && n < at_most; entry = vmq_registry_next(ACCOUNTS_USER, entry->key))
		n += entry->object != NULL;
	return n;
}

bool
accounts_have_roles(void)
{
	return accounts.has_roles;
}

const Decoys *
accounts_get_decoys(void)
{
	return &accounts.decoys;
}

bool
accounts_get_rights(const Account *account, const Acl *acl, AccountRights *rights)
{
	rights->all = (GPtrArray){.pdata = rights->rights};
	rights->has_emqx_rules = false;
	for (char **name = account->roles; *name != NULL; name++) {
		const VmqEntry *entry = vmq_registry_find(ACCOUNTS_ROLE, *name);
		Rights         *of_file = g_hash_table_lookup(acl->roles, *name);
		Rights         *stored = entry != NULL ? entry->object : NULL;

		if (of_file != NULL)
			rights->rights[rights->all.len++] = of_file;
		if (stored != NULL)
			rights->rights[rights->all.len++] = stored;
		else if (of_file == NULL || (entry != NULL && entry->value != NULL))
			return false;
		rights->has_emqx_rules |= stored != NULL && stored->is_from_emqx_api;
	}
	return true;
}

/* ---- parsing ---- */

char **
accounts_split(const char *list)
{
	char   **items = g_strsplit(list != NULL ? list : "", ",", -1);
	unsigned n = 0;

	for (char **at = items; *at != NULL; at++) {
		char *item = g_strstrip(*at);

		if (*item != '\0')
			items[n++] = item;
		else
			g_free(item);
	}
	items[n] = NULL;
	return items;
}

bool
accounts_read_console(const char *list, unsigned *rights)
{
	g_auto(GStrv) words = accounts_split(list);
	bool are_known = true;

	*rights = 0;
	for (char **word = words; *word != NULL; word++) {
		if (g_str_equal(*word, "read"))
			*rights |= VMQ_CONSOLE_READ;
		else if (g_str_equal(*word, "change"))
			*rights |= VMQ_CONSOLE_READ | VMQ_CONSOLE_CHANGE;
		else if (g_str_equal(*word, "payloads"))
			*rights |= VMQ_CONSOLE_READ | VMQ_CONSOLE_PAYLOADS;
		else
			are_known = false;
	}
	return are_known;
}

static char **
split_field(const char *value, const char *field)
{
	g_autofree char *list = vmq_registry_get_field(value, field);

	return accounts_split(list);
}

/* Always returns NULL. */
static void *
refuse(GError **error, const char *why)
{
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, why);
	return NULL;
}

static void
account_free(void *data)
{
	Account *account = data;

	g_free(account->hash);
	g_strfreev(account->roles);
	g_free(account);
}

/* The registry still has the version that this one replaces. */
static uint32_t
choose_digest(const char *name, const char *value, const char *hash)
{
	const VmqEntry  *entry = vmq_registry_find(ACCOUNTS_USER, name);
	const Account   *old = entry != NULL ? entry->object : NULL;
	g_autofree char *rehashed = vmq_registry_get_field(value, "rehashed");

	if (old != NULL &&
	    (g_str_equal(old->hash, hash) ||
	     (rehashed != NULL && g_ascii_strtoull(rehashed, NULL, 10) == entry->stamp)))
		return old->digest;
	return hash_digest(hash);
}

static void *
parse_user(const char *name, const char *value, GError **error)
{
	g_autofree char *hash = vmq_registry_get_field(value, "hash");
	g_autofree char *fault =
		*name != '\0' ? passwd_find_name_fault(name) : g_strdup("the user name is empty");
	g_auto(GStrv) roles = split_field(value, "roles");

	if (fault != NULL)
		return refuse(error, fault);
	if (hash == NULL || !hash_is_known(hash))
		return refuse(error, "the hash is not of a kind that vibemq-auth(7) lists");
	if (g_strv_length(roles) > ACCOUNTS_MAX_ROLES)
		return refuse(error, "a user has at most 32 roles");

	g_autofree char *limited = vmq_registry_get_field(value, "limited");
	bool             is_limited = limited != NULL || roles[0] != NULL;
	uint32_t         digest = choose_digest(name, value, hash);
	Account account = {g_steal_pointer(&hash), g_steal_pointer(&roles), is_limited, 0, digest};
	g_autofree char *console = vmq_registry_get_field(value, "console");

	/* A right of a later version grants nothing here, and must not lock the user's clients out. */
	accounts_read_console(console, &account.console);
	return g_memdup2(&account, sizeof(account));
}

static bool
read_filters(const char *value, const char *field, GPtrArray *filters, GError **error)
{
	g_auto(GStrv) texts = split_field(value, field);

	for (char **text = texts; *text != NULL; text++) {
		char *filter = filter_compile(*text, error);

		if (filter == NULL) {
			g_prefix_error(error, "%s: ", field);
			return false;
		}
		g_ptr_array_add(filters, filter);
	}
	return true;
}

static void *
parse_role(const char *name, const char *value, GError **error)
{
	g_autoptr(Rights) role = rights_new();
	g_autofree char *emqx = vmq_registry_get_field(value, "emqx");
	g_autofree char *fault = passwd_find_name_fault(name);

	if (fault != NULL || strchr(name, ',') != NULL)
		return refuse(error, "the name of a role is not empty, has no comma or control "
		                     "character, and neither begins nor ends with a space");
	if (!read_filters(value, "publish", role->publish, error) ||
	    !read_filters(value, "subscribe", role->subscribe, error) ||
	    !read_filters(value, "deny", role->deny, error))
		return NULL;
	role->is_from_emqx_api = emqx != NULL;
	return g_steal_pointer(&role);
}

/* ---- changes ---- */

static void
on_timer(G_GNUC_UNUSED void *unused)
{
	accounts.is_timer_set = false;
	vmq_review_sessions();
}

static void
on_review(G_GNUC_UNUSED void *unused)
{
	accounts.is_review_invoked = false;
	vmq_review_sessions();
}

/* One review for all changes of this turn. */
static void
review_soon(void)
{
	if (accounts.is_review_invoked)
		return;
	accounts.is_review_invoked = true;
	vmq_invoke(0, on_review, NULL, NULL);
}

static void
on_role_changed(G_GNUC_UNUSED void *unused, const VmqEntry *entry, G_GNUC_UNUSED bool is_first)
{
	bool            had_roles = accounts.has_roles;
	const VmqEntry *role = entry;

	if (entry->value == NULL && had_roles)
		role = vmq_registry_next(ACCOUNTS_ROLE, NULL);
	while (had_roles && role != NULL && role->value == NULL)
		role = vmq_registry_next(ACCOUNTS_ROLE, role->key);
	accounts.has_roles = role != NULL && role->value != NULL;
	if (accounts.has_roles && !had_roles && accounts.on_first_role != NULL)
		accounts.on_first_role();
	review_soon();
}

void
accounts_watch_roles(void (*on_first_role)(void))
{
	accounts.on_first_role = on_first_role;
}

static void
note_shared_roles(const char *username, const Account *account)
{
	for (char **role = account->roles; *role != NULL; role++)
		if (g_str_has_prefix(*role, RULES_ROLE_PREFIX) && !has_rules_of(*role, username))
			g_hash_table_add(accounts.shared_roles, g_strdup(*role));
}

static void
on_user_changed(G_GNUC_UNUSED void *unused, const VmqEntry *entry, bool is_first)
{
	const Account *account = entry->object;

	if (account != NULL) {
		decoys_add(&accounts.decoys, account->hash);
		note_shared_roles(entry->key + strlen(ACCOUNTS_USER), account);
	}
	if (!is_first) {
		review_soon();
		return;
	}
	if (accounts.timer == NULL)
		accounts.timer = vmq_timer_new(on_timer, NULL);
	if (!accounts.is_timer_set)
		vmq_timer_set(accounts.timer, NEW_USERS_MS);
	accounts.is_timer_set = true;
}

static const VmqRegistryKind kinds[] = {
	{ACCOUNTS_USER, parse_user, account_free, on_user_changed},
	{ACCOUNTS_ROLE, parse_role, rights_free, on_role_changed},
};

void
accounts_start(void)
{
	if (accounts.shared_roles == NULL) /* the plugin may be listed twice */
		accounts.shared_roles =
			g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	for (size_t i = 0; i < G_N_ELEMENTS(kinds); i++)
		vmq_registry_add_kind(&kinds[i], NULL);
}

void
accounts_stop(void)
{
	for (size_t i = 0; i < G_N_ELEMENTS(kinds); i++)
		vmq_registry_remove_kind(&kinds[i]);
	g_clear_pointer(&accounts.timer, vmq_timer_free);
	g_clear_pointer(&accounts.shared_roles, g_hash_table_unref);
	decoys_clear(&accounts.decoys);
	accounts.has_roles = false;
}

/* SPDX-License-Identifier: Apache-2.0 */
/* emqx_users.c - commands that change a user together with the role that holds its rules */
#include "emqx_users.h"

#include "manage_priv.h"
#include "password/accounts.h"

#include <internal/control.h>
#include <internal/emqx_users.h>
#include <vibemq/log.h>

/* ---- lists with commas; each may be NULL ---- */

static bool
list_has(const char *list, const char *item)
{
	g_auto(GStrv) items = accounts_split(list);

	return g_strv_contains((const char *const *) items, item);
}

/* Replaces *list with one that has the items of `added`, and lacks those of `removed`. */
static void
list_edit(char **list, const char *added, const char *removed)
{
	g_autofree char *all = g_strconcat(*list != NULL ? *list : "", ",", added, NULL);
	g_auto(GStrv) items = accounts_split(all);
	GString *result = g_string_new(NULL);

	for (char **item = items; *item != NULL; item++)
		if (!list_has(removed, *item) && !list_has(result->str, *item))
			g_string_append_printf(result, "%s%s", result->len > 0 ? "," : "", *item);
	g_free(*list);
	*list = g_string_free(result, FALSE);
}

/* ---- the user and the role of a request ---- */

static const VmqEntry *
find_user(const VmqRequest *request)
{
	return manage_find(ACCOUNTS_USER, vmq_request_get(request, "user"));
}

static const VmqEntry *
find_role(const VmqRequest *request)
{
	return manage_find(ACCOUNTS_ROLE, vmq_request_get(request, "role"));
}

static char *
dup_field(const VmqEntry *entry, const char *field)
{
	return entry != NULL ? vmq_registry_get_field(entry->value, field) : NULL;
}

/* Returns the roles that the user must have if its own role has these denials; NULL: it has none. */
static char *
plan_roles(const VmqRequest *request, const char *denials)
{
	const char *own = vmq_request_get(request, "role");
	const char *defaults = vmq_request_get(request, "default_roles");
	char       *roles = dup_field(find_user(request), "roles");

	list_edit(&roles, own, denials == NULL ? own : NULL);
	list_edit(&roles, defaults, list_has(denials, EMQX_CLOSED_MARK) ? defaults : NULL);
	list_edit(&roles, vmq_request_get(request, "grant"), NULL);
	return roles;
}

/* Checks the number of these roles, and that those exist which the user gains beside its own. */
static bool
check_plan(const Change *change, const VmqRequest *request, const char *roles, GError **error)
{
	g_autofree char *old = dup_field(find_user(request), "roles"), *gained = g_strdup(roles);
	g_auto(GStrv) all = accounts_split(roles);

	if (g_strv_length(all) > ACCOUNTS_MAX_ROLES)
		return manage_refuse(G_FILE_ERROR_INVAL, error, "a user has at most %u roles",
		                     ACCOUNTS_MAX_ROLES);
	list_edit(&gained, NULL, old);
	list_edit(&gained, NULL, vmq_request_get(request, "role"));
	return manage_check_roles(change, gained, error);
}

/* A script that answers a conflict by setting the password must not take over an operator's login. */
static bool
check_no_operator(const VmqRequest *request, GError **error)
{
	g_autofree char *rights = dup_field(find_user(request), "console");

	return rights == NULL || *rights == '\0' ||
	       manage_refuse(G_FILE_ERROR_PERM, error,
	                     "the user \"%s\" has console rights: change it with vibemqctl",
	                     vmq_request_get(request, "user"));
}

/* ---- users ---- */

static bool
check_old_user(const Change *change, const VmqRequest *request, GError **error)
{
	return manage_check_old_user(change, request, error) && check_no_operator(request, error);
}

static char *
plan_new_user(const VmqRequest *request)
{
	g_autofree char *denials = dup_field(find_role(request), "deny");

	return plan_roles(request, denials);
}

static bool
check_new_user(const Change *change, const VmqRequest *request, GError **error)
{
	g_autofree char *roles = plan_new_user(request);

	return manage_check_new_user(change, request, error) &&
	       check_plan(change, request, roles, error);
}

static bool
add_user(Change *change, const VmqRequest *request, GError **error)
{
	change->roles = plan_new_user(request);
	return manage_put_user(change, change->roles, error);
}

static char *
plan_update(const VmqRequest *request)
{
	char *roles = dup_field(find_user(request), "roles");

	list_edit(&roles, vmq_request_get(request, "grant"), vmq_request_get(request, "revoke"));
	return roles;
}

static bool
check_update(const Change *change, const VmqRequest *request, GError **error)
{
	g_autofree char *roles = plan_update(request);

	return check_old_user(change, request, error) && check_plan(change, request, roles, error);
}

/* A user that an operator has made without roles is not limited by a new password. */
static bool
update_user(Change *change, const VmqRequest *request, GError **error)
{
	g_autofree char *old = dup_field(find_user(request), "roles");

	change->roles = plan_update(request);
	return manage_put_user(change, g_strcmp0(old, change->roles) != 0 ? change->roles : NULL,
	                       error);
}

/* ---- rules ---- */

/* Only the cluster's users have roles, so rules would not limit a client that is named elsewhere. */
static bool
check_future_user(const Settings *settings, const VmqRequest *request, GError **error)
{
	const char      *user = vmq_request_get(request, "user");
	g_autofree char *fault = passwd_find_name_fault(user);
	bool             is_foreign = vmq_request_get(request, "tls_names") != NULL;

	if (fault != NULL)
		return manage_refuse(G_FILE_ERROR_INVAL, error, "%s",
		                     *user != '\0' ? fault : "the user name is empty");
	for (unsigned i = 0; i < settings->all->len; i++)
		is_foreign |= policy_may_know(settings->all->pdata[i], user, 0);
	return !is_foreign ||
	       manage_refuse(G_FILE_ERROR_INVAL, error,
	                     "\"%s\" is not a user of the cluster, so the rules would not limit a "
	                     "client that gets this name from TLS or another source: if it logs in "
	                     "with a password, create the user first; otherwise use acl_claim or "
	                     "the ACL file",
	                     user);
}

static bool
remove_user(Change *change, const VmqRequest *request, GError **error)
{
	if (!manage_remove_user(change, request, error))
		return false;
	if (find_role(request) != NULL && !check_future_user(change->settings, request, NULL))
		vmq_warn_limited(
			10000, "auth",
			"user=%s is removed, and its rules do not limit a client that gets "
			"this name from TLS or another source: ban the name to keep it out",
			change->name);
	return true;
}

static bool
check_rules(const Change *change, const VmqRequest *request, GError **error)
{
	const VmqEntry  *user = find_user(request);
	g_autofree char *old = dup_field(user, "roles");
	g_autofree char *roles = plan_roles(request, vmq_request_get(request, "deny"));

	if (!check_no_operator(request, error) || !manage_check_role(change, request, error))
		return false;
	/* If the user lacks its role, as after an import, its rules are not in force yet. */
	if (vmq_request_get(request, "create") != NULL && find_role(request) != NULL &&
	    (user == NULL || list_has(old, change->name)))
		return manage_refuse(G_FILE_ERROR_EXIST, error,
		                     "rules for \"%s\" already exist: PUT replaces them",
		                     vmq_request_get(request, "user"));
	return user != NULL ? check_plan(change, request, roles, error)
	                    : check_future_user(change->settings, request, error);
}

/* Does nothing if there is no such user, or if it has these roles. */
static bool
assign_roles(const VmqRequest *request, const char *roles, GError **error)
{
	g_autofree char *old = dup_field(find_user(request), "roles");
	Change           user = {.name = vmq_request_get(request, "user")};

	return find_user(request) == NULL || g_strcmp0(old, roles) == 0 ||
	       manage_put_user(&user, roles, error);
}

/*
 * Other workers and nodes see the two entries change one after the other. So a user loses its default
 * roles before the old denials go, and gains them only after the new denials have come.
 */
static bool
set_rules(Change *change, const VmqRequest *request, GError **error)
{
	const char      *denials = vmq_request_get(request, "deny");
	g_autofree char *roles = plan_roles(request, denials);

	if (find_role(request) != NULL && list_has(denials, EMQX_CLOSED_MARK) &&
	    !assign_roles(request, roles, error))
		return false;
	return manage_put_role(change, request, error) && assign_roles(request, roles, error);
}

static bool
check_remove_rules(const Change *change, const VmqRequest *request, GError **error)
{
	g_autofree char *roles = plan_roles(request, NULL);

	return check_no_operator(request, error) &&
	       (find_user(request) == NULL || find_role(request) == NULL ||
	        check_plan(change, request, roles, error));
}

static bool
remove_rules(Change *change, const VmqRequest *request, GError **error)
{
	g_autofree char *roles = plan_roles(request, NULL);
	bool             is_unused = find_role(request) != NULL &&
	                 accounts_is_private_role(change->name, vmq_request_get(request, "user"));

	if (!is_unused && !manage_check_unused(change, find_user(request), error))
		return false;
	if (change->after != NULL)
		return true;
	change->result = "removed";
	return assign_roles(request, roles, error) &&
	       vmq_registry_change(find_role(request), NULL, error);
}

/* ---- commands ---- */

/* A node that has just started may lack users and rules. */
static bool
refuse_if_starting(VmqAnswer *answer)
{
	if (vmq_operators_are_complete())
		return false;
	vmq_answer_error(answer, "this node is starting: try again, or at another node");
	vmq_answer_text(answer, "outcome", "unchanged");
	return true;
}

#define DEFINE_RUN(name_, ...)                                                                 \
	static VmqAnswerState name_(void *state, const VmqRequest *request, VmqAnswer *answer, \
	                            G_GNUC_UNUSED uint64_t *position)                          \
	{                                                                                      \
		if (refuse_if_starting(answer))                                                \
			return VMQ_ANSWER_DONE;                                                \
		return manage_run(&(Action){__VA_ARGS__}, state, request, answer);             \
	}

DEFINE_RUN(run_user_add, "user", true, check_new_user, add_user)
DEFINE_RUN(run_user_passwd, "user", true, check_update, update_user)
DEFINE_RUN(run_user_remove, "user", false, check_old_user, remove_user)
DEFINE_RUN(run_role_set, "role", false, check_rules, set_rules)
DEFINE_RUN(run_role_remove, "role", false, check_remove_rules, remove_rules)

/* manage_list_users() counts all users in `position`, also those that are not on the page. */
static VmqAnswerState
list_page(void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	if (manage_list_users(state, request, answer, position) == VMQ_ANSWER_MORE)
		return VMQ_ANSWER_MORE;
	vmq_answer_line(answer, "page");
	vmq_answer_number(answer, "total", (int64_t) *position);
	return VMQ_ANSWER_DONE;
}

static VmqAnswerState
run_user_list(void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	const char *user = vmq_request_get(request, "user");

	if (refuse_if_starting(answer))
		return VMQ_ANSWER_DONE;
	if (user == NULL)
		return list_page(state, request, answer, position);

	g_autofree char *roles = dup_field(find_user(request), "roles");

	if (find_user(request) != NULL)
		manage_answer_roles(answer, user, roles);
	return VMQ_ANSWER_DONE;
}

static VmqAnswerState
run_role_get(G_GNUC_UNUSED void *state, const VmqRequest *request, VmqAnswer *answer,
             G_GNUC_UNUSED uint64_t *position)
{
	static const char *const lists[] = {"publish", "subscribe", "deny"};

	if (refuse_if_starting(answer))
		return VMQ_ANSWER_DONE;
	if (find_role(request) == NULL)
		return VMQ_ANSWER_DONE;
	vmq_answer_line(answer, "role");
	for (unsigned i = 0; i < G_N_ELEMENTS(lists); i++) {
		g_autofree char *list = dup_field(find_role(request), lists[i]);

		vmq_answer_text(answer, lists[i], list != NULL ? list : "");
	}
	return VMQ_ANSWER_DONE;
}

/* clang-format off */
#define REQUIRED(name_, value_, help_) \
	{.name = (name_), .value = (value_), .help = (help_), .is_required = true}
#define USER REQUIRED("user", "NAME", "the name of the user")
#define TLS_NAMES {.name = "tls_names", .help = "some listener takes user names from TLS"}
#define ROLES \
	REQUIRED("role", "NAME", "the role with the user's rules"), \
	REQUIRED("default_roles", "ROLE,...", "which the user gets unless that role is closed")
#define ACCOUNT \
	REQUIRED("password", "PASSWORD", "the new password"), \
	{.name = "grant", .value = "ROLE,...", .help = "roles that the user gains"}, \
	{.name = "revoke", .value = "ROLE,...", .help = "roles that the user loses"}

/* The list is durable, too, so that a node which is cut off does not answer from old entries. */
#define READS   (VMQ_COMMAND_ONE_NODE | VMQ_COMMAND_INTERNAL | VMQ_COMMAND_DURABLE | \
		 VMQ_COMMAND_AT_PRIMARY)
#define CHANGES (READS | VMQ_COMMAND_CHANGES | VMQ_COMMAND_AUDITED)

static const VmqArgument of_user_list[] = {
	{.name = "user", .value = "NAME", .help = "only the user with exactly this name"},
	{.name = "skip", .value = "NUMBER", .help = "how many users come before the page"},
	{.name = "count", .value = "NUMBER", .help = "how many users the page has at most"},
	{.name = NULL},
};
static const VmqArgument of_user_add[] = {USER, ROLES, ACCOUNT, {.name = NULL}};
static const VmqArgument of_user_passwd[] = {USER, ACCOUNT, {.name = NULL}};
static const VmqArgument of_user_remove[] = {USER, ROLES, TLS_NAMES, {.name = NULL}};
static const VmqArgument of_role_get[] = {USER, ROLES, {.name = NULL}};
static const VmqArgument of_role_remove[] = {USER, ROLES, {.name = NULL}};
static const VmqArgument of_role_set[] = {
	USER, ROLES,
	REQUIRED("publish", "FILTER,...", "as for role-set"),
	REQUIRED("subscribe", "FILTER,...", "as for role-set"),
	REQUIRED("deny", "FILTER,...", "as for role-set"),
	TLS_NAMES,
	{.name = "create", .help = "fail if the user has rules"},
	{.name = "check", .help = "change nothing"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{EMQX_USER_LIST, "lists one user, or a page", of_user_list, READS, .run = run_user_list},
	{EMQX_USER_ADD, "makes a user", of_user_add, CHANGES, .run = run_user_add},
	{EMQX_USER_PASSWD, "changes a user", of_user_passwd, CHANGES, .run = run_user_passwd},
	{EMQX_USER_REMOVE, "removes a user", of_user_remove, CHANGES, .run = run_user_remove},
	{EMQX_ROLE_GET, "shows a user's rules", of_role_get, READS, .run = run_role_get},
	{EMQX_ROLE_SET, "sets a user's rules", of_role_set, CHANGES, .run = run_role_set},
	{EMQX_ROLE_REMOVE, "removes a user's rules", of_role_remove, CHANGES, .run = run_role_remove},
	{.name = NULL},
};
/* clang-format on */

void
emqx_users_start(VmqHost *host, _Atomic(Settings *) *settings)
{
	vmq_commands_add(host, commands, settings);
}

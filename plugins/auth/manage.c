/* SPDX-License-Identifier: Apache-2.0 */
#include "manage.h"

#include "common/wipe.h"
#include "manage_priv.h"
#include "password/accounts.h"
#include "password/generate.h"
#include "password/hash.h"
#include "rights/roles.h"
#include "unlimited.h"

#include <internal/control.h>
#include <internal/emqx_users.h>
#include <vibemq/plugin.h>

#include <stdatomic.h>

static const char *const lists_of_roles[MANAGE_ROLE_LISTS] = {"publish", "subscribe", "deny"};

#define refuse(error_, ...) manage_refuse(G_FILE_ERROR_INVAL, error_, __VA_ARGS__)

bool
manage_refuse(int code, GError **error, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	g_propagate_error(error, g_error_new_valist(G_FILE_ERROR, code, format, arguments));
	va_end(arguments);
	return false;
}

const VmqEntry *
manage_find(const char *prefix, const char *name)
{
	const VmqEntry *entry = vmq_registry_find(prefix, name);

	return entry != NULL && entry->value != NULL ? entry : NULL;
}

/* ---- the steps of a change ---- */

static void
change_clear(void *data)
{
	Change *change = data;

	wipe_free(change->password);
	g_free(change->hash);
	g_free(change->old_hash);
	g_free(change->after);
	g_free(change->roles);
	g_clear_pointer(&change->checks, checks_free);
}

static void
end_change(void *data)
{
	Change *change = data;

	if (change->checks != NULL)
		checks_remove_guest(change->checks, &change->guest);
	g_rc_box_release_full(change, change_clear);
}

static void
on_hash(void *data)
{
	Change *change = data;

	if (change->old_hash != NULL && !hash_is_of(change->old_hash, change->password))
		g_clear_pointer(&change->old_hash, g_free);
	change->hash = change->old_hash != NULL && hash_is_current(change->old_hash)
	                       ? g_strdup(change->old_hash)
	                       : hash_make(change->password, NULL);
}

static void
on_hashed(void *data)
{
	Change *change = data;

	g_assert(change->step == STEP_HASH);
	change->step = STEP_APPLY;
	checks_end_guest(change->checks);
	g_rc_box_release_full(change, change_clear);
}

static bool
on_turn(Guest *change)
{
	vmq_offload(on_hash, on_hashed, g_rc_box_acquire(change));
	return true;
}

static bool
begin_hash(Change *change, const VmqRequest *request, GError **error)
{
	const char    *password = vmq_request_get(request, "password");
	const char    *hash = vmq_request_get(request, "hash");
	bool           generates = vmq_request_get(request, "generate") != NULL;
	const Account *old = accounts_find(change->name);

	if ((password != NULL) + (hash != NULL) + generates != 1)
		return refuse(error, "give either the argument password, or hash, or generate");
	if (generates) {
		change->password = generate_password();
		change->hash = generate_hash(change->password);
		return true;
	}
	if (hash != NULL && (!hash_is_known(hash) || strchr(hash, '\n') != NULL))
		return refuse(error, "the hash is not of a kind that vibemq-auth(7) lists");
	if (hash != NULL) {
		change->hash = g_strdup(hash);
		return true;
	}
	if (*password == '\0' || strlen(password) >= HASH_MAX_PASSWORD)
		return refuse(error, "a password has 1 to %u bytes", HASH_MAX_PASSWORD - 1);
	change->password = g_strdup(password);
	change->step = STEP_HASH;
	change->guest = (Guest){.start = on_turn, .work_bytes = HASH_MAKE_BYTES};
	if (old != NULL) {
		change->old_hash = g_strdup(old->hash);
		change->guest.work_bytes = MAX(HASH_MAKE_BYTES, hash_get_cost(old->hash).bytes);
	}
	change->checks = checks_ref(change->settings->passwords);
	checks_add_guest(change->checks, "", &change->guest);
	return true;
}

static bool
go_on(Change *change, const Action *action, const VmqRequest *request, GError **error)
{
	if (action->check != NULL && !action->check(change, request, error))
		return false;
	if (vmq_request_get(request, "check") != NULL || change->stage == VMQ_STAGE_CHECKS)
		return true;
	if (change->step == STEP_CHECK) {
		change->step = STEP_APPLY;
		if (action->needs_hash && !begin_hash(change, request, error))
			return false;
		if (change->step == STEP_HASH)
			return true;
	}
	if (action->needs_hash && change->hash == NULL)
		return refuse(error, "the password cannot be hashed: the node may lack memory");
	if (!action->apply(change, request, error))
		return false;
	if (change->result == NULL)
		return true;
	change->step = STEP_CONFIRM;
	if (g_str_equal(action->what, "user"))
		vmq_info("auth", "user=%s was %s by %s", change->name, change->result,
		         change->version != 0 ? "itself" : "an operator");
	else
		vmq_info("auth", "role=%s was %s by an operator", change->name, change->result);
	return true;
}

/* Whether a user that has never had roles may use every topic at some listener. */
static bool
has_open_listener(const Settings *settings)
{
	for (unsigned i = 0; i < settings->all->len; i++) {
		const Policy *policy = settings->all->pdata[i];

		if (policy->accounts_at != 0 && !policy->has_acl && !policy->has_rights_url)
			return true;
	}
	return false;
}

void
manage_warn_of_topics(const Change *change, const VmqRequest *request, VmqAnswer *answer)
{
	if (vmq_request_get(request, "roles") != NULL ||
	    vmq_request_get(request, "all_topics") != NULL || !has_open_listener(change->settings))
		return;
	vmq_answer_line(answer, "warning");
	vmq_answer_text(
		answer, "warning",
		"a user without roles may use every topic, as no acl is set: give it roles, "
		"or confirm that with --all-topics (all_topics in JSON)");
}

/* Users are often added before the first role, which then does not limit them. */
static void
warn_of_earlier_users(const Change *change, VmqAnswer *answer)
{
	if (!change->is_first_role || !has_open_listener(change->settings))
		return;
	for (const VmqEntry *entry = vmq_registry_next(ACCOUNTS_USER, NULL); entry != NULL;
	     entry = vmq_registry_next(ACCOUNTS_USER, entry->key)) {
		const Account *account = entry->object;

		if (account == NULL || account->is_limited)
			continue;

		g_autofree char *text = g_strdup_printf(
			"users without roles, such as %s, may still use every topic: \"user list\" "
			"shows them, and \"user roles\" limits them",
			entry->key + strlen(ACCOUNTS_USER));

		vmq_answer_line(answer, "warning");
		vmq_answer_text(answer, "warning", text);
		return;
	}
}

static void
warn_of_emptied(const Change *change, VmqAnswer *answer)
{
	for (size_t i = 0; i < G_N_ELEMENTS(lists_of_roles); i++) {
		if (!change->has_emptied[i])
			continue;

		g_autofree char *text = g_strdup_printf(
			"the list \"%s\" of this role is empty now, because the command replaces "
			"all lists: if that is a mistake, repeat it with --%s, too",
			lists_of_roles[i], lists_of_roles[i]);

		vmq_answer_line(answer, "warning");
		vmq_answer_text(answer, "warning", text);
	}
}

/* As a text, because readers of JSON may round so large a number. */
static void
put_version(VmqAnswer *answer, VmqStamp version)
{
	g_autofree char *text = g_strdup_printf("%" G_GUINT64_FORMAT, version);

	vmq_answer_line(answer, "version");
	vmq_answer_text(answer, "version", text);
}

void
manage_answer_roles(VmqAnswer *answer, const char *user, const char *roles)
{
	vmq_answer_line(answer, "user");
	vmq_answer_text(answer, "user", user);
	vmq_answer_text(answer, "roles", roles);
}

VmqAnswerState
manage_run(const Action *action, void *state, const VmqRequest *request, VmqAnswer *answer)
{
	void **slot = vmq_request_get_slot(request, end_change);
	g_autoptr(GError) error = NULL;

	if (*slot == NULL)
		*slot = g_rc_box_new0(Change);

	Change *change = *slot;

	change->settings = atomic_load((_Atomic(Settings *) *) state);
	change->answer = answer;
	change->stage = vmq_request_get_stage(request);
	change->name = vmq_request_get(request, action->what);
	change->console = vmq_request_get(request, "rights");
	if ((change->step == STEP_CHECK || change->step == STEP_APPLY) &&
	    !go_on(change, action, request, &error)) {
		vmq_answer_error(answer, "%s", error->message);
		if (g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOENT))
			vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_NOT_FOUND);
		if (g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_EXIST))
			vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_CONFLICT);
		if (g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_PERM))
			vmq_answer_text(answer, VMQ_ERROR_CODE, EMQX_ERROR_FORBIDDEN);
		if (g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOSPC) &&
		    vmq_request_get(request, "default_roles") != NULL) /* from emqx_users.c */
			vmq_answer_text(answer, VMQ_ERROR_CODE, VMQ_ERROR_UNAVAILABLE);
		return VMQ_ANSWER_DONE;
	}
	if (change->step == STEP_CHECK)
		return VMQ_ANSWER_DONE;
	if (change->step != STEP_CONFIRM)
		return change->step == STEP_HASH ? VMQ_ANSWER_LATER : VMQ_ANSWER_MORE;
	if (vmq_registry_confirm(&change->saving, answer, action->what, change->name,
	                         change->result) != VMQ_ANSWER_DONE)
		return VMQ_ANSWER_LATER;
	/* A change that could not be confirmed may hold, too, so the password also follows an error. */
	if (vmq_request_get(request, "generate") != NULL) {
		vmq_answer_line(answer, "password");
		vmq_answer_text(answer, "password", change->password);
	}
	if (change->roles != NULL)
		manage_answer_roles(answer, change->name, change->roles);
	if (change->version != 0)
		put_version(answer, change->version);
	if (action->takes_all_topics)
		manage_warn_of_topics(change, request, answer);
	warn_of_earlier_users(change, answer);
	warn_of_emptied(change, answer);
	return VMQ_ANSWER_DONE;
}

/* Appends "field=a,b". */
static bool
append_list(GString *value, const char *field, const char *list, GError **error)
{
	g_auto(GStrv) items = accounts_split(list);
	g_autofree char *joined = g_strjoinv(",", items);

	if (strpbrk(joined, "\r\n") != NULL)
		return refuse(error, "%s: separate the items with commas, not with lines", field);
	g_string_append_printf(value, "%s=%s\n", field, joined);
	return true;
}

/* ---- users ---- */

static bool
is_in_a_file(const Settings *settings, const char *username)
{
	for (unsigned i = 0; i < settings->all->len; i++) {
		const Policy *policy = settings->all->pdata[i];

		if (policy->accounts_at != 0 &&
		    policy_has_user(policy, policy->accounts_at - 1, username))
			return true;
	}
	return false;
}

static bool
is_role(const Settings *settings, const char *name)
{
	for (unsigned i = 0; i < settings->all->len; i++)
		if (g_hash_table_contains(((const Policy *) settings->all->pdata[i])->acl->roles,
		                          name))
			return true;
	return manage_find(ACCOUNTS_ROLE, name) != NULL;
}

/* A role that the registry has never had is in an ACL file of the node that has checked the request. */
static bool
is_role_elsewhere(const Change *change, const char *name)
{
	return change->stage == VMQ_STAGE_PASSED_ON &&
	       vmq_registry_find(ACCOUNTS_ROLE, name) == NULL;
}

bool
manage_check_roles(const Change *change, const char *list, GError **error)
{
	g_auto(GStrv) roles = accounts_split(list);

	for (char **role = roles; *role != NULL; role++)
		if (!is_role(change->settings, *role) && !is_role_elsewhere(change, *role))
			return refuse(error, "there is no role \"%s\": \"role set\" makes it",
			              *role);
	return true;
}

static bool
check_roles(const Change *change, const VmqRequest *request, GError **error)
{
	return manage_check_roles(change, vmq_request_get(request, "roles"), error);
}

bool
manage_check_new_user(const Change *change, const VmqRequest *request, GError **error)
{
	bool is_checked = change->stage == VMQ_STAGE_PASSED_ON, is_used = is_checked;

	for (unsigned i = 0; i < change->settings->all->len; i++)
		is_used |= ((const Policy *) change->settings->all->pdata[i])->accounts_at != 0;
	if (!is_used)
		return refuse(error, "no listener would accept this user: cluster_users is off");
	if (manage_find(ACCOUNTS_USER, change->name) != NULL)
		return manage_refuse(G_FILE_ERROR_EXIST, error,
		                     "this user exists already: \"user passwd\" and \"user roles\" "
		                     "change it");
	if (!is_checked && is_in_a_file(change->settings, change->name))
		return manage_refuse(G_FILE_ERROR_EXIST, error,
		                     "a password file has this user, and would decide about it: "
		                     "remove it there first, and reload");
	return check_roles(change, request, error);
}

static bool
has_any_role(const Settings *settings)
{
	for (unsigned i = 0; i < settings->all->len; i++)
		if (g_hash_table_size(((const Policy *) settings->all->pdata[i])->acl->roles) > 0)
			return true;
	return accounts_have_roles();
}

bool
manage_check_topics(const Change *change, const VmqRequest *request, GError **error)
{
	bool has_roles = vmq_request_get(request, "roles") != NULL;

	if (vmq_request_get(request, "all_topics") != NULL)
		return !has_roles ||
		       refuse(error, "roles limit the topics: give either --roles or --all-topics");
	if (has_roles || change->stage == VMQ_STAGE_PASSED_ON ||
	    !has_open_listener(change->settings) || !has_any_role(change->settings))
		return true;
	return refuse(error,
	              "a new user without roles could use every topic: name its roles with "
	              "--roles, or allow every topic with --all-topics (all_topics in JSON)");
}

static bool
check_add(const Change *change, const VmqRequest *request, GError **error)
{
	return manage_check_new_user(change, request, error) &&
	       manage_check_topics(change, request, error);
}

bool
manage_check_old_user(const Change *change, const VmqRequest *request, GError **error)
{
	if (manage_find(ACCOUNTS_USER, change->name) != NULL)
		return check_roles(change, request, error);
	return manage_refuse(G_FILE_ERROR_NOENT, error,
	                     is_in_a_file(change->settings, change->name)
	                             ? "this user is in a password file: use vibemq-passwd"
	                             : "there is no such user; \"user list\" lists them");
}

/* Whoever sets the rights or the password of a user can log in with these rights. */
static bool
check_payloads(unsigned rights, const VmqRequest *request, GError **error)
{
	if (!(rights & VMQ_CONSOLE_PAYLOADS) || vmq_request_may_see_payloads(request))
		return true;
	return refuse(error, "this needs the right \"payloads\", because the user would have it; "
	                     "a request that names another node loses that right");
}

static bool
check_passwd(const Change *change, const VmqRequest *request, GError **error)
{
	const Account *account = accounts_find(change->name);

	return manage_check_old_user(change, request, error) &&
	       check_payloads(account != NULL ? account->console : 0, request, error);
}

static bool
check_console(const Change *change, const VmqRequest *request, GError **error)
{
	unsigned rights;

	if (!accounts_read_console(change->console, &rights))
		return refuse(error, "rights: there are only read, change and payloads");
	if (rights != 0 && change->stage != VMQ_STAGE_PASSED_ON &&
	    is_in_a_file(change->settings, change->name))
		return refuse(error,
		              "users of password files cannot log in at the console: remove it "
		              "there, reload, and make it with \"user add --hash\"");
	return manage_check_old_user(change, request, error) &&
	       check_payloads(rights, request, error);
}

/* Tells all nodes that the user's clients may stay, if only the hash of its password changes. */
static void
append_rehashed(GString *value, const Change *change, const VmqEntry *old)
{
	const Account *account = old != NULL ? old->object : NULL;

	if (account != NULL && g_strcmp0(change->old_hash, account->hash) == 0 &&
	    g_strcmp0(change->hash, account->hash) != 0)
		g_string_append_printf(value, "rehashed=%" G_GUINT64_FORMAT "\n", old->stamp);
}

bool
manage_put_user(Change *change, const char *roles, GError **error)
{
	const VmqEntry  *old = manage_find(ACCOUNTS_USER, change->name);
	const Account   *account = old != NULL ? old->object : NULL;
	g_autofree char *key = g_strconcat(ACCOUNTS_USER, change->name, NULL);
	g_autofree char *old_hash = old != NULL ? vmq_registry_get_field(old->value, "hash") : NULL;
	g_autofree char *old_roles =
		old != NULL ? vmq_registry_get_field(old->value, "roles") : NULL;
	g_autofree char *old_console =
		account != NULL ? vmq_registry_get_field(old->value, "console") : NULL;
	const char *console = change->console != NULL ? change->console : old_console;
	const char *hash = change->hash != NULL ? change->hash : old_hash;
	g_autoptr(GString) value = g_string_new(NULL);

	g_string_printf(value, "hash=%s\n", hash != NULL ? hash : "");
	append_rehashed(value, change, old);
	/* Whoever takes the last role away does not mean to allow everything. */
	if (roles != NULL || (old != NULL && (account == NULL || account->is_limited)))
		g_string_append(value, "limited=true\n");
	if (console != NULL && *console != '\0' && !append_list(value, "console", console, error))
		return false;
	change->result = old != NULL ? "changed" : "added";
	return append_list(value, "roles", roles != NULL ? roles : old_roles, error) &&
	       (old != NULL ? vmq_registry_change(old, value->str, error)
	                    : vmq_registry_add(key, value->str, 0, error));
}

static bool
put_user(Change *change, const VmqRequest *request, GError **error)
{
	return manage_put_user(change, vmq_request_get(request, "roles"), error);
}

/* The old password was checked for one version of the user, and says nothing about a later one. */
static bool
check_version(const Change *change, const VmqRequest *request, GError **error)
{
	VmqStamp        version = g_ascii_strtoull(vmq_request_get(request, "version"), NULL, 10);
	const VmqEntry *user = manage_find(ACCOUNTS_USER, change->name);

	if (user != NULL && user->stamp == version &&
	    (change->stage == VMQ_STAGE_PASSED_ON ||
	     vmq_operators_get()->find(change->name).rights != 0))
		return true;
	return manage_refuse(
		G_FILE_ERROR_EXIST, error,
		"this user was changed meanwhile, so the password was not: log in again");
}

/* An operator may just be taking a right away at another node, and this must not bring it back. */
static bool
put_own_password(Change *change, G_GNUC_UNUSED const VmqRequest *request, GError **error)
{
	const VmqEntry *old = manage_find(ACCOUNTS_USER, change->name);
	g_auto(GStrv) lines = g_strsplit(old->value, "\n", -1);
	g_autoptr(GString) value = g_string_new(NULL);

	g_string_printf(value, "hash=%s\nchanged_s=%" G_GINT64_FORMAT "\n", change->hash,
	                g_get_real_time() / G_USEC_PER_SEC);
	append_rehashed(value, change, old);
	for (char **line = lines; *line != NULL; line++)
		if (**line != '\0' && !g_str_has_prefix(*line, "hash=") &&
		    !g_str_has_prefix(*line, "changed_s=") && !g_str_has_prefix(*line, "rehashed="))
			g_string_append_printf(value, "%s\n", *line);
	if (!vmq_registry_amend(old, value->str, error))
		return false;
	change->result = "changed";
	change->version = manage_find(ACCOUNTS_USER, change->name)->stamp;
	return true;
}

bool
manage_remove_user(Change *change, G_GNUC_UNUSED const VmqRequest *request, GError **error)
{
	change->result = "removed";
	return vmq_registry_change(manage_find(ACCOUNTS_USER, change->name), NULL, error);
}

/* ---- roles ---- */

/* Of the commands that set a role, only EMQX_ROLE_SET has the argument default_roles. */
static GString *
begin_role(const VmqRequest *request)
{
	return g_string_new(vmq_request_get(request, "default_roles") != NULL ? "emqx=true\n" : "");
}

/* A file gets only a warning for a doubtful filter. Here somebody waits, and can correct it. */
bool
manage_check_role(const Change *change, const VmqRequest *request, GError **error)
{
	g_autofree char *key = g_strconcat(ACCOUNTS_ROLE, change->name, NULL);
	g_autoptr(GString) value = begin_role(request);
	g_autofree char *lockout = unlimited_check_role(change->settings);

	if (lockout != NULL)
		return refuse(error, "%s", lockout);
	for (size_t i = 0; i < G_N_ELEMENTS(lists_of_roles); i++) {
		const char *list = vmq_request_get(request, lists_of_roles[i]);
		g_auto(GStrv) filters = accounts_split(list);

		for (char **filter = filters; *filter != NULL; filter++)
			if (roles_find_doubt(*filter) != NULL)
				return refuse(error, "%s: %s (in \"%.500s\")", lists_of_roles[i],
				              roles_find_doubt(*filter), *filter);
		if (!append_list(value, lists_of_roles[i], list, error))
			return false;
	}
	return vmq_registry_check(key, value->str, error);
}

/* An omitted list becomes empty. That narrows the role, except for this one. */
static bool
check_role_set(const Change *change, const VmqRequest *request, GError **error)
{
	const VmqEntry  *old = manage_find(ACCOUNTS_ROLE, change->name);
	g_autofree char *denied = old != NULL ? vmq_registry_get_field(old->value, "deny") : NULL;

	if (!manage_check_role(change, request, error))
		return false;
	return denied == NULL || *denied == '\0' || vmq_request_get(request, "deny") != NULL ||
	       refuse(error, "this would lift the denials of the role: also give --deny, with the "
	                     "filters that \"role list\" shows, or with '' to remove them");
}

bool
manage_put_role(Change *change, const VmqRequest *request, GError **error)
{
	const VmqEntry  *old = manage_find(ACCOUNTS_ROLE, change->name);
	g_autofree char *key = g_strconcat(ACCOUNTS_ROLE, change->name, NULL);
	g_autoptr(GString) value = begin_role(request);

	for (size_t i = 0; i < G_N_ELEMENTS(lists_of_roles); i++) {
		const char      *list = vmq_request_get(request, lists_of_roles[i]);
		g_autofree char *had =
			old != NULL ? vmq_registry_get_field(old->value, lists_of_roles[i]) : NULL;

		if (!append_list(value, lists_of_roles[i], list, error))
			return false;
		change->has_emptied[i] = list == NULL && had != NULL && *had != '\0';
	}
	change->result = old != NULL ? "changed" : "added";
	change->is_first_role = !accounts_have_roles();
	return old != NULL ? vmq_registry_change(old, value->str, error)
	                   : vmq_registry_add(key, value->str, 0, error);
}

bool
manage_check_unused(Change *change, const VmqEntry *except, GError **error)
{
	const VmqEntry  *role = manage_find(ACCOUNTS_ROLE, change->name);
	g_autofree char *last = g_steal_pointer(&change->after);
	const char      *after = last;

	if (role == NULL)
		return manage_refuse(G_FILE_ERROR_NOENT, error,
		                     "there is no such role; \"role list\" lists them");
	do {
		const VmqEntry *user = vmq_registry_next(ACCOUNTS_USER, after);
		const Account  *account = user != NULL ? user->object : NULL;

		if (user == NULL)
			return true;
		if (account != NULL && user != except &&
		    g_strv_contains((const char *const *) account->roles, change->name))
			return manage_refuse(
				G_FILE_ERROR_EXIST, error,
				"the user \"%s\" has this role: \"user roles\" changes that",
				user->key + strlen(ACCOUNTS_USER));
		after = user->key;
		vmq_answer_charge(change->answer, 1);
	} while (!vmq_answer_is_full(change->answer));
	change->after = g_strdup(after);
	return true;
}

/* Not while a user has it: the role may deny what another one grants. */
static bool
remove_role(Change *change, G_GNUC_UNUSED const VmqRequest *request, GError **error)
{
	if (!manage_check_unused(change, NULL, error))
		return false;
	if (change->after != NULL)
		return true;
	change->result = "removed";
	return vmq_registry_change(manage_find(ACCOUNTS_ROLE, change->name), NULL, error);
}

#define DEFINE_RUN(name_, ...)                                                                 \
	static VmqAnswerState name_(void *state, const VmqRequest *request, VmqAnswer *answer, \
	                            G_GNUC_UNUSED uint64_t *position)                          \
	{                                                                                      \
		return manage_run(&(Action){__VA_ARGS__}, state, request, answer);             \
	}

DEFINE_RUN(run_user_add, "user", true, check_add, put_user, .takes_all_topics = true)
DEFINE_RUN(run_user_passwd, "user", true, check_passwd, put_user)
DEFINE_RUN(run_own_password, "user", true, check_version, put_own_password)
DEFINE_RUN(run_user_console, "user", false, check_console, put_user)
DEFINE_RUN(run_user_roles, "user", false, manage_check_old_user, put_user)
DEFINE_RUN(run_user_remove, "user", false, manage_check_old_user, manage_remove_user)
DEFINE_RUN(run_role_set, "role", false, check_role_set, manage_put_role)
DEFINE_RUN(run_role_remove, "role", false, NULL, remove_role)

/* ---- lists ---- */

static void
put_field(VmqAnswer *answer, const VmqEntry *entry, const char *field)
{
	g_autofree char *text = vmq_registry_get_field(entry->value, field);

	vmq_answer_text(answer, field, text != NULL ? text : "");
}

static void
put_entry(VmqAnswer *answer, const Settings *settings, const char *what, const char *name,
          const VmqEntry *entry)
{
	vmq_answer_line(answer, what);
	vmq_answer_text(answer, what, name);
	if (g_str_equal(what, "user"))
		put_field(answer, entry, "roles");
	if (g_str_equal(what, "user") && entry->object != NULL &&
	    ((const Account *) entry->object)->console != 0)
		put_field(answer, entry, "console");
	if (g_str_equal(what, "user") && entry->object != NULL &&
	    !((const Account *) entry->object)->is_limited && has_open_listener(settings))
		vmq_answer_switch(answer, "every_topic", true);
	for (size_t i = 0; g_str_equal(what, "role") && i < G_N_ELEMENTS(lists_of_roles); i++)
		put_field(answer, entry, lists_of_roles[i]);

	g_autofree char *changed_s = vmq_registry_get_field(entry->value, "changed_s");

	vmq_answer_number(answer, "changed_s",
	                  changed_s != NULL ? g_ascii_strtoll(changed_s, NULL, 10)
	                                    : (int64_t) (entry->stamp >> 16) / 1000);
}

static uint64_t
get_number(const VmqRequest *request, const char *argument, uint64_t otherwise)
{
	const char *text = vmq_request_get(request, argument);

	return text != NULL ? g_ascii_strtoull(text, NULL, 10) : otherwise;
}

/*
 * Looks only at the names that begin as the pattern does. The state is the last key that was looked at,
 * and `n_found` counts the matches. Only EMQX_USER_LIST has the arguments skip and count.
 */
static VmqAnswerState
list(const char *what, void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *n_found)
{
	const Settings  *settings = atomic_load((_Atomic(Settings *) *) state);
	const char      *pattern = vmq_request_get(request, what);
	const char      *after = vmq_request_get(request, "after");
	uint64_t         skip = get_number(request, "skip", 0);
	uint64_t         count = get_number(request, "count", UINT64_MAX);
	g_autofree char *start = g_strndup(pattern, pattern != NULL ? strcspn(pattern, "*?") : 0);
	g_autofree char *prefix = g_strconcat(what, "/", start, NULL);
	bool             is_plain = pattern != NULL && g_str_equal(pattern, start);
	void           **slot = vmq_request_get_slot(request, g_free);
	g_autofree char *last =
		*slot != NULL ? g_steal_pointer(slot) : g_strconcat(what, "/", after, NULL);

	after = last;
	for (; !vmq_answer_is_full(answer); vmq_answer_charge(answer, 1)) {
		const VmqEntry *entry = vmq_registry_next(prefix, after);

		if (entry == NULL)
			return VMQ_ANSWER_DONE;

		const char *name = entry->key + strlen(what) + 1;

		if (entry->value != NULL &&
		    (pattern == NULL || g_pattern_match_simple(pattern, name)) &&
		    ++*n_found > skip && *n_found - skip <= count)
			put_entry(answer, settings, what, name, entry);
		if (is_plain) /* a name comes before all others that begin with it */
			return VMQ_ANSWER_DONE;
		after = entry->key;
	}
	*slot = g_strdup(after);
	return VMQ_ANSWER_MORE;
}

VmqAnswerState
manage_list_users(void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	return list("user", state, request, answer, position);
}

static VmqAnswerState
run_role_list(void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	return list("role", state, request, answer, position);
}

/* ---- the table ---- */

/* clang-format off */
#define NAME_OF(what_) \
	{.name = (what_), .value = "NAME", .help = "the name of the " what_, .is_first = true, \
	 .is_required = true}
#define SECRET \
	{.name = "password", .value = "PASSWORD", \
	 .help = "vibemqctl asks for it, or reads a line of its standard input"}, \
	{.name = "generate", .help = "instead of a password: make a random one, and show it once"}, \
	{.name = "hash", .value = "HASH", .help = "instead of a password: its hash, as in a password file"}
#define ROLES(is_required_) \
	{.name = "roles", .value = "ROLE,...", .help = "all roles of the user", .is_required = (is_required_)}
#define LIKE(what_) \
	{.name = (what_), .value = "PATTERN", .is_first = true, \
	 .help = "only names that are like this: * stands for any text, ? for a character"}, \
	{.name = "after", .value = "NAME", .help = "only names that come after this one"}

static const VmqArgument of_user_add[] = {
	NAME_OF("user"), ROLES(false), MANAGE_ALL_TOPICS, SECRET, {.name = NULL},
};
static const VmqArgument of_user_passwd[] = {NAME_OF("user"), SECRET, {.name = NULL}};
static const VmqArgument of_own_password[] = {
	NAME_OF("user"),
	{.name = "version", .value = "VERSION", .is_required = true, .help = "of the user"},
	{.name = "password", .value = "PASSWORD", .is_required = true, .help = "the new one"},
	{.name = NULL},
};
static const VmqArgument of_user_roles[] = {NAME_OF("user"), ROLES(true), {.name = NULL}};
static const VmqArgument of_user_console[] = {
	NAME_OF("user"),
	{.name = "rights", .value = "RIGHT,...", .is_required = true,
	 .help = "all that it may do there: read, change, payloads; none: it cannot log in"},
	{.name = NULL},
};
static const VmqArgument of_user_remove[] = {NAME_OF("user"), {.name = NULL}};
static const VmqArgument of_user_list[] = {LIKE("user"), {.name = NULL}};
static const VmqArgument of_role_remove[] = {NAME_OF("role"), {.name = NULL}};
static const VmqArgument of_role_list[] = {LIKE("role"), {.name = NULL}};
static const VmqArgument of_role_set[] = {
	NAME_OF("role"),
	{.name = "publish", .value = "FILTER,...", .help = "the topics that it may publish to"},
	{.name = "subscribe", .value = "FILTER,...", .help = "the filters that it may subscribe to"},
	{.name = "deny", .value = "FILTER,...", .help = "the topics that are forbidden"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{"user-add", "makes a user for all nodes", of_user_add,
	 MANAGE_CHANGES | VMQ_COMMAND_STORES_NAMES, .run = run_user_add},
	{"user-passwd", "changes the password of a user", of_user_passwd, MANAGE_CHANGES,
	 .run = run_user_passwd},
	{VMQ_OWN_PASSWORD, "sets the password of a user who has proved the old one", of_own_password,
	 MANAGE_CHANGES | VMQ_COMMAND_INTERNAL, .run = run_own_password},
	{"user-roles", "replaces the roles of a user", of_user_roles, MANAGE_CHANGES,
	 .run = run_user_roles},
	{"user-console", "lets a user log in at the web console", of_user_console, MANAGE_CHANGES,
	 .run = run_user_console},
	{"user-remove", "removes a user, and disconnects its clients", of_user_remove, MANAGE_CHANGES,
	 .run = run_user_remove},
	{"user-list", "lists the users, except those of password files", of_user_list,
	 VMQ_COMMAND_ONE_NODE, .run = manage_list_users},
	{"role-set", "makes a role for all nodes, or replaces all of its filters", of_role_set,
	 MANAGE_CHANGES | VMQ_COMMAND_STORES_NAMES, .run = run_role_set},
	{"role-remove", "removes a role, if no user has it", of_role_remove, MANAGE_CHANGES,
	 .run = run_role_remove},
	{"role-list", "lists the roles, except those of files", of_role_list,
	 VMQ_COMMAND_ONE_NODE, .run = run_role_list},
	{.name = NULL},
};
/* clang-format on */

void
manage_start(VmqHost *host, _Atomic(Settings *) *settings)
{
	vmq_commands_add(host, commands, settings);
}

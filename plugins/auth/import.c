/* SPDX-License-Identifier: Apache-2.0 */
/* import.c - the internal commands behind "vibemqctl user import" */
#include "import.h"

#include "manage_priv.h"
#include "password/accounts.h"

#include <vibemq/log.h>

#include <stdatomic.h>

#define refuse(error_, ...) manage_refuse(G_FILE_ERROR_INVAL, error_, __VA_ARGS__)

typedef enum { LOAD_ADDED, LOAD_CHANGED, LOAD_UNCHANGED, LOAD_REFUSED } Loaded;

static char **
read_lines(const VmqRequest *request)
{
	gsize              size;
	g_autofree guchar *data = g_base64_decode(vmq_request_get(request, "data"), &size);
	g_autofree char   *text = g_strndup(size > 0 ? (const char *) data : "", size);

	return g_strsplit(text, "\n", -1);
}

static bool
only_checks(const VmqRequest *request)
{
	return vmq_request_get(request, "check") != NULL ||
	       vmq_request_get_stage(request) == VMQ_STAGE_CHECKS;
}

static bool
has_roles(const Account *account, const char *roles)
{
	g_auto(GStrv) list = accounts_split(roles);

	return roles == NULL ||
	       (account->is_limited &&
	        g_strv_equal((const char *const *) list, (const char *const *) account->roles));
}

static Loaded
load_user(Change *user, const VmqRequest *request, GError **error)
{
	const VmqEntry  *old = manage_find(ACCOUNTS_USER, user->name);
	const Account   *account = old != NULL ? old->object : NULL;
	bool             has_hash = account != NULL && g_str_equal(account->hash, user->hash);
	const char      *roles = vmq_request_get(request, "roles");
	g_autofree char *key = g_strconcat(ACCOUNTS_USER, user->name, NULL);
	g_autofree char *value = g_strconcat("hash=", user->hash, "\nroles=", roles, NULL);

	if (has_hash && has_roles(account, roles))
		return LOAD_UNCHANGED;
	if (old != NULL && vmq_request_get(request, "replace") == NULL) {
		refuse(error, "this user exists already: --replace changes it");
		return LOAD_REFUSED;
	}
	if (old == NULL && !manage_check_new_user(user, request, error))
		return LOAD_REFUSED;
	/* With another password, the file may mean another person with the same name. */
	if (!has_hash && (account == NULL || g_strcmp0(user->old_hash, account->hash) != 0))
		user->console = "";
	if (only_checks(request) ? !vmq_registry_check(key, value, error)
	                         : !manage_put_user(user, roles, error))
		return LOAD_REFUSED;
	return old != NULL ? LOAD_CHANGED : LOAD_ADDED;
}

static bool
has_new_user(char **lines)
{
	for (char **line = lines; *line != NULL && **line != '\0'; line++) {
		g_auto(GStrv) fields = g_strsplit(*line, "\t", 3);

		if (fields[1] != NULL && manage_find(ACCOUNTS_USER, fields[1]) == NULL)
			return true;
	}
	return false;
}

static bool
load_users(const Change *all, const VmqRequest *request, VmqAnswer *answer, GError **error)
{
	g_auto(GStrv) lines = read_lines(request);
	unsigned n[LOAD_REFUSED + 1] = {0};

	if (!manage_check_roles(all, vmq_request_get(request, "roles"), error) ||
	    (has_new_user(lines) && !manage_check_topics(all, request, error)))
		return false;
	for (char **line = lines; *line != NULL && **line != '\0'; line++) {
		g_auto(GStrv) fields = g_strsplit(*line, "\t", 4);
		g_autoptr(GError) fault = NULL;

		if (g_strv_length(fields) >= 3) {
			Change user = *all;

			user.name = fields[1];
			user.hash = fields[2];
			user.old_hash = fields[3];
			n[load_user(&user, request, &fault)]++;
		} else {
			refuse(&fault, "a line needs a place, a name and a hash");
		}
		if (fault == NULL)
			continue;
		if (all->stage == VMQ_STAGE_CHECKS) /* the primary would not repeat all checks */
			return refuse(error, "%s", fault->message);
		vmq_answer_line(answer, "refused");
		vmq_answer_number(answer, "place", g_ascii_strtoll(*line, NULL, 10));
		vmq_answer_text(answer, "why", fault->message);
	}
	if (n[LOAD_ADDED] > 0)
		manage_warn_of_topics(all, request, answer);
	vmq_answer_line(answer, "loaded");
	vmq_answer_number(answer, "added", n[LOAD_ADDED]);
	vmq_answer_number(answer, "changed", n[LOAD_CHANGED]);
	vmq_answer_number(answer, "unchanged", n[LOAD_UNCHANGED]);
	if (!only_checks(request))
		vmq_info("auth", "an operator imports users: %u were added, and %u changed",
		         n[LOAD_ADDED], n[LOAD_CHANGED]);
	return true;
}

static VmqAnswerState
run_load(void *state, const VmqRequest *request, VmqAnswer *answer, uint64_t *position)
{
	g_autoptr(GError) error = NULL;

	if ((*position)++ == 0) {
		Change all = {.settings = atomic_load((_Atomic(Settings *) *) state),
		              .stage = vmq_request_get_stage(request)};

		if (!load_users(&all, request, answer, &error))
			vmq_answer_error(answer, "%s", error->message);
		if (error != NULL || only_checks(request))
			return VMQ_ANSWER_DONE;
	}
	return vmq_registry_confirm(vmq_request_get_state(request, sizeof(VmqSaving), NULL), answer,
	                            "users", NULL, "imported");
}

/* vibemqctl compares its plain passwords with these hashes, which would keep the broker busy. */
static VmqAnswerState
run_hashes(G_GNUC_UNUSED void *state, const VmqRequest *request, VmqAnswer *answer,
           uint64_t *position)
{
	g_auto(GStrv) names = read_lines(request);

	while (names[*position] != NULL && !vmq_answer_is_full(answer)) {
		const char    *name = names[(*position)++];
		const Account *account = accounts_find(name);

		if (account == NULL)
			continue;
		vmq_answer_line(answer, "hash");
		vmq_answer_text(answer, "user", name);
		vmq_answer_text(answer, "hash", account->hash);
	}
	return names[*position] != NULL ? VMQ_ANSWER_MORE : VMQ_ANSWER_DONE;
}

/* clang-format off */
static const VmqArgument of_load[] = {
	{.name = "data", .value = "BASE64", .is_required = true,
	 .help = "a line for each user, with tabs: its place in the file, its name, its hash, and "
	         "perhaps the stored hash, if that is of the same password"},
	{.name = "roles", .value = "ROLE,...", .help = "all roles of the users"},
	MANAGE_ALL_TOPICS,
	{.name = "replace", .help = "users that exist are changed"},
	{.name = "check", .help = "only check the users"},
	{.name = NULL},
};
static const VmqArgument of_hashes[] = {
	{.name = "data", .value = "BASE64", .is_required = true, .help = "a name on each line"},
	{.name = NULL},
};

static const VmqCommand commands[] = {
	{"user-load", "makes many users", of_load, MANAGE_CHANGES | VMQ_COMMAND_INTERNAL,
	 .run = run_load},
	{"user-hashes", "shows the hashes of some users", of_hashes,
	 (MANAGE_CHANGES & ~VMQ_COMMAND_CHANGES) | VMQ_COMMAND_INTERNAL, .run = run_hashes},
	{.name = NULL},
};
/* clang-format on */

void
import_start(VmqHost *host, _Atomic(Settings *) *settings)
{
	vmq_commands_add(host, commands, settings);
}

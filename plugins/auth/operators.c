/* SPDX-License-Identifier: Apache-2.0 */
#include "operators.h"

#include "password/accounts.h"
#include "password/users.h"

static _Atomic(Settings *) *current;

/* Why the user may not log in, whatever the password is; NULL: it may. */
static const char *
find_obstacle(const char *user)
{
	const Settings *settings = atomic_load(current);
	const Account  *account = accounts_find(user);

	if (account == NULL)
		return "no such user was made with \"vibemqctl user add NAME\"; users of password "
		       "files cannot log in here";
	if (account->console == 0)
		return "the user has no console rights, which "
		       "\"vibemqctl user console NAME --rights read\" gives";
	if (vmq_user_is_banned(user))
		return "the user is banned";
	for (unsigned i = 0; i < settings->all->len; i++) {
		const Policy *policy = settings->all->pdata[i];

		if (policy->accounts_at != 0 &&
		    !policy_has_user(policy, policy->accounts_at - 1, user))
			return NULL;
	}
	return "cluster_users is off, or a password file has the same user";
}

static VmqOperator
find(const char *user)
{
	if (find_obstacle(user) != NULL)
		return (VmqOperator){0};
	return (VmqOperator){accounts_find(user)->console,
	                     vmq_registry_find(ACCOUNTS_USER, user)->stamp};
}

static void *
check(const VmqLoginAttempt *attempt)
{
	const Settings *settings = atomic_load(current);

	return users_check_login(settings->passwords, attempt, find_obstacle(attempt->user));
}

void
operators_start(_Atomic(Settings *) *settings)
{
	static const VmqOperators operators = {find, check, checks_forget_login,
	                                       checks_get_network};

	current = settings;
	vmq_operators_set(&operators);
}

void
operators_stop(void)
{
	vmq_operators_set(NULL);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* unlimited.c - clients that no stored user, ACL file, token or service limits */
#include "unlimited.h"

#include "password/accounts.h"
#include "rights/login_rights.h"

#include <internal/control.h>
#include <internal/start_check.h>

#include <stdatomic.h>

#define REMEDY                                                                                   \
	"in the plugin auth, write \"all_topics: true\" to give them every topic, or "           \
	"\"all_topics: false\" to admit only those that have a stored user, or limit them with " \
	"an acl file"

static _Atomic(Settings *) *present;

bool
unlimited_is_refused(const Policy *policy, const char *username, CheckedBy kind,
                     const void *own_rights)
{
	if (policy_limits_all(policy) || policy->all_topics == ALL_TOPICS_TRUE ||
	    (policy->all_topics == ALL_TOPICS_UNSET && !accounts_have_roles()))
		return false;
	if (kind == CHECKED_BY_TOKEN ? own_rights != NULL : login_rights_has_rules(own_rights))
		return false;
	return policy->accounts_at == 0 || accounts_find(username) == NULL;
}

static char *
explain(const Settings *settings)
{
	return g_strdup_printf("roles do not limit %s, so these are refused once a role "
	                       "exists: " REMEDY,
	                       settings->unlimited);
}

char *
unlimited_check_role(const Settings *settings)
{
	return settings->unlimited != NULL && !accounts_have_roles() ? explain(settings) : NULL;
}

/* If clients are locked out already, other changes must still be possible, such as a new certificate. */
bool
unlimited_check_reload(const Settings *settings, const VmqConf *conf, GError **error)
{
	if (present == NULL || settings->unlimited == NULL || !accounts_have_roles() ||
	    atomic_load(present)->unlimited != NULL)
		return true;

	g_autofree char *why = explain(settings);

	vmq_conf_set_error(conf, error, NULL, "%s", why);
	return false;
}

static void
on_first_role(void)
{
	const Settings  *settings = atomic_load(present);
	g_autofree char *why = settings->unlimited != NULL ? explain(settings) : NULL;

	if (why != NULL)
		vmq_error("auth", "a role has come from another node or a backup, but %s", why);
}

static char *
check_start(G_GNUC_UNUSED void *unused)
{
	const Settings *settings = atomic_load(present);

	accounts_watch_roles(on_first_role);
	return settings->unlimited != NULL && accounts_have_roles() ? explain(settings) : NULL;
}

static void
check_health(G_GNUC_UNUSED void *unused, VmqHealth *health)
{
	const Settings *settings = atomic_load(present);

	if (settings->unlimited != NULL && accounts_have_roles())
		vmq_health_report(health, VMQ_DEGRADED, "no_role", REMEDY,
		                  "a role exists, so %s are refused", settings->unlimited);
}

void
unlimited_start(VmqHost *host, _Atomic(Settings *) *settings)
{
	present = settings;
	vmq_start_add_check(check_start, NULL);
	vmq_health_add_check(host, check_health, NULL);
}

void
unlimited_stop(void)
{
	present = NULL;
}

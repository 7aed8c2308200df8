/* SPDX-License-Identifier: Apache-2.0 */
/* check_config.c - vibemqd --check-config: finds what would keep the broker from starting */
#include "daemon/check_config.h"

#include "conf/conf.h"
#include "daemon/check_addresses.h"
#include "daemon/listener_guard.h"
#include "net/tls/certificates.h"
#include "plugin/plugin.h"

#include <errno.h>
#include <gio/gio.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <unistd.h>

/* etc/vibemqd.service, etc/sysusers.d/vibemqd.conf */
#define SERVICE_USER "vibemq"

#define IF_FOLDER_IS_MADE "this is right if the service makes the folder when it starts"

/*
 * root can read files that the broker cannot. Returns the name of the user that this process has become; NULL
 * without `error`: it stays what it is.
 */
static const char *
become_service_user(const char *name, GError **error)
{
	const struct passwd *user =
		geteuid() == 0 ? getpwnam(name != NULL ? name : SERVICE_USER) : NULL;

	if (user == NULL && name == NULL)
		return NULL;
	if (user != NULL && initgroups(user->pw_name, user->pw_gid) == 0 &&
	    setgid(user->pw_gid) == 0 && setuid(user->pw_uid) == 0)
		return g_intern_string(user->pw_name);
	g_set_error(error, G_IO_ERROR, G_IO_ERROR_FAILED, "--user %s: %s", name,
	            geteuid() != 0 ? "only root can check as another user"
	            : user == NULL ? "there is no such user"
	                           : g_strerror(errno));
	return NULL;
}

/* When it is no mistake that a listener cannot be opened here; NULL: always a mistake. */
static const char *
find_excuse(const GError *error, bool is_other_user)
{
	if (g_error_matches(error, G_IO_ERROR, G_IO_ERROR_ADDRESS_IN_USE))
		return "this is right if it is the running broker";
	if (g_error_matches(error, G_IO_ERROR, G_IO_ERROR_NOT_FOUND))
		return IF_FOLDER_IS_MADE;
	if (is_other_user && g_error_matches(error, G_IO_ERROR, G_IO_ERROR_PERMISSION_DENIED))
		return "this is right if the service has the capability";
	return NULL;
}

static bool
check_listeners(const Settings *settings, bool is_other_user, GError **error)
{
	bool is_valid = true;

	for (unsigned i = 0; i < settings->n_listeners && is_valid; i++) {
		g_autoptr(GError) problem = NULL;

		if (settings_prepare_listener(settings, i, &problem))
			continue;

		const char *excuse = find_excuse(problem, is_other_user);

		is_valid = excuse != NULL;
		if (is_valid)
			fprintf(stderr, "%s; %s\n", problem->message, excuse);
		else
			g_propagate_error(error, g_steal_pointer(&problem));
	}
	listeners_free();
	return is_valid;
}

/* The socket itself is not tried: it may be that of the running broker. */
static void
check_control(const Settings *settings)
{
	if (settings->control == NULL || settings->control_path == NULL)
		return;

	g_autofree char *folder = g_path_get_dirname(settings->control_path);
	g_autoptr(GError) problem = NULL;

	if (access(folder, F_OK) == 0 || errno != ENOENT)
		return;
	vmq_conf_set_error(settings->control, &problem, "path", "there is no folder %s", folder);
	fprintf(stderr, "%s; %s\n", problem->message, IF_FOLDER_IS_MADE);
}

int
check_config(const char *file, const char *user, BrokerLoad load)
{
	g_autoptr(GError) error = NULL;
	g_autoptr(GPtrArray) mistakes =
		g_ptr_array_new_with_free_func((GDestroyNotify) g_error_free);
	Settings    settings;
	const char *other_user = become_service_user(user, &error);

	conf_collect_mistakes(mistakes);

	g_autoptr(VmqConf) conf = error == NULL ? load(&settings, &error) : NULL;
	int status = EX_CONFIG;

	if (file == NULL)
		fputs("no file was read, so only environment variables are checked; name the file "
		      "with -c FILE\n",
		      stderr);
	certificates_begin_config_check();
	if (conf != NULL && plugins_load(conf, &error) && plugins_check(conf, true, &error) &&
	    check_addresses_compare(&settings, &error) &&
	    listener_guard_check(conf, &settings, &error) && mistakes->len == 0)
		status = check_listeners(&settings, other_user != NULL, &error)
		                 ? EXIT_SUCCESS
		                 : broker_exit_status(error);
	if (status == EXIT_SUCCESS) {
		check_addresses_try();
		check_control(&settings);
	}
	plugins_unload();
	conf_pass_over(&error);
	conf_collect_mistakes(NULL);

	g_autofree char *as = other_user != NULL
	                              ? g_strdup_printf(" (checked as the user %s)", other_user)
	                              : g_strdup("");

	if (status == EXIT_SUCCESS)
		printf("%s: the configuration is valid%s\n", file != NULL ? file : "no file", as);
	for (unsigned i = mistakes->len; i-- > 0;)
		fprintf(stderr, "%s%s\n", ((GError *) mistakes->pdata[i])->message,
		        i == 0 ? as : "");
	return status;
}

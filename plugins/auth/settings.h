/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settings.h - the plugin's options, and what the files contain that they name
 *
 * Threads: any worker reads them, since nothing changes after loading. A reload makes new settings.
 *          Worker 0 frees them.
 */
#pragma once

#include "policy.h"

typedef struct {
	Checks     *passwords; /* the queue for password checks */
	CheckLimits limits;
	Policy     *policy;
	GHashTable *listeners; /* other policies, by the address of their listener */
	GPtrArray  *all;       /* `policy` and those of `listeners` */
	GHashTable *closed;    /* the addresses of listeners that nobody may use */
	unsigned    n_users;   /* in all password files */
	bool        has_either; /* some policy is_either */
	char       *unlimited;  /* the result of unlimited_find() */
	bool        replaces_idle;
	bool        disconnects_on_change; /* of a password */
} Settings;

extern const VmqOption settings_options[];

/*
 * Reads the section and the files that it names; NULL with `error` if one of them is wrong. The queue of `old`, unless
 * that is NULL, is shared, so that reloads let no more checks run. The caller then gives it the new limits.
 */
Settings *settings_load(const VmqConf *conf, const Settings *old, GError **error);

/* A VmqListFilesFunc, for the password files and ACL files. */
void settings_list_files(const VmqConf *conf);

/* Whether the listeners exist that the section names. Only in on_check. */
bool settings_check_listeners(const VmqConf *conf, GError **error);

/*
 * Closes the listeners that had a policy of their own in `old`, and that the new configuration of the broker does not
 * have. Their sockets stay open until a restart, and the policy of the others may allow more. Only in on_reload.
 */
void settings_close_removed(Settings *settings, const Settings *old);

/* The policy for a client. NULL: nobody may use its listener. */
const Policy *settings_get_policy(const Settings *settings, const VmqClient *client);

/* Logs a warning for each setting that is allowed, but probably a mistake. */
void settings_warn(const Settings *settings, const VmqConf *conf);

void settings_free(void *settings); /* a GDestroyNotify; accepts NULL */

G_DEFINE_AUTOPTR_CLEANUP_FUNC(Settings, settings_free)

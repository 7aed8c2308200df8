/* SPDX-License-Identifier: Apache-2.0 */
/* auth_fixture.h - starts and stops the plugin auth with its files, for test-auth.c */
#pragma once

#include "fake/plugin-host.h"
#include "unit.h"

#include <glib/gstdio.h>

extern const VmqPlugin vmq_plugin;

/* Password "correct horse". */
#define HASH "$5$2CHTgOkPsyg4Pb6M$RljiTPcDMDWoJc57Cz3qfTOmuLBx7jaP84Kq4DJgbz1"

/* Password "pencil", as in RFC 7677. */
#define SCRAM                                            \
	"$scram-sha-256$i=4096$W22ZaJ0SNY7soEsUEjb6gQ==" \
	"$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY="  \
	"$wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="

static const VmqClient alice = {"c1", "alice", "192.0.2.1:49152"};
static const VmqClient mallory = {"c2", "mallory", "192.0.2.2:49152"};
static const VmqClient anonymous = {"c3", NULL, "192.0.2.3:49152"};

static const VmqTicket ticket = {.serial = 42};

static char *dir; /* with the files of the current test */

/* Each VmqConnect in which the plugin has left something in `plugin_data`. leave_all() gives it back. */
static GArray *pending;

static char *
write_file(const char *name, const char *text)
{
	char *path = g_build_filename(dir, name, NULL);

	g_unlink(path); /* GLib does not shorten a file with these flags */
	ck_assert(g_file_set_contents_full(path, text, -1, G_FILE_SET_CONTENTS_NONE, 0600, NULL));
	return path;
}

/* The plugin's section of the configuration, with `more` options; it names the other two files. */
static VmqConf *
make_conf(const char *passwd, const char *acl, const char *more)
{
	g_autofree char *users = write_file("passwd", passwd);
	g_autofree char *roles = write_file("acl.yaml", acl);
	g_autofree char *text = g_strdup_printf("users: %s\nacl: %s\n%s", users, roles, more);
	g_autofree char *path = write_file("section.yaml", text);
	VmqConf         *conf = vmq_conf_load(path, vmq_plugin.options, NULL);

	ck_assert_ptr_nonnull(conf);
	return conf;
}

static void
setup(void)
{
	fake_host_forget();
	pending = g_array_new(FALSE, FALSE, sizeof(VmqConnect));
	dir = g_dir_make_tmp("vibemq-XXXXXX", NULL);
}

static void
leave_all(void)
{
	for (guint i = 0; i < pending->len; i++) {
		VmqConnect *connect = &g_array_index(pending, VmqConnect, i);

		connect->free_plugin_data(connect->plugin_data);
	}
	g_array_set_size(pending, 0);
}

static void
teardown(void)
{
	leave_all();
	g_array_unref(pending);
	static const char *const names[] = {"passwd", "passwd2", "acl.yaml", "section.yaml"};

	for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
		g_autofree char *path = g_build_filename(dir, names[i], NULL);

		g_unlink(path);
	}
	ck_assert_int_eq(g_rmdir(dir), 0);
	g_clear_pointer(&dir, g_free);
	g_string_free(fake_host.log, TRUE);
	fake_host.log = NULL;
}

/* Starts the plugin with these files. */
static void *
start_with(const char *passwd, const char *acl, const char *more)
{
	setup();

	g_autoptr(VmqConf) conf = make_conf(passwd, acl, more);
	g_autoptr(GError) error = NULL;
	void *auth = vmq_plugin.init(NULL, conf, &error);

	ck_assert_msg(auth != NULL, "%s", error != NULL ? error->message : "");
	return auth;
}

/* Starts the plugin with two password files as sources. */
static void *
start_with_two(const char *first, const char *second)
{
	setup();

	g_autofree char *first_path = write_file("passwd", first);
	g_autofree char *second_path = write_file("passwd2", second);
	g_autofree char *text = g_strdup_printf("sources:\n  - users: %s\n  - users: %s\n",
	                                        first_path, second_path);
	g_autofree char *path = write_file("section.yaml", text);
	g_autoptr(VmqConf) conf = vmq_conf_load(path, vmq_plugin.options, NULL);
	g_autoptr(GError) error = NULL;
	void *auth = vmq_plugin.init(NULL, conf, &error);

	ck_assert_msg(auth != NULL, "%s", error != NULL ? error->message : "");
	return auth;
}

static void *
start(const char *more)
{
	return start_with("alice:" HASH "\n",
	                  "roles: [{name: r, publish: [a/+], subscribe: [a/+]}]\n"
	                  "authenticated: [r]\n",
	                  more);
}

static void *
start_scram(void)
{
	return start_with("alice:" SCRAM "\n", "roles: []\n", "");
}

static void
stop(void *auth)
{
	vmq_plugin.exit(auth);
	teardown();
}

/* SPDX-License-Identifier: Apache-2.0 */
#include "rights/acl_file.h"
#include "unit.h"

#include <glib/gstdio.h>
#include <string.h>

static Acl *
load_file(const char *path, GError **error)
{
	g_autoptr(VmqText) text = vmq_text_load(path, VMQ_TEXT_PLAIN, 0, error);

	return text != NULL ? acl_parse(text, path, error) : NULL;
}

static Acl *
load(const char *text, GError **error)
{
	g_autofree char *dir = g_dir_make_tmp("vibemq-XXXXXX", NULL);
	g_autofree char *path = g_build_filename(dir, "acl.yaml", NULL);

	ck_assert(g_file_set_contents(path, text, -1, NULL));

	Acl *acl = load_file(path, error);

	g_unlink(path);
	g_rmdir(dir);
	return acl;
}

static Acl *
load_example(void)
{
	g_autofree char *path =
		g_build_filename(g_getenv("VMQ_TOP_SRCDIR"), "plugins", "auth", "acl.yaml", NULL);
	g_autoptr(GError) error = NULL;
	Acl *acl = load_file(path, &error);

	ck_assert_msg(acl != NULL, "%s", error != NULL ? error->message : "");
	return acl;
}

/* "" if it is allowed, otherwise the reason. */
static const char *
ask(const Acl *acl, const char *username, VmqAccessKind kind, const char *topic)
{
	const FilterNames names = {"client7", username};
	const char       *why;

	return acl_allows(acl, NULL, kind, topic, &names, &why) ? "" : why;
}

#define assert_allowed(acl, user, kind, topic) \
	ck_assert_str_eq(ask(acl, user, VMQ_ACCESS_##kind, topic), "")
#define assert_denied(acl, user, kind, topic, why) \
	ck_assert_str_eq(ask(acl, user, VMQ_ACCESS_##kind, topic), why)

#define UNGRANTED "the acl does not grant it"
#define DENIED    "the acl denies it"
#define NOTHING   "the acl has nothing for this client"

START_TEST(the_example_file_grants_what_its_comments_say)
{
	g_autoptr(Acl) acl = load_example();

	assert_allowed(acl, "alice", PUBLISH, "any/topic");
	assert_allowed(acl, "alice", SUBSCRIBE, "#");
	assert_allowed(acl, "alice", SUBSCRIBE, "$SYS/#");
	assert_allowed(acl, "hall", PUBLISH, "sensors/client7/temperature");
	assert_denied(acl, "hall", PUBLISH, "sensors/client8/temperature", UNGRANTED);
	assert_denied(acl, "hall", SUBSCRIBE, "sensors/client7/temperature", UNGRANTED);
	assert_allowed(acl, "wall", SUBSCRIBE, "$SYS/broker/uptime");
	assert_denied(acl, "wall", SUBSCRIBE, "#", DENIED);
	assert_allowed(acl, "stranger", SUBSCRIBE, "users/stranger/#");
	assert_denied(acl, "stranger", SUBSCRIBE, "users/alice/#", UNGRANTED);
	assert_allowed(acl, NULL, SUBSCRIBE, "public/news");
	assert_denied(acl, NULL, SUBSCRIBE, "users/#", UNGRANTED);
}
END_TEST

START_TEST(access_that_no_role_grants_is_denied)
{
	g_autoptr(Acl) acl = load("roles: [{name: r, publish: [a/+], subscribe: ['b/+']}]\n"
	                          "users: [{name: alice, roles: [r]}]\n",
	                          NULL);

	assert_allowed(acl, "alice", PUBLISH, "a/1");
	assert_allowed(acl, "alice", SUBSCRIBE, "b/+");
	assert_denied(acl, "alice", PUBLISH, "a/1/2", UNGRANTED);
	assert_denied(acl, "alice", PUBLISH, "b/1", UNGRANTED);
	assert_denied(acl, "alice", SUBSCRIBE, "b/#", UNGRANTED);
	assert_denied(acl, "alice", SUBSCRIBE, "a/1", UNGRANTED);
	assert_denied(acl, "bob", PUBLISH, "a/1", NOTHING);
	assert_denied(acl, NULL, PUBLISH, "a/1", NOTHING);
}
END_TEST

START_TEST(a_user_has_the_permissions_of_all_its_roles)
{
	g_autoptr(Acl) acl = load("roles:\n"
	                          "  - {name: a, publish: a}\n"
	                          "  - {name: b, publish: [b]}\n"
	                          "  - {name: c, publish: [c]}\n"
	                          "users: [{name: alice, roles: [a, b]}]\n"
	                          "authenticated: c\n",
	                          NULL);

	assert_allowed(acl, "alice", PUBLISH, "a");
	assert_allowed(acl, "alice", PUBLISH, "b");
	assert_allowed(acl, "alice", PUBLISH, "c");
	assert_allowed(acl, "bob", PUBLISH, "c");
	assert_denied(acl, "bob", PUBLISH, "a", UNGRANTED);
	assert_denied(acl, NULL, PUBLISH, "c", NOTHING);
}
END_TEST

START_TEST(a_denial_in_one_role_overrides_grants_in_all_roles)
{
	g_autoptr(Acl) acl = load("roles:\n"
	                          "  - {name: all, publish: ['#'], subscribe: ['#']}\n"
	                          "  - {name: not, deny: [secret/#]}\n"
	                          "users:\n"
	                          "  - {name: alice, roles: [all, not]}\n"
	                          "  - {name: bob, roles: [all]}\n",
	                          NULL);

	assert_allowed(acl, "alice", PUBLISH, "open");
	assert_denied(acl, "alice", PUBLISH, "secret/1", DENIED);
	assert_denied(acl, "alice", PUBLISH, "secret", DENIED);
	assert_denied(acl, "alice", SUBSCRIBE, "secret/+", DENIED);
	assert_allowed(acl, "alice", SUBSCRIBE, "open/#");
	assert_allowed(acl, "bob", PUBLISH, "secret/1");
}
END_TEST

START_TEST(a_subscription_that_could_deliver_denied_topics_is_denied)
{
	g_autoptr(Acl) acl = load("roles: [{name: r, subscribe: ['#'], deny: [a/secret]}]\n"
	                          "authenticated: [r]\n",
	                          NULL);

	assert_denied(acl, "alice", SUBSCRIBE, "#", DENIED);
	assert_denied(acl, "alice", SUBSCRIBE, "a/+", DENIED);
	assert_denied(acl, "alice", SUBSCRIBE, "+/secret", DENIED);
	assert_allowed(acl, "alice", SUBSCRIBE, "b/+");
	assert_allowed(acl, "alice", SUBSCRIBE, "+");
}
END_TEST

START_TEST(a_leading_wildcard_does_not_grant_topics_that_begin_with_a_dollar_sign)
{
	g_autoptr(Acl) acl = load("roles: [{name: r, publish: ['#'], subscribe: ['#', '+/x']}]\n"
	                          "authenticated: [r]\n",
	                          NULL);

	assert_denied(acl, "alice", PUBLISH, "$SYS/x", UNGRANTED);
	assert_denied(acl, "alice", SUBSCRIBE, "$SYS/#", UNGRANTED);
	assert_denied(acl, "alice", SUBSCRIBE, "$SYS/x", UNGRANTED);
}
END_TEST

START_TEST(a_file_without_roles_denies_everything)
{
	g_autoptr(Acl) acl = load("roles: []\n", NULL);

	assert_denied(acl, "alice", PUBLISH, "a", NOTHING);
	assert_denied(acl, NULL, SUBSCRIBE, "a", NOTHING);
}
END_TEST

START_TEST(errors_name_the_line_and_column)
{
	static const char *const wrong[][2] = {
		{"roles: [{name: r}]\nusers:\n  - name: alice\n    roles: [q]\n",
	         "acl.yaml:4:13: roles: there is no role \"q\""},
		{"anonymous: [q]\n", "acl.yaml:1:13: anonymous: there is no role \"q\""},
		{"authenticated: q\n", "acl.yaml:1:16: authenticated: there is no role \"q\""},
		{"roles:\n  - name: r\n  - name: r\n",
	         "acl.yaml:3:11: name: there is a role \"r\" already"},
		{"users:\n  - {name: a, roles: []}\n  - {name: a, roles: []}\n",
	         "acl.yaml:3:12: name: there is a user \"a\" already"},
		{"roles:\n  - name: r\n    publish: [a, 'a/#/b']\n",
	         "acl.yaml:3:18: publish: \"a/#/b\" is not a topic filter"},
		{"roles:\n  - name: r\n    subscribe: ['%x']\n",
	         "acl.yaml:3:17: subscribe: \"%x\": a percent sign must be followed by c"},
		{"roles:\n  - name: r\n    deny: [a, 'a/#/b']\n",
	         "acl.yaml:3:15: deny: \"a/#/b\" is not a topic filter"},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++) {
		g_autoptr(GError) error = NULL;
		g_autoptr(Acl) acl = load(wrong[i][0], &error);

		ck_assert_ptr_null(acl);
		ck_assert_msg(strstr(error->message, wrong[i][1]) != NULL, "%s", error->message);
	}
}
END_TEST

/* ---- files of mosquitto ---- */

START_TEST(topics_of_mosquitto_belong_to_the_user_above_them)
{
	g_autoptr(Acl) acl = load("# who may do what\n"
	                          "\n"
	                          "topic read news/#\n"
	                          "user alice\n"
	                          "topic a\n"
	                          "topic write only/written\r\n"
	                          "topic read  with two spaces \n"
	                          "user bob smith\n"
	                          "topic readwrite b/%c\n"
	                          "user alice\n"
	                          "topic read\n",
	                          NULL);

	assert_allowed(acl, NULL, SUBSCRIBE, "news/today");
	assert_denied(acl, NULL, PUBLISH, "news/today", UNGRANTED);
	assert_denied(acl, "alice", SUBSCRIBE, "news/today", UNGRANTED);
	assert_allowed(acl, "alice", PUBLISH, "a");
	assert_allowed(acl, "alice", SUBSCRIBE, "a");
	assert_allowed(acl, "alice", PUBLISH, "only/written");
	assert_denied(acl, "alice", SUBSCRIBE, "only/written", UNGRANTED);
	assert_allowed(acl, "alice", SUBSCRIBE, "with two spaces");
	assert_allowed(acl, "alice", PUBLISH, "read");
	assert_allowed(acl, "bob smith", PUBLISH, "b/%c");
	assert_denied(acl, "bob smith", PUBLISH, "b/client7", UNGRANTED);
	assert_denied(acl, "carol", PUBLISH, "a", NOTHING);
}
END_TEST

START_TEST(patterns_of_mosquitto_apply_to_all_clients)
{
	g_autoptr(Acl) acl = load("user alice\n"
	                          "pattern write c/%c/100%/#\n"
	                          "pattern read u/%u\n"
	                          "pattern read open\n",
	                          NULL);

	assert_allowed(acl, "bob", PUBLISH, "c/client7/100%/x");
	assert_allowed(acl, NULL, PUBLISH, "c/client7/100%/x");
	assert_denied(acl, "bob", PUBLISH, "c/client8/100%/x", UNGRANTED);
	assert_allowed(acl, "bob", SUBSCRIBE, "u/bob");
	assert_denied(acl, "alice", SUBSCRIBE, "u/bob", UNGRANTED);
	assert_denied(acl, NULL, SUBSCRIBE, "u/+", UNGRANTED);
	assert_allowed(acl, "bob", SUBSCRIBE, "open");
	assert_denied(acl, "bob+", SUBSCRIBE, "open",
	              "patterns are not for a client with + or # in a name");
}
END_TEST

START_TEST(denials_of_mosquitto_come_before_grants_of_the_same_kind)
{
	g_autoptr(Acl) acl = load("user alice\n"
	                          "topic a/#\n"
	                          "topic deny a/secret\n"
	                          "topic read p/mine\n"
	                          "pattern p/#\n"
	                          "pattern deny p/mine\n"
	                          "pattern deny p/%u\n",
	                          NULL);

	assert_allowed(acl, "alice", PUBLISH, "a/open");
	assert_denied(acl, "alice", PUBLISH, "a/secret", DENIED);
	assert_denied(acl, "alice", SUBSCRIBE, "a/+", DENIED);
	assert_allowed(acl, "alice", SUBSCRIBE, "p/mine"); /* her own line comes first */
	assert_denied(acl, "alice", PUBLISH, "p/mine", DENIED);
	assert_denied(acl, "bob", SUBSCRIBE, "p/mine", DENIED);
	assert_denied(acl, "bob", SUBSCRIBE, "p/bob", DENIED);
	assert_allowed(acl, "bob", SUBSCRIBE, "p/alice");
}
END_TEST

START_TEST(blanks_and_line_ends_do_not_change_a_file_of_mosquitto)
{
	g_autoptr(Acl) acl =
		load(" \r\n  # comment\r\n\tuser\talice \r\n topic\tread\ta b\t\r\n", NULL);

	ck_assert_ptr_nonnull(acl);
	assert_allowed(acl, "alice", SUBSCRIBE, "a b");
}
END_TEST

START_TEST(errors_in_a_file_of_mosquitto_name_the_line)
{
	static const char *const wrong[][2] = {
		{"topic read a/#/b\n", ":1: \"a/#/b\" is not a topic filter"},
		{"user alice\n\ntopic reed a\n",
	         ":3: \"reed\" is not read, write, readwrite or deny"},
		{"topic a\ntopic \n", ":2: the topic is missing"},
		{"topic a\nuser \n", ":2: the user name is missing"},
		{"topic #\ntopic deny a/b\xC2\xA0\n", ":2: the line has a no-break space"},
		{"user\xC2\xA0"
	         "alice\n",
	         ":1: the line has a no-break space"},
		{"topic a\nuser m\xFCller\n", ":2: the line is not UTF-8"},
		{"topic a\nroles: []\n", ":2: \"roles:\": a line begins with"},
	};

	for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++) {
		g_autoptr(GError) error = NULL;
		g_autoptr(Acl) acl = load(wrong[i][0], &error);

		ck_assert_ptr_null(acl);
		ck_assert_msg(strstr(error->message, wrong[i][1]) != NULL, "%s", error->message);
	}
}
END_TEST

UNIT_MAIN("auth-acl", the_example_file_grants_what_its_comments_say,
          access_that_no_role_grants_is_denied, a_user_has_the_permissions_of_all_its_roles,
          a_denial_in_one_role_overrides_grants_in_all_roles,
          a_subscription_that_could_deliver_denied_topics_is_denied,
          a_leading_wildcard_does_not_grant_topics_that_begin_with_a_dollar_sign,
          a_file_without_roles_denies_everything, errors_name_the_line_and_column,
          topics_of_mosquitto_belong_to_the_user_above_them,
          patterns_of_mosquitto_apply_to_all_clients,
          denials_of_mosquitto_come_before_grants_of_the_same_kind,
          blanks_and_line_ends_do_not_change_a_file_of_mosquitto,
          errors_in_a_file_of_mosquitto_name_the_line)

/* SPDX-License-Identifier: Apache-2.0 */
#include "auth_fixture.h"
#include "password/generate.h"
#include "unit.h"

#include <glib/gstdio.h>
#include <string.h>
#include <sys/stat.h>

static void *asked;

/* Without a password, so only the check that has just ended can let her in. */
static VmqVerdict
ask_again(VmqTicket again)
{
	return vmq_plugin.hooks->on_connect(asked, &(VmqConnect){.client = &alice}, again);
}

static VmqVerdict
connect_as(void *auth, const VmqClient *client, const char *password, VmqConnect *connect)
{
	*connect = (VmqConnect){.client = client, .reason = VMQ_REASON_NOT_AUTHORIZED};
	connect->due_ms = vmq_now_ms() + 10000;
	if (password != NULL)
		connect->password = vmq_bytes(password);

	asked = auth;
	fake_host.ask_again = ask_again;

	VmqVerdict verdict = vmq_plugin.hooks->on_connect(auth, connect, ticket);

	if (connect->plugin_data != NULL)
		g_array_append_val(pending, *connect);
	return verdict;
}

static VmqVerdict
authorize(void *auth, const VmqClient *client, VmqAccessKind kind, const char *topic)
{
	VmqAccess access = {.kind = kind, .client = client, .topic = topic};

	return vmq_plugin.hooks->on_authorize(auth, &access);
}

static void
assert_logged(const char *line)
{
	ck_assert_msg(strstr(fake_host.log->str, line) != NULL, "\"%s\" is not in:\n%s", line,
	              fake_host.log->str);
}

START_TEST(a_client_with_the_right_password_is_accepted_by_ticket)
{
	VmqConnect connect;
	void *auth = start("");

	ck_assert_int_eq(connect_as(auth, &alice, "correct horse", &connect), VMQ_PENDING);
	ck_assert_uint_eq(fake_host.n_answers, 0);
	ck_assert_uint_eq(fake_host_turn(), 1);
	ck_assert_uint_eq(fake_host.n_answers, 1);
	ck_assert_uint_eq(fake_host.ticket.serial, 42);
	ck_assert_int_eq(fake_host.verdict, VMQ_ALLOW);
	ck_assert_str_eq(fake_host.log->str, "");
	stop(auth);
}
END_TEST

START_TEST(a_wrong_password_is_refused_and_does_not_appear_in_the_log)
{
	VmqConnect connect;
	void *auth = start("");

	ck_assert_int_eq(connect_as(auth, &alice, "battery staple", &connect), VMQ_PENDING);
	fake_host_turn();
	ck_assert_int_eq(fake_host.verdict, VMQ_DENY);
	ck_assert_int_eq(fake_host.reason, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD);
	assert_logged("warn auth: connection refused: wrong password: client=c1 user=alice "
	              "address=192.0.2.1:49152");
	ck_assert_ptr_null(strstr(fake_host.log->str, "battery"));
	ck_assert_int_eq(fake_host_counter("vibemq_auth_connects_denied_total"), 1);
	stop(auth);
}
END_TEST

START_TEST(an_unknown_user_takes_a_password_check_and_gets_the_same_answer)
{
	VmqConnect connect;
	void *auth = start("");

	ck_assert_int_eq(connect_as(auth, &mallory, "correct horse", &connect), VMQ_PENDING);
	ck_assert_uint_eq(fake_host_turn(), 1);
	ck_assert_int_eq(fake_host.verdict, VMQ_DENY);
	ck_assert_int_eq(fake_host.reason, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD);
	assert_logged("connection refused: no such user: client=c2 user=mallory");
	stop(auth);
}
END_TEST

START_TEST(clients_without_a_user_name_are_accepted_only_if_allow_anonymous_is_on)
{
	VmqConnect connect;
	void *closed = start("");

	ck_assert_int_eq(connect_as(closed, &anonymous, NULL, &connect), VMQ_DENY);
	ck_assert_int_eq(connect.reason, VMQ_REASON_NOT_AUTHORIZED);
	assert_logged("no user name, and allow_anonymous is off: client=c3 user=- "
	              "address=192.0.2.3:49152");
	stop(closed);

	void *open = start("allow_anonymous: true\n");

	ck_assert_int_eq(connect_as(open, &anonymous, NULL, &connect), VMQ_ALLOW);
	ck_assert_int_eq(connect_as(open, &anonymous, "ignored", &connect), VMQ_ALLOW);
	ck_assert_int_eq(authorize(open, &anonymous, VMQ_ACCESS_PUBLISH, "a/1"), VMQ_DENY);
	stop(open);
}
END_TEST

START_TEST(a_client_with_a_certificate_needs_no_password)
{
	VmqClient  certified = {.id = "c4", .username = "device", .is_certified = true};
	VmqConnect connect;
	void      *auth = start("");

	ck_assert_int_eq(connect_as(auth, &certified, NULL, &connect), VMQ_ALLOW);
	ck_assert_int_eq(authorize(auth, &certified, VMQ_ACCESS_PUBLISH, "a/1"), VMQ_ALLOW);
	stop(auth);
}
END_TEST

START_TEST(a_password_that_cannot_be_right_is_refused_without_a_check)
{
	g_autofree char *long_one = g_strnfill(512, 'a');
	VmqConnect       connect;
	void *auth = start("");

	ck_assert_int_eq(connect_as(auth, &alice, NULL, &connect), VMQ_DENY);
	ck_assert_int_eq(connect.reason, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD);
	ck_assert_int_eq(connect_as(auth, &alice, long_one, &connect), VMQ_DENY);
	ck_assert_str_eq(connect.why, "password too long");

	/* A C string would end at the NUL byte. */
	connect = (VmqConnect){.client = &alice,
	                       .password = {(const uint8_t *) "correct horse\0x", 15}};
	ck_assert_int_eq(vmq_plugin.hooks->on_connect(auth, &connect, ticket), VMQ_DENY);
	ck_assert_str_eq(connect.why, "password with a NUL byte");
	ck_assert_uint_eq(fake_host_turn(), 0);
	stop(auth);
}
END_TEST

START_TEST(an_authentication_method_does_not_bypass_the_password)
{
	void      *auth = start("allow_anonymous: true\n");
	VmqConnect connect = {.client = &alice, .auth_method = "SCRAM-SHA-256"};

	ck_assert_int_eq(vmq_plugin.hooks->on_connect(auth, &connect, ticket), VMQ_DENY);
	ck_assert_int_eq(connect.reason, VMQ_REASON_BAD_AUTHENTICATION_METHOD);
	stop(auth);
}
END_TEST

static VmqVerdict
send_scram(void *auth, const VmqClient *client, const char *message, VmqConnect *connect)
{
	VmqConnect step = {.client = client,
	                   .auth_method = "SCRAM-SHA-256",
	                   .auth_data = vmq_bytes(message),
	                   .reason = VMQ_REASON_NOT_AUTHORIZED,
	                   .plugin_data = connect->plugin_data,
	                   .free_plugin_data = connect->free_plugin_data};

	g_clear_pointer(&connect->reply, g_bytes_unref);
	*connect = step;
	return vmq_plugin.hooks->on_auth(auth, connect, ticket);
}

static void
end_exchange(VmqConnect *connect)
{
	g_clear_pointer(&connect->reply, g_bytes_unref);
	if (connect->plugin_data != NULL)
		connect->free_plugin_data(connect->plugin_data);
}

START_TEST(unknown_users_get_a_scram_challenge_and_fail_like_known_ones)
{
	static const char *const names[] = {"alice", "mallory", "Alice"};
	static const char *const log[] = {"wrong password", "no such user", "no such user"};
	void *auth = start_scram();

	for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
		g_autofree char *first = g_strdup_printf("n,,n=%s,r=abc", names[i]);
		VmqConnect       connect = {0};

		g_string_truncate(fake_host.log, 0);
		ck_assert_int_eq(send_scram(auth, &anonymous, first, &connect), VMQ_CONTINUE);
		ck_assert_str_eq(connect.username, names[i]);

		gsize       size;
		const char *challenge = g_bytes_get_data(connect.reply, &size);
		g_autofree char *text = g_strndup(challenge, size);
		g_autofree char *nonce = g_strndup(text, strcspn(text, ","));
		g_autofree char *final = g_strdup_printf(
			"c=biws,%s,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=", nonce);

		ck_assert(g_str_has_prefix(text, "r=abc"));
		ck_assert_uint_eq(strlen(text), strlen("r=abc,s=,i=4096") + 24 + 24);
		ck_assert_int_eq(send_scram(auth, &anonymous, final, &connect), VMQ_DENY);
		ck_assert_int_eq(connect.reason, VMQ_REASON_BAD_USER_NAME_OR_PASSWORD);
		assert_logged(log[i]);
		end_exchange(&connect);
	}
	stop(auth);
}
END_TEST

START_TEST(the_user_names_in_connect_and_in_scram_must_be_equal)
{
	VmqConnect connect = {0};
	void *auth = start_scram();

	ck_assert_int_eq(send_scram(auth, &mallory, "n,,n=alice,r=abc", &connect), VMQ_DENY);
	ck_assert_int_eq(connect.reason, VMQ_REASON_NOT_AUTHORIZED);
	assert_logged("the user names in CONNECT and in SCRAM differ: client=c2 user=mallory");
	end_exchange(&connect);
	connect = (VmqConnect){0};
	ck_assert_int_eq(send_scram(auth, &alice, "n,,n=alice,r=abc", &connect), VMQ_CONTINUE);
	end_exchange(&connect);
	stop(auth);
}
END_TEST

START_TEST(a_plain_password_is_checked_against_a_scram_verifier)
{
	VmqConnect connect;
	void *auth = start_scram();

	ck_assert_int_eq(connect_as(auth, &alice, "pencil", &connect), VMQ_PENDING);
	ck_assert_uint_eq(fake_host_turn(), 1);
	ck_assert_int_eq(fake_host.verdict, VMQ_ALLOW);
	ck_assert_int_eq(connect_as(auth, &alice, "pencils", &connect), VMQ_PENDING);
	fake_host_turn();
	ck_assert_int_eq(fake_host.verdict, VMQ_DENY);
	stop(auth);
}
END_TEST

START_TEST(max_pending_limits_the_passwords_that_wait)
{
	VmqConnect connect;
	void *auth = start("max_pending: 2\n");

	ck_assert_int_eq(connect_as(auth, &alice, "correct horse", &connect), VMQ_PENDING);
	ck_assert_int_eq(connect_as(auth, &mallory, "x", &connect), VMQ_PENDING);
	ck_assert_int_eq(connect_as(auth, &alice, "correct horse", &connect), VMQ_DENY);
	ck_assert_int_eq(connect.reason, VMQ_REASON_SERVER_BUSY);
	ck_assert_uint_eq(fake_host.n_answers, 0);
	ck_assert_int_eq(fake_host_counter("vibemq_auth_busy_total"), 1);
	ck_assert_uint_eq(fake_host_turn(), 2);
	for (unsigned i = 0; i < 2; i++)
		ck_assert_int_eq(connect_as(auth, &mallory, "x", &connect), VMQ_PENDING);
	/* A verified password needs no room in the queue, but that gives no free guesses. */
	ck_assert_int_eq(connect_as(auth, &alice, "correct horse", &connect), VMQ_ALLOW);
	ck_assert_int_eq(connect_as(auth, &alice, "guess", &connect), VMQ_DENY);
	ck_assert_int_eq(connect_as(auth, &alice, "correct horse", &connect), VMQ_DENY);
	ck_assert_uint_eq(fake_host_turn(), 2);
	stop(auth);
}
END_TEST

START_TEST(max_pending_per_address_limits_the_passwords_from_one_address)
{
	static const VmqClient others[] = {
		{"c4", "alice", "192.0.2.4:1"},          {"c5", "alice", "[2001:db8::1]:1"},
		{"c6", "alice", "[2001:db8::2]:1"}, /* the same network */
		{"c7", "alice", "[2001:db8:0:1::1]:1"},  {"c8", "alice", "[::ffff:192.0.2.8]:1"},
		{"c9", "alice", "[::ffff:192.0.2.9]:1"},
	};
	VmqConnect connect;
	void *auth = start("max_pending_per_address: 1\n");

	for (unsigned i = 0; i < 5; i++) /* four are checked at the same time, and one waits */
		connect_as(auth, &alice, "correct horse", &connect);
	ck_assert_uint_eq(fake_host.n_answers, 0);
	ck_assert_int_eq(connect_as(auth, &alice, "correct horse", &connect), VMQ_PENDING);
	ck_assert_uint_eq(fake_host.n_answers, 1);
	ck_assert_int_eq(fake_host.reason, VMQ_REASON_SERVER_BUSY);
	for (unsigned i = 0; i < G_N_ELEMENTS(others); i++)
		connect_as(auth, &others[i], "correct horse", &connect);
	ck_assert_uint_eq(fake_host.n_answers, 2);
	ck_assert_int_eq(fake_host_counter("vibemq_auth_busy_total"), 2);
	assert_logged("(max_pending_per_address): client=c6");
	ck_assert_uint_eq(fake_host_turn(), 4); /* the six that waited have the same password */
	ck_assert_uint_eq(fake_host.n_answers, 2 + 10);
	stop(auth);
}
END_TEST

START_TEST(a_generated_password_never_waits_but_its_refusal_takes_the_slow_hash)
{
	g_autofree char *password = generate_password(), *hash = generate_hash(password);
	g_autofree char *passwd = g_strconcat("bob:" HASH "\nalice:", hash, "\n", NULL);
	VmqConnect       connect;
	void            *auth = start_with(passwd, "roles: []\n", "max_pending: 2\n");

	ck_assert_int_eq(connect_as(auth, &alice, "correct horse", &connect), VMQ_PENDING);
	ck_assert_int_eq(connect_as(auth, &mallory, password, &connect), VMQ_PENDING);
	ck_assert_int_eq(connect_as(auth, &alice, password, &connect), VMQ_ALLOW);
	ck_assert_uint_eq(fake_host_turn(), 2);
	ck_assert_int_eq(fake_host_counter("vibemq_auth_connects_denied_total"), 2);
	stop(auth);
}
END_TEST

START_TEST(the_password_of_a_client_that_has_left_is_not_checked)
{
	VmqConnect connect;
	void *auth = start("max_pending: 10\n");

	for (unsigned i = 0; i < 10; i++)
		connect_as(auth, &alice, "correct horse", &connect);
	leave_all();
	for (unsigned i = 0; i < 6; i++) /* four are still being checked */
		ck_assert_int_eq(connect_as(auth, &alice, "x", &connect), VMQ_PENDING);
	ck_assert_int_eq(connect_as(auth, &alice, "x", &connect), VMQ_DENY);
	ck_assert_uint_eq(fake_host_turn(), 4 + 6);
	ck_assert_int_eq(fake_host_counter("vibemq_auth_abandoned_total"), 6);
	stop(auth);
}
END_TEST

START_TEST(a_password_check_may_end_after_the_plugin_has_exited)
{
	VmqConnect connect;
	void *auth = start("");

	ck_assert_int_eq(connect_as(auth, &alice, "correct horse", &connect), VMQ_PENDING);
	vmq_plugin.exit(auth);
	fake_host.ask_again = NULL; /* the broker calls no hook any more */
	fake_host_turn();
	ck_assert_int_eq(fake_host.verdict, VMQ_PENDING);
	teardown();
}
END_TEST

/* The hashes of these two client ids differ by 64, so they share an entry of the table. */
START_TEST(many_denials_of_one_client_do_not_hide_the_denial_of_another)
{
	static const VmqClient busy = {"az", "busy", "192.0.2.1:1"},
			       other = {"cx", "other", "192.0.2.1:2"};
	void *auth = start("");

	ck_assert_uint_eq(g_str_hash(busy.id) % 64, g_str_hash(other.id) % 64);
	for (unsigned i = 0; i < 4; i++) {
		authorize(auth, &busy, VMQ_ACCESS_PUBLISH, "b");
		fake_host.now_us += 1000000;
	}
	authorize(auth, &other, VMQ_ACCESS_PUBLISH, "b");
	assert_logged("info auth: publish denied: the acl does not grant it: client=cx "
	              "user=other address=192.0.2.1:2 topic=b suppressed=3");
	authorize(auth, &other, VMQ_ACCESS_PUBLISH, "c");
	fake_host.now_us += 4999999;
	authorize(auth, &other, VMQ_ACCESS_PUBLISH, "c");
	ck_assert_ptr_null(strstr(fake_host.log->str, "topic=c suppressed"));
	fake_host.now_us++;
	authorize(auth, &other, VMQ_ACCESS_PUBLISH, "d");
	assert_logged("topic=d suppressed=2");
	stop(auth);
}
END_TEST

static void
assert_password(void *auth, const VmqClient *client, const char *password, VmqVerdict expected)
{
	VmqConnect connect;

	ck_assert_int_eq(connect_as(auth, client, password, &connect), VMQ_PENDING);
	ck_assert_uint_eq(fake_host_turn(), 1);
	ck_assert_int_eq(fake_host.verdict, expected);
}

START_TEST(the_first_source_that_knows_the_user_decides)
{
	void *auth = start_with_two("alice:" HASH "\n", "alice:" SCRAM "\nmallory:" SCRAM "\n");

	assert_password(auth, &alice, "correct horse", VMQ_ALLOW);
	assert_password(auth, &alice, "pencil", VMQ_DENY);
	assert_password(auth, &mallory, "pencil", VMQ_ALLOW);
	stop(auth);
}
END_TEST

START_TEST(a_user_that_no_source_knows_takes_one_password_check)
{
	const VmqClient stranger = {"c9", "stranger", "192.0.2.9:1"};
	void           *auth = start_with_two("alice:" HASH "\n", "mallory:" HASH "\n");

	assert_password(auth, &stranger, "correct horse", VMQ_DENY);
	assert_logged("connection refused: no such user: client=c9");
	stop(auth);
}
END_TEST

START_TEST(mistakes_in_sources_and_listeners_name_the_line)
{
	static const char *const wrong[][2] = {
		{"sources:\n  - {}\n",
	         "section.yaml:2:5: a source has one key: users, jwt, http or postgresql"},
		{"sources:\n  - users: /nowhere\n",
	         "section.yaml:2:12: users: cannot read \"/nowhere\""},
		{"sources: [{users: x, jwt: {}}]\n", "section.yaml:1:11: a source has one key"},
		{"sources: [{jwt: {}}]\n", "section.yaml:1:17: jwt: \"keys\" or \"secret\""},
		{"sources:\n  - jwt: {keys: /nowhere}\n",
	         "section.yaml:2:17: keys: cannot read \"/nowhere\""},
		{"sources: [{http: {url: ftp://a/b}}]\n",
	         "section.yaml:1:24: url: it must begin with https:// or http://"},
		{"sources: [{http: {form: emqx}}]\n", "section.yaml:1:18: http: set \"url\""},
		{"sources: [{http: {url: a/b}}]\n", "section.yaml:1:24: url: it is not a URL"},
		{"sources: [{http: {url: 'http://a/', ca: /nowhere}}]\n",
	         "section.yaml:1:41: ca: cannot read \"/nowhere\""},
		{"sources: [{http: {url: 'http://a/'}}, {users: x}]\n",
	         "section.yaml:1:39: no source after http is ever asked"},
		{"sources: [{http: {url: 'http://a/', ca: /proc/self/stat}}]\n",
	         "section.yaml:1:41: ca: \"/proc/self/stat\" has no certificate in PEM"},
		{"sources: [{jwt: {keys: /proc/self/stat}}]\n",
	         "section.yaml:1:24: keys: /proc/self/stat: it is neither a PEM file nor"},
		{"sources: [{jwt: {secret: /dev/null}}]\n",
	         "section.yaml:1:26: secret: \"/dev/null\" is a pipe or a device"},
		{"listeners: [{address: '192.0.2.1:1'}]\n",
	         "section.yaml:1:23: address: no listener has this address"},
		{"listeners: [{address: '192.0.2.7:1'}, {address: '192.0.2.7:1'}]\n",
	         "section.yaml:1:49: address: the list has it twice"},
		{"listeners: [{address: '192.0.2.7:1', acl: /nowhere}]\n",
	         "section.yaml:1:43: acl: cannot read \"/nowhere\""},
	};

	setup();
	fake_host.listener = "192.0.2.7:1";
	for (size_t i = 0; i < G_N_ELEMENTS(wrong); i++) {
		g_autofree char *path = write_file("section.yaml", wrong[i][0]);
		g_autoptr(VmqConf) conf = vmq_conf_load(path, vmq_plugin.options, NULL);
		g_autoptr(GError) error = NULL;

		ck_assert(!vmq_plugin.hooks->on_check(conf, &error));
		ck_assert_msg(strstr(error->message, wrong[i][1]) != NULL, "%s", error->message);
	}
	teardown();
}
END_TEST

/* What the section of the listener leaves out is that of the whole plugin. */
START_TEST(a_listener_can_have_rules_of_its_own)
{
	const VmqClient inside = {"c8", NULL, "192.0.2.8:1", .listener = "127.0.0.1:1883"};
	const VmqClient outside = {"c9", NULL, "192.0.2.9:1", .listener = "0.0.0.0:8883"};
	VmqConnect      connect;
	void *auth = start("listeners: [{address: '127.0.0.1:1883', allow_anonymous: true}]\n");

	ck_assert_int_eq(connect_as(auth, &inside, NULL, &connect), VMQ_ALLOW);
	ck_assert_int_eq(authorize(auth, &inside, VMQ_ACCESS_PUBLISH, "a/1"), VMQ_DENY);
	ck_assert_int_eq(connect_as(auth, &outside, NULL, &connect), VMQ_DENY);
	assert_password(auth, &alice, "correct horse", VMQ_ALLOW);
	stop(auth);
}
END_TEST

START_TEST(a_certificate_does_not_open_a_listener_that_a_reload_removed)
{
	const VmqClient device = {"c9", "device", "192.0.2.9:1", .listener = "0.0.0.0:8883",
	                          .is_certified = true};
	VmqConnect      connect;
	void *auth = start("listeners: [{address: '0.0.0.0:8883', allow_anonymous: true}]\n");
	g_autoptr(VmqConf) conf =
		make_conf("", "roles: [{name: r, publish: [a]}]\nauthenticated: [r]\n", "");

	ck_assert_int_eq(connect_as(auth, &device, NULL, &connect), VMQ_ALLOW);
	vmq_plugin.hooks->on_reload(auth, conf);
	ck_assert_int_eq(connect_as(auth, &device, NULL, &connect), VMQ_DENY);
	ck_assert_int_eq(authorize(auth, &device, VMQ_ACCESS_PUBLISH, "a"), VMQ_DENY);
	stop(auth);
}
END_TEST

START_TEST(roles_decide_about_each_topic_and_denials_are_logged)
{
	void *auth = start("");

	ck_assert_int_eq(authorize(auth, &alice, VMQ_ACCESS_PUBLISH, "a/1"), VMQ_ALLOW);
	ck_assert_int_eq(authorize(auth, &alice, VMQ_ACCESS_SUBSCRIBE, "a/+"), VMQ_ALLOW);
	ck_assert_str_eq(fake_host.log->str, "");
	ck_assert_int_eq(authorize(auth, &alice, VMQ_ACCESS_SUBSCRIBE, "a/#"), VMQ_DENY);
	assert_logged("info auth: subscribe denied: the acl does not grant it: client=c1 "
	              "user=alice "
	              "address=192.0.2.1:49152 topic=a/#");
	ck_assert_int_eq(authorize(auth, &alice, VMQ_ACCESS_PUBLISH, "b"), VMQ_DENY);
	assert_logged("debug auth: publish denied: "); /* this client was logged just now */
	ck_assert_int_eq(fake_host_counter("vibemq_auth_subscribes_denied_total"), 1);
	ck_assert_int_eq(fake_host_counter("vibemq_auth_publishes_denied_total"), 1);
	stop(auth);
}
END_TEST

START_TEST(without_an_acl_the_plugin_has_no_opinion_and_warns)
{
	setup();

	g_autofree char *users = write_file("passwd", "alice:" HASH "\n");
	g_autofree char *text = g_strdup_printf("users: %s\n", users);
	g_autofree char *path = write_file("section.yaml", text);
	g_autoptr(VmqConf) conf = vmq_conf_load(path, vmq_plugin.options, NULL);
	void *auth = vmq_plugin.init(NULL, conf, NULL);

	ck_assert(vmq_plugin.hooks->on_check(conf, NULL));
	assert_logged("warn auth: no acl is set");
	ck_assert_int_eq(authorize(auth, &alice, VMQ_ACCESS_PUBLISH, "b"), VMQ_NEXT);
	stop(auth);
}
END_TEST

START_TEST(a_password_file_that_all_users_can_read_causes_a_warning)
{
	setup();

	g_autofree char *path = g_build_filename(dir, "passwd", NULL);
	g_autoptr(VmqConf) conf = make_conf("alice:" HASH "\n", "roles: []\n", "");

	ck_assert_int_eq(chmod(path, 0644), 0);

	ck_assert(vmq_plugin.hooks->on_check(conf, NULL));
	assert_logged("warn auth: all users of this machine can read ");
	teardown();
}
END_TEST

START_TEST(without_users_only_tls_can_let_clients_in_and_a_warning_says_so)
{
	setup();

	g_autoptr(VmqConf) conf = make_conf("", "roles: []\n", "cluster_users: false\n");

	ck_assert(vmq_plugin.hooks->on_check(conf, NULL));
	assert_logged("warn auth: only clients that TLS identifies can connect");
	teardown();
}
END_TEST

START_TEST(a_reload_replaces_users_and_roles)
{
	VmqConnect connect;
	void *auth = start("");
	g_autoptr(VmqConf) conf = make_conf(
		"mallory:" HASH "\n", "roles: [{name: r, publish: [b]}]\nauthenticated: [r]\n",
		"allow_anonymous: true\n");

	/* The check begins before the reload and ends after it. */
	ck_assert_int_eq(connect_as(auth, &alice, "correct horse", &connect), VMQ_PENDING);
	vmq_plugin.hooks->on_reload(auth, conf);
	fake_host_turn();
	ck_assert_int_eq(fake_host.verdict, VMQ_ALLOW);
	assert_logged("info auth: reloaded: users=1");

	ck_assert_int_eq(connect_as(auth, &mallory, "correct horse", &connect), VMQ_PENDING);
	fake_host_turn();
	ck_assert_int_eq(fake_host.verdict, VMQ_ALLOW);
	ck_assert_int_eq(connect_as(auth, &anonymous, NULL, &connect), VMQ_ALLOW);
	ck_assert_int_eq(authorize(auth, &alice, VMQ_ACCESS_PUBLISH, "b"), VMQ_ALLOW);
	ck_assert_int_eq(authorize(auth, &alice, VMQ_ACCESS_PUBLISH, "a/1"), VMQ_DENY);
	stop(auth);
}
END_TEST

START_TEST(a_reload_with_an_invalid_file_changes_nothing)
{
	static const char *const bad[][2] = {
		{"alice:plain\n", "roles: []\n"},
		{"alice:" HASH "\n", "anonymous: [nosuchrole]\n"},
	};
	VmqConnect connect;
	void *auth = start("");

	for (size_t i = 0; i < G_N_ELEMENTS(bad); i++) {
		g_autoptr(VmqConf) conf =
			make_conf(bad[i][0], bad[i][1], "allow_anonymous: true\n");

		g_string_truncate(fake_host.log, 0);
		vmq_plugin.hooks->on_reload(auth, conf);
		assert_logged(
			"error auth: reload failed, the old users and rights stay in force: ");
		ck_assert_int_eq(connect_as(auth, &anonymous, NULL, &connect), VMQ_DENY);
		assert_password(auth, &alice, "plain", VMQ_DENY);
		assert_password(auth, &alice, "correct horse", VMQ_ALLOW);
		ck_assert_int_eq(authorize(auth, &alice, VMQ_ACCESS_PUBLISH, "a/1"), VMQ_ALLOW);
	}
	ck_assert_int_eq(fake_host_counter("vibemq_auth_reloads_failed_total"), 2);
	stop(auth);
}
END_TEST

START_TEST(the_plugin_does_not_start_with_an_invalid_file)
{
	setup();

	g_autoptr(VmqConf) conf = make_conf("alice:plain\n", "roles: []\n", "");
	g_autoptr(GError) error = NULL;

	ck_assert_ptr_null(vmq_plugin.init(NULL, conf, &error));
	ck_assert_ptr_nonnull(
		strstr(error->message, "passwd:1: the text after the colon is not a hash"));
	teardown();
}
END_TEST

START_TEST(the_plugin_describes_itself_correctly)
{
	ck_assert_uint_eq(vmq_plugin.abi, VMQ_ABI_VERSION);
	ck_assert_uint_eq(vmq_plugin.size, sizeof(VmqPlugin));
	ck_assert_str_eq(vmq_plugin.name, "auth");
	ck_assert_uint_eq(vmq_plugin.hooks->size, sizeof(VmqHooks));
}
END_TEST

START_TEST(a_verified_password_is_remembered_until_it_changes)
{
	VmqConnect connect;
	void      *auth = start("");
	g_autoptr(VmqConf) same = make_conf("alice:" HASH "\n", "roles: []\n", "");

	connect_as(auth, &alice, "correct horse", &connect);
	leave_all();
	fake_host_turn();
	vmq_plugin.hooks->on_reload(auth, same);
	ck_assert_int_eq(connect_as(auth, &alice, "correct horse", &connect), VMQ_ALLOW);

	/* Her old hash is now the decoy for unknown users. */
	g_autoptr(VmqConf) removed = make_conf("bob:" HASH "\n", "roles: []\n", "");

	vmq_plugin.hooks->on_reload(auth, removed);
	assert_password(auth, &alice, "correct horse", VMQ_DENY);

	g_autoptr(VmqConf) changed = make_conf("alice:" SCRAM "\n", "roles: []\n", "");

	vmq_plugin.hooks->on_reload(auth, changed);
	assert_password(auth, &alice, "correct horse", VMQ_DENY);
	stop(auth);
}
END_TEST

UNIT_MAIN("auth", a_client_with_the_right_password_is_accepted_by_ticket,
          a_wrong_password_is_refused_and_does_not_appear_in_the_log,
          an_unknown_user_takes_a_password_check_and_gets_the_same_answer,
          clients_without_a_user_name_are_accepted_only_if_allow_anonymous_is_on,
          a_client_with_a_certificate_needs_no_password,
          a_password_that_cannot_be_right_is_refused_without_a_check,
          an_authentication_method_does_not_bypass_the_password,
          a_generated_password_never_waits_but_its_refusal_takes_the_slow_hash,
          max_pending_limits_the_passwords_that_wait,
          max_pending_per_address_limits_the_passwords_from_one_address,
          the_password_of_a_client_that_has_left_is_not_checked,
          unknown_users_get_a_scram_challenge_and_fail_like_known_ones,
          the_user_names_in_connect_and_in_scram_must_be_equal,
          a_plain_password_is_checked_against_a_scram_verifier,
          a_password_check_may_end_after_the_plugin_has_exited,
          the_first_source_that_knows_the_user_decides,
          a_user_that_no_source_knows_takes_one_password_check,
          mistakes_in_sources_and_listeners_name_the_line, a_listener_can_have_rules_of_its_own,
          a_certificate_does_not_open_a_listener_that_a_reload_removed,
          roles_decide_about_each_topic_and_denials_are_logged,
          many_denials_of_one_client_do_not_hide_the_denial_of_another,
          without_an_acl_the_plugin_has_no_opinion_and_warns,
          a_password_file_that_all_users_can_read_causes_a_warning,
          without_users_only_tls_can_let_clients_in_and_a_warning_says_so,
          a_reload_replaces_users_and_roles, a_reload_with_an_invalid_file_changes_nothing,
          the_plugin_does_not_start_with_an_invalid_file, the_plugin_describes_itself_correctly,
          a_verified_password_is_remembered_until_it_changes)

/* SPDX-License-Identifier: Apache-2.0 */
#include "core/common/client.h"
#include "core/common/hooks.h"
#include "core_fixture.h"
#include "unit.h"

/* A plugin whose answers the test chooses. It records what it is asked. */
typedef struct {
	const char *name;
	VmqVerdict  answer;
	bool        leaves_something;
} Plugin;

static const VmqClient nobody;

static GString *said;
static unsigned n_forgotten;

static void
say(const Plugin *plugin, const char *what)
{
	g_string_append_printf(said, "%s%s:%s", said->len > 0 ? " " : "", plugin->name, what);
}

static void
on_forget(void *kept)
{
	n_forgotten++;
	g_free(kept);
}

static VmqVerdict
on_connect(void *state, VmqConnect *connect, VmqTicket ticket)
{
	Plugin *plugin = state;

	(void) ticket;
	say(plugin, "connect");
	ck_assert_ptr_null(connect->plugin_data);
	ck_assert_ptr_null(connect->reply);
	ck_assert_ptr_null(connect->username);
	if (plugin->leaves_something) {
		connect->plugin_data = g_strdup("mine");
		connect->free_plugin_data = on_forget;
		connect->reply = g_bytes_new_static("x", 1);
		connect->username = "u";
	}
	return plugin->answer;
}

static VmqVerdict
on_auth(void *state, VmqConnect *connect, VmqTicket ticket)
{
	(void) connect;
	(void) ticket;
	say(state, "auth");
	return ((Plugin *) state)->answer;
}

static VmqVerdict
on_authorize(void *state, VmqAccess *access)
{
	say(state, access->client_data != NULL ? access->client_data : access->topic);
	return ((Plugin *) state)->answer;
}

static void
on_filter_changed(void *state, const char *filter)
{
	ck_assert_uint_eq(vmq_worker_here(), 0);
	say(state, filter);
}

static const VmqHooks hooks = {VMQ_HOOKS_INIT,
                               .on_connect = on_connect,
                               .on_auth = on_auth,
                               .on_authorize = on_authorize,
                               .on_filter_changed = on_filter_changed};

static const VmqHooks deaf = {VMQ_HOOKS_INIT};

static Plugin plugins[] = {{.name = "a"}, {.name = "b"}, {.name = "c"}};

static void
setup(VmqVerdict a, VmqVerdict b, VmqVerdict c)
{
	plugins[0].answer = a;
	plugins[1].answer = b;
	plugins[2].answer = c;
	said = g_string_new(NULL);
	hooks_add("deaf", &deaf, NULL);
	for (unsigned i = 0; i < G_N_ELEMENTS(plugins); i++)
		hooks_add(plugins[i].name, &hooks, &plugins[i]);
	hooks_open();
}

static void
teardown(void)
{
	hooks_close();
	g_string_free(said, TRUE);
}

START_TEST(the_first_answer_other_than_next_decides)
{
	VmqConnect connect = {0};
	int        asked;

	setup(VMQ_NEXT, VMQ_DENY, VMQ_ALLOW);
	plugins[0].leaves_something = true;
	ck_assert_int_eq(hooks_connect(&connect, (VmqTicket){0}, &asked), VMQ_DENY);
	ck_assert_str_eq(said->str, "a:connect b:connect");
	ck_assert_uint_eq(n_forgotten, 1); /* what a left is nothing for b */
	ck_assert_int_eq(hooks_auth(&connect, (VmqTicket){0}, asked), VMQ_DENY);
	ck_assert_str_eq(said->str, "a:connect b:connect b:auth");
	teardown();
}
END_TEST

START_TEST(after_a_late_answer_of_next_the_remaining_plugins_are_asked)
{
	VmqConnect connect = {0};
	int        asked;

	setup(VMQ_PENDING, VMQ_NEXT, VMQ_ALLOW);
	ck_assert_int_eq(hooks_connect(&connect, (VmqTicket){0}, &asked), VMQ_PENDING);
	ck_assert_str_eq(said->str, "a:connect");
	ck_assert_int_eq(hooks_connect_after(&connect, (VmqTicket){0}, &asked), VMQ_ALLOW);
	ck_assert_str_eq(said->str, "a:connect b:connect c:connect");
	ck_assert_int_eq(hooks_connect_after(&connect, (VmqTicket){0}, &asked), VMQ_NEXT);
	ck_assert_str_eq(said->str, "a:connect b:connect c:connect");
	teardown();
}
END_TEST

START_TEST(enhanced_authentication_is_denied_if_no_plugin_has_it)
{
	VmqConnect connect = {0};

	ck_assert(!hooks_has_auth());
	ck_assert_int_eq(hooks_auth(&connect, (VmqTicket){0}, 0), VMQ_DENY);
	setup(VMQ_ALLOW, VMQ_ALLOW, VMQ_ALLOW);
	ck_assert(hooks_has_auth());
	ck_assert_int_eq(hooks_auth(&connect, (VmqTicket){0}, -1), VMQ_DENY);
	ck_assert_int_eq(hooks_auth(&connect, (VmqTicket){0}, 0), VMQ_DENY); /* the deaf one */
	ck_assert_int_eq(hooks_auth(&connect, (VmqTicket){0}, 4), VMQ_DENY);
	ck_assert_int_eq(hooks_auth(&connect, (VmqTicket){0}, 3), VMQ_ALLOW);
	teardown();
	ck_assert_int_eq(hooks_auth(&connect, (VmqTicket){0}, 3), VMQ_DENY);
}
END_TEST

START_TEST(access_is_allowed_if_no_plugin_decides)
{
	VmqAccess access = {.client = &nobody, .topic = "t"};

	ck_assert(!hooks_has_authorize());
	ck_assert_int_eq(hooks_authorize(&access), VMQ_ALLOW);
	setup(VMQ_NEXT, VMQ_NEXT, VMQ_NEXT);
	ck_assert(hooks_has_authorize());
	ck_assert_int_eq(hooks_authorize(&access), VMQ_ALLOW);
	ck_assert_str_eq(said->str, "a:t b:t c:t");
	plugins[0].answer = VMQ_ALLOW;
	plugins[1].answer = VMQ_DENY;
	ck_assert_int_eq(hooks_authorize(&access), VMQ_ALLOW);
	plugins[0].answer = VMQ_NEXT;
	ck_assert_int_eq(hooks_authorize(&access), VMQ_DENY);
	teardown();
}
END_TEST

START_TEST(only_the_plugin_that_has_set_data_of_a_client_gets_it)
{
	VmqClient client = {.data = (char *) "data",
	                    .data_plugin = 2}; /* 0 is deaf, so this is b */
	VmqAccess access = {.client = &client, .topic = "t"};

	setup(VMQ_NEXT, VMQ_NEXT, VMQ_DENY);
	ck_assert_int_eq(hooks_authorize(&access), VMQ_DENY);
	ck_assert_str_eq(said->str, "a:t b:data c:t");

	/* Its will, for example. */
	client = (VmqClient){.has_lost_data = true};
	ck_assert_int_eq(hooks_authorize(&access), VMQ_DENY);
	ck_assert(access.has_lost_data);
	ck_assert_str_eq(said->str, "a:t b:data c:t a:t b:t c:t");
	teardown();
}
END_TEST

START_TEST(an_invalid_verdict_denies_access)
{
	VmqAccess access = {.client = &nobody, .topic = "t"};

	setup(VMQ_NEXT, VMQ_PENDING, VMQ_ALLOW);
	ck_assert_int_eq(hooks_authorize(&access), VMQ_DENY);
	ck_assert_str_eq(said->str, "a:t b:t");
	teardown();
}
END_TEST

START_TEST(no_hook_is_called_before_hooks_open_or_after_hooks_close)
{
	VmqConnect connect = {0};
	VmqAccess  access = {.client = &nobody, .topic = "t"};
	int        asked;

	said = g_string_new(NULL);
	plugins[0].answer = VMQ_DENY;
	hooks_add("early", &hooks, &plugins[0]);
	ck_assert_int_eq(hooks_connect(&connect, (VmqTicket){0}, &asked), VMQ_NEXT);
	ck_assert_int_eq(hooks_authorize(&access), VMQ_ALLOW);
	hooks_open();
	ck_assert_int_eq(hooks_authorize(&access), VMQ_DENY);
	hooks_close();
	ck_assert_str_eq(said->str, "a:t");

	/* When plugins have left, nobody is let in, and nobody may. */
	ck_assert_int_eq(hooks_connect(&connect, (VmqTicket){0}, &asked), VMQ_DENY);
	ck_assert_int_eq(connect.reason, VMQ_REASON_SERVER_SHUTTING_DOWN);
	ck_assert_int_eq(hooks_authorize(&access), VMQ_DENY);
	ck_assert_str_eq(said->str, "a:t");
	g_string_free(said, TRUE);
}
END_TEST

START_TEST(a_plugin_may_have_been_built_with_fewer_hooks)
{
	VmqHooks  old = hooks;
	VmqAccess access = {.client = &nobody, .topic = "t"};

	old.size = offsetof(VmqHooks, on_authorize);
	said = g_string_new(NULL);
	plugins[0].answer = VMQ_DENY;
	hooks_add("old", &old, &plugins[0]);
	hooks_add("none", NULL, NULL);
	hooks_open();
	ck_assert(!hooks_has_authorize());
	ck_assert_int_eq(hooks_authorize(&access), VMQ_ALLOW);
	ck_assert(hooks_has_auth());
	teardown();
}
END_TEST

static void
change_there(void *unused)
{
	(void) unused;
	hooks_filter_changed("$share/g/a/+");
}

START_TEST(a_changed_filter_is_reported_on_control_without_its_share)
{
	fixture_start(2);
	setup(VMQ_NEXT, VMQ_NEXT, VMQ_NEXT);
	turn_on(1, change_there, NULL);
	TURN_UNTIL(said->len > 0);
	ck_assert_str_eq(said->str, "a:a/+ b:a/+ c:a/+");
	fixture_stop();
	teardown();
}
END_TEST

UNIT_MAIN("hooks", the_first_answer_other_than_next_decides,
          after_a_late_answer_of_next_the_remaining_plugins_are_asked,
          enhanced_authentication_is_denied_if_no_plugin_has_it,
          access_is_allowed_if_no_plugin_decides,
          only_the_plugin_that_has_set_data_of_a_client_gets_it, an_invalid_verdict_denies_access,
          no_hook_is_called_before_hooks_open_or_after_hooks_close,
          a_plugin_may_have_been_built_with_fewer_hooks,
          a_changed_filter_is_reported_on_control_without_its_share)

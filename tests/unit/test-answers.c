/* SPDX-License-Identifier: Apache-2.0 */
#include "control/clients/clients.h"
#include "control/common/commands.h"
#include "control/clients/why.h"
#include "core_fixture.h"
#include "session/session_priv.h"
#include "unit.h"

#define N_FILTERS 20000

static VmqRequest request;
static VmqAnswer  answer;
static uint64_t   position;

static void
begin(const char *json)
{
	static bool has_commands;

	if (!has_commands) {
		vmq_commands_add(NULL, clients_commands, NULL);
		vmq_commands_add(NULL, why_commands, NULL);
	}
	has_commands = true;
	answer_begin(&answer, NULL);
	ck_assert(request_read(&request, vmq_bytes(json), &answer));
	position = 0;
}

/* Makes a part. Returns false after the last one. */
static bool
go_on(void)
{
	const VmqCommand *command = request.command->command;

	answer_begin_part(&answer);

	VmqAnswerState state = command->run(NULL, &request, &answer, &position);

	answer_end(&answer);
	ck_assert(!answer.has_error);
	return state != VMQ_ANSWER_DONE;
}

static unsigned
count(const char *text)
{
	unsigned n = 0;

	for (const char *at = answer.text->str; (at = strstr(at, text)) != NULL; at++)
		n++;
	return n;
}

/* Makes all parts that are left. */
static unsigned
count_in_rest(const char *text)
{
	unsigned n = 0;

	for (bool has_more = true; has_more;) {
		has_more = go_on();
		n += count(text);
	}
	return n;
}

static void
end(void)
{
	const VmqCommand *command = request.command->command;

	if (command->end != NULL)
		command->end(NULL, position);
	answer_clear(&answer);
	request_clear(&request);
}

static void
subscribe(Session *session, unsigned i)
{
	g_autofree char *filter = g_strdup_printf("filter/%05u", i);

	session_add_filter(session, &(SubscribeRequest){.filter = filter, .qos = 1});
}

static Session *
add_session(const char *client_id, const char *mount, unsigned n_filters)
{
	Session *session = session_add(&(SessionOwner){.client_id = client_id, .mount = mount});

	for (unsigned i = 0; i < n_filters; i++)
		subscribe(session, i);
	return session;
}

START_TEST(the_subscriptions_of_one_client_come_in_small_parts)
{
	static const char *const requests[] = {"{\"command\":\"subscriptions\"}",
	                                       "{\"command\":\"client\",\"client\":\"many\"}"};

	fixture_start(1);
	add_session("many", NULL, N_FILTERS);
	add_session("few", NULL, 3);
	for (unsigned i = 0; i < G_N_ELEMENTS(requests); i++) {
		unsigned n = 0;

		begin(requests[i]);
		for (bool has_more = true; has_more;) {
			has_more = go_on();
			ck_assert_uint_lt(answer.text->len, 100 * 1024);
			n += count("\"client\":\"many\",\"filter\"");
		}
		ck_assert_uint_eq(n, N_FILTERS);
		end();
	}
	fixture_stop();
}
END_TEST

START_TEST(a_part_looks_at_few_subscriptions_also_if_none_is_wanted)
{
	static const char *const requests[] = {
		"{\"command\":\"subscriptions\",\"filter\":\"x*\"}",
		"{\"command\":\"why\",\"topic\":\"x\",\"to\":\"many\"}"};

	fixture_start(1);
	add_session("many", NULL, N_FILTERS);
	for (unsigned i = 0; i < G_N_ELEMENTS(requests); i++) {
		unsigned n_parts = 1;

		begin(requests[i]);
		while (go_on())
			n_parts++;
		ck_assert_uint_ge(n_parts, N_FILTERS / 2000);
		end();
	}
	fixture_stop();
}
END_TEST

START_TEST(changes_between_two_parts_hide_no_other_subscription)
{
	unsigned n = 0;

	fixture_start(1);

	Session *first = add_session("first", NULL, N_FILTERS),
		*gone = add_session("gone", NULL, 5);

	add_session("last", NULL, N_FILTERS);
	begin("{\"command\":\"subscriptions\"}");
	ck_assert(go_on());
	n += count("\"first\",\"filter\"");
	ck_assert_uint_lt(n, N_FILTERS / 2);
	/* What was listed goes, and new ones come in front of the others. */
	for (unsigned i = 0; i < n; i++) {
		g_autofree char *filter = g_strdup_printf("filter/%05u", i);

		session_unsubscribe(first, filter);
		session_add_filter(first, &(SubscribeRequest){.filter = filter + 1});
	}
	session_end_because(gone, VMQ_SESSION_EXPIRED);
	n += count_in_rest("\"first\",\"filter\":\"filter");
	ck_assert_uint_eq(n, N_FILTERS);
	end();

	/* The session in the middle of whose subscriptions a part has ended is gone. */
	begin("{\"command\":\"subscriptions\"}");
	ck_assert(go_on());
	session_end_because(first, VMQ_SESSION_EXPIRED);
	ck_assert_uint_eq(count_in_rest("\"last\",\"filter\""), N_FILTERS);
	end();
	fixture_stop();
}
END_TEST

START_TEST(one_client_is_found_at_every_mount_point)
{
	static const char *const requests[] = {"{\"command\":\"clients\",\"client\":\"a\"}",
	                                       "{\"command\":\"client\",\"client\":\"a\"}",
	                                       "{\"command\":\"kick\",\"client\":\"a\"}"};

	fixture_start(1);
	add_session("a", NULL, 0);
	add_session("a", g_intern_string("here/"), 1);
	add_session("b", g_intern_string("there/"), 1);
	add_session("a*", NULL, 1);
	for (unsigned i = 0; i < G_N_ELEMENTS(requests); i++) {
		begin(requests[i]);
		ck_assert_uint_eq(
			count_in_rest(i < 2 ? "\"type\":\"client\"" : "\"type\":\"kicked\""), 2);
		end();
	}
	begin("{\"command\":\"why\",\"topic\":\"filter/00000\",\"to\":\"a\"}");
	ck_assert(go_on()); /* without a mount point there are no subscriptions */
	ck_assert_uint_eq(count("none of 0 matches"), 1);
	ck_assert(go_on()); /* the topic is one below the mount point, but the filter is not */
	ck_assert_uint_eq(count("none of 1 matches"), 1);
	ck_assert(!go_on());
	end();
	fixture_stop();
}
END_TEST

UNIT_MAIN("answers", the_subscriptions_of_one_client_come_in_small_parts,
          a_part_looks_at_few_subscriptions_also_if_none_is_wanted,
          changes_between_two_parts_hide_no_other_subscription,
          one_client_is_found_at_every_mount_point)

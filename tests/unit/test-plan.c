/* SPDX-License-Identifier: Apache-2.0 */
#include "mqtt/packet.h"
#include "tools/bench/plan.h"
#include "unit.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <string.h>

static Plan plan;

/* Returns NULL, or the error message. */
static char *
parse(const char *line)
{
	static char *message;
	GError      *error = NULL;
	int          argc;
	char       **argv;

	g_clear_pointer(&message, g_free);
	plan_clear(&plan);
	ck_assert(g_shell_parse_argv(line, &argc, &argv, NULL));

	/* GOption removes arguments from argv. */
	char **all = g_memdup2(argv, sizeof *argv * ((size_t) argc + 1));

	if (!plan_parse(&plan, &argc, &argv, &error)) {
		message = g_strdup(error->message);
		g_error_free(error);
	}
	for (char **one = all; *one != NULL; one++)
		g_free(*one);
	g_free(all);
	g_free(argv);
	return message;
}

static void
expect_plan(const char *line)
{
	char *message = parse(line);

	ck_assert_msg(message == NULL, "%s: %s", line, message);
}

static void
expect_error(const char *line, const char *reason)
{
	char *message = parse(line);

	ck_assert_msg(message != NULL, "%s: was accepted", line);
	ck_assert_msg(strstr(message, reason) != NULL, "%s: %s", line, message);
}

START_TEST(a_scenario_alone_is_enough)
{
	expect_plan("vibemq-bench fan-in");
	ck_assert_int_eq(plan.scenario, SCENARIO_FAN_IN);
	ck_assert_uint_eq(plan.n_publishers, 500);
	ck_assert_uint_eq(plan.n_subscribers, 10);
	ck_assert_uint_eq(plan.window, 4);
	ck_assert_uint_eq(plan.payload_size, 64);
	ck_assert_uint_eq(plan.protocol, MQTT_V3_1_1);
	ck_assert_uint_eq(plan.publish_to.n, 1);
	ck_assert_int_eq(plan.pace, PACE_DELIVERED);
}
END_TEST

START_TEST(every_scenario_is_found_by_its_name)
{
	for (unsigned i = 0; i < N_SCENARIOS; i++) {
		g_autofree char *line = g_strdup_printf("vibemq-bench %s", plan_scenario_name(i));

		expect_plan(line);
		ck_assert_uint_eq(plan.scenario, i);
		ck_assert_uint_gt(plan.n_topics, 0);
	}
	expect_error("vibemq-bench", "name a scenario");
	expect_error("vibemq-bench pairs fan-in", "one scenario only");
	expect_error("vibemq-bench fan", "\"fan\" is not a scenario");
}
END_TEST

START_TEST(options_are_stored)
{
	expect_plan("vibemq-bench fan-out -P 3 -S 30 -T 3 -q 2 -s 100 -w 9 -t 2 --mqtt 5 -d 0.5 "
	            "--warmup 0 --patience 2 -i 7 -j -u me --password it --pid 12,13 -n 5");
	ck_assert_uint_eq(plan.n_publishers, 3);
	ck_assert_uint_eq(plan.n_subscribers, 30);
	ck_assert_uint_eq(plan.n_topics, 3);
	ck_assert_uint_eq(plan.qos, 2);
	ck_assert_uint_eq(plan.payload_size, 100);
	ck_assert_uint_eq(plan.window, 9);
	ck_assert_uint_eq(plan.n_threads, 2);
	ck_assert_uint_eq(plan.protocol, MQTT_V5);
	ck_assert(plan.duration_s == 0.5);
	ck_assert(plan.warmup_s == 0);
	ck_assert(plan.patience_s == 2);
	ck_assert_uint_eq(plan.n_idle, 7);
	ck_assert(plan.as_json);
	ck_assert_str_eq(plan.username, "me");
	ck_assert_str_eq(plan.password, "it");
	ck_assert_uint_eq(plan.n_pids, 2);
	ck_assert_int_eq(plan.pids[1], 13);
	ck_assert_uint_eq(plan.n_messages, 5);
	ck_assert_int_eq(plan.pace, PACE_ACKNOWLEDGED);
}
END_TEST

START_TEST(numbers_out_of_range_are_refused)
{
	expect_error("vibemq-bench pairs -q 3", "--qos: 3 is out of range: 0 to 2");
	expect_error("vibemq-bench pairs -s 15", "--size: 15 is out of range: 16");
	expect_error("vibemq-bench pairs -P 0", "--publishers: 0 is out of range");
	expect_error("vibemq-bench pairs -w 99999", "--window");
	expect_error("vibemq-bench pairs -q 1 -w 0", "--window: 0 is out of range: 1");
	expect_error("vibemq-bench pairs -P -5", "--publishers: -5 is out of range");
	expect_error("vibemq-bench fan-in -T 11", "--topics: 11 is out of range: 1 to 10");
	expect_error("vibemq-bench topics -S 50 -T 49", "--topics: 49 is out of range: 50");
	expect_error("vibemq-bench backlog -q 0", "--qos: 0 is out of range: 1 to 2");
	expect_error("vibemq-bench retained -T 100 -P 3", "cannot be shared");
	expect_error("vibemq-bench subscriptions -S 100 -F 99", "--filters: 99 is out of range");
	expect_error("vibemq-bench pairs -r nan", "--rate");
	expect_error("vibemq-bench pairs -d -1", "--duration");
	expect_error("vibemq-bench pairs -n -1", "--messages");
}
END_TEST

START_TEST(unknown_words_are_refused)
{
	expect_error("vibemq-bench pairs --mqtt 4", "neither 3.1.1 nor 5");
	expect_error("vibemq-bench pairs --pace soon", "--pace");
	expect_error("vibemq-bench pairs --pace acknowledged", "--pace");
	expect_error("vibemq-bench backlog --pace delivered", "cannot be used with backlog");
	expect_error("vibemq-bench pairs --pid 1,x", "\"x\" is not a process identifier");
	expect_error("vibemq-bench pairs -S 4", "--publishers alone");
	expect_error("vibemq-bench pairs --nonsense", "nonsense");
}
END_TEST

START_TEST(a_window_may_wait_for_delivery_and_acknowledgement)
{
	expect_plan("vibemq-bench pairs -q 1 --pace delivered");
	ck_assert_int_eq(plan.pace, PACE_BOTH);
	expect_plan("vibemq-bench pairs -q 1 --pace acknowledged");
	ck_assert_int_eq(plan.pace, PACE_ACKNOWLEDGED);
}
END_TEST

START_TEST(with_a_rate_the_default_is_no_window)
{
	expect_plan("vibemq-bench pairs -r 0.5");
	ck_assert(plan.rate == 0.5);
	ck_assert_uint_eq(plan.window, 0);
	expect_plan("vibemq-bench pairs -r 10 -q 1");
	ck_assert_uint_gt(plan.window, 0);
}
END_TEST

START_TEST(several_addresses_may_be_given)
{
	expect_plan("vibemq-bench pairs -a 127.0.0.1,127.0.0.2:1884,[::1]:1885");
	ck_assert_uint_eq(plan.publish_to.n, 3);
	ck_assert_uint_eq(plan.subscribe_at.n, 3);

	const struct sockaddr_in  *first = (const void *) &plan.publish_to.list[0].address;
	const struct sockaddr_in  *second = (const void *) &plan.publish_to.list[1].address;
	const struct sockaddr_in6 *third = (const void *) &plan.publish_to.list[2].address;

	ck_assert_uint_eq(ntohs(first->sin_port), 1883);
	ck_assert_uint_eq(ntohs(second->sin_port), 1884);
	ck_assert_uint_eq(ntohs(third->sin6_port), 1885);
	ck_assert_uint_eq(third->sin6_family, AF_INET6);

	expect_plan("vibemq-bench pairs -a 127.0.0.1 --sub-address 127.0.0.3,127.0.0.4");
	ck_assert_uint_eq(plan.publish_to.n, 1);
	ck_assert_uint_eq(plan.subscribe_at.n, 2);
	expect_error("vibemq-bench pairs -a 127.0.0.1:", "is not an address");
	expect_error("vibemq-bench pairs -a [::1", "is not an address");
	expect_error("vibemq-bench pairs -a 127.0.0.1,,127.0.0.2", "is not an address");
	expect_error("vibemq-bench pairs -a 127.0.0.1:port", "127.0.0.1:port");
}
END_TEST

START_TEST(version_needs_no_scenario)
{
	expect_plan("vibemq-bench --version");
	ck_assert(plan.show_version);
	parse("vibemq-bench");
	plan_clear(&plan);
}
END_TEST

START_TEST(options_of_tls_and_websocket_imply_them)
{
	expect_plan("vibemq-bench pairs");
	ck_assert(plan.tls == NULL && plan.ws_path == NULL);
	expect_plan("vibemq-bench pairs --insecure --ws-path /x -a localhost");
	ck_assert_ptr_nonnull(plan.tls);
	ck_assert_str_eq(plan.ws_path, "/x");
	ck_assert_str_eq(plan.publish_to.list[0].host, "localhost");
	expect_plan("vibemq-bench pairs --tls --ws -a 127.0.0.1");
	ck_assert_str_eq(plan.ws_path, "/mqtt");
	ck_assert_uint_eq(((struct sockaddr_in *) &plan.publish_to.list[0].address)->sin_port,
	                  htons(8883));
	expect_error("vibemq-bench pairs --cafile /nowhere", "--cafile /nowhere: ");
	expect_error("vibemq-bench pairs --cert x.pem", "together");
	expect_error("vibemq-bench pairs --ws-path x", "does not begin with /");
}
END_TEST

UNIT_MAIN("plan", a_scenario_alone_is_enough, every_scenario_is_found_by_its_name,
          options_are_stored, numbers_out_of_range_are_refused, unknown_words_are_refused,
          a_window_may_wait_for_delivery_and_acknowledgement, with_a_rate_the_default_is_no_window,
          several_addresses_may_be_given, version_needs_no_scenario,
          options_of_tls_and_websocket_imply_them)

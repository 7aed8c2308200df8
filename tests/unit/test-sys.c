/* SPDX-License-Identifier: Apache-2.0 */
#include "core/storage/retained.h"
#include "core/sys.h"
#include "core_fixture.h"
#include "fake/clock.h"
#include "unit.h"

#include <math.h>

#include <vibemq/sink.h>

/* The last value of each topic, and the number of messages. */
static GHashTable *values;
static unsigned    n_said;
static VmqAddr     listener;

static void
on_deliver(void *sink, VmqMsg *msg, const VmqGrant *grant)
{
	VmqBytes topic = msg_topic(msg), payload = msg_payload(msg);

	(void) sink;
	(void) grant;
	ck_assert(msg->retain && msg->qos == 0);
	n_said++;
	g_hash_table_replace(values, g_strndup((const char *) topic.data, topic.size),
	                     g_strndup((const char *) payload.data, payload.size));
}

static const VmqSinkOps ops = {on_deliver};

static void
setup(void)
{
	fixture_start(1);
	values = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
	listener = vmq_sink_open(&ops, &n_said);
	vmq_subscribe(listener, "$SYS/broker/#", &(VmqGrant){.qos = 0});
}

static void
teardown(void)
{
	sys_stop();
	vmq_sink_close(listener);
	fixture_stop();
	g_hash_table_unref(values);
}

static void
pass(int64_t ms)
{
	fake_clock_advance(ms);
	turn_once();
}

static const char *
value(const char *topic)
{
	g_autofree char *full = g_strconcat("$SYS/broker/", topic, NULL);
	const char      *text = g_hash_table_lookup(values, full);

	ck_assert_msg(text != NULL, "%s was not said", topic);
	return text;
}

static unsigned
count_retained(void)
{
	g_autoptr(GPtrArray) found = retained_collect(core.retained, "$SYS/#", RETAINED_ALL);

	return found->len;
}

START_TEST(only_topics_below_sys_belong_to_the_broker)
{
	ck_assert(topic_is_sys(vmq_bytes("$SYS")));
	ck_assert(topic_is_sys(vmq_bytes("$SYS/")));
	ck_assert(topic_is_sys(vmq_bytes("$SYS/a")));
	ck_assert(!topic_is_sys(vmq_bytes("$SY")));
	ck_assert(!topic_is_sys(vmq_bytes("$SYSTEM")));
	ck_assert(!topic_is_sys(vmq_bytes("$sys/a")));
	ck_assert(!topic_is_sys(vmq_bytes("a/$SYS/b")));
	ck_assert(!topic_is_sys((VmqBytes){0}));
}
END_TEST

START_TEST(changed_values_are_published_at_once_and_then_once_per_interval)
{
	setup();
	sys_publish_every(1000);

	unsigned n_topics = n_said;

	ck_assert_uint_eq(g_hash_table_size(values), n_topics);
	ck_assert_str_eq(value("uptime"), "0 seconds");
	ck_assert_str_eq(value("messages/inflight"), "0");
	n_said = 0;
	pass(999);
	ck_assert_uint_eq(n_said, 0);
	vmq_counter_add(core.counters.in_flight, 7);
	pass(1);
	ck_assert_str_eq(value("uptime"), "1 seconds");
	ck_assert_str_eq(value("messages/inflight"), "7");
	ck_assert_uint_lt(n_said, n_topics / 2);
	n_said = 0;
	pass(1000);
	ck_assert_uint_ge(n_said, 1); /* uptime, if nothing else */
	ck_assert_uint_lt(n_said, n_topics / 2);
	teardown();
}
END_TEST

START_TEST(an_interval_of_0_clears_all_topics)
{
	setup();
	sys_publish_every(1000);
	ck_assert_uint_eq(count_retained(), g_hash_table_size(values));
	ck_assert_uint_eq(retained_count(core.retained), 0); /* it is not counted among them */
	sys_publish_every(0);
	ck_assert_uint_eq(count_retained(), 0);
	ck_assert_str_eq(value("version"), "");
	n_said = 0;
	pass(5000);
	ck_assert_uint_eq(n_said, 0);
	sys_publish_every(1000); /* and it says all of it again */
	ck_assert_str_eq(value("uptime"), "5 seconds");
	ck_assert_uint_eq(count_retained(), g_hash_table_size(values));
	teardown();
}
END_TEST

START_TEST(connected_clients_are_the_difference_of_two_counters)
{
	setup();
	vmq_counter_add(core.counters.connects, 5);
	vmq_counter_add(core.counters.disconnects, 2);
	vmq_counter_add(core.counters.sessions, 4);
	sys_publish_every(1000);
	ck_assert_str_eq(value("clients/connected"), "3");
	ck_assert_str_eq(value("clients/disconnected"), "1");
	ck_assert_str_eq(value("clients/total"), "4");
	vmq_counter_add(core.counters.disconnects, 2);
	pass(1000);
	ck_assert_str_eq(value("clients/connected"), "1");
	ck_assert_str_eq(value("clients/disconnected"), "3");
	ck_assert_str_eq(value("clients/maximum"), "3");
	vmq_counter_add(core.counters.sessions, -4);
	teardown();
}
END_TEST

static void
expect_near(const char *topic, double wanted)
{
	double found = g_ascii_strtod(value(topic), NULL);

	ck_assert_msg(fabs(found - wanted) < 0.02, "%s is %f, not %f", topic, found, wanted);
}

/* With a constant rate, the average reaches it except for 1/e after one span. */
START_TEST(averages_are_per_minute_and_weighted_by_age)
{
	setup();
	sys_publish_every(10000);
	for (unsigned i = 0; i < 6; i++) {
		vmq_counter_add(core.counters.connections, 20);
		pass(10000);
	}
	expect_near("load/sockets/1min", 120 * (1 - exp(-1)));
	expect_near("load/sockets/5min", 120 * (1 - exp(-1.0 / 5)));
	expect_near("load/sockets/15min", 120 * (1 - exp(-1.0 / 15)));
	for (unsigned i = 0; i < 6; i++)
		pass(10000);
	expect_near("load/sockets/1min", 120 * (1 - exp(-1)) * exp(-1));
	teardown();
}
END_TEST

UNIT_MAIN("sys", only_topics_below_sys_belong_to_the_broker,
          changed_values_are_published_at_once_and_then_once_per_interval,
          an_interval_of_0_clears_all_topics,
          connected_clients_are_the_difference_of_two_counters,
          averages_are_per_minute_and_weighted_by_age)

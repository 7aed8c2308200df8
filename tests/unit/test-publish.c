/* SPDX-License-Identifier: Apache-2.0 */
#include "core/publish.h"
#include "core/storage/retained.h"
#include "core_fixture.h"
#include "fake/clock.h"
#include "unit.h"

#include <vibemq/sink.h>

/* Sinks that record "TOPIC=PAYLOAD" of each message. */
static GString *local, *relay;
static VmqAddr  local_addr, relay_addr;

static void
on_deliver(void *sink, VmqMsg *msg, const VmqGrant *grant)
{
	GString *said = *(GString **) sink;
	VmqBytes topic = msg_topic(msg), payload = msg_payload(msg);

	(void) grant;
	g_string_append_printf(said, "%s%.*s=%.*s", said->len > 0 ? " " : "", (int) topic.size,
	                       topic.data, (int) payload.size, payload.data);
}

static const VmqSinkOps ops = {on_deliver};

static void
setup(unsigned max_retained)
{
	Limits limits = fixture_limits();

	core_start(1, &limits, max_retained);
	workers_start(1);
	local = g_string_new(NULL);
	relay = g_string_new(NULL);
	local_addr = vmq_sink_open(&ops, &local);
	relay_addr = vmq_sink_open(&ops, &relay);
	vmq_subscribe(local_addr, "a/#", &(VmqGrant){.qos = 2});
	vmq_subscribe(relay_addr, "a/#", &(VmqGrant){.qos = 2, .flags = VMQ_GRANT_RELAY});
	vmq_sink_want_retained(relay_addr, true);
}

static void
teardown(void)
{
	vmq_sink_close(local_addr);
	vmq_sink_close(relay_addr);
	fixture_stop();
	g_string_free(local, TRUE);
	g_string_free(relay, TRUE);
}

static void
expect(const char *at_local, const char *at_relay)
{
	ck_assert_str_eq(local->str, at_local);
	ck_assert_str_eq(relay->str, at_relay);
	g_string_truncate(local, 0);
	g_string_truncate(relay, 0);
}

START_TEST(all_matching_sinks_get_a_message_and_the_reason_code_tells_if_there_were_any)
{
	setup(0);
	ck_assert_int_eq(fixture_publish("a/b", "x", 0), VMQ_REASON_SUCCESS);
	expect("a/b=x", "a/b=x");
	ck_assert_int_eq(fixture_publish("b", "x", 0), VMQ_REASON_NO_MATCHING_SUBSCRIBERS);
	expect("", "");
	teardown();
}
END_TEST

START_TEST(a_message_from_another_node_is_not_relayed)
{
	VmqDraft draft = draft_of("a", "x", 0);

	setup(0);
	draft.origin = "node2";
	ck_assert_int_eq(publish_submit(&draft), VMQ_REASON_SUCCESS);
	expect("a=x", "");
	draft.retain = true;
	ck_assert_int_eq(publish_submit(&draft), VMQ_REASON_SUCCESS);
	expect("a=x", "");
	teardown();
}
END_TEST

START_TEST(retained_messages_go_to_sinks_that_want_all_of_them)
{
	setup(0);
	ck_assert_int_eq(fixture_retain("b", "x", 0), VMQ_REASON_SUCCESS);
	expect("", "b=x");
	ck_assert_int_eq(fixture_retain("a", "y", 0), VMQ_REASON_SUCCESS);
	expect("a=y", "a=y"); /* once, though it wants it twice */
	ck_assert_uint_eq(retained_count(core.retained), 2);
	teardown();
}
END_TEST

/* A retained message from another node. */
static VmqReason
publish_from(const char *payload, VmqStamp stamp, const char *origin, VmqRepeat repeat)
{
	VmqDraft draft = draft_of("a", payload, 0);

	draft.retain = true;
	draft.stamp = stamp;
	draft.origin = origin;
	draft.repeat = repeat;
	return publish_submit(&draft);
}

static void
expect_retained(const char *payload)
{
	g_autoptr(GPtrArray) found = retained_collect(core.retained, "a", RETAINED_ALL);

	ck_assert_uint_eq(found->len, 1);
	VmqBytes bytes = vmq_msg_get_payload(found->pdata[0]);

	ck_assert_uint_eq(bytes.size, strlen(payload));
	ck_assert_mem_eq(bytes.data, payload, bytes.size);
}

START_TEST(a_retained_message_with_an_older_stamp_is_delivered_but_not_stored)
{
	setup(0);
	VmqStamp early = clock_stamp_new();

	fixture_retain("a", "new", 0);
	expect("a=new", "a=new");
	ck_assert_int_eq(publish_from("old", early, "node2", VMQ_REPEAT_NO), VMQ_REASON_SUCCESS);
	expect("a=old", "");
	expect_retained("new");
	teardown();
}
END_TEST

START_TEST(a_new_message_replaces_one_with_a_stamp_of_the_future)
{
	VmqStamp ahead;

	setup(0);
	ahead = clock_stamp_new() + ((VmqStamp) 3600 * 1000 << 16);
	publish_from("ahead", ahead, "node2", VMQ_REPEAT_NO);
	fixture_retain("a", "ours", 0);
	expect("a=ahead a=ours", "a=ours");
	expect_retained("ours");

	/* A stamp that leaves no later one is refused. */
	ck_assert_int_eq(publish_from("last", UINT64_MAX, "node2", VMQ_REPEAT_NO),
	                 VMQ_REASON_IMPLEMENTATION_SPECIFIC);
	expect("", "");
	teardown();
}
END_TEST

START_TEST(a_repeated_message_is_not_delivered_while_the_original_may_come)
{
	VmqStamp stamp;

	setup(0);
	stamp = clock_stamp_new();
	publish_from("2", stamp + 1, "node2", VMQ_REPEAT_STORE);
	expect("", "");
	expect_retained("2");
	publish_from("1", stamp, "node2", VMQ_REPEAT_NO);
	publish_from("2", stamp + 1, "node2", VMQ_REPEAT_NO);
	expect("a=1 a=2", "");
	publish_from("2", stamp + 1, "node2", VMQ_REPEAT_STORE);
	expect("", "");
	expect_retained("2");
	teardown();
}
END_TEST

START_TEST(a_repeated_message_that_is_the_only_copy_is_delivered_if_it_is_a_change)
{
	VmqStamp stamp;

	setup(0);
	stamp = clock_stamp_new();
	publish_from("", stamp - 2, "node2",
	             VMQ_REPEAT_DELIVER); /* of a topic that has nothing here */
	expect("", "");
	publish_from("1", stamp, "node2", VMQ_REPEAT_NO);
	publish_from("1", stamp, "node2", VMQ_REPEAT_DELIVER);     /* the same message */
	publish_from("1", stamp + 1, "node3", VMQ_REPEAT_DELIVER); /* one that says the same */
	publish_from("0", stamp - 1, "node2", VMQ_REPEAT_DELIVER); /* one that was replaced */
	expect("a=1", "");
	publish_from("1", stamp + 1, "node3", VMQ_REPEAT_NO);
	expect("a=1", "");
	publish_from("3", stamp + 3, "node2", VMQ_REPEAT_DELIVER);
	expect("a=3", "");

	/* If the messages themselves come after all, none of them is lost, and the last one is last. */
	publish_from("2", stamp + 2, "node2", VMQ_REPEAT_NO);
	publish_from("3", stamp + 3, "node2", VMQ_REPEAT_NO);
	expect("a=2 a=3", "");
	expect_retained("3");
	teardown();
}
END_TEST

START_TEST(a_full_store_refuses_a_message_and_the_log_says_so)
{
	setup(1);
	ck_assert_int_eq(fixture_retain("a", "1", 0), VMQ_REASON_SUCCESS);
	ck_assert_int_eq(fixture_retain("a/b", "2", 0), VMQ_REASON_QUOTA_EXCEEDED);
	expect("a=1", "a=1");
	ck_assert_int_eq(vmq_counter_read(core.counters.retained_refused), 1);
	ck_assert_int_eq(fixture_publish("a/b", "3", 0), VMQ_REASON_SUCCESS);
	expect("a/b=3", "a/b=3");
	teardown();
}
END_TEST

static void
on_rewrite(void *state, VmqDraft *draft)
{
	(void) state;
	draft->topic =
		draft->payload.size == 1 ? vmq_bytes("a/rewritten") : vmq_bytes("not/+/valid");
}

static void
on_retained_changed(void *state, VmqMsg *msg)
{
	g_string_append_len(state, (const char *) msg_topic(msg).data, (gssize) msg_topic(msg).size);
}

START_TEST(plugins_rewrite_a_message_first_and_are_told_when_it_is_retained)
{
	static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_rewrite = on_rewrite,
	                               .on_retained_changed = on_retained_changed};
	g_autoptr(GString) told = g_string_new(NULL);

	setup(0);
	hooks_add("editor", &hooks, told);
	hooks_open();
	ck_assert_int_eq(fixture_retain("b", "x", 0), VMQ_REASON_SUCCESS);
	expect("a/rewritten=x", "a/rewritten=x");
	ck_assert_str_eq(told->str, "a/rewritten");
	ck_assert_int_eq(fixture_retain("b", "longer", 0), VMQ_REASON_TOPIC_NAME_INVALID);
	expect("", "");
	ck_assert_uint_eq(retained_count(core.retained), 1);
	teardown();
}
END_TEST

static void
on_rewrite_with_copy(void *state, VmqDraft *draft)
{
	(void) state;
	draft->has_copy = vmq_filter_matches("b", draft->topic);
}

START_TEST(a_plugin_can_have_a_copy_retained)
{
	static const VmqHooks hooks = {VMQ_HOOKS_INIT, .on_rewrite = on_rewrite_with_copy};

	setup(0);
	core.copy_prefix = "a/"; /* vmq_set_copy_prefix() */
	hooks_add("copier", &hooks, NULL);
	hooks_open();
	ck_assert_int_eq(fixture_publish("b", "x", 0), VMQ_REASON_NO_MATCHING_SUBSCRIBERS);
	expect("a/b=x", "a/b=x");
	ck_assert_int_eq(fixture_publish("a/c", "x", 0), VMQ_REASON_SUCCESS);
	expect("a/c=x", "a/c=x");
	ck_assert_uint_eq(retained_count(core.retained), 1);
	teardown();
}
END_TEST

UNIT_MAIN("publish", all_matching_sinks_get_a_message_and_the_reason_code_tells_if_there_were_any,
          a_message_from_another_node_is_not_relayed,
          retained_messages_go_to_sinks_that_want_all_of_them,
          a_retained_message_with_an_older_stamp_is_delivered_but_not_stored,
          a_new_message_replaces_one_with_a_stamp_of_the_future,
          a_repeated_message_is_not_delivered_while_the_original_may_come,
          a_repeated_message_that_is_the_only_copy_is_delivered_if_it_is_a_change,
          a_full_store_refuses_a_message_and_the_log_says_so,
          plugins_rewrite_a_message_first_and_are_told_when_it_is_retained,
          a_plugin_can_have_a_copy_retained)

/* SPDX-License-Identifier: Apache-2.0 */
#include "core/common/core.h"
#include "core/storage/durable.h"
#include "core_fixture.h"
#include "unit.h"

#include <vibemq/broker.h>

START_TEST(replaced_limits_are_freed_after_the_turn)
{
	fixture_start(2);
	Limits        limits = fixture_limits();
	const Limits *before = core_limits();

	ck_assert_uint_eq(before->max_inflight, 32);
	limits.max_inflight = 5;
	core_set_limits(&limits);
	ck_assert_uint_eq(core_limits()->max_inflight, 5);
	ck_assert_uint_eq(before->max_inflight, 32);
	limits.max_inflight = 7; /* copied */
	ck_assert_uint_eq(core_limits()->max_inflight, 5);
	fixture_stop();
	ck_assert_ptr_null(core_limits());
}
END_TEST

START_TEST(each_counter_has_a_name_of_its_own)
{
	fixture_start(1);
	const VmqCounter *counters = (const VmqCounter *) &core.counters;
	unsigned          n = sizeof(core.counters) / sizeof(VmqCounter);

	for (unsigned i = 0; i < n; i++)
		for (unsigned j = 0; j < i; j++)
			ck_assert_uint_ne(counters[i], counters[j]);
	fixture_stop();
}
END_TEST

/* ---- topics and filters ---- */
START_TEST(plugins_can_check_topics_and_filters)
{
	size_t size;

	ck_assert(vmq_filter_is_valid("a/+/#"));
	ck_assert(!vmq_filter_is_valid("a/#/b"));
	ck_assert(!vmq_filter_is_valid(""));
	ck_assert(vmq_topic_is_valid(vmq_bytes("a/b")));
	ck_assert(!vmq_topic_is_valid(vmq_bytes("a/+")));
	ck_assert_str_eq(vmq_filter_strip_share("$share/group/a/b", &size), "a/b");
	ck_assert_uint_eq(size, 5);
	ck_assert_str_eq(vmq_filter_strip_share("a/b", &size), "a/b");
	ck_assert_uint_eq(size, 0);
	ck_assert(vmq_filter_matches("a/#", vmq_bytes("a")));
	ck_assert(!vmq_filter_matches("#", vmq_bytes("$SYS")));
}
END_TEST

/* ---- clients ---- */
START_TEST(plugins_can_read_what_is_known_of_a_client)
{
	const VmqClient client = {.id = "id",
	                          .address = "192.0.2.1:49152",
	                          .listener = "0.0.0.0:1883",
	                          .protocol = 4,
	                          .clean_start = true};

	ck_assert_str_eq(vmq_client_get_id(&client), "id");
	ck_assert_ptr_null(vmq_client_get_username(&client));
	ck_assert_str_eq(vmq_client_get_address(&client), "192.0.2.1:49152");
	ck_assert_str_eq(vmq_client_get_listener(&client), "0.0.0.0:1883");
	ck_assert_uint_eq(vmq_client_get_protocol(&client), 4);
	ck_assert(vmq_client_is_clean_start(&client));
}
END_TEST

/* ---- the journal ---- */
/* Other nodes use it to find the place of the message in the stream of its worker. */
START_TEST(a_restored_message_has_its_worker)
{
	fixture_start(1);
	g_autoptr(VmqMsg) msg = vmq_msg_new(&(VmqDraft){.topic = vmq_bytes("a"),
	                                                .qos = 1,
	                                                .expiry_s = VMQ_NO_EXPIRY,
	                                                .publisher = {.worker = 63}});
	Image *image = image_new();
	Buf    unit = {0};

	journal_copy_to(&unit);
	durable_retain(msg, false);
	journal_copy_to(NULL);
	ck_assert(image_apply(image, buf_bytes(&unit)));
	image_finish_copy(image);
	durable_restore(image);

	const ImageMessage *restored = image->in_order.head->data;

	ck_assert_uint_eq(vmq_msg_get_publisher(restored->object).worker, 63);
	durable_release(image);
	image_free(image);
	buf_free(&unit);
	fixture_stop();
}
END_TEST

UNIT_MAIN("core", a_restored_message_has_its_worker, replaced_limits_are_freed_after_the_turn,
          each_counter_has_a_name_of_its_own, plugins_can_check_topics_and_filters,
          plugins_can_read_what_is_known_of_a_client)

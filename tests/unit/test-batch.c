/* SPDX-License-Identifier: Apache-2.0 */
#include "core/message/batch.h"
#include "core_fixture.h"
#include "routes.h"
#include "unit.h"

/* `n_ids` identifiers for the second of two receivers. */
static void
pack(Buf *batch, const char *topic, unsigned n_ids)
{
	g_autoptr(VmqMsg) msg = message_of(topic, "", 1);
	Matches matches = {0};

	*matches_extend(&matches, 1) = (Match){.addr = sink(1), .qos = 1};
	for (unsigned i = 0; i < MAX(n_ids, 1); i++)
		*matches_extend(&matches, 1) =
			(Match){.addr = sink(3), .qos = 2, .n_ids = n_ids > 0, .id = 7 + i};
	matches_merge(&matches);

	size_t before = buf_size(batch);

	ck_assert_uint_eq(batch_pack(batch, msg, matches.items, matches.n, &matches),
	                  buf_size(batch) - before);
	matches_free(&matches);
}

static void
expect_entry(const BatchEntry *entry, const char *topic, const char *who)
{
	g_autofree char *routes = routes_text(&entry->matches);

	ck_assert_uint_eq(msg_topic(entry->msg).size, strlen(topic));
	ck_assert_mem_eq(msg_topic(entry->msg).data, topic, strlen(topic));
	ck_assert_str_eq(routes, who);
	ck_assert_int_eq(entry->msg->refs, 1); /* that of the batch was the last */
	vmq_msg_unref(entry->msg);
}

START_TEST(messages_are_unpacked_in_the_order_in_which_they_were_packed)
{
	Buf    batch = {0};
	BatchEntry entry;

	fixture_start(1);
	pack(&batch, "none", 0);
	pack(&batch, "one", 1);
	pack(&batch, "odd", 3); /* identifiers, the next entry must be aligned all the same */
	pack(&batch, "even", 2);
	pack(&batch, "last", 0);

	static const char *const expected[][2] = {{"none", "1/1 3/2"},
	                                          {"one", "1/1 3/2:7"},
	                                          {"odd", "1/1 3/2:7,8,9"},
	                                          {"even", "1/1 3/2:7,8"},
	                                          {"last", "1/1 3/2"}};

	for (unsigned i = 0; i < G_N_ELEMENTS(expected); i++) {
		ck_assert(batch_unpack(&batch, &entry));
		expect_entry(&entry, expected[i][0], expected[i][1]);
	}
	ck_assert(!batch_unpack(&batch, &entry));
	buf_free(&batch);
	fixture_stop();
}
END_TEST

START_TEST(a_part_of_the_matches_keeps_its_identifiers)
{
	g_autoptr(VmqMsg) msg = NULL;
	Matches matches = {0};
	Buf     batch = {0};
	BatchEntry  unpacked;

	fixture_start(1);
	msg = message_of("a", "", 0);
	for (unsigned slot = 2; slot < 6; slot++)
		for (unsigned i = 0; i < 2; i++)
			*matches_extend(&matches, 1) =
				(Match){.addr = sink(slot), .n_ids = 1, .id = 10 * slot + i};
	matches_merge(&matches);
	batch_pack(&batch, msg, matches.items + 2, 2, &matches); /* those on worker 1 */
	matches_free(&matches);

	ck_assert(batch_unpack(&batch, &unpacked));
	g_autofree char *routes = routes_text(&unpacked.matches);

	ck_assert_str_eq(routes, "3/0:30,31 5/0:50,51");
	ck_assert_ptr_eq(unpacked.msg, msg);
	ck_assert_int_eq(msg->refs, 2);
	vmq_msg_unref(unpacked.msg);
	g_clear_pointer(&msg, vmq_msg_unref);
	buf_free(&batch);
	fixture_stop();
}
END_TEST

START_TEST(a_part_of_the_matches_leaves_the_identifiers_of_the_others_behind)
{
	g_autoptr(VmqMsg) msg = NULL;
	Matches matches = {0};
	Buf     batch = {0}, alone = {0};
	BatchEntry  unpacked;

	fixture_start(1);
	msg = message_of("a", "", 0);
	for (unsigned group = 1; group <= 1000; group++)
		matches_add_member(&matches, &(Match){.addr = sink(group), .n_ids = 1, .id = 7},
		                   group, WAY_UNCOUNTED);
	batch_pack(&batch, msg, matches.items + 500, 1, &matches);
	matches_clear(&matches);
	matches_add_member(&matches, &(Match){.addr = sink(501), .n_ids = 1, .id = 7}, 501,
	                   WAY_UNCOUNTED);
	batch_pack(&alone, msg, matches.items, 1, &matches);
	matches_free(&matches);

	ck_assert_uint_eq(buf_size(&batch), buf_size(&alone));
	ck_assert(batch_unpack(&batch, &unpacked));
	VmqGrant grant = match_grant(&unpacked.matches.items[0], unpacked.matches.ids);

	ck_assert_uint_eq(grant.group, 501);
	ck_assert_uint_eq(grant.ids[0], 7);
	vmq_msg_unref(unpacked.msg);
	batch_unpack(&alone, &unpacked);
	vmq_msg_unref(unpacked.msg);
	g_clear_pointer(&msg, vmq_msg_unref);
	buf_free(&batch);
	buf_free(&alone);
	fixture_stop();
}
END_TEST

UNIT_MAIN("batch", messages_are_unpacked_in_the_order_in_which_they_were_packed,
          a_part_of_the_matches_keeps_its_identifiers,
          a_part_of_the_matches_leaves_the_identifiers_of_the_others_behind)

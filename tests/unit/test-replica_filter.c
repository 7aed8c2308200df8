/* SPDX-License-Identifier: Apache-2.0 */
#include "core/storage/durable.h"
#include "core/storage/retained.h"
#include "core_fixture.h"
#include "journal/image.h"
#include "unit.h"

#include <internal/replicas.h>

#define NEWEST 1000

static Buf    replica; /* one unit */
static Image *image;

static void
add(Record record)
{
	record_encode(&replica, &record);
}

/* Its name is its stamp, too. */
static void
add_message(uint64_t name, const char *topic, bool is_retained)
{
	add((Record){.type = RECORD_MESSAGE,
	             .message = name,
	             .stamp = is_retained ? name : 0,
	             .flags = is_retained ? RECORD_RETAIN : 0,
	             .topic = vmq_bytes(topic),
	             .payload = vmq_bytes("x")});
	if (is_retained)
		add((Record){.type = RECORD_RETAINED, .message = name});
}

static void
retain_here(VmqStamp stamp, const char *topic, const char *payload)
{
	VmqDraft draft = VMQ_DRAFT_INIT;

	draft.topic = vmq_bytes(topic);
	draft.payload = vmq_bytes(payload);
	draft.stamp = stamp;

	g_autoptr(VmqMsg) msg = msg_freeze(&draft, 0);

	retained_restore(core.retained, msg);
}

/* The image never becomes complete, so it keeps every message that passes. */
static void
setup(void)
{
	fixture_start(1);
	image = image_new();
	buf_append_u8(&replica, RECORD_VERSION);
	add((Record){.type = RECORD_SESSION, .session = 7, .client_id = vmq_bytes("c")});
	add_message(NEWEST, "newest", false);
}

static void
teardown(void)
{
	image_free(image);
	buf_free(&replica);
	fixture_stop();
}

static bool
on_read(void *handle, VmqUnitFunc func, void *data, G_GNUC_UNUSED GError **error)
{
	func(buf_bytes(handle), data);
	return true;
}

static void
on_unit(VmqBytes unit, void *is_good)
{
	*(bool *) is_good = image_apply(image, unit);
}

static bool
read_needed(void)
{
	bool is_good = true;

	ck_assert(vmq_replica_read_needed(&(VmqReplicasOps){.read = on_read}, &replica, on_unit,
	                                  &is_good, NULL));
	return is_good;
}

static bool
has_content(uint64_t name)
{
	const ImageMessage *message =
		g_hash_table_lookup(image->messages, &(ImageMessage){.name = name});

	return message != NULL && message->record != NULL;
}

START_TEST(a_retained_message_passes_unless_this_node_has_it_or_a_later_one)
{
	const char *topics[] = {"same", "later", "earlier", "tie", "will", "missing"};

	setup();
	for (unsigned i = 0; i < G_N_ELEMENTS(topics); i++)
		add_message(10 + i, topics[i], true);
	add((Record){.type = RECORD_WILL, .session = 7, .topic = vmq_bytes("will")});
	retain_here(10, "same", "x");
	retain_here(99, "later", "y");
	retain_here(1, "earlier", "x");
	retain_here(13, "tie", "y");
	retain_here(14, "will", "x");
	ck_assert(read_needed());
	for (unsigned i = 0; i < G_N_ELEMENTS(topics); i++) {
		ck_assert_int_eq(has_content(10 + i), i >= 2);
		ck_assert_int_eq(g_hash_table_contains(image->retained, topics[i]), i >= 2);
	}
	teardown();
}
END_TEST

START_TEST(a_message_that_has_expired_here_does_not_pass)
{
	Record expired = {.type = RECORD_MESSAGE,
	                  .message = 10,
	                  .stamp = 10,
	                  .time_ms = 1,
	                  .flags = RECORD_RETAIN,
	                  .topic = vmq_bytes("t"),
	                  .payload = vmq_bytes("x")};

	setup();
	core.node_id = "node";
	add(expired);

	g_autoptr(VmqMsg) msg = durable_make(10, &expired);

	retained_restore(core.retained, msg);
	ck_assert_uint_eq(retained_count(core.retained), 0);
	ck_assert(read_needed());
	ck_assert(!has_content(10));
	teardown();
}
END_TEST

START_TEST(another_message_passes_only_if_somebody_waits_for_it)
{
	setup();
	add_message(10, "waits", true);
	add_message(11, "nobody", false);
	add((Record){.type = RECORD_RECEIVER, .session = 7, .message = 10, .qos = 1});
	retain_here(99, "waits", "y");
	ck_assert(read_needed());
	ck_assert(has_content(10) && !has_content(11));
	ck_assert_uint_eq(g_hash_table_size(image->retained), 0);
	ck_assert_uint_eq(image->newest, NEWEST);
	teardown();
}
END_TEST

START_TEST(the_reader_still_learns_of_a_malformed_unit)
{
	setup();
	buf_append_u8(&replica, RECORD_MESSAGE);
	ck_assert(!read_needed());
	teardown();
}
END_TEST

UNIT_MAIN("replica_filter", a_retained_message_passes_unless_this_node_has_it_or_a_later_one,
          a_message_that_has_expired_here_does_not_pass,
          another_message_passes_only_if_somebody_waits_for_it,
          the_reader_still_learns_of_a_malformed_unit)

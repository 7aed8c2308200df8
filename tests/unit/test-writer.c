/* SPDX-License-Identifier: Apache-2.0 */
/* test-writer.c - which positions of a journal may be acknowledged, and which copies may be listed */
#include "replication/writer.h"
#include "unit.h"

#define ACK_TIMEOUT_MS 1000

/* These are both disks and their processes. */
enum { OWN = 1, FIRST, SECOND, END };

static const MapCopies none, only_first = {1, {FIRST}};

static Writer    *writer;
static MapJournal entry;
static uint64_t   streams[END], end, released;

static bool
on_send(G_GNUC_UNUSED void *data, uint64_t process, const StreamPart *part)
{
	streams[process] = part->stream;
	return true;
}

static void
ignore(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t id)
{
}

static void
on_release(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal, uint64_t position)
{
	released = position;
}

static uint64_t
find_process(G_GNUC_UNUSED void *data, uint64_t disk)
{
	return disk;
}

static void
append_until(uint64_t position)
{
	end = position;
	writer_append(writer, vmq_bytes("units"), end, 0);
}

/* FIRST gets a stream even if it is not listed. The journal then ends at 10. */
static void
set_up(unsigned last_listed)
{
	static const WriterOps ops = {on_send, ignore, on_release, ignore};

	entry = (MapJournal){.id = 1,
	                     .epoch = 2,
	                     .writer_disk = OWN,
	                     .in_sync = {last_listed, {OWN, FIRST, SECOND}}};
	writer = writer_new(&entry, &(WriterConfig){ACK_TIMEOUT_MS}, &ops, NULL);
	writer_set_entry(writer, &entry, 1, 0);
	writer_set_feeds(writer, &only_first, 0);
	writer_tick(writer, find_process, NULL, 0);
	append_until(10);
}

/* The replica has received everything, and synced so much. */
static StreamReceipt
make_receipt(uint64_t replica, uint64_t synced)
{
	return (StreamReceipt){entry.id, entry.epoch, streams[replica],
	                       end,      synced,      .is_whole = true};
}

/* Returns the position that is released afterwards. */
static uint64_t
receive(uint64_t process, StreamReceipt receipt)
{
	writer_receive(writer, process, &receipt, 0);
	return released;
}

static uint64_t
confirm(uint64_t replica, uint64_t synced)
{
	return receive(replica, make_receipt(replica, synced));
}

START_TEST(a_position_is_released_when_every_listed_copy_has_synced_it)
{
	set_up(SECOND);
	append_until(20);
	ck_assert_uint_eq(confirm(FIRST, 20), 0);
	ck_assert_uint_eq(confirm(SECOND, 10), 10);
	append_until(30);
	ck_assert_uint_eq(confirm(SECOND, 30), 20);
}
END_TEST

START_TEST(nothing_is_released_without_a_complete_snapshot)
{
	set_up(FIRST);

	StreamReceipt partial = make_receipt(FIRST, 10);

	partial.is_whole = false;
	ck_assert_uint_eq(receive(FIRST, partial), 0);
	ck_assert_uint_eq(confirm(FIRST, 10), 10);
}
END_TEST

START_TEST(a_receipt_of_another_epoch_stream_or_process_releases_nothing)
{
	set_up(FIRST);

	StreamReceipt right = make_receipt(FIRST, 10), old_epoch = right, old_stream = right;

	old_epoch.epoch--;
	old_stream.stream--;
	ck_assert_uint_eq(receive(FIRST, old_epoch), 0);
	ck_assert_uint_eq(receive(FIRST, old_stream), 0);
	ck_assert_uint_eq(receive(SECOND, right), 0);
	ck_assert_uint_eq(receive(FIRST, right), 10);
}
END_TEST

START_TEST(a_silent_copy_is_required_for_as_long_as_it_is_listed)
{
	int64_t late_ms = INT64_C(1000) * ACK_TIMEOUT_MS;

	set_up(FIRST);
	confirm(FIRST, 10);
	append_until(20);
	writer_set_feeds(writer, &none, late_ms);
	writer_tick(writer, find_process, NULL, late_ms);
	writer_renew(writer, late_ms);
	writer_set_entry(writer, &entry, 2, late_ms);
	ck_assert_uint_eq(released, 10);
	entry.in_sync.n = 1;
	entry.epoch++;
	writer_set_entry(writer, &entry, 3, late_ms);
	ck_assert_uint_eq(released, 20);
}
END_TEST

START_TEST(a_proposed_copy_is_required_until_the_map_has_the_proposed_version)
{
	set_up(OWN);
	confirm(FIRST, 10);
	writer_expect(writer, &only_first, 3);
	writer_renew(writer, 0);
	writer_set_feeds(writer, &none, 0);
	append_until(20);
	writer_set_entry(writer, &entry, 2, 0);
	ck_assert_uint_eq(released, 10);
	writer_set_entry(writer, &entry, 3, 0);
	ck_assert_uint_eq(released, 20);
}
END_TEST

START_TEST(a_copy_that_follows_is_waited_for_although_it_is_not_required)
{
	set_up(OWN);
	confirm(FIRST, 10);
	append_until(20);
	ck_assert_uint_eq(released, 10);
	ck_assert_uint_eq(confirm(FIRST, 20), 20);
}
END_TEST

START_TEST(a_copy_may_be_proposed_when_it_has_confirmed_all_that_was_released_in_this_epoch)
{
	set_up(OWN);
	append_until(20);
	ck_assert_uint_eq(confirm(FIRST, 10), 20);
	ck_assert(!writer_may_list(writer, FIRST));
	confirm(FIRST, 20);
	ck_assert(writer_may_list(writer, FIRST));
	entry.epoch++;
	writer_set_entry(writer, &entry, 2, 0);
	ck_assert(!writer_may_list(writer, FIRST));
	confirm(FIRST, 20);
	ck_assert(writer_may_list(writer, FIRST));
	writer_renew(writer, 0);
	ck_assert(!writer_may_list(writer, FIRST));
}
END_TEST

UNIT_MAIN("writer", a_position_is_released_when_every_listed_copy_has_synced_it,
          nothing_is_released_without_a_complete_snapshot,
          a_receipt_of_another_epoch_stream_or_process_releases_nothing,
          a_silent_copy_is_required_for_as_long_as_it_is_listed,
          a_proposed_copy_is_required_until_the_map_has_the_proposed_version,
          a_copy_that_follows_is_waited_for_although_it_is_not_required,
          a_copy_may_be_proposed_when_it_has_confirmed_all_that_was_released_in_this_epoch)

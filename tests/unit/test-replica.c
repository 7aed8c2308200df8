/* SPDX-License-Identifier: Apache-2.0 */
#include "replication/replica.h"
#include "unit.h"

#define PART_BYTES (UINT64_C(128) << 10)
#define MIB        (UINT64_C(1) << 20)

static const MapJournal entry = {.id = 1, .epoch = 2, .writer = 7};

static unsigned        n_syncs; /* under way */
static unsigned        n_begun, n_added, n_replaced;
static uint64_t        confirmed;
static bool            is_confirmed_whole;
static ReplicaProgress progress; /* what the disk says of the next part */

static void
on_begin(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal)
{
	n_begun++;
}

static ReplicaProgress
on_add(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal, G_GNUC_UNUSED VmqBytes units)
{
	n_added++;
	return progress;
}

static void
on_replace(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal)
{
	n_replaced++;
}

static void
on_sync(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal)
{
	n_syncs++;
}

static void
on_receipt(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t process, const StreamReceipt *receipt)
{
	confirmed = receipt->synced;
	is_confirmed_whole = receipt->is_whole;
}

static Replica *
make_replica(void)
{
	static const ReplicaDiskOps disk = {on_begin, on_add, on_replace, on_sync};
	static const ReplicaHost    host = {.disk = &disk, .send = on_receipt};

	confirmed = n_syncs = n_begun = n_added = n_replaced = 0;
	progress = REPLICA_COMPLETE;
	return replica_new(entry.id, false, 0, &host, 0);
}

static void
receive_from(Replica *replica, uint64_t writer, uint64_t epoch, uint64_t stream, uint64_t at)
{
	StreamPart part = {entry.id, epoch, stream, 0, at, at + 1, vmq_bytes("u")};

	replica_receive(replica, &entry, writer, &part, 0);
}

static void
receive(Replica *replica, uint64_t stream, uint64_t at)
{
	receive_from(replica, entry.writer, entry.epoch, stream, at);
}

static Replica *
receive_backlog(void)
{
	Replica *replica = make_replica();

	for (uint64_t at = 0; at < 4 * MIB; at += PART_BYTES)
		replica_receive(replica, &entry, entry.writer,
		                &(StreamPart){entry.id, entry.epoch, 1, 0, at, at + PART_BYTES,
		                              vmq_bytes("units")},
		                0);
	return replica;
}

START_TEST(a_backlog_is_confirmed_in_steps_and_only_when_they_are_synced)
{
	Replica *replica = receive_backlog();

	ck_assert_uint_eq(confirmed, 0);
	for (uint64_t i = 0; i < 5; i++) {
		ck_assert_uint_gt(n_syncs--, 0);
		replica_synced(replica, &entry);
		ck_assert_uint_eq(confirmed, MIN(PART_BYTES + i * MIB, 4 * MIB));
	}
	ck_assert(!replica_is_syncing(replica));
	replica_free(replica);
}
END_TEST

START_TEST(no_step_is_confirmed_behind_one_that_has_failed)
{
	Replica *replica = receive_backlog();

	replica_fail(replica);
	while (replica_is_syncing(replica))
		replica_synced(replica, &entry);
	ck_assert_uint_eq(confirmed, 0);
	replica_free(replica);
}
END_TEST

START_TEST(nothing_is_stored_from_another_writer_or_epoch)
{
	Replica *replica = make_replica();

	receive_from(replica, entry.writer + 1, entry.epoch, 1, 0);
	receive_from(replica, entry.writer, entry.epoch - 1, 1, 0);
	receive_from(replica, entry.writer, entry.epoch + 1, 1, 0);
	ck_assert(n_begun == 0 && n_added == 0);
	receive(replica, 1, 0);
	ck_assert(n_begun == 1 && n_added == 1);
	replica_free(replica);
}
END_TEST

START_TEST(nothing_is_confirmed_to_a_writer_that_was_replaced_during_the_sync)
{
	Replica *replica = make_replica();

	receive(replica, 1, 0);
	replica_synced(replica, &(MapJournal){entry.id, .epoch = entry.epoch + 1,
	                                      .writer = entry.writer + 1});
	ck_assert_uint_eq(confirmed, 0);
	replica_free(replica);
}
END_TEST

START_TEST(a_takeover_ends_the_stream)
{
	Replica *replica = make_replica();

	receive(replica, 1, 0);
	replica_take_over(replica, entry.epoch + 1, 0);
	receive(replica, 1, 1);
	replica_synced(replica, &entry);
	ck_assert(n_added == 1 && confirmed == 0);
	replica_free(replica);
}
END_TEST

START_TEST(a_new_copy_replaces_the_old_one_when_it_is_complete_and_is_whole_when_synced)
{
	Replica *replica = make_replica();

	progress = REPLICA_INCOMPLETE;
	receive(replica, 1, 0);
	ck_assert(n_replaced == 0 && !replica_has_copy(replica));
	progress = REPLICA_COMPLETE;
	receive(replica, 1, 1);
	ck_assert_uint_eq(n_replaced, 1);
	replica_synced(replica, &entry);
	ck_assert(confirmed == 1 && !is_confirmed_whole);
	replica_synced(replica, &entry);
	ck_assert(confirmed == 2 && is_confirmed_whole);
	replica_free(replica);
}
END_TEST

START_TEST(only_the_next_part_of_the_latest_stream_is_stored)
{
	Replica *replica = make_replica();

	receive(replica, 2, 0);
	receive(replica, 2, 0);
	receive(replica, 2, 2);
	receive(replica, 1, 1);
	ck_assert_uint_eq(n_added, 1);
	replica_free(replica);
}
END_TEST

START_TEST(a_sync_of_an_earlier_stream_confirms_nothing)
{
	Replica *replica = make_replica();

	receive(replica, 1, 0);
	receive(replica, 2, 0);
	replica_synced(replica, &entry);
	ck_assert_uint_eq(confirmed, 0);
	replica_synced(replica, &entry);
	ck_assert_uint_eq(confirmed, 1);
	replica_free(replica);
}
END_TEST

START_TEST(an_unreadable_part_ends_the_stream)
{
	Replica *replica = make_replica();

	progress = REPLICA_UNREADABLE;
	receive(replica, 1, 0);
	progress = REPLICA_COMPLETE;
	receive(replica, 1, 0);
	ck_assert(n_added == 1 && n_syncs == 0);
	replica_free(replica);
}
END_TEST

START_TEST(a_copy_has_the_epoch_of_its_last_part_or_receipt)
{
	Replica *replica = make_replica();

	receive(replica, 1, 0);
	ck_assert_uint_eq(replica_get_epoch(replica), entry.epoch);
	replica_synced(replica,
	               &(MapJournal){entry.id, .epoch = entry.epoch + 1, .writer = entry.writer});
	ck_assert_uint_eq(replica_get_epoch(replica), entry.epoch + 1);
	replica_free(replica);
}
END_TEST

UNIT_MAIN("replica", a_backlog_is_confirmed_in_steps_and_only_when_they_are_synced,
          no_step_is_confirmed_behind_one_that_has_failed,
          nothing_is_stored_from_another_writer_or_epoch,
          nothing_is_confirmed_to_a_writer_that_was_replaced_during_the_sync,
          a_takeover_ends_the_stream,
          a_new_copy_replaces_the_old_one_when_it_is_complete_and_is_whole_when_synced,
          only_the_next_part_of_the_latest_stream_is_stored,
          a_sync_of_an_earlier_stream_confirms_nothing, an_unreadable_part_ends_the_stream,
          a_copy_has_the_epoch_of_its_last_part_or_receipt)

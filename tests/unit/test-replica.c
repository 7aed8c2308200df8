/* SPDX-License-Identifier: Apache-2.0 */
#include "replication/replica.h"
#include "unit.h"

#define PART_BYTES (UINT64_C(128) << 10)
#define MIB        (UINT64_C(1) << 20)

static const MapJournal entry = {.id = 1, .epoch = 1, .writer = 7};

static unsigned n_syncs; /* under way */
static uint64_t confirmed;

static void
ignore(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal)
{
}

static ReplicaProgress
on_add(G_GNUC_UNUSED void *data, G_GNUC_UNUSED uint64_t journal, G_GNUC_UNUSED VmqBytes units)
{
	return REPLICA_COMPLETE;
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
}

static Replica *
receive_backlog(void)
{
	static const ReplicaDiskOps disk = {ignore, on_add, ignore, on_sync};
	static const ReplicaHost    host = {.disk = &disk, .send = on_receipt};
	Replica                    *replica = replica_new(entry.id, false, 0, &host, 0);

	n_syncs = 0;
	confirmed = 0;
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

UNIT_MAIN("replica", a_backlog_is_confirmed_in_steps_and_only_when_they_are_synced,
          no_step_is_confirmed_behind_one_that_has_failed)

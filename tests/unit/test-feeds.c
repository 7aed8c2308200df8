/* SPDX-License-Identifier: Apache-2.0 */
#include "replication/writer.h"
#include "unit.h"

#define MEBIBYTE (UINT64_C(1) << 20)

/* Disks. Each has the process with its number. */
enum { OWN = 1, OLD, NEW, N_DISKS };

static uint64_t streams[N_DISKS], silent, released, n_sent_bytes;
static int64_t  now_ms;

static bool
on_send(G_GNUC_UNUSED void *unused, uint64_t process, const StreamPart *part)
{
	streams[process] = part->stream;
	n_sent_bytes += part->units.size;
	return true;
}

static void
on_snapshot(void *n_snapshots, G_GNUC_UNUSED uint64_t journal)
{
	++*(unsigned *) n_snapshots;
}

static void
on_release(G_GNUC_UNUSED void *unused, G_GNUC_UNUSED uint64_t journal, uint64_t position)
{
	released = position;
}

static uint64_t
find_process(G_GNUC_UNUSED void *unused, uint64_t disk)
{
	return disk != silent ? disk : 0;
}

/* Appends a mebibyte, which one replica confirms. Only the old one is whole. */
static void
append(Writer *writer, uint64_t end, uint64_t disk)
{
	static uint8_t units[MEBIBYTE];

	writer_append(writer, (VmqBytes){units, sizeof(units)}, end, now_ms);
	writer_receive(writer, disk,
	               &(StreamReceipt){1, 1, streams[disk], end, end, disk == OLD, false}, now_ms);
	writer_tick(writer, find_process, NULL, now_ms);
}

/* The old replica has confirmed the first mebibyte. */
static Writer *
begin(unsigned *n_snapshots)
{
	static const WriterOps ops = {
		.send = on_send, .snapshot = on_snapshot, .release = on_release};
	MapJournal entry = {.id = 1, .epoch = 1, .writer_disk = OWN, .in_sync = {2, {OWN, OLD}}};
	Writer    *writer =
		writer_new(&entry, &(WriterConfig){.ack_timeout_ms = 1000}, &ops, n_snapshots);

	now_ms = 0;
	writer_set_entry(writer, &entry, 1, 0);
	writer_tick(writer, find_process, NULL, 0);
	append(writer, MEBIBYTE, OLD);
	return writer;
}

/* Whether the old replica needs a snapshot, after it has missed so much of that for a new one. */
static bool
begins_anew(unsigned n_mebibytes, bool answers, int64_t ms_per_mebibyte)
{
	unsigned n_snapshots = 0;
	Writer  *writer = begin(&n_snapshots);

	silent = answers ? 0 : OLD;
	writer_set_feeds(writer, &(MapCopies){1, {NEW}}, 0);
	writer_tick(writer, find_process, NULL, 0);
	for (unsigned i = 0; i < n_mebibytes; i++, now_ms += ms_per_mebibyte)
		append(writer, (2 + i) * MEBIBYTE, NEW);
	ck_assert_uint_eq(released, MEBIBYTE); /* the map still lists the old one */
	ck_assert_uint_eq(n_snapshots, 2);
	silent = 0;
	writer_tick(writer, find_process, NULL, now_ms);
	writer_free(writer);
	return n_snapshots > 2;
}

START_TEST(a_large_snapshot_is_not_kept_for_a_replica_that_does_not_answer)
{
	ck_assert(begins_anew(8, false, 0));
	ck_assert(!begins_anew(2, false, 0));
	ck_assert(!begins_anew(8, true, 0));
}
END_TEST

START_TEST(on_a_thin_link_more_is_kept_for_it)
{
	ck_assert(!begins_anew(12, false, 400));
	ck_assert(begins_anew(20, false, 400));
}
END_TEST

START_TEST(a_new_link_gets_what_the_replica_has_not_confirmed)
{
	unsigned n_snapshots = 0;
	Writer  *writer = begin(&n_snapshots);

	append(writer, 2 * MEBIBYTE, NEW); /* which has no feed */
	n_sent_bytes = 0;
	writer_rewind(writer, OLD);
	writer_continue(writer, OLD);
	ck_assert_uint_eq(n_sent_bytes, MEBIBYTE);
	writer_free(writer);
}
END_TEST

START_TEST(a_snapshot_waits_some_seconds_for_its_only_feed_although_that_is_silent)
{
	unsigned n_snapshots = 0;
	Writer  *writer = begin(&n_snapshots);

	append(writer, 2 * MEBIBYTE, NEW);
	ck_assert_uint_eq(writer_get_lag(writer, 4999), MEBIBYTE);
	ck_assert_uint_eq(writer_get_lag(writer, 5000), 0);
	writer_set_feeds(writer, &(MapCopies){1, {NEW}}, 2000);
	writer_tick(writer, find_process, NULL, 2000);
	ck_assert_uint_eq(writer_get_lag(writer, 2000), 0);
	writer_free(writer);
}
END_TEST

UNIT_MAIN("feeds", a_large_snapshot_is_not_kept_for_a_replica_that_does_not_answer,
          on_a_thin_link_more_is_kept_for_it, a_new_link_gets_what_the_replica_has_not_confirmed,
          a_snapshot_waits_some_seconds_for_its_only_feed_although_that_is_silent)

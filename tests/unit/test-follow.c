/* SPDX-License-Identifier: Apache-2.0 */
/* The start of a broker that has a follower, with the real thread of the commits. */
#include "core/sink.h"
#include "core/storage/durable.h"
#include "core_fixture.h"
#include "journal/copy.h"
#include "journal/follow.h"
#include "session/storage/round.h"
#include "unit.h"

#include <internal/replicas.h>
#include <stdatomic.h>

static GPtrArray      *disk;     /* of GBytes; the test reads it while the journal is closed */
static VmqJournalCopy *followed; /* what take() has got */
static uint64_t        taken_end;
static _Atomic uint    n_rounds; /* that have ended on the disk */
static bool            is_full, is_started;

static bool
on_commit(void *unused, const VmqBytes *units, size_t *n)
{
	(void) unused;
	for (size_t i = 0; i < *n; i++) {
		g_ptr_array_add(disk, g_bytes_new(units[i].data, units[i].size));
		n_rounds += vmq_journal_ends_round(units[i]);
	}
	return true;
}

static bool
on_starts_with_round(void *unused)
{
	(void) unused;
	if (is_full)
		g_ptr_array_set_size(disk, 0); /* as it will be when that round has ended */
	return is_full;
}

static void
on_take(void *unused, VmqBytes units, uint64_t end)
{
	(void) unused;
	ck_assert(vmq_journal_copy_add(followed, units));
	taken_end = end;
}

static void
on_fetch(void *unused, uint64_t version)
{
	(void) unused;
	(void) version;
}

static const VmqJournalOps  ops = {.commit = on_commit, .starts_with_round = on_starts_with_round};
static const VmqFollowerOps follower = {on_take, on_fetch};

static void
on_settled(void)
{
	journal_set_round(round_begin);
	is_started = true;
}

/* As broker.c does it, for a journal without sessions. No plugin keeps a sink again. */
static void
restore(void)
{
	Image *image = journal_take_image();

	if (image != NULL) {
		durable_restore(image);
		sinks_restore(image);
		durable_release(image);
		image_free(image);
	}
	journal_settle(round_begin, on_settled);
}

static VmqBytes
unit_at(unsigned i)
{
	return (VmqBytes){g_bytes_get_data(disk->pdata[i], NULL), g_bytes_get_size(disk->pdata[i])};
}

/* The broker waits in fetch() afterwards. */
static void
start(unsigned interval_ms)
{
	is_started = false;
	n_rounds = 0;
	taken_end = 0;
	followed = vmq_journal_copy_new();
	fixture_start(1);
	for (unsigned i = 0; i < disk->len; i++)
		ck_assert(vmq_journal_replay(NULL, unit_at(i)));
	ck_assert(vmq_journal_open(NULL, &ops, NULL, interval_ms));
	vmq_journal_follow(NULL, &follower, NULL);
	journal_prepare(restore);
}

static void
stop(void)
{
	journal_stop();
	round_abandon();
	fixture_process_mail();
	journal_close();
	round_stop();
	sinks_end_restore();
	fixture_stop();
	vmq_journal_copy_free(followed);
}

static void
put(const Record *records, size_t n)
{
	Buf unit = {0};

	buf_append_u8(&unit, RECORD_VERSION);
	for (size_t i = 0; i < n; i++)
		record_encode(&unit, &records[i]);
	g_ptr_array_add(disk, g_bytes_new(buf_bytes(&unit).data, buf_size(&unit)));
	buf_free(&unit);
}

/* A journal with a sink, which has a filter, a note and a message. */
static void
make_disk(void)
{
	const Record records[] = {
		{.type = RECORD_START, .flags = RECORD_FIRST},
		{.type = RECORD_SESSION,
	         .session = 1,
	         .flags = RECORD_SINK,
	         .client_id = vmq_bytes("s")},
		{.type = RECORD_SUBSCRIBE, .session = 1, .filter = vmq_bytes("f"), .qos = 2},
		{.type = RECORD_NOTE, .session = 1, .payload = vmq_bytes("note")},
		{.type = RECORD_MESSAGE, .message = 5, .qos = 1, .topic = vmq_bytes("f")},
		{.type = RECORD_RECEIVER, .session = 1, .message = 5, .qos = 1},
		{.type = RECORD_SENT, .session = 1, .message = 5, .packet_id = 9},
	};

	g_clear_pointer(&disk, g_ptr_array_unref);
	disk = g_ptr_array_new_with_free_func((GDestroyNotify) g_bytes_unref);
	is_full = false;
	put(records, G_N_ELEMENTS(records));
}

/* Frees the copy. */
static void
expect_sink(VmqJournalCopy *copy)
{
	Image *image = copy_take_image(copy);

	ck_assert(image->is_complete);
	image_finish(image);

	const ImageSession *sink = g_hash_table_lookup(
		image->sessions, &(ImageSession){.client_id = (char *) "s", .is_sink = true});

	ck_assert(sink != NULL && sink->note != NULL && g_hash_table_contains(sink->filters, "f"));
	ck_assert(sink->in_flight.length == 1 && sink->waiting.length == 0);
	ck_assert_uint_eq(((const ImageDelivery *) sink->in_flight.head->data)->key, 9);
	image_free(image);
}

static VmqJournalFound
restart_and_find(void)
{
	is_full = false;
	start(0);

	VmqJournalFound found = vmq_journal_get_found(NULL);

	stop();
	return found;
}

START_TEST(a_journal_stays_as_it_is_while_starts_end_in_fetch)
{
	make_disk();
	for (unsigned i = 0; i < 3; i++) {
		start(0);
		ck_assert_int_eq(vmq_journal_get_found(NULL), VMQ_JOURNAL_WHOLE);
		vmq_journal_follow_begin(NULL);

		VmqJournalCopy *taken = vmq_journal_take_copy(NULL), *copy = vmq_journal_copy_new();
		g_autoptr(GBytes) packed = vmq_journal_copy_pack(taken);

		ck_assert(vmq_journal_copy_add(copy, (VmqBytes){g_bytes_get_data(packed, NULL),
		                                                g_bytes_get_size(packed)}));
		expect_sink(copy);
		vmq_journal_copy_free(taken);
		fixture_process_mail();
		stop();
		ck_assert_uint_eq(n_rounds, 0);
	}
}
END_TEST

START_TEST(starts_that_end_in_fetch_do_not_make_a_journal_reach_further)
{
	make_disk();
	put(&(Record){.type = RECORD_ROUND, .message = 7}, 1);
	put(&(Record){.type = RECORD_ROUND_END}, 1);
	for (unsigned i = 0; i < 3; i++) {
		start(0);

		VmqJournalExtent extent = vmq_journal_get_found_extent(NULL);

		stop();
		ck_assert(extent.round == 7 && extent.n_units == 2);
	}
	ck_assert_uint_eq(disk->len, 6);
}
END_TEST

START_TEST(a_journal_reaches_as_far_when_it_is_packed)
{
	VmqJournalExtent extent = {0};
	size_t           size;

	make_disk();
	put(&(Record){.type = RECORD_ROUND, .message = 900}, 1);
	put(&(Record){.type = RECORD_ROUND_END}, 1);
	for (unsigned i = 0; i < 5; i++)
		put(&(Record){.type = RECORD_CLOCK, .time_ms = 1}, 1);
	start(0);

	VmqJournalCopy *taken = vmq_journal_take_copy(NULL), *copy = vmq_journal_copy_new();
	g_autoptr(GBytes) packed = vmq_journal_copy_pack(taken);
	const uint8_t *units = g_bytes_get_data(packed, &size);

	for (uint32_t at = 0, n; at < size; at += sizeof(n) + n) {
		memcpy(&n, units + at, sizeof(n));
		n = GUINT32_FROM_LE(n);
		vmq_journal_extend(&extent, (VmqBytes){units + at + sizeof(n), n});
	}
	ck_assert(vmq_journal_copy_add(copy, (VmqBytes){units, size}));
	ck_assert_uint_ge(vmq_journal_copy_get_version(copy), 900);
	expect_sink(copy);
	vmq_journal_copy_free(taken);
	stop();
	ck_assert_uint_eq(extent.round, 900);
	ck_assert_uint_eq(extent.n_units, 7);
}
END_TEST

START_TEST(the_first_unit_of_an_empty_start_leaves_a_whole_and_empty_journal)
{
	make_disk();
	start(0);
	vmq_journal_restore_empty(NULL);
	stop();
	ck_assert_uint_eq(disk->len, 3); /* what it had, the start, and that unit */
	ck_assert_int_eq(restart_and_find(), VMQ_JOURNAL_EMPTY);

	make_disk();
	is_full = true;
	start(0);
	vmq_journal_restore_empty(NULL);
	TURN_UNTIL(is_started);
	stop();
	ck_assert_int_eq(restart_and_find(), VMQ_JOURNAL_EMPTY);
}
END_TEST

START_TEST(a_journal_that_has_lost_units_or_is_being_filled_is_damaged)
{
	make_disk();
	put(&(Record){.type = RECORD_START, .flags = RECORD_COPY}, 1);
	ck_assert_int_eq(restart_and_find(), VMQ_JOURNAL_DAMAGED);
	make_disk();
	vmq_journal_replay_again(NULL);
	ck_assert_int_eq(restart_and_find(), VMQ_JOURNAL_DAMAGED);
	g_ptr_array_set_size(disk, 0);
	ck_assert_int_eq(restart_and_find(), VMQ_JOURNAL_EMPTY);
}
END_TEST

START_TEST(the_round_of_a_start_on_a_full_disk_has_the_sinks_that_are_not_kept_again_yet)
{
	make_disk();
	is_full = true;
	start(0);
	vmq_journal_restore(NULL, NULL);
	TURN_UNTIL(is_started);
	stop();
	is_full = false;
	start(0);
	expect_sink(vmq_journal_take_copy(NULL));
	stop();
}
END_TEST

START_TEST(a_follower_from_fetch_on_gets_a_whole_copy_and_the_rounds_that_it_asks_for)
{
	make_disk();
	start(0);
	vmq_journal_follow_begin(NULL);
	vmq_journal_restore(NULL, NULL);
	TURN_UNTIL(vmq_journal_copy_is_complete(followed));
	expect_sink(followed);
	followed = vmq_journal_copy_new();
	vmq_journal_follow_round(NULL);
	TURN_UNTIL(vmq_journal_copy_is_complete(followed));
	expect_sink(followed);
	followed = vmq_journal_copy_new();
	stop();
}
END_TEST

START_TEST(a_follower_gets_rounds_although_the_journal_has_none_of_its_own)
{
	g_autofree uint8_t *payload = g_malloc0(1 << 20);
	VmqDraft            draft = VMQ_DRAFT_INIT;

	draft.topic = vmq_bytes("t");
	draft.payload = (VmqBytes){payload, 1 << 20};
	draft.retain = true;
	make_disk();
	start(0);
	vmq_journal_follow_begin(NULL);
	vmq_journal_follow_pace(NULL, UINT64_MAX);
	vmq_journal_restore(NULL, NULL);
	TURN_UNTIL(n_rounds == 1);
	for (unsigned i = 0; i < 9; i++)
		publish_submit(&draft);
	TURN_UNTIL(n_rounds == 2);

	/* A copy that nobody waits for slows the next round down, although all is safe. */
	vmq_journal_follow_safe(NULL, UINT64_MAX, VMQ_FOLLOW_SAFE);
	ck_assert(!follow_is_slow());
	vmq_journal_follow_slowest(0);
	ck_assert(follow_is_slow());
	stop();
}
END_TEST

/* The disk is written once, and then not for a day. */
START_TEST(with_a_lazy_disk_answers_wait_for_the_follower_alone)
{
	make_disk();
	start(24 * 3600 * 1000);
	vmq_journal_follow_safe(NULL, 0, VMQ_FOLLOW_HOLD);
	vmq_journal_follow_begin(NULL);
	for (unsigned i = 0; i < 3; i++) {
		uint64_t before = taken_end;

		journal_write(&(Record){.type = RECORD_START});

		uint64_t mark = vmq_journal_mark();

		TURN_UNTIL(taken_end > before);
		ck_assert(!vmq_journal_is_safe(mark));
		TURN_UNTIL((vmq_journal_follow_safe(NULL, taken_end, VMQ_FOLLOW_SAFE),
		            vmq_journal_is_safe(mark)));
	}
	stop();
	ck_assert_uint_eq(disk->len, 5);
}
END_TEST

/* Nodes compare their copies by the number of units. */
START_TEST(a_journal_with_a_follower_is_not_thinned_out)
{
	make_disk();
	start(0);
	TURN_UNTIL(commit_unsafe_bytes() == 0);

	unsigned n_before = disk->len;

	for (uint64_t i = 1; i <= 3; i++) {
		journal_set_haste(HASTE_SPARING);
		journal_write(&(Record){
			.type = RECORD_MESSAGE, .message = i, .stamp = i, .topic = vmq_bytes("t")});
		journal_write(&(Record){.type = RECORD_RETAINED, .message = i});
		journal_set_haste(HASTE_NOW);
		TURN_UNTIL(!journal_is_writing());
	}
	stop();
	ck_assert_uint_eq(disk->len, n_before + 3);
}
END_TEST

UNIT_MAIN("follow", a_journal_stays_as_it_is_while_starts_end_in_fetch,
          starts_that_end_in_fetch_do_not_make_a_journal_reach_further,
          a_journal_reaches_as_far_when_it_is_packed,
          the_first_unit_of_an_empty_start_leaves_a_whole_and_empty_journal,
          a_journal_that_has_lost_units_or_is_being_filled_is_damaged,
          the_round_of_a_start_on_a_full_disk_has_the_sinks_that_are_not_kept_again_yet,
          a_follower_from_fetch_on_gets_a_whole_copy_and_the_rounds_that_it_asks_for,
          a_follower_gets_rounds_although_the_journal_has_none_of_its_own,
          with_a_lazy_disk_answers_wait_for_the_follower_alone,
          a_journal_with_a_follower_is_not_thinned_out)

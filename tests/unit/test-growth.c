/* SPDX-License-Identifier: Apache-2.0 */
/* test-growth.c - the write-ahead log on small disks, and on those that copy on write */
#include "fake/memory-disk.h"
#include "unit.h"
#include "wal.h"

#define KIB UINT64_C(1024)
#define MIB (KIB * KIB)

static const WalConfig scaled = {
	.segment_bytes = 512 * KIB, .round_bytes = MIB, .first_segment_bytes = 16 * KIB};

static uint64_t n_read;

static void
on_unit(uint64_t number, VmqBytes unit, void *data)
{
	(void) number;
	(void) unit;
	(void) data;
	n_read++;
}

static void
on_damage(const WalDamage *damage, void *data)
{
	(void) data;
	ck_abort_msg("damage in segment %u", (unsigned) damage->segment);
}

static bool
on_progress(uint64_t n_bytes, uint64_t n_all_bytes, void *data)
{
	(void) n_bytes;
	(void) n_all_bytes;
	(void) data;
	return true;
}

static uint64_t
count_needed(uint64_t large, void *data)
{
	(void) large;
	(void) data;
	return 0;
}

static void
maintain(Wal *wal)
{
	for (bool is_done = false; !is_done;)
		g_assert_true(wal_maintain(wal, &is_done, NULL));
}

static Wal *
open_log(Disk *disk, const WalConfig *config)
{
	static const WalEvents events = {on_unit, on_damage, on_progress, count_needed};

	n_read = 0;

	Wal *wal = wal_open(disk, config, &events, NULL, NULL);

	g_assert_nonnull(wal);
	maintain(wal);
	return wal;
}

static Disk *
new_disk(uint64_t size)
{
	Disk *disk = fake_disk_new(0);

	fake_disk_set_free_bytes(disk, size);
	return disk;
}

static bool
commit(Wal *wal, GError **error)
{
	static const uint8_t data[3500];

	return wal_commit(wal, &(VmqBytes){data, sizeof(data)}, 1, error);
}

static uint64_t
get_size(const Wal *wal)
{
	WalStats stats;

	wal_get_stats(wal, &stats);
	return stats.file_bytes;
}

/* Nothing of it is needed later. Returns the most that the files have taken. */
static uint64_t
churn(Wal *wal, uint64_t n_bytes)
{
	uint64_t most = 0;

	for (uint64_t n = 0; n < n_bytes; n += 4 * KIB) {
		if (wal_round_is_due(wal) || wal_is_draft(wal)) {
			wal_round_begin(wal);
			wal_round_end(wal);
		}
		g_assert_true(commit(wal, NULL));
		maintain(wal);
		most = MAX(most, get_size(wal));
	}
	return most;
}

static unsigned
count_files_below(Disk *disk, uint64_t size)
{
	g_autoptr(GPtrArray) names = disk->list(disk, NULL);
	unsigned n = 0;

	for (unsigned i = 0; i < names->len; i++) {
		const GByteArray *file = fake_disk_get(disk, names->pdata[i]);

		n += file != NULL && file->len < size;
	}
	return n;
}

START_TEST(an_empty_log_has_4_mib_at_most_after_any_number_of_starts)
{
	Disk *disk = new_disk(1024 * MIB);

	for (unsigned i = 0; i < 5; i++) {
		Wal *wal = open_log(disk, &wal_default_config);

		ck_assert_int_eq(wal_get_space(wal), WAL_ROOMY);
		ck_assert_uint_le(get_size(wal), 4 * MIB);
		wal_close(wal);
	}
	disk->free(disk);
}
END_TEST

START_TEST(large_files_replace_the_small_ones_and_stay_after_a_start)
{
	Disk *disk = new_disk(1024 * MIB);
	Wal  *wal = open_log(disk, &scaled);

	churn(wal, 6 * MIB);
	ck_assert_uint_eq(count_files_below(disk, scaled.segment_bytes / 2), 0);

	uint64_t size = get_size(wal);

	wal_close(wal);
	wal = open_log(disk, &scaled);
	ck_assert_uint_ge(get_size(wal), size);
	ck_assert_uint_eq(count_files_below(disk, scaled.segment_bytes / 2), 0);
	wal_close(wal);
	disk->free(disk);
}
END_TEST

START_TEST(a_log_leaves_most_of_a_small_disk_to_others)
{
	Disk *disk = new_disk(64 * MIB);
	Wal  *wal = open_log(disk, &wal_default_config);

	ck_assert_uint_le(churn(wal, 16 * MIB), 20 * MIB);
	ck_assert_int_eq(wal_get_space(wal), WAL_ROOMY);
	wal_close(wal);
	disk->free(disk);
}
END_TEST

START_TEST(a_log_keeps_the_room_that_is_wanted_through_its_rounds)
{
	Disk *disk = new_disk(1024 * MIB);
	Wal *wal = open_log(disk, &(WalConfig){.segment_bytes = 64 * KIB, .round_bytes = 64 * KIB});

	wal_want_room(wal, 256 * KIB);
	for (unsigned i = 0; i < 100; i++) {
		ck_assert_uint_le(churn(wal, 4 * KIB), 2 * MIB);
		ck_assert_uint_ge(wal_get_room(wal), 256 * KIB);
	}
	wal_close(wal);
	disk->free(disk);
}
END_TEST

START_TEST(room_that_is_only_wanted_does_not_fill_a_small_disk)
{
	Disk *disk = new_disk(8 * MIB);
	Wal  *wal = open_log(disk, &wal_default_config);

	wal_want_room(wal, MIB);
	ck_assert_uint_le(churn(wal, 64 * KIB), 4 * MIB);
	wal_close(wal);
	disk->free(disk);
}
END_TEST

START_TEST(a_log_whose_files_are_too_large_for_its_disk_gets_smaller_ones)
{
	Disk *disk = new_disk(4 * scaled.segment_bytes);
	Wal  *wal = open_log(disk, &(WalConfig){.segment_bytes = 512 * KIB, .round_bytes = MIB});

	ck_assert(commit(wal, NULL));
	ck_assert_int_eq(wal_get_space(wal), WAL_FULL);
	wal_close(wal);
	wal = open_log(disk, &scaled);
	ck_assert_uint_eq(n_read, 1);
	churn(wal, 16 * KIB);
	ck_assert_int_eq(wal_get_space(wal), WAL_ROOMY);
	wal_close(wal);
	disk->free(disk);
}
END_TEST

/* Also at the beginning of a file. */
START_TEST(a_commit_that_finds_no_space_in_its_file_succeeds_later)
{
	Disk *disk = new_disk(1024 * MIB);
	Wal  *wal = open_log(disk, &scaled);

	for (unsigned i = 0; i < 30; i++) {
		g_autoptr(GError) error = NULL;

		fake_disk_lack_space(disk, i % 3 == 0 ? FAKE_SYNC : FAKE_WRITE);
		ck_assert(!commit(wal, &error));
		ck_assert(g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOSPC));
		fake_disk_lack_space(disk, 0);
		ck_assert(commit(wal, NULL));
		maintain(wal);
	}
	wal_close(wal);
	fake_disk_restart(disk, true);
	wal_close(open_log(disk, &scaled));
	ck_assert_uint_eq(n_read, 30);
	disk->free(disk);
}
END_TEST

/* Some of the starts are at the beginning of a file. */
START_TEST(a_log_opens_without_space_in_its_files_and_goes_on_when_there_is_some)
{
	Disk *disk = new_disk(1024 * MIB);

	for (unsigned i = 0; i < 40; i++) {
		g_autoptr(GError) error = NULL;

		fake_disk_lack_space(disk, i > 0 ? FAKE_WRITE : 0);
		wal_close(open_log(disk, &scaled));

		Wal *wal = open_log(disk, &scaled);

		ck_assert_uint_eq(n_read, i);
		ck_assert(!wal_is_draft(wal));
		ck_assert(i == 0 || !commit(wal, &error));
		ck_assert(i == 0 || g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOSPC));
		fake_disk_lack_space(disk, 0);
		ck_assert(commit(wal, NULL));
		maintain(wal);
		wal_close(wal);
		fake_disk_restart(disk, true);
	}
	disk->free(disk);
}
END_TEST

static bool
is_always_copied(DiskFile *file)
{
	(void) file;
	return true;
}

START_TEST(files_that_are_copied_on_write_are_replaced)
{
	Disk *disk = new_disk(MIB);

	wal_close(open_log(disk, &scaled));

	g_autoptr(GPtrArray) old = disk->list(disk, NULL);

	disk->is_copied_on_write = is_always_copied;

	Wal *wal = open_log(disk, &scaled);

	churn(wal, 256 * KIB);
	for (unsigned i = 0; i < old->len; i++)
		ck_assert_ptr_null(fake_disk_get(disk, old->pdata[i]));
	wal_close(wal);
	disk->free(disk);
}
END_TEST

/* Returns how many files have 0 as their last byte, and sets that byte of each. */
static unsigned
count_and_mark_zeroed(Disk *disk)
{
	unsigned n = 0;

	for (unsigned id = 1; id < 100; id++) {
		g_autofree char *name = g_strdup_printf("%08u.wal", id);
		GByteArray      *file = fake_disk_get(disk, name);

		if (file != NULL) {
			n += file->data[file->len - 1] == 0;
			file->data[file->len - 1] = 1;
		}
	}
	return n;
}

START_TEST(a_small_file_is_filled_with_zeros_only_for_fast_syncs)
{
	Disk *disk = new_disk(64 * MIB);
	Wal  *wal = open_log(disk, &scaled);

	ck_assert_uint_gt(count_and_mark_zeroed(disk), 1);
	maintain(wal);
	ck_assert_uint_eq(count_and_mark_zeroed(disk), 0);
	wal_want_fast_syncs(wal, true);
	maintain(wal);
	ck_assert_uint_eq(count_and_mark_zeroed(disk), 1);
	wal_close(wal);
	disk->free(disk);
}
END_TEST

UNIT_MAIN("growth", an_empty_log_has_4_mib_at_most_after_any_number_of_starts,
          large_files_replace_the_small_ones_and_stay_after_a_start,
          a_log_leaves_most_of_a_small_disk_to_others,
          a_log_keeps_the_room_that_is_wanted_through_its_rounds,
          room_that_is_only_wanted_does_not_fill_a_small_disk,
          a_log_whose_files_are_too_large_for_its_disk_gets_smaller_ones,
          a_log_opens_without_space_in_its_files_and_goes_on_when_there_is_some,
          a_commit_that_finds_no_space_in_its_file_succeeds_later,
          files_that_are_copied_on_write_are_replaced,
          a_small_file_is_filled_with_zeros_only_for_fast_syncs)

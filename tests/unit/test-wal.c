/* SPDX-License-Identifier: Apache-2.0 */
/* test-wal.c - the write-ahead log: its limits, damage, rounds, and its format */
#include "fake/memory-disk.h"
#include "unit.h"
#include "wal.h"

enum { BLOCK = 4096, FIRST_FILE_BYTES = 8 * BLOCK };

#define FIRST_FILE "00000001.wal"

static const WalConfig small = {.segment_bytes = FIRST_FILE_BYTES, .round_bytes = 16 * BLOCK};

/* What the events of a log said. */
typedef struct {
	GString  *units; /* each with a space behind it */
	uint64_t  first; /* the number of the first one */
	WalDamage damage;
	unsigned  n_damages;
} Seen;

static void
on_unit(uint64_t number, VmqBytes unit, void *data)
{
	Seen *seen = data;

	if (seen->first == 0)
		seen->first = number;
	g_string_append_len(seen->units, (const char *) unit.data, (gssize) unit.size);
	g_string_append_c(seen->units, ' ');
}

static void
on_damage(const WalDamage *damage, void *data)
{
	Seen *seen = data;

	seen->damage = *damage;
	seen->n_damages++;
}

static bool
on_progress(uint64_t n_bytes, uint64_t n_all_bytes, void *data)
{
	(void) n_bytes;
	(void) n_all_bytes;
	(void) data;
	return true;
}

static const WalEvents events = {on_unit, on_damage, on_progress};

static Wal *
open_log(Disk *disk, Seen *seen)
{
	g_autoptr(GError) error = NULL;

	if (seen->units != NULL)
		g_string_free(seen->units, TRUE);
	*seen = (Seen){.units = g_string_new(NULL)};

	Wal *wal = wal_open(disk, &small, &events, seen, &error);

	ck_assert_msg(wal != NULL, "%s", error != NULL ? error->message : "");
	return wal;
}

/* Commits the words of a text, each as a unit. */
static void
commit(Wal *wal, const char *text)
{
	g_auto(GStrv) words = g_strsplit(text, " ", -1);
	unsigned  n = g_strv_length(words);
	VmqBytes *units = g_new(VmqBytes, n);

	for (unsigned i = 0; i < n; i++)
		units[i] = vmq_bytes(words[i]);
	ck_assert(wal_commit(wal, units, n, NULL));
	g_free(units);
}

static void
commit_bytes(Wal *wal, size_t size)
{
	g_autofree uint8_t *data = g_malloc0(size);

	ck_assert(wal_commit(wal, &(VmqBytes){data, size}, 1, NULL));
}

START_TEST(units_keep_their_order_and_their_numbers)
{
	Disk *disk = fake_disk_new(1);
	Seen  seen = {0};
	Wal  *wal = open_log(disk, &seen);

	ck_assert_uint_eq(wal_get_next_unit(wal), 1);
	commit(wal, "a b c");
	wal_close(wal);
	for (unsigned i = 0; i < 3; i++) {
		wal = open_log(disk, &seen);
		ck_assert_str_eq(seen.units->str, "a b c ");
		ck_assert_uint_eq(seen.first, 1);
		ck_assert_uint_eq(wal_get_next_unit(wal), 4);
		wal_close(wal);
	}
	wal = open_log(disk, &seen);
	commit(wal, "d");
	wal_close(wal);
	wal = open_log(disk, &seen);
	ck_assert_str_eq(seen.units->str, "a b c d ");
	ck_assert_uint_eq(seen.n_damages, 0);
	wal_close(wal);
	g_string_free(seen.units, TRUE);
	disk->free(disk);
}
END_TEST

/* The sizes at which a commit needs another block, or another segment. */
START_TEST(a_unit_of_any_size_is_returned)
{
	Disk *disk = fake_disk_new(1);
	Seen  seen = {0};

	for (size_t n_blocks = 1; n_blocks <= 12; n_blocks += n_blocks == 2 ? 5 : 1) {
		for (size_t size = n_blocks * BLOCK - 100; size < n_blocks * BLOCK + 10; size++) {
			Wal *wal = open_log(disk, &seen);

			wal_round_begin(wal);
			commit_bytes(wal, size);
			wal_round_end(wal);
			ck_assert(wal_commit(wal, NULL, 0, NULL));
			wal_close(wal);
			wal = open_log(disk, &seen);
			ck_assert_uint_ge(seen.units->len, size + 1);
			ck_assert_uint_eq(seen.n_damages, 0);
			wal_close(wal);
		}
	}
	g_string_free(seen.units, TRUE);
	disk->free(disk);
}
END_TEST

/* ---- damage ---- */

/* Three commits of one block each. The first block of the file is that of the new log. */
static Disk *
make_small_log(void)
{
	Disk *disk = fake_disk_new(1);
	Seen  seen = {0};
	Wal  *wal = open_log(disk, &seen);

	commit(wal, "a b");
	commit(wal, "c d e");
	commit(wal, "f");
	wal_close(wal);
	g_string_free(seen.units, TRUE);
	return disk;
}

/*
 * Nobody can tell whether the last commit is damaged, or was being written when the power failed.
 * All others are reported.
 */
static void
check_damage(const Seen *seen, unsigned block)
{
	static const char *const left[] = {"a b c d e f ", "c d e f ", "a b f ", "a b c d e "};
	static const unsigned    n_lost[] = {0, 2, 3, 0};

	ck_assert_str_eq(seen->units->str, left[block]);
	ck_assert_uint_eq(seen->n_damages, block < 3);
	if (block < 3) {
		ck_assert_uint_eq(seen->damage.segment, 1);
		ck_assert_uint_eq(seen->damage.offset, block * BLOCK);
		ck_assert_uint_eq(seen->damage.n_bytes, BLOCK);
		ck_assert_uint_eq(seen->damage.n_units, n_lost[block]);
	}
}

START_TEST(a_damaged_byte_costs_its_commit_and_nothing_else)
{
	Disk       *original = make_small_log();
	GByteArray *file = fake_disk_get(original, FIRST_FILE);
	Seen        seen = {0};

	for (unsigned i = 0; i < 5 * BLOCK; i++) {
		Disk *disk = fake_disk_new(1);

		file->data[i] ^= 0x10;
		fake_disk_put(disk, FIRST_FILE, file->data, file->len);
		file->data[i] ^= 0x10;

		Wal *wal = open_log(disk, &seen);

		if (seen.n_damages == 0 && strcmp(seen.units->str, "a b c d e f ") == 0)
			ck_assert(i % BLOCK >= 72 || i >= 4 * BLOCK); /* a byte that is not used */
		else
			check_damage(&seen, i / BLOCK);
		commit(wal, "g");
		wal_close(wal);
		disk->free(disk);
	}
	g_string_free(seen.units, TRUE);
	original->free(original);
}
END_TEST

START_TEST(an_unreadable_block_costs_its_commit_and_nothing_else)
{
	Seen seen = {0};

	for (unsigned block = 0; block < 4; block++) {
		Disk *disk = make_small_log();

		fake_disk_set_unreadable(disk, FIRST_FILE, block * BLOCK, (block + 1) * BLOCK);

		Wal *wal = open_log(disk, &seen);

		check_damage(&seen, block);
		commit(wal, "g");
		wal_close(wal);
		disk->free(disk);
	}
	g_string_free(seen.units, TRUE);
}
END_TEST

/* It is in the files 2 to 4. */
START_TEST(a_unit_that_has_lost_a_part_is_lost_as_a_whole)
{
	static const char *const names[] = {"00000002.wal", "00000003.wal", "00000004.wal"};
	Seen                     seen = {0};

	for (unsigned i = 0; i < G_N_ELEMENTS(names); i++) {
		Disk *disk = fake_disk_new(1);
		Wal  *wal = open_log(disk, &seen);

		commit(wal, "a");
		commit_bytes(wal, 20 * BLOCK);
		commit(wal, "b");
		wal_close(wal);
		fake_disk_set_unreadable(disk, names[i], 0, BLOCK);
		wal = open_log(disk, &seen);
		ck_assert_str_eq(seen.units->str, "a b ");
		ck_assert_uint_eq(seen.n_damages, 1);
		wal_close(wal);
		disk->free(disk);
	}
	g_string_free(seen.units, TRUE);
}
END_TEST

START_TEST(a_log_that_cannot_be_read_at_all_is_not_replaced)
{
	Disk *disk = make_small_log();
	Seen  seen = {0};
	g_autoptr(GError) error = NULL;

	fake_disk_set_unreadable(disk, FIRST_FILE, 0, FIRST_FILE_BYTES);
	ck_assert_ptr_null(wal_open(disk, &small, &events, &seen, &error));
	ck_assert(g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_IO));
	fake_disk_set_unreadable(disk, FIRST_FILE, 0, 0);
	wal_close(open_log(disk, &seen));
	ck_assert_str_eq(seen.units->str, "a b c d e f ");
	g_string_free(seen.units, TRUE);
	disk->free(disk);
}
END_TEST

START_TEST(a_missing_file_is_reported_with_the_number_of_its_units)
{
	Disk *disk = fake_disk_new(1);
	Seen  seen = {0};
	Wal  *wal = open_log(disk, &seen);

	for (unsigned i = 0; i < 20; i++)
		commit_bytes(wal, BLOCK); /* two blocks */
	wal_close(wal);
	ck_assert(disk->remove(disk, "00000002.wal", NULL));
	wal = open_log(disk, &seen);
	ck_assert_uint_eq(seen.n_damages, 1);
	ck_assert_uint_eq(seen.damage.segment, 2);
	ck_assert_uint_eq(seen.damage.offset, 0);
	ck_assert_uint_eq(seen.damage.n_bytes, FIRST_FILE_BYTES);
	ck_assert_uint_eq(seen.damage.n_units, 4);
	ck_assert_uint_eq(wal_get_next_unit(wal), 21);
	wal_close(wal);
	g_string_free(seen.units, TRUE);
	disk->free(disk);
}
END_TEST

START_TEST(inspecting_a_log_reports_the_same_and_changes_nothing)
{
	Disk       *disk = make_small_log();
	GByteArray *file = fake_disk_get(disk, FIRST_FILE);
	Seen        seen = {.units = g_string_new(NULL)};
	WalStats    stats;

	file->data[2 * BLOCK + 80] ^= 0x10;

	g_autoptr(GBytes) before = g_bytes_new(file->data, file->len);

	ck_assert(wal_inspect(disk, &events, &seen, &stats, NULL));
	check_damage(&seen, 2);
	ck_assert_uint_eq(stats.used_bytes, 4 * BLOCK);
	ck_assert_uint_eq(stats.file_bytes, 2 * FIRST_FILE_BYTES);
	file = fake_disk_get(disk, FIRST_FILE);

	g_autoptr(GBytes) after = g_bytes_new(file->data, file->len);

	ck_assert(g_bytes_equal(before, after));
	g_string_free(seen.units, TRUE);
	disk->free(disk);
}
END_TEST

START_TEST(inspecting_an_empty_disk_creates_no_log)
{
	Disk    *disk = fake_disk_new(1);
	Seen     seen = {0};
	WalStats stats;

	ck_assert(wal_inspect(disk, &events, &seen, &stats, NULL));
	ck_assert_uint_eq(stats.file_bytes, 0);
	ck_assert_ptr_null(fake_disk_get(disk, FIRST_FILE));
	disk->free(disk);
}
END_TEST

/* ---- a full disk ---- */

START_TEST(a_commit_that_finds_no_space_can_be_repeated)
{
	Disk *disk = fake_disk_new(1);
	Seen  seen = {0};
	Wal  *wal = open_log(disk, &seen);
	VmqBytes unit = vmq_bytes("last");
	g_autoptr(GError) error = NULL;

	fake_disk_set_free_bytes(disk, FIRST_FILE_BYTES - 1);
	for (unsigned i = 1; i < 2 * FIRST_FILE_BYTES / BLOCK; i++)
		commit(wal, "x");
	ck_assert(!wal_commit(wal, &unit, 1, &error));
	ck_assert(g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOSPC));
	fake_disk_set_free_bytes(disk, FIRST_FILE_BYTES);
	ck_assert(wal_commit(wal, &unit, 1, NULL));
	wal_close(wal);
	wal = open_log(disk, &seen);
	ck_assert_str_eq(seen.units->str, "x x x x x x x x x x x x x x x last ");
	ck_assert_uint_eq(seen.n_damages, 0);
	wal_close(wal);
	g_string_free(seen.units, TRUE);
	disk->free(disk);
}
END_TEST

/* A full disk has no room for a larger file than usual. */
START_TEST(units_are_divided_into_commits_that_fit_into_files)
{
	static const uint8_t data[FIRST_FILE_BYTES];
	VmqBytes             units[] = {{data, 2 * BLOCK},
	                                {data, 4 * BLOCK},
	                                {data, 4 * BLOCK},
	                                {data, FIRST_FILE_BYTES},
	                                {data, 1}};
	Disk                *disk = fake_disk_new(1);
	Seen                 seen = {0};
	Wal                 *wal = open_log(disk, &seen);

	ck_assert_uint_eq(wal_fit(wal, units, 0), 0);
	ck_assert_uint_eq(wal_fit(wal, units, 5), 2);
	ck_assert(wal_commit(wal, units, 2, NULL));
	ck_assert_uint_eq(wal_fit(wal, units + 2, 3), 1);
	ck_assert(wal_commit(wal, units + 2, 1, NULL));
	ck_assert_uint_eq(wal_fit(wal, units + 3, 2), 1);
	wal_close(wal);
	g_string_free(seen.units, TRUE);
	disk->free(disk);
}
END_TEST

/* ---- */

/* Whether an unsynced name survives a power cut depends on the seed. */
static void
check_name_of_free_file(bool vanishes)
{
	for (uint32_t seed = 0; seed < 16; seed++) {
		Disk *disk = fake_disk_new(seed);
		Seen  seen = {0};

		wal_close(open_log(disk, &seen));
		ck_assert(disk->remove(disk, "00000002.wal", NULL));

		DiskFile *left = disk->open(disk, "00000002.wal", true, NULL);

		ck_assert(disk->allocate(left, FIRST_FILE_BYTES, NULL));
		disk->close(left);

		Wal *wal = open_log(disk, &seen);

		ck_assert(!vanishes || disk->remove(disk, "00000002.wal", NULL));
		for (unsigned i = 0; i < FIRST_FILE_BYTES / BLOCK; i++)
			commit(wal, "a");
		wal_close(wal);
		fake_disk_restart(disk, true);
		wal_close(open_log(disk, &seen));
		ck_assert_str_eq(seen.units->str, "a a a a a a a a ");
		g_string_free(seen.units, TRUE);
		disk->free(disk);
	}
}

START_TEST(the_name_of_a_file_that_a_killed_program_has_left_is_synced)
{
	check_name_of_free_file(false);
}
END_TEST

START_TEST(the_name_of_a_file_that_is_created_again_is_synced)
{
	check_name_of_free_file(true);
}
END_TEST

/* Without maintenance, each commit that needs a file creates it. With it, the log has a reserve. */
START_TEST(the_name_of_a_new_file_is_synced_before_a_commit_in_it)
{
	for (uint32_t seed = 0; seed < 32; seed++) {
		Disk *disk = fake_disk_new(seed);
		Seen  seen = {0};
		Wal  *wal = open_log(disk, &seen);
		bool  is_done;

		for (unsigned i = 0; i < 100; i++) {
			commit(wal, "a");
			if (seed % 2 == 0 || i % 10 != 0)
				continue;
			fake_disk_lack_space(disk, FAKE_SYNC); /* so the names stay unsynced */
			ck_assert(wal_maintain(wal, &is_done, NULL));
			fake_disk_lack_space(disk, 0);
		}
		wal_close(wal);
		fake_disk_restart(disk, true);
		wal_close(open_log(disk, &seen));
		ck_assert_uint_eq(seen.units->len, 100 * strlen("a "));
		ck_assert_uint_eq(seen.n_damages, 0);
		g_string_free(seen.units, TRUE);
		disk->free(disk);
	}
}
END_TEST

static bool (*sync_names)(Disk *disk, GError **error);
static unsigned n_name_syncs;

static bool
count_name_sync(Disk *disk, GError **error)
{
	n_name_syncs++;
	return sync_names(disk, error);
}

START_TEST(a_set_of_new_files_costs_one_sync_of_their_names)
{
	Disk *disk = fake_disk_new(0);
	Seen  seen = {0};
	Wal  *wal = open_log(disk, &seen);
	bool  is_done;
	g_autoptr(GPtrArray) before = disk->list(disk, NULL);

	sync_names = disk->sync_names;
	disk->sync_names = count_name_sync;
	wal_want_room(wal, 20 * FIRST_FILE_BYTES);
	ck_assert(wal_maintain(wal, &is_done, NULL));
	wal_close(wal);
	fake_disk_restart(disk, true);

	g_autoptr(GPtrArray) after = disk->list(disk, NULL);

	ck_assert_uint_ge(after->len, before->len + 10);
	ck_assert_uint_eq(n_name_syncs, 1);
	g_string_free(seen.units, TRUE);
	disk->free(disk);
}
END_TEST

UNIT_MAIN("wal", the_name_of_a_new_file_is_synced_before_a_commit_in_it,
          a_set_of_new_files_costs_one_sync_of_their_names,
          the_name_of_a_file_that_a_killed_program_has_left_is_synced,
          the_name_of_a_file_that_is_created_again_is_synced,
          units_keep_their_order_and_their_numbers, a_unit_of_any_size_is_returned,
          a_damaged_byte_costs_its_commit_and_nothing_else,
          an_unreadable_block_costs_its_commit_and_nothing_else,
          a_unit_that_has_lost_a_part_is_lost_as_a_whole,
          a_log_that_cannot_be_read_at_all_is_not_replaced,
          a_missing_file_is_reported_with_the_number_of_its_units,
          inspecting_a_log_reports_the_same_and_changes_nothing,
          inspecting_an_empty_disk_creates_no_log, a_commit_that_finds_no_space_can_be_repeated,
          units_are_divided_into_commits_that_fit_into_files)

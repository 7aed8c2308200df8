/* SPDX-License-Identifier: Apache-2.0 */
#include "fake/memory-disk.h"
#include "journal/record.h"
#include "unit.h"
#include "vault.h"

#define KIB     UINT64_C(1024)
#define JOURNAL 0xAB

/* ---- folders in memory, which all fail at one step ---- */

static GHashTable *disks; /* by name */
static Disk        real;  /* the functions of a fake disk */
static int         n_until_crash;
static bool        has_crashed;
static uint32_t    seed;
static uint64_t    free_bytes; /* of each new folder */

/* Returns whether the machine still runs. */
static bool
step(GError **error)
{
	GHashTableIter iter;
	gpointer       disk;

	if (!has_crashed && n_until_crash-- == 0) {
		has_crashed = true;
		g_hash_table_iter_init(&iter, disks);
		while (g_hash_table_iter_next(&iter, NULL, &disk))
			fake_disk_fail_at(disk, FAKE_ANY, 0);
	}
	if (has_crashed)
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_FAILED, "crashed");
	return !has_crashed;
}

static bool
on_allocate(DiskFile *file, uint64_t size, GError **error)
{
	step(NULL);
	return real.allocate(file, size, error);
}

static bool
on_write(DiskFile *file, uint64_t offset, const void *from, size_t size, GError **error)
{
	step(NULL);
	return real.write(file, offset, from, size, error);
}

static bool
on_sync(DiskFile *file, GError **error)
{
	step(NULL);
	return real.sync(file, error);
}

static bool
on_sync_names(Disk *disk, GError **error)
{
	step(NULL);
	return real.sync_names(disk, error);
}

static void
keep_disk(Disk *disk)
{
	(void) disk;
}

static void
free_disk(void *disk)
{
	real.free(disk);
}

static GPtrArray *
on_list(Folders *folders, GError **error)
{
	GPtrArray     *names = g_ptr_array_new_with_free_func(g_free);
	GHashTableIter iter;
	gpointer       name;

	(void) folders;
	(void) error;
	g_hash_table_iter_init(&iter, disks);
	while (g_hash_table_iter_next(&iter, &name, NULL))
		g_ptr_array_add(names, g_strdup(name));
	return names;
}

static Disk *
on_open(Folders *folders, const char *name, GError **error)
{
	Disk *disk = g_hash_table_lookup(disks, name);

	(void) folders;
	if (!step(error))
		return NULL;
	if (disk != NULL)
		return disk;
	disk = fake_disk_new(seed++);
	fake_disk_set_free_bytes(disk, free_bytes);
	real = *disk;
	disk->allocate = on_allocate;
	disk->write = on_write;
	disk->sync = on_sync;
	disk->sync_names = on_sync_names;
	disk->free = keep_disk;
	g_hash_table_insert(disks, g_strdup(name), disk);
	return disk;
}

static bool
on_remove(Folders *folders, const char *name, GError **error)
{
	(void) folders;
	if (!step(error))
		return false;
	g_hash_table_remove(disks, name);
	return true;
}

static bool
on_rename(Folders *folders, const char *name, const char *to, GError **error)
{
	gpointer old, disk;

	(void) folders;
	if (!step(error))
		return false;
	if (!g_hash_table_steal_extended(disks, name, &old, &disk)) {
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_NOENT, "missing");
		return false;
	}
	g_free(old);
	g_hash_table_insert(disks, g_strdup(to), disk);
	return true;
}

static void
keep_folders(Folders *folders)
{
	(void) folders;
}

static Folders folders = {on_list, on_open, on_remove, on_rename, keep_folders};

static void
restart(bool is_power_cut, int crash_at)
{
	GHashTableIter iter;
	gpointer       disk;

	g_hash_table_iter_init(&iter, disks);
	while (g_hash_table_iter_next(&iter, NULL, &disk))
		fake_disk_restart(disk, is_power_cut);
	has_crashed = false;
	n_until_crash = crash_at;
}

static void
new_machine(int crash_at)
{
	g_clear_pointer(&disks, g_hash_table_unref);
	disks = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, free_disk);
	free_bytes = UINT32_MAX;
	restart(false, crash_at);
}

static unsigned
count_folders(const char *pattern, Disk **last)
{
	GHashTableIter iter;
	gpointer       name, disk;
	unsigned       n = 0;

	g_hash_table_iter_init(&iter, disks);
	while (g_hash_table_iter_next(&iter, &name, &disk)) {
		if (!g_pattern_match_simple(pattern, name))
			continue;
		n++;
		if (last != NULL)
			*last = disk;
	}
	return n;
}

static Disk *
get_folder(const char *pattern)
{
	Disk *disk = NULL;

	ck_assert_uint_eq(count_folders(pattern, &disk), 1);
	return disk;
}

static uint64_t
count_bytes(Disk *disk)
{
	return free_bytes - disk->get_free_bytes(disk);
}

/* ---- a vault, and what it was told ---- */

typedef struct {
	void            *vault, *handle;
	VmqReplicasFound found;
	GError          *error;
} Opened;

static uint64_t leave_bytes;

static bool
try_open(Opened *opened)
{
	_Atomic uint64_t *leave = g_atomic_rc_box_alloc0(sizeof(*leave));
	VaultSetup        setup = {"/data", &folders, {256 * KIB, 256 * KIB}, leave};

	*leave = leave_bytes;
	*opened = (Opened){.found = {.whole = g_array_new(FALSE, FALSE, sizeof(uint64_t)),
	                             .lost = g_array_new(FALSE, FALSE, sizeof(uint64_t))}};
	opened->vault = vault_open(&setup, &opened->found, &opened->error);
	g_atomic_rc_box_release((void *) leave);
	if (opened->vault != NULL)
		opened->handle = vault_hold(opened->vault, JOURNAL);
	return opened->vault != NULL;
}

static void
finish(Opened *opened)
{
	if (opened->vault != NULL) {
		vault_release(opened->handle);
		vault_close(opened->vault);
	}
	g_clear_pointer(&opened->found.state, g_bytes_unref);
	g_array_unref(opened->found.whole);
	g_array_unref(opened->found.lost);
	g_clear_error(&opened->error);
}

static void
kill_and_finish(Opened *opened)
{
	n_until_crash = 0;
	finish(opened);
	restart(true, -1);
}

static bool
save(const Opened *opened, uint8_t value)
{
	g_autofree uint8_t *bytes = memset(g_malloc(2000), value, 2000);
	g_autoptr(GBytes) state = g_bytes_new(bytes, 2000);

	return vault_save(opened->vault, state, value, NULL);
}

/* A unit is its version, the type of its first record, and a number that says which one it is. */
static bool
add(const Opened *opened, RecordType type, uint8_t number, size_t size)
{
	g_autofree uint8_t *bytes = memset(g_malloc(size), number, size);

	bytes[0] = RECORD_VERSION;
	bytes[1] = (uint8_t) type;
	return vault_add(opened->handle, &(VmqBytes){bytes, size}, 1, NULL);
}

/* Makes the replica: units 1 to 3. */
static void
make_replica(const Opened *opened)
{
	ck_assert(vault_begin(opened->handle, NULL) && add(opened, RECORD_ROUND, 1, 10) &&
	          add(opened, RECORD_MESSAGE, 2, 10) && add(opened, RECORD_ROUND_END, 3, 10) &&
	          vault_replace(opened->handle, NULL));
}

typedef struct {
	unsigned first, last;
} Range;

static void
on_unit(VmqBytes unit, void *data)
{
	Range   *range = data;
	unsigned number = unit.data[unit.size - 1];

	if (range->first == 0)
		range->first = number;
	else
		ck_assert_uint_eq(number, range->last + 1);
	range->last = number;
}

static Range
read_range(const Opened *opened)
{
	Range range = {0};

	ck_assert(vault_read(opened->handle, on_unit, &range, NULL));
	return range;
}

/* ---- crashes ---- */

typedef struct {
	char     what; /* save, begin, add, replace, discard, set aside (x) */
	uint8_t  number;
	unsigned type, size;
	/* the replica afterwards has these units and those between; 0: none */
	unsigned round, last;
} Step;

#define ROUND   RECORD_ROUND, 10
#define END     RECORD_ROUND_END, 10
#define SMALL   RECORD_MESSAGE, 100
#define LARGE   RECORD_MESSAGE, 70000
#define NO_UNIT 0, 0

/* clang-format off */
static const Step steps[] = {
	{'s', 1},
	{'b'}, {'a', 1, SMALL}, {'a', 2, ROUND}, {'a', 3, LARGE}, {'a', 4, END},
	{'r', 0, NO_UNIT, 2, 4},
	{'a', 5, SMALL, 2, 5}, {'s', 2, NO_UNIT, 2, 5},
	{'a', 6, ROUND, 2, 6}, {'a', 7, LARGE, 2, 7}, {'a', 8, END, 6, 8}, {'a', 9, SMALL, 6, 9},
	{'b', 0, NO_UNIT, 6, 9}, {'a', 20, ROUND, 6, 9},
	{'b', 0, NO_UNIT, 6, 9}, {'a', 30, ROUND, 6, 9}, {'a', 31, END, 6, 9},
	{'r', 0, NO_UNIT, 30, 31},
	{'d'},
	{'b'}, {'a', 40, ROUND}, {'a', 41, END}, {'r', 0, NO_UNIT, 40, 41},
	{'x'}, {'s', 3},
};
/* clang-format on */

static bool
do_step(const Opened *opened, const Step *next)
{
	switch (next->what) {
	case 's':
		return save(opened, next->number);
	case 'b':
		return vault_begin(opened->handle, NULL);
	case 'a':
		return add(opened, next->type, next->number, next->size);
	case 'r':
		return vault_replace(opened->handle, NULL);
	default:
		return vault_discard(opened->handle, next->what == 'x', NULL);
	}
}

/* Whether the disk is as after the first `n` steps. */
static bool
is_as_after(const Opened *opened, Range range, unsigned n)
{
	const Step *last = n > 0 ? &steps[n - 1] : &(Step){0};
	unsigned    state = 0, n_aside = 0;

	for (unsigned i = 0; i < n; i++) {
		state = steps[i].what == 's' ? steps[i].number : state;
		n_aside += steps[i].what == 'x';
	}
	return opened->found.own == state && (opened->found.state != NULL) == (state != 0) &&
	       (state == 0 ||
	        ((const uint8_t *) g_bytes_get_data(opened->found.state, NULL))[1999] == state) &&
	       range.last == last->last && range.first <= last->round &&
	       count_folders("aside-*", NULL) == n_aside;
}

static void
check_after_crash(unsigned n_done)
{
	Opened opened;
	Range  range = {0};

	ck_assert(try_open(&opened));
	ck_assert_uint_eq(opened.found.lost->len, 0);
	ck_assert_uint_eq(count_folders("replica-*", NULL), opened.found.whole->len);
	if (opened.found.whole->len > 0)
		range = read_range(&opened);
	ck_assert_msg(is_as_after(&opened, range, n_done) ||
	                      is_as_after(&opened, range, MIN(n_done + 1, G_N_ELEMENTS(steps))),
	              "after %u steps: units %u to %u", n_done, range.first, range.last);
	make_replica(&opened);
	finish(&opened);
}

/* The next start crashes, too, so that a restart of the program is followed by a power cut. */
START_TEST(a_crash_at_any_step_leaves_the_last_request_done_or_undone)
{
	bool is_over = false;

	for (int i = 0; !is_over; i++) {
		Opened   opened;
		unsigned n = 0;

		new_machine(i / 2);
		ck_assert(try_open(&opened));
		while (n < G_N_ELEMENTS(steps) && do_step(&opened, &steps[n]))
			n++;
		finish(&opened);
		is_over = !has_crashed;
		ck_assert(has_crashed || n == G_N_ELEMENTS(steps));
		restart(i % 2, i / 2 % 8);
		try_open(&opened);
		finish(&opened);
		restart(true, -1);
		check_after_crash(n);
	}
}
END_TEST

START_TEST(a_crash_while_the_disk_is_renewed_loses_no_replica)
{
	bool is_over = false;

	for (int i = 0; !is_over; i++) {
		Opened opened;

		new_machine(-1);
		ck_assert(try_open(&opened) && save(&opened, 1));
		make_replica(&opened);
		kill_and_finish(&opened);
		ck_assert(try_open(&opened));
		n_until_crash = i;
		vault_renew(opened.vault, NULL);
		is_over = !has_crashed;
		kill_and_finish(&opened);
		ck_assert(try_open(&opened));
		ck_assert_uint_eq(opened.found.whole->len, opened.found.state != NULL);
		ck_assert_uint_eq(count_folders("aside-*ab-1", NULL), opened.found.state == NULL);
		ck_assert(!is_over || (opened.found.state == NULL && opened.found.own == 0));
		finish(&opened);
	}
	get_folder("aside-*-cluster");
}
END_TEST

/* ---- damage ---- */

/* Files 1 and 2 have units 1 to 3, and the others one large unit each. */
static void
make_files(bool is_killed)
{
	Opened opened;

	new_machine(-1);
	ck_assert(try_open(&opened) && save(&opened, 1));
	make_replica(&opened);
	ck_assert(add(&opened, RECORD_MESSAGE, 4, 60000) && add(&opened, RECORD_MESSAGE, 5, 60000));
	ck_assert(add(&opened, RECORD_MESSAGE, 6, 100));
	if (is_killed)
		kill_and_finish(&opened);
	else
		finish(&opened);
}

static void
expect_lost(void)
{
	Opened opened;

	for (unsigned i = 0; i < 2; i++) {
		ck_assert(try_open(&opened));
		ck_assert_uint_eq(opened.found.whole->len, 0);
		ck_assert_uint_eq(opened.found.lost->len, 1);
		ck_assert_uint_eq(g_array_index(opened.found.lost, uint64_t, 0), JOURNAL);
		finish(&opened);
	}
}

/* Changes a byte of the unit with this number, and returns the name of its file. */
static char *
damage_unit(uint8_t number)
{
	Disk *disk = get_folder("replica-*");
	g_autoptr(GPtrArray) names = disk->list(disk, NULL);
	uint8_t wanted[8];

	memset(wanted, number, sizeof(wanted));
	for (unsigned i = 0; i < names->len; i++) {
		GByteArray *file = fake_disk_get(disk, names->pdata[i]);
		uint8_t *at = file ? memmem(file->data, file->len, wanted, sizeof(wanted)) : NULL;

		if (at != NULL) {
			*at ^= 0x80;
			return g_strdup(names->pdata[i]);
		}
	}
	ck_abort_msg("no file has unit %u", number);
}

START_TEST(a_replica_is_lost_if_its_folder_or_any_file_is_missing_or_damaged)
{
	make_files(true);
	ck_assert(g_hash_table_remove(disks, "replica-00000000000000ab-1"));
	expect_lost();
	for (uint8_t number = 2; number <= 5; number++) {
		make_files(true);

		g_autofree char *name = damage_unit(number);
		Disk            *disk = get_folder("replica-*");

		expect_lost();
		ck_assert(disk->remove(disk, name, NULL));
		expect_lost();
	}
}
END_TEST

START_TEST(a_bad_last_commit_is_damage_only_after_a_clean_stop)
{
	Opened opened;

	make_files(true);
	g_free(damage_unit(6));
	ck_assert(try_open(&opened));
	ck_assert_uint_eq(opened.found.whole->len, 1);
	ck_assert_uint_eq(read_range(&opened).last, 5);
	finish(&opened);
	make_files(false);
	g_free(damage_unit(6));
	expect_lost();
}
END_TEST

START_TEST(damage_to_one_slot_undoes_nothing_and_to_both_says_the_remedy)
{
	const char *names[] = {"state.0", "state.1"};
	Opened      opened;

	make_files(false);
	for (uint8_t i = 0; i < 4; i++) {
		ck_assert(try_open(&opened) && save(&opened, 10 + i));
		finish(&opened);
		fake_disk_get(get_folder("cluster"), names[i / 2])->data[100] ^= 1;
		ck_assert(try_open(&opened));
		ck_assert_uint_eq(opened.found.own, 10 + i);
		finish(&opened);
	}
	for (unsigned i = 0; i < 2; i++)
		fake_disk_get(get_folder("cluster"), names[i])->data[100] ^= 1;
	ck_assert(!try_open(&opened));
	ck_assert_ptr_nonnull(strstr(opened.error->message, "/data/cluster: neither"));
	ck_assert_ptr_nonnull(strstr(opened.error->message, "move that folder away"));
	finish(&opened);
	get_folder("replica-*");

	g_hash_table_remove(disks, "cluster");
	ck_assert(try_open(&opened));
	ck_assert(opened.found.state == NULL && opened.found.whole->len == 0);
	get_folder("aside-*-00000000000000ab-1");
	finish(&opened);
}
END_TEST

START_TEST(a_replica_of_a_later_version_prevents_the_start)
{
	const uint8_t later[] = {RECORD_VERSION_READ + 1, RECORD_MESSAGE};
	Opened        opened;

	make_files(false);
	ck_assert(try_open(&opened));
	ck_assert(vault_add(opened.handle, &(VmqBytes){later, sizeof(later)}, 1, NULL));
	finish(&opened);
	ck_assert(!try_open(&opened));
	ck_assert_ptr_nonnull(strstr(opened.error->message, "later version"));
	finish(&opened);
}
END_TEST

/* ---- space ---- */

START_TEST(a_replica_begins_small_and_drops_old_rounds)
{
	Opened  opened;
	uint8_t number = 4;

	new_machine(-1);
	ck_assert(try_open(&opened));
	make_replica(&opened);
	ck_assert_uint_le(count_bytes(get_folder("replica-*")), 128 * KIB);
	for (unsigned round = 0; round < 30; round++) {
		ck_assert(add(&opened, RECORD_ROUND, number++, 10));
		ck_assert(add(&opened, RECORD_ROUND_END, number++, 10));
		for (unsigned i = 0; i < 5; i++)
			ck_assert(add(&opened, RECORD_MESSAGE, number++, 50000));
	}
	ck_assert_uint_le(count_bytes(get_folder("replica-*")), 1024 * KIB);
	ck_assert_uint_eq(read_range(&opened).first, number - 7);
	ck_assert(add(&opened, RECORD_MESSAGE, number, 10)); /* it is opened again */
	ck_assert_uint_eq(read_range(&opened).last, number);
	finish(&opened);
}
END_TEST

START_TEST(a_replica_leaves_room_and_a_full_disk_still_saves_the_state)
{
	Opened  opened;
	uint8_t number = 4;

	new_machine(-1);
	free_bytes = 2048 * KIB;
	leave_bytes = 1024 * KIB;
	ck_assert(try_open(&opened) && save(&opened, 1));
	make_replica(&opened);
	while (add(&opened, RECORD_MESSAGE, number, 50000))
		number++;
	ck_assert_uint_gt(number, 10);
	ck_assert_uint_le(count_bytes(get_folder("replica-*")), free_bytes - leave_bytes);
	ck_assert_uint_eq(read_range(&opened).last, number - 1);
	fake_disk_set_free_bytes(get_folder("cluster"), 0);
	ck_assert(save(&opened, 2) && vault_discard(opened.handle, false, NULL));
	ck_assert_uint_eq(count_folders("replica-*", NULL), 0);
	finish(&opened);
	leave_bytes = 0;
}
END_TEST

UNIT_MAIN("vault", a_crash_at_any_step_leaves_the_last_request_done_or_undone,
          a_crash_while_the_disk_is_renewed_loses_no_replica,
          a_replica_is_lost_if_its_folder_or_any_file_is_missing_or_damaged,
          a_bad_last_commit_is_damage_only_after_a_clean_stop,
          damage_to_one_slot_undoes_nothing_and_to_both_says_the_remedy,
          a_replica_of_a_later_version_prevents_the_start,
          a_replica_begins_small_and_drops_old_rounds,
          a_replica_leaves_room_and_a_full_disk_still_saves_the_state)

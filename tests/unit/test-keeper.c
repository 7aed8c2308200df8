/* SPDX-License-Identifier: Apache-2.0 */
#include "journal/copy.h"
#include "replication/keeper.h"
#include "turn.h"
#include "unit.h"
#include "vault.h"

#include <glib/gstdio.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#define A 1
#define B 2

static char           *path;
static Keeper         *keeper;
static _Atomic bool    saves_fail;
/* units of 999 bytes are not written while the test holds it */
static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;

static void *
on_open(void *data, VmqReplicasFound *found, GError **error)
{
	_Atomic uint64_t *leave = g_atomic_rc_box_alloc0(sizeof(*leave));
	VaultSetup        setup = {data, disk_posix_folders(data), wal_default_config, leave};
	void             *vault = vault_open(&setup, found, error);

	g_atomic_rc_box_release((void *) leave);
	return vault;
}

static bool
refuse(GError **error)
{
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_NOSPC, "the test refuses it");
	return false;
}

static bool
on_save(void *store, GBytes *state, uint64_t own, GError **error)
{
	return saves_fail ? refuse(error) : vault_save(store, state, own, error);
}

/* Units of 666 bytes find no space. */
static bool
on_add(void *handle, const VmqBytes *units, size_t n, GError **error)
{
	for (size_t i = 0; i < n; i++) {
		if (units[i].size == 666)
			return refuse(error);
		if (units[i].size == 999) {
			pthread_mutex_lock(&gate);
			pthread_mutex_unlock(&gate);
		}
	}
	return vault_add(handle, units, n, error);
}

static VmqReplicasOps ops = VAULT_OPS(on_open);

static void
set_up(bool has_disk)
{
	workers_start(1);
	path = g_dir_make_tmp("keeper-XXXXXX", NULL);
	ops.save = on_save;
	ops.add = on_add;
	vmq_replicas_offer(NULL, has_disk ? &ops : NULL, path);
	keeper = keeper_new(NULL, NULL);
	ck_assert(keeper != NULL && keeper_has_disk(keeper) == has_disk);
}

static void
tear_down(void)
{
	Folders *folders = disk_posix_folders(path);
	g_autoptr(GPtrArray) names = folders->list(folders, NULL);

	keeper_free(keeper);
	workers_stop();
	for (unsigned i = 0; i < names->len; i++)
		folders->remove(folders, names->pdata[i], NULL);
	folders->free(folders);
	ck_assert_int_eq(g_rmdir(path), 0);
	g_free(path);
}

static void
restart(void)
{
	keeper_hand_over(keeper);
	keeper_free(keeper);
	keeper = keeper_new(NULL, NULL);
	ck_assert_ptr_nonnull(keeper);
}

/* ---- requests ---- */

/* Each letter is a unit: ( begins a round, ) ends one; ! fails, and ~ waits for the gate. */
static GByteArray *
pack(const char *letters)
{
	GByteArray *packed = g_byte_array_new();
	uint8_t     unit[999] = {RECORD_VERSION};

	for (const char *at = letters; *at != '\0'; at++) {
		unit[1] = *at == '('   ? RECORD_ROUND
		          : *at == ')' ? RECORD_ROUND_END
		                       : RECORD_MESSAGE;
		unit[2] = (uint8_t) *at;
		copy_pack_unit(packed, (VmqBytes){unit, *at == '!' ? 666 : *at == '~' ? 999 : 3});
	}
	return packed;
}

static ReplicaProgress
add(uint64_t journal, const char *letters)
{
	g_autoptr(GByteArray) packed = pack(letters);

	return keeper_add(keeper, journal, (VmqBytes){packed->data, packed->len});
}

static void
make_replica(uint64_t journal, const char *letters)
{
	keeper_begin(keeper, journal);
	ck_assert_int_eq(add(journal, letters), REPLICA_COMPLETE);
	keeper_replace(keeper, journal);
}

typedef enum { WAITS, SUCCEEDED, FAILED } Outcome;

static void
on_synced(void *outcome, uint64_t journal, bool has_failed)
{
	(void) journal;
	*(Outcome *) outcome = has_failed ? FAILED : SUCCEEDED;
}

static bool
syncs(uint64_t journal)
{
	Outcome outcome = WAITS;

	keeper_sync(keeper, journal, on_synced, &outcome);
	ck_assert_int_eq(outcome, WAITS);
	TURN_UNTIL(outcome != WAITS);
	return outcome == SUCCEEDED;
}

static void
on_read(void *to, uint64_t journal, int fd)
{
	(void) journal;
	*(int *) to = fd;
}

/* NULL: it cannot be read. */
static GByteArray *
read_all(uint64_t journal)
{
	int     fd = -2;
	uint8_t part[4096];

	keeper_read(keeper, journal, on_read, &fd);
	TURN_UNTIL(fd != -2);
	if (fd < 0)
		return NULL;

	GByteArray *all = g_byte_array_new();

	for (ssize_t n; (n = read(fd, part, sizeof(part))) > 0;)
		g_byte_array_append(all, part, (guint) n);
	close(fd);
	return all;
}

static void
expect(uint64_t journal, const char *letters)
{
	g_autoptr(GByteArray) all = read_all(journal);
	g_autoptr(GByteArray) wanted = pack(letters);

	ck_assert_ptr_nonnull(all);
	ck_assert_uint_eq(all->len, wanted->len);
	ck_assert_mem_eq(all->data, wanted->data, all->len);
}

static void
save(const char *text, bool *is_saved)
{
	g_autoptr(GBytes) state = g_bytes_new(text, strlen(text) + 1);

	keeper_save(keeper, state, turn_mark, is_saved);
}

/* ---- with and without a disk ---- */

static void
check_cuts(bool has_disk)
{
	g_autoptr(GByteArray) packed = pack("a)(b)");

	set_up(has_disk);
	keeper_begin(keeper, A);
	for (unsigned i = 0; i < packed->len; i++)
		ck_assert_int_eq(keeper_add(keeper, A, (VmqBytes){packed->data + i, 1}),
		                 i + 1 < packed->len ? REPLICA_INCOMPLETE : REPLICA_COMPLETE);
	ck_assert(syncs(A) && !keeper_has_replica(keeper, A));
	keeper_replace(keeper, A);
	ck_assert(keeper_has_replica(keeper, A));
	add(A, "c(d");
	keeper_add(keeper, A, (VmqBytes){packed->data, 6}); /* a part of a unit */
	expect(A, "(b)c(d");
	ck_assert_int_eq(add(A, "(e)f"), REPLICA_COMPLETE);
	expect(A, "(e)f");
	tear_down();
}

START_TEST(units_may_be_cut_anywhere_and_old_rounds_are_dropped)
{
	check_cuts(false);
	check_cuts(true);
}
END_TEST

static void
check_new_copy(bool has_disk)
{
	set_up(has_disk);
	ck_assert_ptr_null(read_all(A));
	make_replica(A, "(a)");
	add(A, "b");
	keeper_begin(keeper, A);
	add(A, "(c)");
	expect(A, "(a)b");
	make_replica(A, "(d)");
	expect(A, "(d)");
	keeper_discard(keeper, A, false);
	ck_assert(!keeper_has_replica(keeper, A));
	ck_assert_ptr_null(read_all(A));
	add(A, "e");
	ck_assert(!syncs(A));
	tear_down();
}

START_TEST(a_new_copy_counts_only_when_it_has_replaced_the_replica)
{
	check_new_copy(false);
	check_new_copy(true);
}
END_TEST

static void
check_restart(bool has_disk)
{
	bool is_saved = false;

	set_up(has_disk);
	ck_assert_ptr_null(keeper_get_state(keeper));
	save("first", &is_saved);
	keeper_set_own(keeper, 7);
	make_replica(A, "(a)b");
	keeper_begin(keeper, B);
	add(B, "(c)");
	restart();
	restart();
	turn_once();
	ck_assert(!is_saved); /* that keeper was freed */
	ck_assert_str_eq(g_bytes_get_data(keeper_get_state(keeper), NULL), "first");
	ck_assert_uint_eq(keeper_get_own(keeper), 7);
	ck_assert(keeper_get_whole(keeper)->len == 1 && keeper_get_lost(keeper)->len == 0);
	ck_assert(keeper_has_replica(keeper, A) && !keeper_has_replica(keeper, B));
	expect(A, "(a)b");
	restart();
	keeper_renew(keeper);
	ck_assert(keeper_get_state(keeper) == NULL && !keeper_has_replica(keeper, A));
	restart();
	ck_assert(keeper_get_state(keeper) == NULL && keeper_get_own(keeper) == 0);
	ck_assert_uint_eq(keeper_get_whole(keeper)->len, 0);
	tear_down();
}

START_TEST(the_next_program_finds_state_and_replicas_until_it_renews_them)
{
	check_restart(false);
	check_restart(true);
}
END_TEST

/* The sizes put the end of the first round at each place near the end of a full unit. */
START_TEST(a_packed_copy_is_complete_and_keeps_its_content)
{
	g_autofree uint8_t *payload = g_malloc0((size_t) 256 * 1024);

	set_up(false);
	for (size_t size = 256 * 1024 - 40; size <= (size_t) 256 * 1024; size++) {
		VmqJournalCopy *copy = vmq_journal_copy_new();
		Buf             unit = {0};

		buf_append_u8(&unit, RECORD_VERSION);
		record_encode(&unit, &(Record){.type = RECORD_START, .flags = RECORD_FIRST});
		record_encode(&unit, &(Record){.type = RECORD_MESSAGE,
		                               .message = 5,
		                               .topic = vmq_bytes("t"),
		                               .payload = {payload, size}});
		record_encode(&unit, &(Record){.type = RECORD_RETAINED, .message = 5});
		ck_assert(vmq_journal_copy_add_unit(copy, buf_bytes(&unit)));
		buf_free(&unit);

		g_autoptr(GBytes) packed = vmq_journal_copy_pack(copy);
		VmqBytes bytes = {g_bytes_get_data(packed, NULL), g_bytes_get_size(packed)};

		vmq_journal_copy_free(copy);
		keeper_begin(keeper, A);
		ck_assert_int_eq(keeper_add(keeper, A, bytes), REPLICA_COMPLETE);
		keeper_replace(keeper, A);

		g_autoptr(GByteArray) all = read_all(A);

		ck_assert_uint_gt(all->len, size);
		ck_assert(all->len == bytes.size && memcmp(all->data, bytes.data, bytes.size) == 0);
	}
	tear_down();
}
END_TEST

START_TEST(a_later_format_or_an_absurd_size_is_unreadable)
{
	const uint8_t heads[][5] = {{2, 0, 0, 0, RECORD_VERSION_READ + 1},
	                            {2, 0, 0, 0, 0},
	                            {0, 0, 0, 0, RECORD_VERSION},
	                            {0, 0, 0, 0x40, RECORD_VERSION}};

	set_up(false);
	for (unsigned i = 0; i < G_N_ELEMENTS(heads); i++) {
		make_replica(A, "(a)");
		ck_assert_int_eq(keeper_add(keeper, A, (VmqBytes){heads[i], 5}),
		                 REPLICA_UNREADABLE);
		ck_assert_int_eq(add(A, "b"), REPLICA_UNREADABLE);
		expect(A, "(a)");
	}
	tear_down();
}
END_TEST

/* ---- a disk that fails, or is slow ---- */

START_TEST(after_a_failure_nothing_is_added_or_confirmed_until_a_new_copy_begins)
{
	set_up(true);
	make_replica(A, "(a)");
	ck_assert(syncs(A));
	add(A, "!");
	ck_assert(!syncs(A));
	add(A, "b");
	ck_assert(!syncs(A));
	make_replica(A, "(!)");
	ck_assert(!syncs(A));
	expect(A, "(a)");
	make_replica(A, "(c)");
	ck_assert(syncs(A));

	make_replica(B, "(!)");
	ck_assert(!syncs(B) && !keeper_has_replica(keeper, B));
	tear_down();
}
END_TEST

START_TEST(a_save_is_repeated_and_syncs_fail_until_the_own_journal_is_noted)
{
	bool is_saved = false;

	set_up(true);
	saves_fail = true;
	save("state", &is_saved);
	keeper_set_own(keeper, A);
	ck_assert(!syncs(A) && !is_saved);
	saves_fail = false;
	TURN_UNTIL(is_saved);
	ck_assert(syncs(A));
	restart();
	ck_assert_uint_eq(keeper_get_own(keeper), A);
	tear_down();
}
END_TEST

START_TEST(a_slow_replica_holds_up_only_itself_and_the_note_of_the_own_journal)
{
	Outcome first = WAITS, second = WAITS;
	bool    is_saved = false;

	set_up(true);
	pthread_mutex_lock(&gate);
	make_replica(A, "(~)");
	keeper_sync(keeper, A, on_synced, &first);
	save("state", &is_saved);
	make_replica(B, "(b)");
	ck_assert(syncs(B));
	TURN_UNTIL(is_saved);
	keeper_set_own(keeper, 7);
	keeper_sync(keeper, B, on_synced, &second);
	turn_once();
	ck_assert(first == WAITS && second == WAITS);
	pthread_mutex_unlock(&gate);
	TURN_UNTIL(first != WAITS && second != WAITS);
	ck_assert(first == SUCCEEDED && second == SUCCEEDED);
	tear_down();
}
END_TEST

UNIT_MAIN("keeper", units_may_be_cut_anywhere_and_old_rounds_are_dropped,
          a_new_copy_counts_only_when_it_has_replaced_the_replica,
          the_next_program_finds_state_and_replicas_until_it_renews_them,
          a_packed_copy_is_complete_and_keeps_its_content,
          a_later_format_or_an_absurd_size_is_unreadable,
          after_a_failure_nothing_is_added_or_confirmed_until_a_new_copy_begins,
          a_save_is_repeated_and_syncs_fail_until_the_own_journal_is_noted,
          a_slow_replica_holds_up_only_itself_and_the_note_of_the_own_journal)

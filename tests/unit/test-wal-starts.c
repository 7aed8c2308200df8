/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-wal-starts.c - a program that is killed again and again while its disk is full
 *
 * A small model of a broker keeps messages in the log until they are taken, and accepts no new ones while the
 * log is full. It can always be started, it never lacks space for what it must write, and it has all that was
 * safe before: however often, and at whichever call of the disk, it was killed.
 */
#include "fake/memory-disk.h"
#include "unit.h"
#include "wal.h"

enum { KIB = 1024, MESSAGES = 4096, HEAD_BYTES = 8, COPY_BYTES = 32 * KIB };

/* Of the log: see commit.h. */
enum { BLOCK_BYTES = 4 * KIB, SEGMENT_AT = 16 };

static WalConfig config = {.segment_bytes = 64 * KIB, .round_bytes = 64 * KIB};

/* What a unit says, in its first byte. Numbers and sizes of messages follow. */
typedef enum { PUT, TAKE, NOTHING } Change;

typedef struct {
	Disk    *disk;
	Wal     *wal;
	GRand   *random;
	uint32_t sizes[MESSAGES]; /* of the messages; 0: it was taken, or never came */
	uint32_t read[MESSAGES];  /* the same, as the log has it */
	uint32_t safe[MESSAGES];  /* the same when a commit has returned last */
	GArray  *units;           /* of VmqBytes: what will be committed next */
	uint32_t next_copy;       /* during a round: the next message to write again */
	uint64_t n_copied;
	bool     is_in_round;
	unsigned n_kills, n_drafts, n_finished, n_accepted, n_refused;
} Broker;

static unsigned
below(Broker *broker, unsigned n)
{
	return (unsigned) g_rand_int_range(broker->random, 0, (gint32) n);
}

/* ---- reading ---- */

static void
on_unit(uint64_t number, VmqBytes unit, void *data)
{
	Broker  *broker = data;
	uint32_t values[2];

	(void) number;
	for (; unit.size > 0 && unit.data[0] != NOTHING;) {
		memcpy(values, unit.data + 1, sizeof(values));
		broker->read[values[0]] = unit.data[0] == PUT ? values[1] : 0;

		size_t size = HEAD_BYTES + 1 + (unit.data[0] == PUT ? values[1] : 0);

		if (unit.size < size)
			ck_abort_msg("a unit is cut off");
		unit.data += size;
		unit.size -= size;
	}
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
add_sizes(const uint32_t *sizes)
{
	uint64_t sum = 0;

	for (unsigned i = 0; i < MESSAGES; i++)
		sum += sizes[i] != 0 ? sizes[i] + HEAD_BYTES + 1 : 0;
	return sum;
}

/* All units of a round are large, unless there is no limit. */
static uint64_t
count_needed(uint64_t large, void *data)
{
	return (large < COPY_BYTES ? 2 : 1) * add_sizes(((Broker *) data)->read);
}

static const WalEvents events = {on_unit, on_damage, on_progress, count_needed};

/* ---- writing ---- */

static void
add_change(GByteArray *unit, Change change, uint32_t number, uint32_t size)
{
	uint8_t  head[HEAD_BYTES + 1] = {change};
	uint32_t values[2] = {number, size};

	memcpy(head + 1, values, sizeof(values));
	g_byte_array_append(unit, head, sizeof(head));
	g_byte_array_set_size(unit, unit->len + size);
	memset(unit->data + unit->len - size, (int) (number * 31 + size), size);
}

static void
add_unit(Broker *broker, GByteArray *unit)
{
	VmqBytes bytes = {.size = unit->len};

	bytes.data = g_byte_array_free(unit, FALSE);
	g_array_append_val(broker->units, bytes);
}

static void
forget_units(Broker *broker)
{
	for (unsigned i = 0; i < broker->units->len; i++)
		g_free((void *) g_array_index(broker->units, VmqBytes, i).data);
	g_array_set_size(broker->units, 0);
}

/* Returns false if the program was killed. */
static bool
check(const Broker *broker, bool is_done, GError *const *error)
{
	if (!is_done && !fake_disk_has_failed(broker->disk))
		ck_abort_msg("after %u kills: %s", broker->n_kills,
		             *error != NULL ? (*error)->message : "");
	return is_done;
}

static bool
commit(Broker *broker)
{
	const VmqBytes *units = (const VmqBytes *) (void *) broker->units->data;
	g_autoptr(GError) error = NULL;

	for (size_t i = 0, n; i < broker->units->len; i += n) {
		n = wal_fit(broker->wal, units + i, broker->units->len - i);
		if (!check(broker, wal_commit(broker->wal, units + i, n, &error), &error))
			return false;
	}
	forget_units(broker);
	wal_round_copied(broker->wal, broker->n_copied);
	broker->n_copied = 0;
	if (!wal_is_draft(broker->wal))
		memcpy(broker->safe, broker->sizes, sizeof(broker->safe));
	return true;
}

static bool
maintain(Broker *broker)
{
	g_autoptr(GError) error = NULL;

	wal_note_end(broker->wal, below(broker, 8) == 0); /* on_damage() fails on a false alarm */
	return check(broker, wal_maintain(broker->wal, &(bool){false}, &error), &error);
}

static void
begin_round(Broker *broker)
{
	wal_round_begin(broker->wal);
	broker->is_in_round = true;
	broker->next_copy = 0;
}

/* Returns whether the round goes on. */
static bool
copy_some(Broker *broker)
{
	GByteArray *unit = g_byte_array_new();

	for (; broker->next_copy < MESSAGES && unit->len < COPY_BYTES; broker->next_copy++)
		if (broker->sizes[broker->next_copy] != 0)
			add_change(unit, PUT, broker->next_copy, broker->sizes[broker->next_copy]);
	broker->n_copied = unit->len;
	add_unit(broker, unit);
	return broker->next_copy < MESSAGES;
}

/* ---- a broker ---- */

static bool
finish_round(Broker *broker)
{
	while (copy_some(broker))
		if (!commit(broker))
			return false;
	if (!commit(broker))
		return false;
	wal_round_end(broker->wal);
	broker->is_in_round = false;
	if (!maintain(broker))
		return false;
	memcpy(broker->safe, broker->sizes, sizeof(broker->safe));
	return true;
}

/* Without a draft, it writes as much as everything takes: for example, where its sessions are now. */
static bool
start(Broker *broker)
{
	g_autoptr(GError) error = NULL;

	broker->is_in_round = false;
	memset(broker->read, 0, sizeof(broker->read));
	broker->wal = wal_open(broker->disk, &config, &events, broker, &error);
	if (!check(broker, broker->wal != NULL, &error))
		return false;
	/* What was not safe yet may be there, or not. Each ck_assert() costs a system call. */
	for (unsigned i = 0; i < MESSAGES; i++)
		if (broker->read[i] != broker->safe[i] && broker->read[i] != broker->sizes[i])
			ck_abort_msg("message %u has changed", i);
	memcpy(broker->sizes, broker->read, sizeof(broker->sizes));
	if (wal_is_draft(broker->wal)) {
		broker->n_drafts++;
		begin_round(broker);
		return finish_round(broker);
	}
	memcpy(broker->safe, broker->read, sizeof(broker->safe));

	uint64_t    n = below(broker, (unsigned) add_sizes(broker->sizes) + 1);
	GByteArray *unit = g_byte_array_new();

	g_byte_array_set_size(unit, (guint) n + 1);
	memset(unit->data, NOTHING, n + 1);
	add_unit(broker, unit);
	return maintain(broker) && commit(broker);
}

static void
publish(Broker *broker)
{
	uint32_t number = below(broker, MESSAGES), size = 1 + below(broker, 1 << below(broker, 13));
	GByteArray *unit;

	if (broker->sizes[number] != 0)
		return;
	if (wal_get_space(broker->wal) == WAL_FULL) {
		broker->n_refused++;
		return;
	}
	broker->n_accepted++;
	broker->sizes[number] = size;
	unit = g_byte_array_new();
	add_change(unit, PUT, number, size);
	add_unit(broker, unit);
}

static void
take(Broker *broker)
{
	uint32_t    number = below(broker, MESSAGES);
	GByteArray *unit;

	while (number < MESSAGES &&
	       (broker->sizes[number] == 0 || broker->safe[number] != broker->sizes[number]))
		number++;
	if (number == MESSAGES)
		return;
	broker->sizes[number] = 0;
	unit = g_byte_array_new();
	add_change(unit, TAKE, number, 0);
	add_unit(broker, unit);
}

/* Returns false if the program was killed. */
static bool
turn(Broker *broker, unsigned n_published, unsigned n_taken)
{
	bool goes_on = true;

	for (unsigned n = below(broker, n_published + 1); n > 0; n--)
		publish(broker);
	for (unsigned n = below(broker, n_taken + 1); n > 0; n--)
		take(broker);
	if (broker->is_in_round)
		goes_on = copy_some(broker);
	if (!commit(broker))
		return false;
	if (!goes_on) {
		wal_round_end(broker->wal);
		broker->is_in_round = false;
		broker->n_finished++;
	} else if (!broker->is_in_round && (wal_round_is_due(broker->wal) ||
	                                    wal_get_space(broker->wal) != WAL_ROOMY)) {
		begin_round(broker);
	}
	return maintain(broker);
}

static void
end(Broker *broker, bool is_power_cut)
{
	wal_close(g_steal_pointer(&broker->wal));
	forget_units(broker);
	broker->n_copied = 0;
	fake_disk_restart(broker->disk, is_power_cut);
}

/* ---- tests ---- */

static Broker *
new_broker(uint32_t seed)
{
	Broker *broker = g_new0(Broker, 1);

	broker->disk = fake_disk_new(seed);
	fake_disk_put(broker->disk, DISK_LOCK_NAME, (uint8_t[BLOCK_BYTES]){0}, BLOCK_BYTES);
	broker->random = g_rand_new_with_seed(seed);
	broker->units = g_array_new(FALSE, FALSE, sizeof(VmqBytes));
	return broker;
}

static void
free_broker(Broker *broker)
{
	broker->disk->free(broker->disk);
	g_rand_free(broker->random);
	g_array_free(broker->units, TRUE);
	g_free(broker);
}

static void
run_until_killed(Broker *broker, unsigned n_published, unsigned n_taken)
{
	fake_disk_fail_at(broker->disk, FAKE_ANY, below(broker, 1 << (1 + below(broker, 9))));
	if (start(broker))
		for (unsigned n = 300; n > 0 && turn(broker, n_published, n_taken); n--)
			;
	broker->n_kills++;
	end(broker, below(broker, 4) == 0);
}

/* Other programs take all space after some time. */
static void
check_starts(uint32_t seed, unsigned n_kills)
{
	Broker  *broker = new_broker(seed);
	unsigned n_files = 3 + seed * 7 % 50;

	fake_disk_set_free_bytes(broker->disk, n_files * config.segment_bytes);
	ck_assert(start(broker));
	fake_disk_fill_at(broker->disk, below(broker, 2000));
	end(broker, false);
	while (broker->n_kills < n_kills)
		run_until_killed(broker, below(broker, 10), below(broker, 3));
	ck_assert(start(broker));
	g_print("# %u kills, %u drafts, %u rounds, %u accepted, %u refused\n", broker->n_kills, broker->n_drafts, broker->n_finished, broker->n_accepted, broker->n_refused);
	broker->n_accepted = 0;
	for (unsigned i = 0; i < 5000; i++) /* clients take everything */
		ck_assert(turn(broker, 0, 10));
	ck_assert_uint_eq(add_sizes(broker->sizes), 0);
	if (n_files > 6)
		ck_assert_int_eq(wal_get_space(broker->wal), WAL_ROOMY);
	ck_assert_uint_gt(broker->n_refused, 0);
	ck_assert_uint_gt(broker->n_drafts, 0);
	end(broker, false);
	free_broker(broker);
}

START_TEST(a_full_disk_stands_any_number_of_starts_and_kills)
{
	for (uint32_t seed = unit_seed(); seed < unit_seed() + unit_rounds(12); seed++)
		check_starts(seed, 300);
}
END_TEST

/* The disk has space for larger files, until other programs take it. */
START_TEST(a_log_whose_files_grow_stands_them_too)
{
	unsigned n_grown = 0;

	config = (WalConfig){.segment_bytes = 256 * KIB,
	                     .round_bytes = 256 * KIB,
	                     .first_segment_bytes = 64 * KIB};
	for (uint32_t seed = unit_seed(); seed < unit_seed() + 8; seed++) {
		Broker *broker = new_broker(seed);

		ck_assert(start(broker));
		end(broker, false);
		fake_disk_fill_at(broker->disk, 200 + 150 * (seed % 8));
		while (broker->n_kills < 80)
			run_until_killed(broker, 10, 1);
		ck_assert(start(broker));
		for (unsigned i = 0; i < 1000; i++)
			ck_assert(turn(broker, 0, 10));
		ck_assert_int_eq(wal_get_space(broker->wal), WAL_ROOMY);

		g_autoptr(GPtrArray) names = broker->disk->list(broker->disk, NULL);
		const char *newest = names->pdata[names->len - 1];

		n_grown += fake_disk_get(broker->disk, newest)->len == config.segment_bytes;
		end(broker, false);
		free_broker(broker);
	}
	ck_assert_uint_gt(n_grown, 0);
}
END_TEST

/* Clients would have to wait until everything is written again. */
START_TEST(while_the_disk_has_space_a_start_writes_nothing_again)
{
	Broker *broker = new_broker(0);

	for (unsigned n = 100; n > 0; n--) { /* all messages stay */
		ck_assert(start(broker));
		for (unsigned i = 0; i < 10; i++)
			ck_assert(turn(broker, 10, 0));
		end(broker, false);
	}
	ck_assert_uint_gt(add_sizes(broker->safe), 10 * config.round_bytes);
	ck_assert_uint_eq(broker->n_drafts, 0);
	free_broker(broker);
}
END_TEST

/* Damages the last commit of the log. Only the first bytes of a block tell where it belongs. */
static void
damage_last_commit(Disk *disk)
{
	g_autoptr(GPtrArray) names = disk->list(disk, NULL);
	uint8_t *last = NULL;
	uint64_t place[2], newest[2] = {0}; /* segment and offset */

	for (unsigned i = 0; i < names->len; i++) {
		GByteArray *file = fake_disk_get(disk, names->pdata[i]);

		for (size_t at = 0; file != NULL && at < file->len; at += BLOCK_BYTES) {
			if (memcmp(file->data + at, "VMQ", 3) != 0)
				continue;
			memcpy(place, file->data + at + SEGMENT_AT, sizeof(place));
			if (place[0] < newest[0] || (place[0] == newest[0] && place[1] < newest[1]))
				continue;
			memcpy(newest, place, sizeof(newest));
			last = file->data + at;
		}
	}
	ck_assert_mem_eq(last, "VMQ1", 4); /* it is not part of the draft */
	last[SEGMENT_AT - 1] ^= 1;
}

START_TEST(damage_behind_a_draft_does_not_cost_the_draft)
{
	Broker *broker = new_broker(0);
	bool    is_done = false;

	fake_disk_set_free_bytes(broker->disk, 40 * config.segment_bytes);
	config.segment_bytes *= 4;
	ck_assert(start(broker));
	while (broker->n_refused == 0)
		ck_assert(turn(broker, 10, 0));
	end(broker, false);
	config.segment_bytes /= 4; /* so the files from before the draft are removed */
	ck_assert(start(broker));
	ck_assert_uint_eq(broker->n_drafts, 1);
	while (!is_done)
		ck_assert(wal_maintain(broker->wal, &is_done, NULL));
	end(broker, false);
	damage_last_commit(broker->disk);
	ck_assert(start(broker)); /* this compares what is there */
	end(broker, false);
	free_broker(broker);
}
END_TEST

/* A draft would wait for space, and clients that could make room would wait for the draft. */
START_TEST(a_start_writes_no_draft_that_does_not_fit)
{
	Broker *broker = new_broker(0);

	fake_disk_set_free_bytes(broker->disk, 20 * config.segment_bytes);
	ck_assert(start(broker));
	for (unsigned i = 0; i < 250; i++) { /* at once, so nobody could say that the log is full */
		GByteArray *unit = g_byte_array_new();

		broker->sizes[i] = 4000 - 1 - HEAD_BYTES;
		add_change(unit, PUT, i, broker->sizes[i]);
		add_unit(broker, unit);
	}
	ck_assert(commit(broker));
	end(broker, false);

	g_autoptr(GError) error = NULL;

	broker->wal = wal_open(broker->disk, &config, &events, broker, &error);
	ck_assert_msg(broker->wal != NULL, "%s", error != NULL ? error->message : "");
	ck_assert(!wal_is_draft(broker->wal));
	ck_assert_int_eq(wal_get_space(broker->wal), WAL_FULL);
	end(broker, false);
	free_broker(broker);
}
END_TEST

UNIT_MAIN("wal-starts", a_full_disk_stands_any_number_of_starts_and_kills,
          a_log_whose_files_grow_stands_them_too,
          while_the_disk_has_space_a_start_writes_nothing_again,
          damage_behind_a_draft_does_not_cost_the_draft, a_start_writes_no_draft_that_does_not_fit)

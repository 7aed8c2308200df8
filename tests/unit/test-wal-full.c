/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-wal-full.c - the write-ahead log on a disk that another program fills at any moment
 *
 * A small model of a broker uses the log. It keeps messages until clients have taken them, copies
 * them in rounds, and accepts no new ones while the log is full. Whatever else it has to write must
 * always fit, and it must accept messages again as soon as clients have taken enough. With enough
 * space, the log takes no more than the manual says.
 */
#include "fake/memory-disk.h"
#include "unit.h"
#include "wal.h"

enum { KIB = 1024, ACK_BYTES = 30, COPY_BYTES = 64 * KIB, DISK_BYTES = 16 * 1024 * KIB };

static const WalConfig small = {.segment_bytes = 512 * KIB, .round_bytes = 1024 * KIB};

/* Most copies are larger than a file. */
static const WalConfig tiny = {.segment_bytes = 64 * KIB, .round_bytes = 64 * KIB};

/* In relation to the copies, its files are more like those of a real log. */
static const WalConfig large = {.segment_bytes = 1024 * KIB, .round_bytes = 2048 * KIB};

typedef struct {
	size_t   size;
	unsigned round; /* the one in which it was written last */
} Message;

typedef struct {
	const WalConfig *config;

	size_t   copy_bytes; /* of a unit in a round */
	Disk    *disk;
	Wal     *wal;
	GRand   *random;
	GArray  *kept;  /* of Message */
	GArray  *units; /* of VmqBytes: what will be committed next */
	bool     is_in_round;
	uint64_t round_first; /* unit */
	unsigned round;
	uint64_t n_copied; /* bytes that will be committed next */
	unsigned n_rounds, n_accepted, n_refused;
} Broker;

static void
on_unit(uint64_t number, VmqBytes unit, void *data)
{
	(void) number;
	(void) unit;
	(void) data;
}

static void
on_damage(const WalDamage *damage, void *data)
{
	(void) damage;
	(void) data;
	ck_abort_msg("damage");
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

static void
maintain(Broker *broker)
{
	bool is_done;
	g_autoptr(GError) error = NULL;

	/* Each ck_assert() costs a system call. */
	if (!wal_maintain(broker->wal, &is_done, &error))
		ck_abort_msg("%s", error->message);
}

static void
open_log(Broker *broker)
{
	g_autoptr(GError) error = NULL;

	broker->wal = wal_open(broker->disk, broker->config, &events, NULL, &error);
	ck_assert_msg(broker->wal != NULL, "%s", error != NULL ? error->message : "");
	if (broker->is_in_round)
		wal_round_resume(broker->wal, broker->round_first);
	maintain(broker);
}

static Broker
broker_new(const WalConfig *config, uint32_t seed, uint64_t disk_bytes)
{
	Broker broker = {
		.config = config,
		.copy_bytes = COPY_BYTES,
		.disk = fake_disk_new(seed),
		.random = g_rand_new_with_seed(seed),
		.kept = g_array_new(FALSE, FALSE, sizeof(Message)),
		.units = g_array_new(FALSE, FALSE, sizeof(VmqBytes)),
	};

	fake_disk_set_free_bytes(broker.disk, disk_bytes);
	open_log(&broker);
	return broker;
}

static void
broker_clear(Broker *broker)
{
	wal_close(broker->wal);
	broker->disk->free(broker->disk);
	g_rand_free(broker->random);
	g_array_free(broker->kept, TRUE);
	g_array_free(broker->units, TRUE);
}

static unsigned
below(Broker *broker, unsigned n)
{
	return (unsigned) g_rand_int_range(broker->random, 0, (gint32) n);
}

/* ---- what the broker writes ---- */

static void
write_unit(Broker *broker, size_t size)
{
	static const uint8_t data[DISK_BYTES];
	VmqBytes             unit = {data, size};

	g_assert_cmpuint(size, <=, sizeof(data));
	g_array_append_val(broker->units, unit);
}

static void
publish(Broker *broker)
{
	Message message = {.size = 100 + below(broker, 1 << below(broker, 15)),
	                   .round = broker->round};

	if (wal_get_space(broker->wal) == WAL_FULL) {
		broker->n_refused++;
		return;
	}
	broker->n_accepted++;
	g_array_append_val(broker->kept, message);
	write_unit(broker, message.size);
}

static void
take(Broker *broker)
{
	if (broker->kept->len == 0)
		return;
	g_array_remove_index_fast(broker->kept, below(broker, broker->kept->len));
	write_unit(broker, ACK_BYTES);
}

/* As in a turn of a worker: a unit of about the same size. */
static void
go_on_with_round(Broker *broker)
{
	size_t size = 0;

	for (unsigned i = 0; i < broker->kept->len && size < broker->copy_bytes; i++) {
		Message *message = &g_array_index(broker->kept, Message, i);

		if (message->round == broker->round)
			continue;
		message->round = broker->round;
		size += message->size;
	}
	if (size == 0) {
		wal_round_end(broker->wal);
		broker->is_in_round = false;
		broker->n_rounds++;
		return;
	}
	broker->n_copied += size;
	write_unit(broker, size);
}

static void
commit(Broker *broker)
{
	const VmqBytes *units = (const VmqBytes *) (void *) broker->units->data;

	for (size_t i = 0, n; i < broker->units->len; i += n) {
		g_autoptr(GError) error = NULL;

		n = wal_fit(broker->wal, units + i, broker->units->len - i);
		if (!wal_commit(broker->wal, units + i, n, &error))
			ck_abort_msg("%s", error->message);
	}
	wal_round_copied(broker->wal, broker->n_copied);
	broker->n_copied = 0;
	g_array_set_size(broker->units, 0);
}

static void
begin_round(Broker *broker)
{
	broker->round_first = wal_round_begin(broker->wal);
	broker->is_in_round = true;
	broker->round++;
}

/* A commit, and what follows it. While the log is full, a round begins whenever none is running. */
static void
turn(Broker *broker)
{
	commit(broker);
	if (!broker->is_in_round &&
	    (wal_round_is_due(broker->wal) || wal_get_space(broker->wal) != WAL_ROOMY))
		begin_round(broker);
	else if (broker->is_in_round)
		go_on_with_round(broker);
	maintain(broker);
}

/*
 * Publishers are faster than the clients that take the messages, or slower. Sometimes the broker is
 * started again, also during a round.
 */
static void
work(Broker *broker, unsigned n_turns, unsigned n_published, unsigned n_taken)
{
	for (unsigned i = 0; i < n_turns; i++) {
		for (unsigned n = below(broker, n_published + 1); n > 0; n--)
			publish(broker);
		for (unsigned n = below(broker, n_taken + 1); n > 0; n--)
			take(broker);
		turn(broker);
		if (below(broker, 20) == 0) {
			wal_close(broker->wal);
			open_log(broker);
		}
	}
}

static void
take_all(Broker *broker)
{
	while (broker->kept->len > 0)
		work(broker, 1, 0, 10);
	for (unsigned i = 0; i < 10; i++)
		turn(broker);
}

/* ---- tests ---- */

/* The space never returns. */
static void
check_full_at(const WalConfig *config, size_t copy_bytes, uint32_t seed, unsigned number)
{
	Broker broker = broker_new(config, seed, DISK_BYTES);

	broker.copy_bytes = copy_bytes;
	fake_disk_fill_at(broker.disk, number);
	work(&broker, 150, 20, 5);
	work(&broker, 50, 5, 20);
	work(&broker, 150, 20, 5);
	take_all(&broker);
	ck_assert_int_eq(wal_get_space(broker.wal), WAL_ROOMY);
	broker_clear(&broker);
}

START_TEST(a_disk_that_is_filled_at_any_call_stops_nothing)
{
	unsigned step = 100 / unit_rounds(10);

	for (unsigned n = 0; n < 1000; n += step)
		check_full_at(&small, COPY_BYTES, 0, n);
}
END_TEST

/* A round writes everything as one unit, as it does with the queue of a session. */
START_TEST(units_that_are_larger_than_a_file_fit_into_a_full_disk)
{
	for (unsigned n = 0; n < 1000; n += 50) {
		check_full_at(&tiny, COPY_BYTES, n, n);
		check_full_at(&tiny, DISK_BYTES, n, n);
		check_full_at(&small, DISK_BYTES, n, n);
	}
}
END_TEST

/* Clients take messages as fast as others publish them. A round copies about four times as fast. */
static void
work_steadily(Broker *broker, unsigned n_kept)
{
	for (unsigned i = 0; i < 16; i++) {
		publish(broker);
		if (broker->kept->len > n_kept)
			take(broker);
	}
	commit(broker);
	maintain(broker);
	if (broker->is_in_round)
		go_on_with_round(broker);
	else if (wal_round_is_due(broker->wal))
		begin_round(broker);
}

START_TEST(the_log_takes_no_more_space_than_the_manual_says)
{
	Broker   broker = broker_new(&large, 1, 1024 * 1024 * KIB);
	uint64_t most = 0, needed = 0;
	WalStats stats;

	while (broker.n_rounds < 16) {
		work_steadily(&broker, 16000);
		wal_get_stats(broker.wal, &stats);
		if (broker.n_rounds >= 12)
			most = MAX(most, stats.file_bytes);
	}
	for (unsigned i = 0; i < broker.kept->len; i++)
		needed += g_array_index(broker.kept, Message, i).size;
	g_print("# %.1f MiB of files for %.1f MiB\n", (double) most / KIB / KIB,
	        (double) needed / KIB / KIB);
	ck_assert_uint_le(most,
	                  needed * 15 / 2 + large.round_bytes * 27 / 8 + 5 * large.segment_bytes);
	broker_clear(&broker);
}
END_TEST

UNIT_MAIN("wal-full", a_disk_that_is_filled_at_any_call_stops_nothing,
          units_that_are_larger_than_a_file_fit_into_a_full_disk,
          the_log_takes_no_more_space_than_the_manual_says)

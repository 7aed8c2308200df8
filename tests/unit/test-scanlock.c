/* SPDX-License-Identifier: Apache-2.0 */
#include "run/scanlock.h"
#include "unit.h"

#include <glib.h>
#include <sched.h>
#include <stdatomic.h>

static ScanLock    lock = SCANLOCK_INIT;
static atomic_uint n_reads, n_writes;

static void *
read_and_scan(G_GNUC_UNUSED void *unused)
{
	scanlock_read(&lock);
	n_reads++;
	scanlock_done(&lock);
	scanlock_scan(&lock);
	n_reads++;
	scanlock_scan_done(&lock);
	return NULL;
}

START_TEST(a_scan_delays_no_reader)
{
	pthread_t reader;

	scanlock_scan(&lock);
	pthread_create(&reader, NULL, read_and_scan, NULL);
	pthread_join(reader, NULL);
	ck_assert_uint_eq(n_reads, 2);
	scanlock_scan_done(&lock);
}
END_TEST

static void *
write_once(G_GNUC_UNUSED void *unused)
{
	scanlock_write(&lock);
	n_writes++;
	scanlock_done(&lock);
	return NULL;
}

START_TEST(a_writer_waits_for_a_scan_and_goes_before_the_next)
{
	for (unsigned i = 0; i < 10; i++) {
		pthread_t writer;

		scanlock_scan(&lock);
		pthread_create(&writer, NULL, write_once, NULL);
		while (n_writes == i && pthread_mutex_trylock(&lock.mutex) == 0) {
			lock_release(&lock.mutex);
			sched_yield();
		}
		ck_assert_uint_eq(n_writes, i);
		scanlock_scan_done(&lock);
		scanlock_scan(&lock);
		ck_assert_uint_eq(n_writes, i + 1);
		scanlock_scan_done(&lock);
		pthread_join(writer, NULL);
	}
}
END_TEST

UNIT_MAIN("scanlock", a_scan_delays_no_reader, a_writer_waits_for_a_scan_and_goes_before_the_next)

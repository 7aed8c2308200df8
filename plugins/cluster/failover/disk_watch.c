/* SPDX-License-Identifier: Apache-2.0 */
/* disk_watch.c - tells the agent when writes wait, and measures the disk's speed and space */
#include "failover/disk_watch.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <internal/full_disk.h>
#include <internal/segment.h>
#include <internal/threads.h>
#include <vibemq/journal.h>

/* With `sync: 1s` the journal syncs late on purpose, so its writes may take this much longer. */
#define LAG_MS 1000

/* A probe is a timed test write. It is large enough to reveal low throughput, not just latency. */
#define PROBE_BYTES ((size_t) 384 * 1024)
#define PROBE_FILE  "disk-probe"

#define MEASURE_MS 1000

/* A disk with fewer free inodes than this counts as full, even if it has free bytes. */
#define LEAST_INODES 64

/* With a full disk, fail over only if each peer has this multiple of our journal's size free. */
#define PEER_FACTOR 2

/* A full disk has room again once either 1/ENOUGH_DIVISOR of it or ENOUGH_BYTES are free. */
#define ENOUGH_DIVISOR 8
#define ENOUGH_BYTES   (UINT64_C(64) * 1024 * 1024)

/* The journal counts as the cause of a full disk if its files take 1/BLAME_DIVISOR of it. */
#define BLAME_DIVISOR 3

/*
 * A new journal stores all retained messages again, so it frees enough space only if they make up less than
 * half of the old journal's bytes. We know only their size in memory, and on disk it can be 4 times that.
 */
#define RETAINED_DIVISOR 8

typedef struct {
	unsigned n_open;
	int64_t  moved_ms; /* when a write last ended, or when n_open rose from 0 */
} Requests;

struct DiskWatch {
	VmqHost        *host;
	Requests        requests[N_DISK_WORKS];
	uint64_t        commit_end;    /* the end position of the commit that is being timed */
	uint64_t        latest_end;    /* that of the latest commit, which is timed next */
	char           *folder, *path; /* the journal's folder, and the probe's file */
	VmqSerial      *thread;        /* NULL until it is first needed */
	_Atomic int64_t took_ms;       /* the last probe's duration; 0: it failed or was skipped */
	VmqCounter      is_slow;

	_Atomic uint64_t all_bytes, free_bytes; /* the disk's size and room; 0 unless measured */
	_Atomic bool     is_measuring;
	int64_t          measure_ms;
};

void
disk_watch_begin(DiskWatch *watch, DiskWork work)
{
	if (watch->requests[work].n_open++ == 0)
		watch->requests[work].moved_ms = vmq_now_ms();
}

void
disk_watch_end(DiskWatch *watch, DiskWork work)
{
	g_assert(watch->requests[work].n_open > 0);
	watch->requests[work].n_open--;
	watch->requests[work].moved_ms = vmq_now_ms();
}

void
disk_watch_note_commit(DiskWatch *watch, uint64_t end)
{
	watch->latest_end = end;
	if (watch->requests[DISK_JOURNAL].n_open > 0)
		return;
	watch->commit_end = end;
	watch->requests[DISK_JOURNAL] =
		(Requests){1, vmq_now_ms() + (vmq_journal_disk_lags(watch->host) ? LAG_MS : 0)};
}

/* Times a test write, on the watch's thread. The early unlink() keeps a crash from leaving data. */
static void
run_probe(void *data)
{
	DiskWatch           *watch = data;
	g_autofree uint64_t *noise = g_malloc(PROBE_BYTES); /* a file system may compress zeros */

	for (size_t i = 0; i < PROBE_BYTES / sizeof(*noise); i++)
		noise[i] = (i + 1) * UINT64_C(0x9e3779b97f4a7c15);

	int64_t began_us = g_get_monotonic_time();
	int     fd = open(watch->path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
	bool    is_written = fd >= 0 && unlink(watch->path) == 0 &&
	                  pwrite(fd, noise, PROBE_BYTES, 0) == (ssize_t) PROBE_BYTES &&
	                  fdatasync(fd) == 0;
	int64_t took_ms = 1 + (g_get_monotonic_time() - began_us) / 1000;

	if (fd >= 0)
		close(fd);
	watch->took_ms = is_written ? took_ms : 0;
}

static void
run_on_thread(DiskWatch *watch, VmqInvokeFunc func)
{
	if (watch->thread == NULL) {
		watch->folder = g_strdup(vmq_shelf_get_parent());
		watch->path = g_build_filename(watch->folder, PROBE_FILE, NULL);
		watch->thread = vmq_serial_new_named("disk-watch");
	}
	vmq_serial_add(watch->thread, func, NULL, watch);
}

void
disk_watch_probe(DiskWatch *watch)
{
	/* Do not probe without a folder, or if the disk is full: the journal needs the space. */
	if (vmq_shelf_get_parent() == NULL || vmq_journal_is_full()) {
		watch->took_ms = 0;
		return;
	}
	run_on_thread(watch, run_probe);
}

/* Reads the disk's size and free space. Runs on the watch's thread, as statvfs() may block. */
static void
measure(void *data)
{
	DiskWatch     *watch = data;
	struct statvfs disk;

	if (statvfs(watch->folder, &disk) != 0)
		disk = (struct statvfs){0};
	if (disk.f_files != 0 && disk.f_favail < LEAST_INODES)
		disk.f_bavail = 0;
	watch->all_bytes = (uint64_t) disk.f_blocks * disk.f_frsize;
	watch->free_bytes = (uint64_t) disk.f_bavail * disk.f_frsize;
	watch->is_measuring = false;
}

/*
 * Returns whether starting a new journal would free the disk. The present journal must take much of the
 * disk, and must not consist mostly of retained messages, because the peers would send us those again.
 */
static bool
does_new_journal_help(uint64_t all_bytes, uint64_t file_bytes)
{
	return file_bytes >= all_bytes / BLAME_DIVISOR &&
	       vmq_retained_get_bytes() < file_bytes / RETAINED_DIVISOR;
}

static void
tell_space(DiskWatch *watch, Agent *agent, bool do_messages_wait)
{
	if (vmq_shelf_get_parent() == NULL || !(do_messages_wait || agent_needs_space(agent))) {
		watch->all_bytes = watch->free_bytes = 0;
	} else if (!watch->is_measuring && vmq_now_ms() >= watch->measure_ms) {
		watch->is_measuring = true;
		watch->measure_ms = vmq_now_ms() + MEASURE_MS;
		run_on_thread(watch, measure);
	}

	uint64_t all = watch->all_bytes, free = watch->free_bytes;
	uint64_t files = vmq_journal_get_file_bytes();
	uint64_t enough = MIN(all / ENOUGH_DIVISOR, ENOUGH_BYTES);

	AgentSpace space = {.is_full = vmq_journal_is_full() || (do_messages_wait && free < enough),
	                    .may_give_up = vmq_hides_outages(),
	                    .free = free,
	                    .needed_by_peers = PEER_FACTOR * files,
	                    .needed_to_return = does_new_journal_help(all, files) ? 0 : enough};

	agent_tend_space(agent, &space, vmq_now_ms());
}

void
disk_watch_tick(DiskWatch *watch, Agent *agent, bool do_messages_wait)
{
	bool is_awaited = false;

	if (watch->requests[DISK_JOURNAL].n_open > 0 &&
	    vmq_journal_is_on_disk(watch->host, watch->commit_end))
		disk_watch_end(watch, DISK_JOURNAL);
	if (watch->latest_end != watch->commit_end)
		disk_watch_note_commit(watch, watch->latest_end);
	for (const Requests *one = watch->requests; one < watch->requests + N_DISK_WORKS; one++)
		is_awaited |= one->n_open > 0 && vmq_now_ms() - one->moved_ms >= AGENT_WAIT_MS;
	agent_tend_disk(agent, is_awaited, atomic_exchange(&watch->took_ms, AGENT_NO_PROBE),
	                vmq_now_ms());
	tell_space(watch, agent, do_messages_wait);

	bool is_slow = agent_get_speed(agent, agent_get_disk(agent)) == SPEED_LASTING;

	vmq_counter_add(watch->is_slow, is_slow - vmq_counter_read(watch->is_slow));
}

DiskWatch *
disk_watch_new(VmqHost *host)
{
	DiskWatch *watch = g_new0(DiskWatch, 1);

	watch->host = host;
	watch->took_ms = AGENT_NO_PROBE;
	watch->is_slow = vmq_counter_register(
		"vibemq_cluster_disk_slow",
		"1 if the disk of this node is much slower than those of the others");
	return watch;
}

void
disk_watch_free(DiskWatch *watch)
{
	vmq_serial_free(watch->thread);
	g_free(watch->folder);
	g_free(watch->path);
	g_free(watch);
}

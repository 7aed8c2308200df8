/* SPDX-License-Identifier: Apache-2.0 */
/* disk_watch.c - tells the agent when work waits for this node's disk, and probes that disk */
#include "failover/disk_watch.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <unistd.h>

#include <internal/segment.h>
#include <vibemq/journal.h>

/* With `sync: 1s`, the journal is written so much later. */
#define LAG_MS 1000

/* Enough to tell a disk that writes few bytes a second, and not only one whose syncs are slow. */
#define PROBE_BYTES ((size_t) 384 * 1024)
#define PROBE_FILE  "disk-probe"

typedef struct {
	unsigned n_open;
	int64_t  moved_ms; /* when one ended, or the first began */
} Requests;

struct DiskWatch {
	VmqHost        *host;
	Requests        requests[N_DISK_WORKS];
	uint64_t        commit_end; /* of the one commit that is watched */
	char           *path;
	VmqSerial      *thread;  /* NULL until the first probe */
	_Atomic int64_t took_ms; /* until the agent is told; then AGENT_NO_PROBE */
	VmqCounter      is_slow;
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
	if (watch->requests[DISK_JOURNAL].n_open > 0)
		return;
	watch->commit_end = end;
	watch->requests[DISK_JOURNAL] =
		(Requests){1, vmq_now_ms() + (vmq_journal_disk_lags(watch->host) ? LAG_MS : 0)};
}

/* On the thread. The file has no name while it is written, so a crash leaves no bytes behind. */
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

void
disk_watch_probe(DiskWatch *watch)
{
	/* The journal may need the last bytes of the disk. */
	if (vmq_shelf_get_parent() == NULL || vmq_journal_is_full()) {
		watch->took_ms = 0;
		return;
	}
	if (watch->thread == NULL) {
		watch->path = g_build_filename(vmq_shelf_get_parent(), PROBE_FILE, NULL);
		watch->thread = vmq_serial_new();
	}
	vmq_serial_add(watch->thread, run_probe, NULL, watch);
}

void
disk_watch_tick(DiskWatch *watch, Agent *agent)
{
	bool is_awaited = false;

	if (watch->requests[DISK_JOURNAL].n_open > 0 &&
	    vmq_journal_is_on_disk(watch->host, watch->commit_end))
		disk_watch_end(watch, DISK_JOURNAL);
	for (const Requests *one = watch->requests; one < watch->requests + N_DISK_WORKS; one++)
		is_awaited |= one->n_open > 0 && vmq_now_ms() - one->moved_ms >= AGENT_WAIT_MS;
	agent_tend_disk(agent, is_awaited, atomic_exchange(&watch->took_ms, AGENT_NO_PROBE),
	                vmq_now_ms());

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
	g_free(watch->path);
	g_free(watch);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* disk_watch.c - tells the agent when work waits for this node's disk, and probes that disk */
#include "failover/disk_watch.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <unistd.h>

#include <internal/segment.h>
#include <vibemq/journal.h>

/* Work that has got no further for so long is a reason for a probe. */
#define WAIT_MS 200

/* With `sync: 1s`, the journal is written so much later. */
#define LAG_MS 1000

/* Enough to tell a disk that writes few bytes a second, and not only one whose syncs are slow. */
#define PROBE_BYTES ((size_t) 384 * 1024)
#define PROBE_FILE  "disk-probe"

#define NO_RESULT (-1)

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
	_Atomic int64_t took_ms; /* of a probe that the agent has not been told of; or NO_RESULT */
	VmqCounter      is_slow, n_slow;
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

static void
set_gauges(const DiskWatch *watch, const Agent *agent)
{
	const Map *map = agent_get_map(agent);
	int64_t    n_slow = 0, is_slow = 0;

	for (unsigned i = 0; map != NULL && i < map->n_members; i++) {
		if (!agent_does_disk_stay_slow(agent, &map->members[i]))
			continue;
		n_slow++;
		is_slow |= map->members[i].disk == agent_get_disk(agent);
	}
	vmq_counter_add(watch->is_slow, is_slow - vmq_counter_read(watch->is_slow));
	vmq_counter_add(watch->n_slow, n_slow - vmq_counter_read(watch->n_slow));
}

void
disk_watch_tick(DiskWatch *watch, Agent *agent)
{
	int64_t took_ms = atomic_exchange(&watch->took_ms, NO_RESULT);
	bool    is_awaited = false;

	if (took_ms != NO_RESULT)
		agent_disk_probed(agent, took_ms, vmq_now_ms());
	if (watch->requests[DISK_JOURNAL].n_open > 0 &&
	    vmq_journal_is_on_disk(watch->host, watch->commit_end))
		disk_watch_end(watch, DISK_JOURNAL);
	for (const Requests *one = watch->requests; one < watch->requests + N_DISK_WORKS; one++)
		is_awaited |= one->n_open > 0 && vmq_now_ms() - one->moved_ms >= WAIT_MS;
	agent_set_disk_awaited(agent, is_awaited);
	set_gauges(watch, agent);
}

DiskWatch *
disk_watch_new(VmqHost *host)
{
	DiskWatch *watch = g_new0(DiskWatch, 1);

	watch->host = host;
	watch->took_ms = NO_RESULT;
	watch->is_slow = vmq_counter_register(
		"vibemq_cluster_disk_slow",
		"1 if the disk of this node is much slower than those of the others");
	watch->n_slow =
		vmq_counter_register("vibemq_cluster_slow_disks",
	                             "Members whose disks are avoided because they are slow");
	return watch;
}

void
disk_watch_free(DiskWatch *watch)
{
	vmq_serial_free(watch->thread);
	g_free(watch->path);
	g_free(watch);
}

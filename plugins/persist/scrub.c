/* SPDX-License-Identifier: Apache-2.0 */
/* scrub.c - reads open write-ahead logs in the background, to find damage while it can be repaired */
#include "scrub.h"

#include "calls.h"
#include "commit.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <unistd.h>

#include <internal/scrub_pause.h>
#include <internal/threads.h>
#include <vibemq/loop.h>

/* That is 4 MiB a second. */
#define STEP_BYTES (UINT64_C(256) * 1024)
#define STEP_MS    60

#define FIRST_PASS_MS 5000

struct ScrubLog {
	Scrubber *scrubber;
	char     *folder;
	uint64_t  id;

	/* The writer sets these. Whoever takes an update out of its place owns it. */
	WalExtent *_Atomic update;
	atomic_bool        has_ended;

	/* These belong to the scrubber's thread. */
	WalExtent *extents;
	WalPlace   next;
	CommitScan scan;
	int64_t    due_ms;         /* 0: the log has had no step yet. */
	int64_t    clean_since_ms; /* the time of the first step, or of the last damage */
};

/* A step has a reference, as it may end after scrubber_free(). */
struct Scrubber {
	VmqSerial *thread;
	VmqTimer  *timer; /* NULL: the scrubber was freed. */
	ScrubFunc  func;
	void      *data;
	GQueue     logs; /* It belongs to the thread. */
};

typedef struct {
	Scrubber *scrubber;
	int64_t   now_ms, next_ms;
	char     *damaged_path; /* NULL: nothing was found. */
	uint64_t  id, segment;
} Step;

/* ---- the scrubber's thread ---- */

/* Returns the first needed extent that has unchecked bytes. Its segment is 0 if there is none. */
static WalExtent
find_extent(ScrubLog *log)
{
	WalExtent *update = atomic_exchange(&log->update, NULL), first = {0};

	if (update != NULL) {
		g_free(log->extents);
		log->extents = update;
	}
	for (const WalExtent *at = log->extents; at != NULL && at->segment != 0; at++)
		if (wal_place_is_before(log->next, (WalPlace){at->segment, at->size}) &&
		    (first.segment == 0 || at->segment < first.segment))
			first = *at;
	return first;
}

/* Returns 0 or an errno, which is EIO also for a short file or a wrong checksum. */
static int
check_blocks(ScrubLog *log, const char *path, size_t size)
{
	CALLS_WATCH();
	g_autofree uint8_t *blocks = g_malloc(size);
	int                 fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return errno;
	/* The page cache would hide what the disk has. */
	if (log->next.offset == 0)
		posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);

	ssize_t n = pread(fd, blocks, size, (off_t) log->next.offset);
	int     code = n < 0 ? errno : EIO;

	close(fd);
	return n == (ssize_t) size && commit_scan(&log->scan, log->next, blocks, size) ? 0 : code;
}

static void
check_next(ScrubLog *log, Step *step)
{
	WalExtent extent = find_extent(log);

	if (extent.segment != log->next.segment) {
		log->next = (WalPlace){extent.segment, 0};
		log->scan = (CommitScan){0};
	}
	if (log->due_ms == 0)
		log->clean_since_ms = step->now_ms;
	log->due_ms = step->now_ms;
	if (extent.segment == 0) {
		log->due_ms += scrub_get_pause_ms(step->now_ms - log->clean_since_ms);
		return;
	}

	g_autofree char *path = g_strdup_printf("%s/" WAL_FILE_FORMAT, log->folder, extent.file);
	size_t           size = (size_t) MIN(STEP_BYTES, extent.size - log->next.offset);
	int              code = check_blocks(log, path, size);

	if (code == 0 && log->scan.n_left > extent.size - log->next.offset - size)
		code = EIO;
	if (code == 0) {
		log->next.offset += size;
		return;
	}
	/* Other errors, such as EMFILE, are no damage. Nor is a file that was freed during the read. */
	if ((code == EIO || code == ENOENT || code == EBADMSG || code == EUCLEAN) &&
	    find_extent(log).segment == extent.segment && !log->has_ended) {
		step->damaged_path = g_steal_pointer(&path);
		step->id = log->id;
		step->segment = extent.segment;
		log->clean_since_ms = step->now_ms;
	}
	log->next.offset = UINT64_MAX;
}

static void
free_log(void *data)
{
	ScrubLog *log = data;

	g_queue_remove(&log->scrubber->logs, log);
	g_free(log->update);
	g_free(log->extents);
	g_free(log->folder);
	g_free(log);
}

static void
add_log(void *data)
{
	ScrubLog *log = data;

	g_queue_push_tail(&log->scrubber->logs, log);
}

/* The log that has been due longest gets the step, so the logs take turns. */
static void
run_step(void *data)
{
	Step     *step = data;
	ScrubLog *first = NULL;

	for (GList *link = step->scrubber->logs.head; link != NULL; link = link->next)
		if (first == NULL || ((const ScrubLog *) link->data)->due_ms < first->due_ms)
			first = link->data;
	/* A new log must not wait for the long pauses of the others. */
	step->next_ms =
		MIN(first != NULL ? first->due_ms : INT64_MAX, step->now_ms + SCRUB_MIN_PAUSE_MS);
	if (first != NULL && first->due_ms <= step->now_ms)
		check_next(first, step);
}

/* ---- the writers ---- */

ScrubLog *
scrub_log_begin(Scrubber *scrubber, const char *folder, uint64_t id)
{
	ScrubLog *log = g_new0(ScrubLog, 1);

	log->scrubber = scrubber;
	log->folder = g_strdup(folder);
	log->id = id;
	vmq_serial_add(scrubber->thread, add_log, NULL, log);
	return log;
}

void
scrub_log_update(ScrubLog *log, const Wal *wal)
{
	if (log != NULL)
		g_free(atomic_exchange(&log->update, wal_list_extents(wal)));
}

void
scrub_log_end(ScrubLog *log)
{
	if (log == NULL)
		return;
	log->has_ended = true;
	vmq_serial_add(log->scrubber->thread, free_log, NULL, log);
}

/* ---- the control thread ---- */

static void
on_step_done(void *data)
{
	g_autofree Step *step = data;
	Scrubber        *scrubber = step->scrubber;

	if (scrubber->timer != NULL) {
		vmq_timer_set(scrubber->timer,
		              (unsigned) MAX(step->next_ms - step->now_ms, STEP_MS));
		if (step->damaged_path != NULL)
			scrubber->func(step->id, step->segment, step->damaged_path, scrubber->data);
	}
	g_free(step->damaged_path);
	g_rc_box_release(scrubber);
}

static void
on_timer(void *data)
{
	Step step = {g_rc_box_acquire(data), vmq_now_ms()};

	vmq_serial_add(step.scrubber->thread, run_step, on_step_done,
	               g_memdup2(&step, sizeof(step)));
}

Scrubber *
scrubber_new(ScrubFunc func, void *data)
{
	Scrubber *scrubber = g_rc_box_new(Scrubber);

	*scrubber = (Scrubber){vmq_serial_new_named("scrub"), vmq_timer_new(on_timer, scrubber),
	                       func, data};
	return scrubber;
}

void
scrubber_start(Scrubber *scrubber)
{
	vmq_timer_set(scrubber->timer, FIRST_PASS_MS);
}

void
scrubber_free(Scrubber *scrubber)
{
	if (scrubber == NULL)
		return;
	vmq_serial_free(scrubber->thread);
	g_assert(scrubber->logs.length == 0);
	g_clear_pointer(&scrubber->timer, vmq_timer_free);
	g_rc_box_release(scrubber);
}

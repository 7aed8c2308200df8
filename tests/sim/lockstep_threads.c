/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lockstep_threads.c - runs the threads of a process one at a time, in a seeded order
 *
 * A thread runs until it waits: for a descriptor, a condition, another thread or the disk. It may also
 * pause before it takes a lock. It holds no lock at any of these. When all threads wait, the process
 * waits for the world.
 */
#include "lockstep.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAX_THREADS 64
#define MAX_SYNC_MS 4
#define STALL_ODDS  8
#define LOCK_ODDS   4
#define MAX_SPINS   1000
#define HANG_MS     10
#define MAX_FDS     4096

/* A slow sync notices so soon that the story has changed the disk. */
#define DISK_LOOK_MS 100

/* Files that are synced at the same time take turns, with so much each. */
#define DISK_TURN_BYTES INT64_C(65536)

typedef struct {
	pthread_t id;
	sem_t     turn;
	void *(*run)(void *data); /* NULL: it has ended */
	void *data;

	/* It may run again when one of these comes. */
	int64_t        until_ms;
	const void    *event; /* a condition, or a Thread that ends */
	struct pollfd *fds;
	nfds_t         n_fds;
} Thread;

static Thread   threads[MAX_THREADS];
static unsigned n_threads = 1;
static Thread  *running = threads;
static int      max_stall_ms;
static unsigned n_spins; /* since a thread has waited */

static int64_t unsynced_bytes[MAX_FDS];
static int64_t disk_busy_until_us;

static _Thread_local unsigned n_locks;
static _Thread_local bool     has_read; /* from a socket, since it has slept */

static Thread *
choose_next(void)
{
	for (bool has_run = true;; has_run = false) {
		int64_t  until_ms = NEVER;
		unsigned first = g_random_int() % n_threads;

		for (unsigned i = 0; i < n_threads; i++) {
			Thread *thread = &threads[(first + i) % n_threads];

			if (thread->until_ms <= lockstep_now_ms() ||
			    (thread->n_fds > 0 &&
			     g_poll((GPollFD *) thread->fds, thread->n_fds, 0) > 0))
				return thread;
			until_ms = MIN(until_ms, thread->until_ms);
		}
		lockstep_wait(until_ms, has_run);
	}
}

static void
pass_turn(void)
{
	running = choose_next();
	sem_post(&running->turn);
}

static void
await_turn(Thread *self)
{
	while (sem_wait(&self->turn) != 0)
		continue;
	self->until_ms = NEVER;
	self->event = NULL;
	self->n_fds = 0;
}

static void
await_event(const void *event, int64_t until_ms)
{
	Thread *self = running;

	n_spins = 0;
	self->event = event;
	self->until_ms = until_ms;
	pass_turn();
	await_turn(self);
}

/* So one worker falls behind the others, and a crash finds work that is half done. */
static void
stall_sometimes(void)
{
	if (max_stall_ms > 0 && g_random_int() % STALL_ODDS == 0)
		await_event(NULL, lockstep_now_ms() + g_random_int_range(1, max_stall_ms + 1));
}

/* While the file exists that this variable names. */
static void
hang(const char *variable)
{
	const char *path = g_getenv(variable);

	while (path != NULL && access(path, F_OK) == 0)
		await_event(NULL, lockstep_now_ms() + HANG_MS);
}

/* After some more turns. Never the main thread, so that the links go on. */
static void
hang_one_worker(void)
{
	static bool is_hanging;

	if (running == threads || is_hanging || g_random_int() % STALL_ODDS != 0)
		return;
	is_hanging = true;
	hang("LOCKSTEP_WORKER_HANGS");
	is_hanging = false;
}

static int
announce(const void *event)
{
	for (unsigned i = 0; i < n_threads; i++)
		if (threads[i].event == event)
			threads[i].until_ms = 0;
	return 0;
}

static void *
run_thread(void *data)
{
	Thread *self = data;

	await_turn(self);

	void *result = self->run(self->data);

	has_read = false;
	self->run = NULL;
	announce(self);
	pass_turn();
	return result;
}

__attribute__((constructor)) static void
add_main_thread(void)
{
	const char *stall = g_getenv("LOCKSTEP_STALL_MS");

	max_stall_ms = stall != NULL ? (int) g_ascii_strtoll(stall, NULL, 10) : 0;
	sem_init(&threads[0].turn, 0, 0);
}

REPLACED(int, pthread_create, pthread_t *id, const void *attributes, void *(*run)(void *),
         void *data)
{
	g_assert(n_threads < MAX_THREADS);

	Thread *thread = &threads[n_threads++];

	*thread = (Thread){.run = run, .data = data};
	sem_init(&thread->turn, 0, 0);
	if (real_pthread_create()(id, attributes, run_thread, thread) != 0)
		g_error("lockstep: cannot start a thread");
	thread->id = *id;
	return 0;
}

REPLACED(int, pthread_join, pthread_t id, void **result)
{
	for (unsigned i = 0; i < n_threads; i++)
		if (threads[i].run != NULL && pthread_equal(threads[i].id, id))
			await_event(&threads[i], NEVER);
	return real_pthread_join()(id, result);
}

static int64_t
to_ms(const struct timespec *time)
{
	return (int64_t) time->tv_sec * 1000 + (time->tv_nsec + 999999) / 1000000;
}

/* The broker's conditions use the monotonic clock. */
REPLACED(int, pthread_cond_timedwait, void *condition, void *lock, const struct timespec *until)
{
	int64_t until_ms = until != NULL ? to_ms(until) : NEVER;

	has_read = false;
	pthread_mutex_unlock(lock);
	await_event(condition, until_ms);
	pthread_mutex_lock(lock);
	return lockstep_now_ms() >= until_ms ? ETIMEDOUT : 0;
}

REPLACED(int, pthread_cond_wait, void *condition, void *lock)
{
	return fake_pthread_cond_timedwait(condition, lock, NULL);
}

REPLACED(int, pthread_cond_signal, void *condition)
{
	return announce(condition);
}

REPLACED(int, pthread_cond_broadcast, void *condition)
{
	return announce(condition);
}

REPLACED(ssize_t, recv, int fd, void *bytes, size_t size, int flags)
{
	has_read = true;
	return real_recv()(fd, bytes, size, flags);
}

/* A worker takes locks after it has routed a message, and before other workers have that. */
REPLACED(int, pthread_mutex_lock, void *lock)
{
	if (has_read && n_locks == 0 && max_stall_ms > 0 && running != threads &&
	    g_random_int() % LOCK_ODDS == 0) {
		stall_sometimes();
		hang("LOCKSTEP_TURN_HANGS");
	}
	n_locks++;
	return real_pthread_mutex_lock()(lock);
}

REPLACED(int, pthread_mutex_unlock, void *lock)
{
	n_locks--;
	return real_pthread_mutex_unlock()(lock);
}

REPLACED(int, sched_yield, void)
{
	return 0;
}

REPLACED(int, poll, struct pollfd *fds, nfds_t n_fds, int timeout_ms)
{
	if (timeout_ms != 0) {
		has_read = false;
		running->fds = fds;
		running->n_fds = n_fds;
		await_event(NULL, timeout_ms < 0 ? NEVER : lockstep_now_ms() + timeout_ms);
		stall_sometimes();
		hang_one_worker();
		if (running != threads)
			hang("LOCKSTEP_WORKERS_HANG");
	}
	return real_poll()(fds, n_fds, 0);
}

/* While many sockets stay ready, as those of refused dials do, a worker polls until the clock ticks. */
REPLACED(int, epoll_wait, int fd, void *events, int n_events, int timeout_ms)
{
	if (timeout_ms != 0)
		fake_poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms);
	else if (++n_spins > MAX_SPINS)
		await_event(NULL, lockstep_now_ms() + 1);
	return real_epoll_wait()(fd, events, n_events, 0);
}

/* Later versions of GLib wait with this one. */
REPLACED(int, ppoll, struct pollfd *fds, nfds_t n_fds, const struct timespec *timeout,
         G_GNUC_UNUSED const void *signals)
{
	return fake_poll(fds, n_fds, timeout != NULL ? (int) to_ms(timeout) : -1);
}

REPLACED(ssize_t, pwrite, int fd, const void *bytes, size_t size, long offset)
{
	hang("LOCKSTEP_DISK_HANGS");
	unsynced_bytes[fd % MAX_FDS] += (int64_t) size;
	return real_pwrite()(fd, bytes, size, offset);
}

REPLACED(ssize_t, pwrite64, int fd, const void *bytes, size_t size, int64_t offset)
{
	hang("LOCKSTEP_DISK_HANGS");
	unsynced_bytes[fd % MAX_FDS] += (int64_t) size;
	return real_pwrite64()(fd, bytes, size, offset);
}

typedef struct {
	int64_t sync_ms;
	int64_t bytes_per_ms; /* 0: no limit */
} DiskSpeed;

/* Node.set_disk() writes this file. */
static DiskSpeed
get_disk_speed(void)
{
	const char      *path = g_getenv("LOCKSTEP_DISK_SPEED");
	g_autofree char *text = NULL;
	DiskSpeed        speed = {0};
	char            *rest;

	if (path != NULL && access(path, F_OK) == 0 &&
	    g_file_get_contents(path, &text, NULL, NULL)) {
		speed.sync_ms = g_ascii_strtoll(text, &rest, 10);
		speed.bytes_per_ms = g_ascii_strtoll(rest, NULL, 10);
	}
	return speed;
}

static void
await_slow_disk(int64_t n_bytes)
{
	int64_t   began_ms = lockstep_now_ms();
	DiskSpeed speed = get_disk_speed();

	for (; lockstep_now_ms() < began_ms + speed.sync_ms; speed = get_disk_speed())
		await_event(NULL, MIN(began_ms + speed.sync_ms, lockstep_now_ms() + DISK_LOOK_MS));
	for (; n_bytes > 0 && speed.bytes_per_ms > 0; n_bytes -= DISK_TURN_BYTES) {
		disk_busy_until_us = MAX(disk_busy_until_us, lockstep_now_ms() * 1000) +
		                     MIN(n_bytes, DISK_TURN_BYTES) * 1000 / speed.bytes_per_ms;
		await_event(NULL, disk_busy_until_us / 1000);
		speed = get_disk_speed();
	}
}

static char *
get_path(int fd)
{
	g_autofree char *link = g_strdup_printf("/proc/self/fd/%d", fd);

	return g_file_read_link(link, NULL);
}

/* Returns "ACTION PATTERN" as Node.set_syncs() has written it, if it is for this file; else NULL. */
static char *
find_sync_rule(int fd)
{
	const char      *rule_path = g_getenv("LOCKSTEP_SYNCS");
	g_autofree char *rule = NULL;

	if (rule_path == NULL || access(rule_path, F_OK) != 0 ||
	    !g_file_get_contents(rule_path, &rule, NULL, NULL))
		return NULL;

	g_autofree char *path = get_path(fd);

	return g_pattern_match_simple(strchr(rule, ' ') + 1, path) ? g_steal_pointer(&rule) : NULL;
}

/* Returns false if the sync is to fail. Any other rule holds it until the rule changes. */
static bool
follow_sync_rule(int fd)
{
	g_autofree char *rule = find_sync_rule(fd);

	while (rule != NULL && !g_str_has_prefix(rule, "fail ")) {
		await_event(NULL, lockstep_now_ms() + HANG_MS);

		g_autofree char *latest = find_sync_rule(fd);

		if (g_strcmp0(rule, latest) != 0)
			return true;
	}
	return rule == NULL;
}

/* The disk takes some time, and loses nothing that was written. */
REPLACED(int, fdatasync, int fd)
{
	int64_t n_bytes = unsynced_bytes[fd % MAX_FDS];

	unsynced_bytes[fd % MAX_FDS] = 0;
	if (!follow_sync_rule(fd)) {
		errno = EIO;
		return -1;
	}
	await_slow_disk(n_bytes);
	await_event(NULL, lockstep_now_ms() + g_random_int_range(0, MAX_SYNC_MS + 1));
	stall_sometimes();
	return 0;
}

static bool
is_of_segments(int fd)
{
	g_autofree char *path = get_path(fd);

	return path != NULL && strstr(path, "/segments") != NULL;
}

/*
 * A file that gets this call was written as a whole. The variable slows only segments, since a slow
 * journal would hold publishers back by itself.
 */
REPLACED(int, fsync, int fd)
{
	const char *most = g_getenv("LOCKSTEP_SEGMENT_SYNC_MS");
	struct stat status;

	unsynced_bytes[fd % MAX_FDS] =
		fstat(fd, &status) == 0 && S_ISREG(status.st_mode) ? status.st_size : 0;
	if (most != NULL && is_of_segments(fd))
		await_event(NULL, lockstep_now_ms() +
		                          g_random_int_range(
						  0, (int) g_ascii_strtoll(most, NULL, 10) + 1));
	return fake_fdatasync(fd);
}

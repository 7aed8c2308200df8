/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lockstep_threads.c - runs the threads of a process one at a time, in a seeded order
 *
 * A thread runs until it waits: for a descriptor, a condition, another thread or the disk. It holds
 * no lock then. When all threads wait, the process waits for the world.
 */
#include "lockstep.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>

#define MAX_THREADS 64
#define MAX_SYNC_MS 4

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

	self->event = event;
	self->until_ms = until_ms;
	pass_turn();
	await_turn(self);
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

	self->run = NULL;
	announce(self);
	pass_turn();
	return result;
}

__attribute__((constructor)) static void
add_main_thread(void)
{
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

REPLACED(int, sched_yield, void)
{
	return 0;
}

REPLACED(int, poll, struct pollfd *fds, nfds_t n_fds, int timeout_ms)
{
	if (timeout_ms != 0) {
		running->fds = fds;
		running->n_fds = n_fds;
		await_event(NULL, timeout_ms < 0 ? NEVER : lockstep_now_ms() + timeout_ms);
	}
	return real_poll()(fds, n_fds, 0);
}

/* Later versions of GLib wait with this one. */
REPLACED(int, ppoll, struct pollfd *fds, nfds_t n_fds, const struct timespec *timeout,
         G_GNUC_UNUSED const void *signals)
{
	return fake_poll(fds, n_fds, timeout != NULL ? (int) to_ms(timeout) : -1);
}

/* The disk takes some time, and loses nothing that was written. */
REPLACED(int, fdatasync, G_GNUC_UNUSED int fd)
{
	await_event(NULL, lockstep_now_ms() + g_random_int_range(0, MAX_SYNC_MS + 1));
	return 0;
}

REPLACED(int, fsync, int fd)
{
	return fake_fdatasync(fd);
}

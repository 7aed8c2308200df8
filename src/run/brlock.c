/* SPDX-License-Identifier: Apache-2.0 */
/* brlock.c - a big-reader lock: one mutex per worker */
#include "run/brlock.h"

#include "base/aligned.h"

#include <pthread.h>

/* Alone in its cache line, so that readers on different workers do not slow each other down. */
typedef struct {
	_Alignas(64) pthread_mutex_t mutex;
} Padded;

struct Brlock {
	unsigned n;
	Padded  *mutexes;
};

Brlock *
brlock_new(unsigned n_workers)
{
	Brlock *lock = g_new0(Brlock, 1);

	lock->n = n_workers;
	lock->mutexes = aligned_alloc0(n_workers * sizeof(Padded), 64);
	for (unsigned i = 0; i < n_workers; i++)
		pthread_mutex_init(&lock->mutexes[i].mutex, NULL);
	return lock;
}

void
brlock_free(Brlock *lock)
{
	if (lock == NULL)
		return;
	for (unsigned i = 0; i < lock->n; i++)
		pthread_mutex_destroy(&lock->mutexes[i].mutex);
	free(lock->mutexes);
	g_free(lock);
}

void
brlock_read(Brlock *lock, unsigned worker)
{
	pthread_mutex_lock(&lock->mutexes[worker].mutex);
}

void
brlock_read_done(Brlock *lock, unsigned worker)
{
	pthread_mutex_unlock(&lock->mutexes[worker].mutex);
}

void
brlock_write(Brlock *lock)
{
	for (unsigned i = 0; i < lock->n; i++)
		pthread_mutex_lock(&lock->mutexes[i].mutex);
}

void
brlock_write_done(Brlock *lock)
{
	for (unsigned i = lock->n; i-- > 0;)
		pthread_mutex_unlock(&lock->mutexes[i].mutex);
}

/* SPDX-License-Identifier: Apache-2.0 */
/* barrier.c - control waits for the other workers without a turn of its own */
#include "run/barrier.h"

#include <pthread.h>

#include <vibemq/loop.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t  has_arrived = PTHREAD_COND_INITIALIZER;

static void
arrive(void *data)
{
	unsigned *n_missing = data;

	pthread_mutex_lock(&lock);
	(*n_missing)--;
	pthread_cond_signal(&has_arrived);
	pthread_mutex_unlock(&lock);
}

void
barrier_await_workers(void)
{
	unsigned n_missing = vmq_workers() - 1;

	g_assert(vmq_worker_here() == 0);
	for (unsigned i = 1; i < vmq_workers(); i++)
		vmq_invoke(i, arrive, &n_missing, NULL);
	pthread_mutex_lock(&lock);
	while (n_missing > 0)
		pthread_cond_wait(&has_arrived, &lock);
	pthread_mutex_unlock(&lock);
}

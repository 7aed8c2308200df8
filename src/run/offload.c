/* SPDX-License-Identifier: Apache-2.0 */
/* offload.c - the threads behind vmq_offload() and VmqSerial, which run jobs that may block */
#include "run/offload.h"

#include <internal/threads.h>

#include <pthread.h>

#define DEFAULT_MAX_THREADS 8u
#define SPARE_THREADS       4u /* see vmq_offload_reserve() */

typedef struct {
	VmqInvokeFunc work, done;
	void         *data;
	unsigned      worker;
} Job;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects all that follows */
static pthread_cond_t  changed = PTHREAD_COND_INITIALIZER;
static GQueue          jobs = G_QUEUE_INIT;
static pthread_t      *threads;
static unsigned        n_threads, n_idle, max_threads = DEFAULT_MAX_THREADS;
static bool            stopping;

static void *
run_thread(void *unused)
{
	(void) unused;
	pthread_setname_np(pthread_self(), "offload");
	pthread_mutex_lock(&lock);
	for (;;) {
		Job *job = g_queue_pop_head(&jobs);

		if (job != NULL) {
			pthread_mutex_unlock(&lock);
			job->work(job->data);
			vmq_invoke(job->worker, job->done, job->data, job->done);
			g_free(job);
			pthread_mutex_lock(&lock);
		} else if (!stopping) {
			n_idle++;
			pthread_cond_wait(&changed, &lock);
			n_idle--;
		} else {
			break;
		}
	}
	pthread_mutex_unlock(&lock);
	return NULL;
}

void
vmq_offload(VmqInvokeFunc work, VmqInvokeFunc done, void *data)
{
	Job *job = g_new(Job, 1);

	*job = (Job){.work = work, .done = done, .data = data, .worker = vmq_worker_here()};
	pthread_mutex_lock(&lock);
	g_queue_push_tail(&jobs, job);
	if (n_idle < jobs.length && n_threads < max_threads) {
		threads = g_renew(pthread_t, threads, n_threads + 1);
		if (pthread_create(&threads[n_threads], NULL, run_thread, NULL) == 0)
			n_threads++;
	}
	pthread_cond_signal(&changed);
	pthread_mutex_unlock(&lock);
}

void
vmq_offload_reserve(unsigned n_hashes)
{
	pthread_mutex_lock(&lock);
	max_threads = MAX(max_threads, n_hashes + SPARE_THREADS);
	pthread_mutex_unlock(&lock);
}

void
offload_stop(void)
{
	pthread_mutex_lock(&lock);
	stopping = true;
	pthread_cond_broadcast(&changed);
	for (unsigned i = 0; i < n_threads; i++) {
		pthread_t thread = threads[i]; /* another worker may still enlarge the array */

		pthread_mutex_unlock(&lock);
		pthread_join(thread, NULL);
		pthread_mutex_lock(&lock);
	}
	g_clear_pointer(&threads, g_free);
	n_threads = 0;
	stopping = false;
	pthread_mutex_unlock(&lock);
}

/* ---- a thread for jobs that keep their order ---- */

struct VmqSerial {
	pthread_t       thread;
	char            name[16]; /* the limit of Linux */
	pthread_mutex_t lock; /* protects all that follows */
	pthread_cond_t  has_job, has_done;
	GQueue          jobs;
	uint64_t        n_added, n_done;
	bool            is_stopping;
};

/* NULL: the thread has to end. */
static Job *
take_job(VmqSerial *serial)
{
	pthread_mutex_lock(&serial->lock);
	while (serial->jobs.length == 0 && !serial->is_stopping)
		pthread_cond_wait(&serial->has_job, &serial->lock);

	Job *job = g_queue_pop_head(&serial->jobs);

	pthread_mutex_unlock(&serial->lock);
	return job;
}

static void *
run_serial(void *data)
{
	VmqSerial *serial = data;

	pthread_setname_np(pthread_self(), serial->name);
	for (Job *job; (job = take_job(serial)) != NULL; g_free(job)) {
		job->work(job->data);
		if (job->done != NULL)
			vmq_invoke(job->worker, job->done, job->data, job->done);
		pthread_mutex_lock(&serial->lock);
		serial->n_done++;
		pthread_cond_broadcast(&serial->has_done);
		pthread_mutex_unlock(&serial->lock);
	}
	return NULL;
}

VmqSerial *
vmq_serial_new(void)
{
	return vmq_serial_new_named("plugin");
}

VmqSerial *
vmq_serial_new_named(const char *name)
{
	VmqSerial *serial = g_new0(VmqSerial, 1);

	g_strlcpy(serial->name, name, sizeof(serial->name));
	pthread_mutex_init(&serial->lock, NULL);
	pthread_cond_init(&serial->has_job, NULL);
	pthread_cond_init(&serial->has_done, NULL);
	if (pthread_create(&serial->thread, NULL, run_serial, serial) != 0)
		g_error("pthread_create failed");
	return serial;
}

void
vmq_serial_free(VmqSerial *serial)
{
	if (serial == NULL)
		return;
	pthread_mutex_lock(&serial->lock);
	serial->is_stopping = true;
	pthread_cond_signal(&serial->has_job);
	pthread_mutex_unlock(&serial->lock);
	pthread_join(serial->thread, NULL);
	pthread_cond_destroy(&serial->has_done);
	pthread_cond_destroy(&serial->has_job);
	pthread_mutex_destroy(&serial->lock);
	g_free(serial);
}

uint64_t
vmq_serial_add(VmqSerial *serial, VmqInvokeFunc work, VmqInvokeFunc done, void *data)
{
	Job *job = g_new(Job, 1);

	*job = (Job){work, done, data, done != NULL ? vmq_worker_here() : 0};
	pthread_mutex_lock(&serial->lock);
	g_queue_push_tail(&serial->jobs, job);

	uint64_t number = ++serial->n_added;

	pthread_mutex_unlock(&serial->lock);
	pthread_cond_signal(&serial->has_job);
	return number;
}

void
vmq_serial_wait(VmqSerial *serial, uint64_t job)
{
	pthread_mutex_lock(&serial->lock);
	while (serial->n_done < job)
		pthread_cond_wait(&serial->has_done, &serial->lock);
	pthread_mutex_unlock(&serial->lock);
}

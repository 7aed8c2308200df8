/* SPDX-License-Identifier: Apache-2.0 */
#include "run/offload.h"
#include "turn.h"
#include "unit.h"

#include <internal/threads.h>

#include <pthread.h>

typedef struct {
	pthread_t worked_on;
	unsigned  done_on;
	bool      worked, done;
} Job;

static _Atomic unsigned n_done;

static void
on_work(void *data)
{
	Job *job = data;

	job->worked_on = pthread_self();
	job->worked = true;
}

static void
on_done(void *data)
{
	Job *job = data;

	g_assert(job->worked && !job->done);
	job->done = true;
	job->done_on = vmq_worker_here();
	n_done++;
}

START_TEST(work_runs_on_another_thread_and_done_on_the_calling_worker)
{
	Job job = {0};

	workers_start(1);
	vmq_offload(on_work, on_done, &job);
	TURN_UNTIL(n_done == 1);
	ck_assert(!pthread_equal(job.worked_on, pthread_self()));
	ck_assert_uint_eq(job.done_on, 0);
	offload_stop();
	workers_stop();
}
END_TEST

static void
offload_many(void *jobs)
{
	for (Job *job = jobs; job < (Job *) jobs + 500; job++)
		vmq_offload(on_work, on_done, job);
}

START_TEST(done_runs_on_the_worker_that_gave_the_job)
{
	g_autofree Job *jobs = g_new0(Job, 1000);

	workers_start(2);
	vmq_invoke(1, offload_many, jobs, NULL);
	offload_many(jobs + 500);
	TURN_UNTIL(n_done >= 1000 || (turn_once(), false));
	for (unsigned i = 0; i < 1000; i++)
		ck_assert_uint_eq(jobs[i].done_on, i < 500);
	offload_stop();
	workers_stop();
}
END_TEST

static _Atomic bool may_go_on;

static void
block(void *data)
{
	while (!may_go_on)
		g_usleep(1000);
	on_work(data);
}

START_TEST(a_job_does_not_wait_for_one_that_blocks)
{
	Job jobs[3] = {0};

	workers_start(1);
	vmq_offload(on_work, on_done, &jobs[0]); /* its thread is idle afterwards */
	TURN_UNTIL(n_done == 1);
	g_usleep(10 * 1000);
	vmq_offload(block, on_done, &jobs[1]);
	vmq_offload(on_work, on_done, &jobs[2]);
	TURN_UNTIL(n_done == 2);
	ck_assert(jobs[2].done);
	may_go_on = true;
	TURN_UNTIL(n_done == 3);
	offload_stop();
	workers_stop();
}
END_TEST

START_TEST(four_threads_are_left_beside_the_reserved_ones)
{
	Job blocked[48 + 3] = {0}, last = {0};

	workers_start(1);
	vmq_offload_reserve(48);
	for (unsigned i = 0; i < G_N_ELEMENTS(blocked); i++)
		vmq_offload(block, on_done, &blocked[i]);
	vmq_offload(on_work, on_done, &last);
	TURN_UNTIL(n_done == 1);
	ck_assert(last.done);
	may_go_on = true;
	offload_stop();
	workers_stop();
}
END_TEST

static void
read_name(void *name)
{
	pthread_getname_np(pthread_self(), name, 16);
}

START_TEST(a_long_name_of_a_thread_is_truncated)
{
	VmqSerial *serial = vmq_serial_new_named("0123456789abcdefgh");
	char       name[16] = "";

	vmq_serial_add(serial, read_name, NULL, name);
	vmq_serial_free(serial);
	ck_assert_str_eq(name, "0123456789abcde");
}
END_TEST

START_TEST(stopping_waits_for_queued_jobs)
{
	g_autofree Job *jobs = g_new0(Job, 500);

	workers_start(1);
	offload_many(jobs);
	offload_stop();
	for (unsigned i = 0; i < 500; i++)
		ck_assert(jobs[i].worked);
	turn_once();
	ck_assert_uint_eq(n_done, 500);

	/* Threads are started again for new jobs. */
	vmq_offload(on_work, on_done, &(Job){0});
	TURN_UNTIL(n_done == 501);
	offload_stop();
	workers_stop();
}
END_TEST

UNIT_MAIN("offload", work_runs_on_another_thread_and_done_on_the_calling_worker,
          done_runs_on_the_worker_that_gave_the_job, stopping_waits_for_queued_jobs,
          a_job_does_not_wait_for_one_that_blocks, four_threads_are_left_beside_the_reserved_ones,
          a_long_name_of_a_thread_is_truncated)

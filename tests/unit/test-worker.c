/* SPDX-License-Identifier: Apache-2.0 */
#include "fake/clock.h"
#include "run/worker.h"
#include "turn.h"
#include "unit.h"

#include <pthread.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <internal/workers.h>

/* ---- the end of the turn ---- */

typedef struct {
	TurnTask  task;
	char      name;
	TurnPhase phase;
	TurnTask *adds; /* once, when it runs; NULL: none */
	TurnPhase adds_to;
} Task;

static GString *ran;

static void
on_task(TurnTask *base)
{
	Task     *task = (Task *) base;
	TurnTask *other = g_steal_pointer(&task->adds);

	g_string_append_c(ran, task->name);
	if (other != NULL)
		worker_at_turn_end(worker_here(), task->adds_to, other);
}

static Task
make_task(char name)
{
	return (Task){.task.run = on_task, .name = name};
}

static void
setup(void)
{
	ran = g_string_new(NULL);
	workers_start(1);
}

static void
teardown(void)
{
	workers_stop();
	g_string_free(ran, TRUE);
}

START_TEST(a_turn_ends_with_mail_then_writes_then_freeing)
{
	Task free = make_task('f'), flush = make_task('w'), post = make_task('p');
	Task second = make_task('q');

	setup();
	worker_at_turn_end(worker_here(), TURN_FREE, &free.task);
	worker_at_turn_end(worker_here(), TURN_FLUSH, &flush.task);
	worker_at_turn_end(worker_here(), TURN_POST, &post.task);
	worker_at_turn_end(worker_here(), TURN_POST, &second.task);
	turn_once();
	ck_assert_str_eq(ran->str, "pqwf");
	turn_once();
	ck_assert_str_eq(ran->str, "pqwf");
	teardown();
}
END_TEST

START_TEST(a_task_may_add_others_also_to_earlier_phases)
{
	Task free = make_task('f'), flush = make_task('w'), post = make_task('p');

	setup();
	flush.adds = &post.task;
	flush.adds_to = TURN_POST;
	post.adds = &flush.task;
	post.adds_to = TURN_FLUSH;
	worker_at_turn_end(worker_here(), TURN_FREE, &free.task);
	worker_at_turn_end(worker_here(), TURN_FLUSH, &flush.task);
	turn_once();
	ck_assert_str_eq(ran->str, "wpwf");
	teardown();
}
END_TEST

/* ---- descriptors ---- */

/* A watched descriptor that counts its events. */
typedef struct Source Source;
struct Source {
	Watch    watch;
	unsigned n;
	Source  *unwatches; /* when it is ready, this one is unwatched */
};

static void
on_ready(Watch *watch, uint32_t events)
{
	Source   *source = (Source *) watch;
	eventfd_t ignored;

	ck_assert(events & EPOLLIN);
	source->n++;
	eventfd_read(watch->fd, &ignored);
	if (source->unwatches != NULL)
		worker_unwatch(worker_here(), &source->unwatches->watch);
}

static void
open_source(Source *source)
{
	*source = (Source){.watch = {.fd = eventfd(0, EFD_NONBLOCK), .on_ready = on_ready}};
	worker_watch(worker_here(), &source->watch, EPOLLIN);
}

START_TEST(a_watch_is_called_while_it_is_ready_and_wanted)
{
	Source source;

	setup();
	open_source(&source);
	turn_once();
	ck_assert_uint_eq(source.n, 0);
	eventfd_write(source.watch.fd, 1);
	TURN_UNTIL(source.n == 1);
	worker_rewatch(worker_here(), &source.watch, 0);
	eventfd_write(source.watch.fd, 1);
	turn_once();
	ck_assert_uint_eq(source.n, 1);
	worker_rewatch(worker_here(), &source.watch, EPOLLIN);
	TURN_UNTIL(source.n == 2);
	worker_unwatch(worker_here(), &source.watch);
	eventfd_write(source.watch.fd, 1);
	turn_once();
	ck_assert_uint_eq(source.n, 2);
	close(source.watch.fd);
	teardown();
}
END_TEST

START_TEST(a_watch_that_a_callback_removes_is_not_called_even_if_it_was_ready)
{
	Source a, b;

	setup();
	open_source(&a);
	open_source(&b);
	a.unwatches = &b;
	b.unwatches = &a;
	eventfd_write(a.watch.fd, 1);
	eventfd_write(b.watch.fd, 1);
	TURN_UNTIL(a.n + b.n > 0);
	turn_once();
	ck_assert_uint_eq(a.n + b.n, 1);
	worker_unwatch(worker_here(), &a.watch);
	worker_unwatch(worker_here(), &b.watch);
	close(a.watch.fd);
	close(b.watch.fd);
	teardown();
}
END_TEST

START_TEST(a_watch_may_remove_itself)
{
	Source source;

	setup();
	open_source(&source);
	source.unwatches = &source;
	eventfd_write(source.watch.fd, 1);
	TURN_UNTIL(source.n == 1);
	eventfd_write(source.watch.fd, 1);
	turn_once();
	ck_assert_uint_eq(source.n, 1);
	close(source.watch.fd);
	teardown();
}
END_TEST

static void
on_ready_loop_inside(Watch *watch, uint32_t events)
{
	Source *source = (Source *) watch;

	on_ready(watch, events);
	eventfd_write(watch->fd, 1); /* another turn would handle this */
	g_main_context_iteration(NULL, FALSE);
	ck_assert_uint_eq(source->n, 1);
	worker_unwatch(worker_here(), watch);
}

START_TEST(a_nested_main_loop_does_not_start_another_turn)
{
	Source source;

	setup();
	open_source(&source);
	source.watch.on_ready = on_ready_loop_inside;
	eventfd_write(source.watch.fd, 1);
	TURN_UNTIL(source.n == 1);
	close(source.watch.fd);
	teardown();
}
END_TEST

/* ---- many writes ---- */

#define MANY 1000

/* A write that makes some sources ready. */
typedef struct {
	TurnTask task;
	Source  *sources; /* NULL: none */
	unsigned n_sources;
} Write;

static void
on_write(TurnTask *base)
{
	Write *write = (Write *) base;

	g_string_append_c(ran, 'w');
	for (unsigned i = 0; i < write->n_sources; i++)
		eventfd_write(write->sources[i].watch.fd, 1);
}

static void
on_ready_note(Watch *watch, uint32_t events)
{
	g_string_append_c(ran, 'r');
	on_ready(watch, events);
}

static void
open_sources(Source *sources, unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		open_source(&sources[i]);
		sources[i].watch.on_ready = on_ready_note;
	}
}

static void
close_sources(Source *sources, unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		worker_unwatch(worker_here(), &sources[i].watch);
		close(sources[i].watch.fd);
	}
}

/* Adds MANY writes. The first makes all `sources` ready. */
static void
queue_writes(Write *writes, void (*run)(TurnTask *task), Source *sources, unsigned n_sources)
{
	for (unsigned i = 0; i < MANY; i++) {
		writes[i] = (Write){.task.run = run};
		worker_at_turn_end(worker_here(), TURN_FLUSH, &writes[i].task);
	}
	writes[0].sources = sources;
	writes[0].n_sources = n_sources;
}

START_TEST(events_are_handled_before_many_writes_are_done)
{
	static Write writes[MANY];
	Source       source;

	setup();
	open_sources(&source, 1);
	queue_writes(writes, on_write, &source, 1);
	TURN_UNTIL(unit_count(ran->str, 'w') == MANY && source.n == 1);
	ck_assert_uint_lt(strcspn(ran->str, "r"), MANY / 2);
	close_sources(&source, 1);
	teardown();
}
END_TEST

START_TEST(few_events_are_handled_while_many_writes_are_left)
{
	static Write  writes[MANY];
	static Source sources[MANY / 2];

	setup();
	open_sources(sources, MANY / 2);
	queue_writes(writes, on_write, sources, MANY / 2);
	TURN_UNTIL(unit_count(ran->str, 'w') == MANY && unit_count(ran->str, 'r') == MANY / 2);

	const char *last_write = strrchr(ran->str, 'w');
	unsigned    n_after = (unsigned) strlen(last_write + 1);

	ck_assert_uint_gt(n_after, 0);
	ck_assert_uint_lt(MANY / 2 - n_after, MANY / 4);
	close_sources(sources, MANY / 2);
	teardown();
}
END_TEST

static bool is_over;

static void
on_write_again(TurnTask *base)
{
	on_write(base);
	((Write *) base)->n_sources = 0;
	if (!is_over)
		worker_at_turn_end(worker_here(), TURN_FLUSH, base);
}

START_TEST(all_events_are_handled_although_there_is_always_something_to_write)
{
	static Write  writes[MANY];
	static Source sources[MANY / 2];

	setup();
	open_sources(sources, MANY / 2);
	queue_writes(writes, on_write_again, sources, MANY / 2);
	TURN_UNTIL(unit_count(ran->str, 'r') == MANY / 2);
	ck_assert_uint_lt(unit_count(ran->str, 'w'), 3 * MANY);
	is_over = true;
	close_sources(sources, MANY / 2);
	teardown();
}
END_TEST

static void
on_ready_long(Watch *watch, uint32_t events)
{
	on_ready_note(watch, events);
	fake_clock_advance(MANY / 2);
	eventfd_write(watch->fd, 1);
}

static void
on_write_long(TurnTask *base)
{
	on_write(base);
	fake_clock_advance(1);
}

START_TEST(writing_gets_as_much_time_as_reading)
{
	static Write writes[MANY];
	Source       source;

	setup();
	open_sources(&source, 1);
	source.watch.on_ready = on_ready_long;
	eventfd_write(source.watch.fd, 1);
	queue_writes(writes, on_write_long, NULL, 0);
	TURN_UNTIL(unit_count(ran->str, 'w') == MANY);

	const char *first_write = strchr(ran->str, 'w');

	ck_assert_uint_ge(strspn(first_write, "w"), MANY / 2);
	close_sources(&source, 1);
	teardown();
}
END_TEST

START_TEST(the_last_turn_leaves_no_writes)
{
	static Write writes[MANY];

	ran = g_string_new(NULL);
	workers_start(1);
	queue_writes(writes, on_write, NULL, 0);
	workers_stop();
	ck_assert_uint_eq(unit_count(ran->str, 'w'), MANY);
	g_string_free(ran, TRUE);
}
END_TEST

/* ---- timers ---- */

static unsigned n_due;

static void
on_due(Timer *timer)
{
	(void) timer;
	n_due++;
}

START_TEST(timers_run_by_the_clock_of_the_turn)
{
	Timer timer = {.func = on_due};

	setup();
	worker_set_timer(worker_here(), &timer, vmq_now_ms() + 1000);
	turn_once();
	ck_assert_uint_eq(n_due, 0);
	int64_t before = vmq_now_ms();

	fake_clock_advance(1000);
	ck_assert_int_eq(vmq_now_ms(), before); /* as of the start of the turn */
	turn_once();
	ck_assert_int_eq(vmq_now_ms(), before + 1000);
	ck_assert_uint_eq(n_due, 1);
	worker_set_timer(worker_here(), &timer, vmq_now_ms() + 5);
	worker_stop_timer(worker_here(), &timer);
	fake_clock_advance(10);
	turn_once();
	ck_assert_uint_eq(n_due, 1);
	teardown();
}
END_TEST

/* ---- several workers ---- */

static void
note_worker(void *data)
{
	*(unsigned *) data = vmq_worker_here();
}

START_TEST(a_call_runs_on_the_worker_that_it_was_sent_to)
{
	unsigned seen[3] = {9, 9, 9};

	workers_start(3);
	ck_assert_uint_eq(vmq_workers(), 3);
	for (unsigned i = 0; i < 3; i++) {
		turn_on(i, note_worker, &seen[i]);
		ck_assert_uint_eq(seen[i], i);
	}
	workers_stop();
}
END_TEST

static _Atomic unsigned n_dropped;

static void
on_drop(void *data)
{
	(void) data;
	n_dropped++;
}

START_TEST(unread_mail_is_dropped_when_the_workers_stop)
{
	unsigned unused;

	workers_start(1);
	vmq_invoke(0, note_worker, &unused, on_drop);
	vmq_invoke(0, note_worker, &unused, NULL);
	workers_stop();
	ck_assert_uint_eq(n_dropped, 1);
}
END_TEST

START_TEST(workers_can_be_started_again)
{
	for (unsigned i = 1; i <= 3; i++) {
		workers_start(i);
		turn_once();
		workers_stop();
	}
}
END_TEST

static _Atomic bool     is_blocked;
static _Atomic unsigned n_destroyed;

static void
block_turn(void *unused)
{
	(void) unused;
	while (is_blocked)
		g_thread_yield();
}

static void
on_destroy(void *data)
{
	g_assert(vmq_worker_here() == 0 && data == &n_destroyed);
	n_destroyed++;
}

START_TEST(retired_data_lasts_until_every_worker_has_ended_its_turn)
{
	workers_start(3);
	is_blocked = true;
	vmq_invoke(1, block_turn, NULL, NULL);
	vmq_retire(&n_destroyed, on_destroy);
	for (unsigned i = 0; i < 20; i++)
		turn_once();
	ck_assert_uint_eq(n_destroyed, 0);
	is_blocked = false;
	TURN_UNTIL(n_destroyed == 1);
	workers_stop();
}
END_TEST

static void
call_again(void *unused)
{
	if (is_blocked)
		vmq_invoke(vmq_worker_here(), call_again, unused, NULL);
}

START_TEST(a_worker_is_not_idle_until_it_has_made_all_calls_also_its_own)
{
	workers_start(2);
	for (unsigned round = 0; round < 4; round++) {
		TURN_UNTIL(vmq_worker_is_idle(1));
		is_blocked = true;
		vmq_invoke(1, round % 2 == 0 ? block_turn : call_again, NULL, NULL);
		for (unsigned i = 0; i < 20; i++) {
			ck_assert(!vmq_worker_is_idle(0) && !vmq_worker_is_idle(1));
			turn_once();
		}
		is_blocked = false;
	}
	workers_stop();
}
END_TEST

#define N_BUSY 8

static Watch    busy[N_BUSY];
static unsigned n_busy_calls;
static bool     has_posted, has_retired;

static void
on_post(TurnTask *task)
{
	(void) task;
	has_posted = true;
}

static bool has_called;

static void
on_called_later(void *unused)
{
	(void) unused;
	ck_assert(has_posted);
	has_called = true;
}

static void
on_retired(void *unused)
{
	(void) unused;
	ck_assert(has_posted);
	has_retired = true;
}

/* The descriptors stay ready, so the turn reads from them again and again. */
static void
on_busy(Watch *watch, uint32_t events)
{
	static TurnTask post = {.run = on_post};

	(void) watch;
	(void) events;
	if (n_busy_calls == 0) {
		worker_at_turn_end(worker_here(), TURN_POST, &post);
		vmq_retire(NULL, on_retired);
		vmq_invoke(0, on_called_later, NULL, NULL);
	}
	if (++n_busy_calls == 100 * N_BUSY)
		for (unsigned i = 0; i < N_BUSY; i++)
			worker_unwatch(worker_here(), &busy[i]);
}

START_TEST(a_turn_has_not_ended_while_it_still_takes_events)
{
	setup();
	for (unsigned i = 0; i < N_BUSY; i++) {
		busy[i] = (Watch){.fd = eventfd(1, EFD_NONBLOCK), .on_ready = on_busy};
		worker_watch(worker_here(), &busy[i], EPOLLIN);
	}
	TURN_UNTIL(has_retired && has_called);
	for (unsigned i = 0; i < N_BUSY; i++)
		close(busy[i].fd);
	teardown();
}
END_TEST

/* ---- long work ---- */

static GString *served;

static void
on_call(void *unused)
{
	(void) unused;
	g_string_append_c(served, 'c');
}

/* Takes half of the steps of a turn. The call is mail, so it is handled in the next turn. */
static void
on_work(TurnTask *task)
{
	worker_take_steps(worker_here(), WORKER_STEPS / 2);
	g_string_append_c(served, 'w');
	vmq_invoke(0, on_call, NULL, NULL);
	if (served->len < 12)
		worker_at_turn_end(worker_here(), TURN_WORK, task);
}

START_TEST(long_work_is_spread_over_turns_and_others_are_served_in_between)
{
	TurnTask one = {.run = on_work}, other = {.run = on_work};

	workers_start(1);
	served = g_string_new(NULL);
	worker_at_turn_end(worker_here(), TURN_WORK, &one);
	worker_at_turn_end(worker_here(), TURN_WORK, &other);
	TURN_UNTIL(served->len >= 16);
	ck_assert_str_eq(served->str, "wwccwwccwwccwwcc");
	g_string_free(served, TRUE);
	workers_stop();
}
END_TEST

UNIT_MAIN("worker", a_turn_ends_with_mail_then_writes_then_freeing,
          a_task_may_add_others_also_to_earlier_phases,
          a_watch_is_called_while_it_is_ready_and_wanted,
          a_watch_that_a_callback_removes_is_not_called_even_if_it_was_ready,
          a_watch_may_remove_itself, a_nested_main_loop_does_not_start_another_turn,
          events_are_handled_before_many_writes_are_done,
          few_events_are_handled_while_many_writes_are_left,
          all_events_are_handled_although_there_is_always_something_to_write,
          writing_gets_as_much_time_as_reading, the_last_turn_leaves_no_writes,
          timers_run_by_the_clock_of_the_turn, a_call_runs_on_the_worker_that_it_was_sent_to,
          unread_mail_is_dropped_when_the_workers_stop, workers_can_be_started_again,
          retired_data_lasts_until_every_worker_has_ended_its_turn,
          a_worker_is_not_idle_until_it_has_made_all_calls_also_its_own,
          a_turn_has_not_ended_while_it_still_takes_events,
          long_work_is_spread_over_turns_and_others_are_served_in_between)

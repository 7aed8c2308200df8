/* SPDX-License-Identifier: Apache-2.0 */
/* worker.c - a thread with an event loop, a mailbox, and everything that lives on it */
#include "run/worker.h"

#include "base/blocks.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/metrics.h"

#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <internal/workers.h>

#define EVENTS_PER_WAIT 1024

/*
 * Writing to a thousand sockets takes milliseconds. Messages that arrive meanwhile should leave
 * with the writes that are still to come. So a turn writes for about as long as it has read, and
 * leaves the other writes to the next turn, which reads first.
 *
 * Until those old writes are done a turn takes few events, because a socket that is read later
 * returns more bytes per read.
 */
#define WRITES_PER_CLOCK_READ 64
#define EVENTS_WHILE_WRITING  8

/*
 * Before a worker begins so many writes, it lets the threads run that wait for its core, and reads once
 * more. What other workers and local clients send meanwhile leaves with the same writes.
 */
#define MANY_WRITES 64

/* After this many turns, GLib can serve the other GSources of the context. */
#define TURNS_PER_DISPATCH 8

/*
 * If epoll_wait() returned this many events, there are probably more by now: the worker calls it
 * again without waiting.
 */
#define EVENTS_UNDER_LOAD 4

/* How much is read from a socket at a time while publishers are throttled. */
#define THROTTLED_READ_BYTES (16 * 1024)

struct Worker {
	unsigned      index;
	int64_t       now_ms, now_ns; /* the time of the last epoll_wait() */
	int           epoll_fd;
	bool          has_wakeup_fd; /* that of `context` is in the epoll set */
	Mailbox      *mailbox;
	Watch         mailbox_watch;
	Slots         slots;
	Timers        timers;
	GMainContext *context;
	GMainLoop    *loop;
	GSource      *source;
	pthread_t     thread;
	uint8_t      *scratch;
	int           n_throttling; /* slow receivers for which publishers are throttled */
	BufPool       bufs;
	Agenda        agenda;
	unsigned      steps_left; /* for long work in this turn */
	int64_t       rationed_ns; /* what worker_run_rationed() has taken of this turn */

	/* Writes that were queued when all events were last taken. Some may have been cancelled. */
	unsigned n_old_writes;
	bool     has_yielded; /* the last turn has written nothing: see MANY_WRITES */

	struct epoll_event events[EVENTS_PER_WAIT];
	int                n_events, event; /* event: the next one to handle */
	bool               in_turn;

	/* What it has sent to itself in this turn, which can take mail several times. */
	Mail *own_first, *own_last;
	bool  has_own_mail; /* of the last turn, which was posted quietly */
};

typedef struct {
	GSource  source;
	Worker  *worker;
	gpointer tag;
} WorkerSource;

_Thread_local Worker *worker_self;

static Worker  *workers[WORKER_MAX];
static unsigned n_workers;

/* ---- file descriptors ---- */

void
worker_watch(Worker *worker, Watch *watch, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.ptr = watch};

	watch->events = events;
	if (epoll_ctl(worker->epoll_fd, EPOLL_CTL_ADD, watch->fd, &event) != 0)
		g_error("epoll_ctl: %s", g_strerror(errno));
}

void
worker_rewatch(Worker *worker, Watch *watch, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.ptr = watch};

	if (events == watch->events)
		return;
	watch->events = events;
	if (epoll_ctl(worker->epoll_fd, EPOLL_CTL_MOD, watch->fd, &event) != 0)
		g_error("epoll_ctl: %s", g_strerror(errno));
}

void
worker_unwatch(Worker *worker, Watch *watch)
{
	struct epoll_event unused = {0};

	epoll_ctl(worker->epoll_fd, EPOLL_CTL_DEL, watch->fd, &unused);

	/* The last wait may have returned an event for it that has not been handled yet. */
	for (int i = worker->event; i < worker->n_events; i++)
		if (worker->events[i].data.ptr == watch)
			worker->events[i].data.ptr = NULL;
}

/* ---- the turn ---- */

/*
 * Runs the tasks of all phases in order. A task may add others, also to earlier phases. TURN_WORK
 * is left for the next turn when no steps are left, TURN_FLUSH when it is past `until_ns`, or if
 * `may_write` is false.
 */
static void
end_turn(Worker *worker, bool may_write, int64_t until_ns)
{
	unsigned n_writes = 0;

	for (unsigned phase = 0; phase < TURN_N_PHASES;) {
		bool may_run = worker->agenda.n[phase] > 0 && (may_write || phase != TURN_FLUSH);

		if (may_run && phase == TURN_WORK)
			may_run = worker->steps_left > 0;
		if (may_run && phase == TURN_FLUSH && n_writes > 0 &&
		    n_writes % WRITES_PER_CLOCK_READ == 0)
			may_run = clock_monotonic_ns() < until_ns;
		if (!may_run) {
			phase++;
			continue;
		}
		n_writes += phase == TURN_FLUSH;
		agenda_run_next(&worker->agenda, phase);
		phase = 0;
	}
	worker->n_old_writes -= MIN(worker->n_old_writes, n_writes);
}

static void
post_own_mail(Worker *worker)
{
	Mail *mail = g_steal_pointer(&worker->own_first);

	worker->own_last = NULL;
	worker->has_own_mail = mail != NULL;
	while (mail != NULL) {
		Mail *next = mail->next;

		mailbox_post_quietly(worker->mailbox, mail);
		mail = next;
	}
}

static void
end_last_turn(Worker *worker)
{
	do
		end_turn(worker, true, 0);
	while (worker->agenda.n[TURN_FLUSH] > 0);
}

/* Handles up to `max` events. Returns whether there are probably more by now. */
static bool
take_events(Worker *worker, int max)
{
	int n = worker->n_events > 0 ? worker->n_events /* from sleep_in_epoll() */
	                             : epoll_wait(worker->epoll_fd, worker->events, max, 0);

	worker->now_ns = clock_monotonic_ns();
	worker->now_ms = MAX(worker->now_ns / 1000000, 1);
	worker->n_events = MAX(n, 0);
	for (worker->event = 0; worker->event < worker->n_events;) {
		struct epoll_event *event = &worker->events[worker->event++];
		Watch              *watch = event->data.ptr;

		if (watch != NULL)
			watch->on_ready(watch, event->events);
	}
	worker->n_events = 0;
	return n >= EVENTS_UNDER_LOAD;
}

/* Whether the last turn has left work for the next one. */
static bool
is_unfinished(const Worker *worker)
{
	return worker->has_own_mail || worker->agenda.n[TURN_WORK] > 0 ||
	       worker->agenda.n[TURN_FLUSH] > 0;
}

/* Returns whether another turn should follow at once. */
static bool
turn(Worker *worker)
{
	bool has_old_writes = worker->n_old_writes > 0 && worker->agenda.n[TURN_FLUSH] > 0;

	worker->steps_left = WORKER_STEPS;
	worker->rationed_ns = 0;

	bool has_more =
		take_events(worker, has_old_writes ? EVENTS_WHILE_WRITING : EVENTS_PER_WAIT);

	if (worker->has_own_mail)
		mailbox_open_quietly(worker->mailbox);
	/* Under load, read for up to a millisecond: the more is read, the fewer writes follow. */
	for (int64_t first_ms = worker->now_ms;
	     has_more && !has_old_writes && worker->now_ms == first_ms;)
		has_more = take_events(worker, EVENTS_PER_WAIT);
	timers_run(&worker->timers, worker->now_ms);
	worker->has_yielded = n_workers > 1 && !has_old_writes && !worker->has_yielded &&
	                      worker->agenda.n[TURN_FLUSH] >= MANY_WRITES;
	if (!has_old_writes)
		worker->n_old_writes = worker->has_yielded ? 0 : worker->agenda.n[TURN_FLUSH];

	int64_t now_ns = clock_monotonic_ns();

	worker->steps_left = WORKER_STEPS;
	end_turn(worker, !worker->has_yielded, now_ns + (now_ns - worker->now_ns));
	post_own_mail(worker);
	if (worker->has_yielded)
		sched_yield();
	return has_more || is_unfinished(worker);
}

/* ---- the turn as a GSource ---- */

/* Never -1, with which the worker would sleep through all its timers. */
static gint
to_timeout(int64_t left_ms)
{
	return (gint) CLAMP(left_ms, 0, G_MAXINT);
}

/* Another GSource of the context may have left some. */
static bool
has_tasks(const Worker *worker)
{
	for (unsigned phase = 0; phase < TURN_N_PHASES; phase++)
		if (worker->agenda.n[phase] > 0)
			return true;
	return false;
}

static gboolean
on_prepare(GSource *source, gint *timeout)
{
	Worker *worker = ((WorkerSource *) source)->worker;
	int64_t next = timers_next_ms(&worker->timers);

	*timeout = -1;
	if (is_unfinished(worker))
		*timeout = 0;
	else if (next != INT64_MAX)
		*timeout = to_timeout(next - clock_monotonic_ms());
	mailbox_set_asleep(worker->mailbox,
	                   *timeout != 0 && !worker->in_turn && !has_tasks(worker));
	return *timeout == 0;
}

static gboolean
on_check(GSource *source)
{
	WorkerSource *self = (WorkerSource *) source;

	mailbox_set_asleep(self->worker->mailbox, false);
	return g_source_query_unix_fd(source, self->tag) != 0 ||
	       timers_next_ms(&self->worker->timers) <= clock_monotonic_ms();
}

static gboolean
on_dispatch(GSource *source, GSourceFunc callback, gpointer data)
{
	Worker *worker = ((WorkerSource *) source)->worker;

	(void) callback;
	(void) data;
	if (worker->in_turn)
		return G_SOURCE_CONTINUE;
	worker->in_turn = true;
	for (unsigned i = 0; i < TURNS_PER_DISPATCH && turn(worker); i++)
		;
	worker->in_turn = false;
	/*
	 * Let other workers or clients run that wait for this core. The data that they send to this
	 * worker is then handled in one turn. Otherwise each piece of it could wake the worker.
	 */
	if (n_workers > 1)
		sched_yield();
	return G_SOURCE_CONTINUE;
}

static GSourceFuncs source_funcs = {on_prepare, on_check, on_dispatch, NULL, NULL, NULL};

/*
 * GLib would poll() the epoll set. That costs a second system call for each wake-up, and a new
 * connection wakes all workers, because EPOLLEXCLUSIVE counts only threads in epoll_wait(). Unless a
 * plugin has added some, the context has only one other descriptor, with which it is woken.
 */
static gint
sleep_in_epoll(GPollFD *fds, guint n_fds, gint timeout_ms)
{
	Worker *worker = worker_here();

	if (timeout_ms == 0 || n_fds != 2 || worker->in_turn)
		return g_poll(fds, n_fds, timeout_ms);

	GPollFD *own = &fds[fds[1].fd == worker->epoll_fd], *wakeup = &fds[own == fds];

	if (!worker->has_wakeup_fd && epoll_ctl(worker->epoll_fd, EPOLL_CTL_ADD, wakeup->fd,
	                                        &(struct epoll_event){.events = EPOLLIN}) != 0)
		g_error("epoll_ctl: %s", g_strerror(errno));
	worker->has_wakeup_fd = true;

	int n = epoll_wait(worker->epoll_fd, worker->events, EVENTS_PER_WAIT, timeout_ms);

	worker->n_events = MAX(n, 0);
	worker->event = 0;
	for (int i = 0; i < n; i++)
		(worker->events[i].data.ptr == NULL ? wakeup : own)->revents = G_IO_IN;
	if (own->revents == 0)
		worker->n_events = 0;
	return MIN(n, 1);
}

/* ---- starting and stopping ---- */

static void
on_mail(Watch *watch, uint32_t events)
{
	(void) watch;
	(void) events;
	mailbox_open_all(worker_here()->mailbox);
}

static Worker *
worker_new(unsigned i)
{
	Worker *worker = g_new0(Worker, 1);

	worker->index = i;
	worker->now_ms = clock_monotonic_ms();
	worker->steps_left = WORKER_STEPS;
	worker->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	g_assert(worker->epoll_fd >= 0);
	worker->mailbox = mailbox_new();
	worker->scratch = g_malloc(WORKER_SCRATCH_BYTES);
	slots_init(&worker->slots, i);
	worker->mailbox_watch = (Watch){.fd = mailbox_get_fd(worker->mailbox), .on_ready = on_mail};
	worker_watch(worker, &worker->mailbox_watch, EPOLLIN);

	worker->context =
		i == 0 ? g_main_context_ref(g_main_context_default()) : g_main_context_new();
	worker->loop = g_main_loop_new(worker->context, FALSE);
	worker->source = g_source_new(&source_funcs, sizeof(WorkerSource));

	WorkerSource *source = (WorkerSource *) worker->source;

	source->worker = worker;
	source->tag = g_source_add_unix_fd(worker->source, worker->epoll_fd, G_IO_IN);
	/*
	 * Otherwise GLib removes the descriptor from its poll set and adds it again at each
	 * dispatch, and wakes itself up for that. Recursion is prevented by in_turn.
	 */
	g_source_set_can_recurse(worker->source, TRUE);
	g_source_attach(worker->source, worker->context);
	g_main_context_set_poll_func(worker->context, sleep_in_epoll);
	return worker;
}

static void
worker_free(Worker *worker)
{
	worker_free_bufs(worker);
	mailbox_free(worker->mailbox);
	g_main_context_set_poll_func(worker->context, NULL);
	g_source_destroy(worker->source);
	g_source_unref(worker->source);
	g_main_loop_unref(worker->loop);
	g_main_context_unref(worker->context);
	timers_clear(&worker->timers);
	agenda_clear(&worker->agenda);
	slots_clear(&worker->slots);
	close(worker->epoll_fd);
	g_free(worker->scratch);
	g_free(worker);
}

/* Makes the calling thread this worker. */
static void
become(Worker *worker)
{
	worker_self = worker;
	metrics_use_row(worker->index);
	blocks_begin();
}

static void *
run_thread(void *data)
{
	Worker *worker = data;
	char    name[16];

	g_snprintf(name, sizeof(name), "worker-%u", worker->index);
	pthread_setname_np(pthread_self(), name);
	become(worker);
	g_main_context_push_thread_default(worker->context);
	g_main_loop_run(worker->loop);
	end_last_turn(worker);
	g_main_context_pop_thread_default(worker->context);
	blocks_end();
	return NULL;
}

void
workers_start(unsigned n)
{
	g_assert(n >= 1 && n <= WORKER_MAX && n_workers == 0);
	n_workers = n;
	for (unsigned i = 0; i < n; i++)
		workers[i] = worker_new(i);
	become(workers[0]);
	for (unsigned i = 1; i < n; i++)
		if (pthread_create(&workers[i]->thread, NULL, run_thread, workers[i]) != 0)
			g_error("pthread_create failed");
}

static void
quit_loop(void *unused)
{
	(void) unused;
	g_main_loop_quit(worker_here()->loop);
}

void
workers_stop(void)
{
	for (unsigned i = 1; i < n_workers; i++)
		vmq_invoke(i, quit_loop, NULL, NULL);
	for (unsigned i = 1; i < n_workers; i++)
		pthread_join(workers[i]->thread, NULL);
	for (unsigned i = 0; i < n_workers; i++)
		mailbox_close(workers[i]->mailbox);
	end_last_turn(workers[0]);
	for (unsigned i = 0; i < n_workers; i++)
		worker_free(workers[i]);
	blocks_end();
	worker_self = NULL;
	n_workers = 0;
}

void
workers_run(void)
{
	g_main_loop_run(worker_here()->loop);
}

void
workers_quit(void)
{
	quit_loop(NULL);
}

/* ---- functions for other files ---- */

Slots *
worker_slots(Worker *worker)
{
	return &worker->slots;
}

int64_t
worker_now_ms(const Worker *worker)
{
	return worker->now_ms;
}

unsigned
worker_steps_left(const Worker *worker)
{
	return worker->steps_left;
}

void
worker_take_steps(Worker *worker, unsigned n)
{
	worker->steps_left -= MIN(n, worker->steps_left);
}

void
worker_run_rationed(Worker *worker, VmqInvokeFunc func, void *data)
{
	if (worker->rationed_ns / 1000000 >= WORKER_RATION_MS)
		return;

	int64_t began_ns = clock_monotonic_ns();

	func(data);
	worker->rationed_ns += clock_monotonic_ns() - began_ns;
}

uint8_t *
worker_scratch(Worker *worker)
{
	return worker->scratch;
}

size_t
worker_read_bytes(const Worker *worker)
{
	return worker->n_throttling > 0 ? THROTTLED_READ_BYTES : WORKER_SCRATCH_BYTES;
}

void
worker_count_throttling(Worker *worker, int step)
{
	worker->n_throttling += step;
}

Buf
worker_take_buf(Worker *worker)
{
	return buf_pool_take(&worker->bufs);
}

void
worker_give_buf(Worker *worker, Buf *buf)
{
	buf_pool_put(&worker->bufs, buf);
}

void
worker_free_bufs(Worker *worker)
{
	buf_pool_clear(&worker->bufs);
}

void
worker_set_timer(Worker *worker, Timer *timer, int64_t at_ms)
{
	timer_set(&worker->timers, timer, at_ms);
}

void
worker_stop_timer(Worker *worker, Timer *timer)
{
	timer_stop(&worker->timers, timer);
}

void
worker_at_turn_end(Worker *worker, TurnPhase phase, TurnTask *task)
{
	agenda_add(&worker->agenda, phase, task);
}

void
worker_settle(Worker *worker)
{
	while (worker->agenda.n[TURN_SETTLE] > 0)
		agenda_run_next(&worker->agenda, TURN_SETTLE);
}

void
worker_cancel(Worker *worker, TurnTask *task)
{
	agenda_remove(&worker->agenda, task);
}

void
worker_post(unsigned to, Mail *mail)
{
	Worker *self = worker_self;

	g_assert(to < n_workers);
	if (self == NULL || self->index != to || !self->in_turn) {
		mailbox_post(workers[to]->mailbox, mail);
		return;
	}
	mail->next = NULL;
	*(self->own_last != NULL ? &self->own_last->next : &self->own_first) = mail;
	self->own_last = mail;
}

bool
vmq_worker_is_idle(unsigned worker)
{
	return workers[worker] != worker_self && mailbox_is_idle(workers[worker]->mailbox);
}

unsigned
vmq_workers(void)
{
	return n_workers;
}

unsigned
vmq_worker_here(void)
{
	return worker_here()->index;
}

int64_t
vmq_now_ms(void)
{
	return worker_here()->now_ms;
}

/* SPDX-License-Identifier: Apache-2.0 */
/*
 * worker.h - a thread with an event loop, a mailbox, and everything that lives on it
 *
 * Each turn of the loop handles the descriptors that are ready, runs the timers that are due, and
 * then does the tasks that were left for the end of the turn: mail to other workers, long work,
 * writing to sockets, freeing. So everything that a turn sends to one socket needs one write. When
 * there are many writes, some are left for the next turns.
 *
 * The worker's epoll set is one GSource in its GMainContext, so GLib code can use the same loop.
 * Worker 0, called control, runs on the main thread, and plugins live there.
 *
 * Threads: every function must be called on the worker concerned, except worker_post().
 */
#pragma once

#include <vibemq/loop.h>

#include "base/buf.h"
#include "run/agenda.h"
#include "run/mailbox.h"
#include "run/slots.h"
#include "run/timer.h"

#define WORKER_MAX 64

typedef struct Worker Worker;

/* ---- all workers; control only ---- */

void workers_start(unsigned n); /* the calling thread becomes worker 0 */
void workers_stop(void);        /* when each has ended its turn; drops unread mail */

/* Runs the loop of worker 0 until workers_quit(). */
void workers_run(void);
void workers_quit(void);

/* ---- the worker of this thread ---- */

extern _Thread_local Worker *worker_self; /* NULL on other threads */

static inline Worker *
worker_here(void)
{
	g_assert(worker_self != NULL);
	return worker_self;
}

Slots  *worker_slots(Worker *worker);
int64_t worker_now_ms(const Worker *worker); /* the same as vmq_now_ms() */

/* A buffer that all streams of the worker read into. Its contents are valid until the next read. */
#define WORKER_SCRATCH_BYTES (256 * 1024)
uint8_t *worker_scratch(Worker *worker);

/*
 * How much a stream may read at a time. It is less while publishers are throttled, because messages
 * that were already read from them still have to be delivered to the slow receivers.
 */
size_t worker_read_bytes(const Worker *worker);
void   worker_count_throttling(Worker *worker, int step); /* adds 1 or -1 slow receivers */

/* Output buffers, which the worker keeps for the next use: BufPool in base/buf.h. */
Buf  worker_take_buf(Worker *worker);
void worker_give_buf(Worker *worker, Buf *buf);
void worker_free_bufs(Worker *worker);

/* ---- file descriptors ---- */

typedef struct Watch Watch;
struct Watch {
	int      fd;
	uint32_t events; /* EPOLLIN and so on, as last set */
	void (*on_ready)(Watch *watch, uint32_t events);
};

void worker_watch(Worker *worker, Watch *watch, uint32_t events);
void worker_rewatch(Worker *worker, Watch *watch, uint32_t events); /* changes the events */
void worker_unwatch(Worker *worker, Watch *watch); /* on_ready() is not called any more */

/* ---- timers ---- */

void worker_set_timer(Worker *worker, Timer *timer, int64_t at_ms);
void worker_stop_timer(Worker *worker, Timer *timer);

/* ---- the end of the turn ---- */

void worker_at_turn_end(Worker *worker, TurnPhase phase, TurnTask *task);
void worker_cancel(Worker *worker, TurnTask *task);

/* Runs the tasks of TURN_SETTLE now. */
void worker_settle(Worker *worker);

/*
 * Work that a client can make very long, such as a search for retained messages, is counted in
 * steps, each of which visits about one object in memory. When no steps are left in a turn, the
 * task adds itself again with TURN_WORK and continues in the next turn, so other clients are served
 * in between. The tasks of several clients alternate.
 *
 * Reading from publishers and the tasks of TURN_WORK have this many steps each, so neither can stop
 * the other.
 */
#define WORKER_STEPS 4000 /* about a millisecond */
unsigned worker_steps_left(const Worker *worker);
void     worker_take_steps(Worker *worker, unsigned n);

/*
 * Calls func(data), unless such calls have taken WORKER_RATION_MS of this turn. It is for a descriptor
 * that is then still ready in the next turn. A thousand of them cannot hold up timers and other nodes.
 */
#define WORKER_RATION_MS 20
void worker_run_rationed(Worker *worker, VmqInvokeFunc func, void *data);

/* ---- other workers ---- */

void worker_post(unsigned to, Mail *mail); /* on any thread */
